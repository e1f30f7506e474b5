//! OpenAPI v2: one document of all kinds, as JSON or protobuf.
//!
//! ```text
//!  built-in kinds ─ encoded once ───────────────┐
//!  custom resources of each group and version ──┴─ encoded when they change ─► joined when any part has changed
//! ```
//!
//! The first request after a CRD change pays for encoding that CRD and for copying; all other requests are served from
//! the cache.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use axum::response::Response;
use xebec_kinds::openapi::gnostic::MEDIA_TYPES;
use xebec_kinds::openapi::v2::{self, EncodedFragment, Encoding, SpecFragment};
use xebec_kinds::{Catalogue, Kind};
use xebec_model::Status;

use super::{RestRequest, Tagged, custom_resources_by_path, same_kinds};
use crate::rest::{etag, negotiate, respond};

const JSON: &str = "application/json";

/// The document in one encoding.
struct OpenApiDocument {
    form: Encoding,
    builtin: OnceLock<EncodedFragment>,
    joined: Mutex<JoinedDocument>,
}

/// The most recently joined document and its parts.
struct JoinedDocument {
    /// The fragments of custom resources, by API path.
    fragments: BTreeMap<String, CustomFragment>,
    document: Option<Arc<Tagged>>,
}

/// The encoded custom resources of one group and version.
struct CustomFragment {
    kinds: Vec<&'static Kind>,
    encoded: EncodedFragment,
}

static AS_JSON: OpenApiDocument = OpenApiDocument::new(Encoding::Json);
static AS_PROTOBUF: OpenApiDocument = OpenApiDocument::new(Encoding::Protobuf);

impl OpenApiDocument {
    const fn new(form: Encoding) -> Self {
        let joined = JoinedDocument { fragments: BTreeMap::new(), document: None };
        Self { form, builtin: OnceLock::new(), joined: Mutex::new(joined) }
    }

    /// Returns the document for these kinds.
    fn document(&self, kinds: &Catalogue) -> Arc<Tagged> {
        let builtin = self.builtin.get_or_init(|| SpecFragment::builtin().encode(self.form));
        let mut joined = self.joined.lock().unwrap_or_else(PoisonError::into_inner);
        joined.refresh(kinds, self.form);
        let JoinedDocument { fragments, document } = &mut *joined;
        let join = || {
            let fragments = fragments.values().map(|fragment| &fragment.encoded);
            Arc::new(Tagged::new(v2::join(self.form, [builtin].into_iter().chain(fragments))))
        };
        document.get_or_insert_with(join).clone()
    }
}

impl JoinedDocument {
    /// Drops outdated fragments and encodes new ones.
    fn refresh(&mut self, kinds: &Catalogue, form: Encoding) {
        let mut by_path = custom_resources_by_path(kinds);
        let before = self.fragments.len();
        self.fragments
            .retain(|api_path, fragment| by_path.get(api_path).is_some_and(|kinds| same_kinds(kinds, &fragment.kinds)));
        by_path.retain(|api_path, _| !self.fragments.contains_key(api_path));
        if self.fragments.len() < before || !by_path.is_empty() {
            self.document = None;
        }
        for (api_path, kinds) in by_path {
            let encoded = SpecFragment::custom(&kinds).encode(form);
            self.fragments.insert(api_path, CustomFragment { kinds, encoded });
        }
    }
}

/// The document is about a megabyte and rarely requested. It is built on a blocking thread, so that other requests are
/// not delayed.
pub(super) async fn serve(call: &RestRequest, kinds: Arc<Catalogue>) -> Result<Response, Status> {
    let content_type = content_type(call)?;
    let cached_document = if content_type == JSON { &AS_JSON } else { &AS_PROTOBUF };
    let document = tokio::task::spawn_blocking(move || cached_document.document(&kinds)).await;
    let document = document.map_err(|error| Status::internal(&error))?;
    Ok(etag::tagged(&call.headers, &document.tag, respond::bytes_as(content_type, document.bytes.clone())))
}

fn content_type(call: &RestRequest) -> Result<&'static str, Status> {
    let ranges = negotiate::accepted(&call.headers);
    // Whichever alias the client requests, respond with the name that its media type parser accepts.
    let protobuf = MEDIA_TYPES[0];
    let content_type_of = |range: &negotiate::MediaRange<'_>| {
        let is_named = MEDIA_TYPES.contains(&range.media_type());
        is_named.then_some(protobuf).or_else(|| range.accepts_json().then_some(JSON))
    };
    let content_type = if ranges.is_empty() { Some(JSON) } else { ranges.iter().find_map(content_type_of) };
    content_type.ok_or_else(|| Status::not_acceptable(&[JSON, protobuf]))
}
