//! Serves OpenAPI: the v3 index of documents with their hashes, each v3 document, and the single v2 document
//! ([`v2_document`]).
//!
//! kubectl caches documents on disk by hash, so a hash must be of the exact bytes. A document is generated on first
//! request and then cached. For the index alone, only the hashes are cached.

mod v2_document;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};

use axum::response::Response;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Map, Value, json};
use xebec_kinds::{Catalogue, Kind, openapi};
use xebec_model::{Reason, Status};

use super::{RestRequest, etag, respond};
use crate::aggregation::Remote;
use crate::request::path::ApiDocument;

/// Serves an OpenAPI document.
pub(super) async fn serve(call: &RestRequest, path: &str, requested: &ApiDocument) -> Result<Response, Status> {
    if call.method != Method::GET {
        return Err(Status::new(Reason::MethodNotAllowed, "OpenAPI supports only GET"));
    }
    call.state.registry.authorize_path(&call.cx, "get", path)?;
    let kinds = call.state.registry.cache().catalogue();
    match requested {
        ApiDocument::Index => Ok(respond::json(StatusCode::OK, &index(&kinds, &call.state.aggregator.remotes()))),
        ApiDocument::Version(group, version) => document(call, &kinds, (group, version)),
        ApiDocument::Whole => v2_document::serve(call, kinds).await,
        ApiDocument::Core | ApiDocument::Groups | ApiDocument::Group(_) => Err(Status::no_such_resource()),
    }
}

/// A lazily generated document.
struct Document {
    group: &'static str,
    version: &'static str,
    hash: OnceLock<String>,
    bytes: OnceLock<Bytes>,
}

impl Document {
    fn generate(&self) -> Bytes {
        let document = openapi::document(self.group, self.version).unwrap_or_default();
        Bytes::from(document.to_string())
    }

    fn hash(&self) -> &str {
        self.hash.get_or_init(|| {
            let bytes = self.bytes.get().cloned().unwrap_or_else(|| self.generate());
            etag::digest(&bytes)
        })
    }

    fn bytes(&self) -> Bytes {
        self.bytes.get_or_init(|| self.generate()).clone()
    }
}

/// The documents of built-in kinds, by API path. There is exactly one per group and version.
static DOCUMENTS: LazyLock<BTreeMap<String, Document>> = LazyLock::new(|| {
    let document = |(group, version)| {
        let document = Document { group, version, hash: OnceLock::new(), bytes: OnceLock::new() };
        (openapi::group_version_path(group, version), document)
    };
    openapi::versions().into_iter().map(document).collect()
});

/// Returns the custom resource kinds, by the API path of their group and version.
fn custom_resources_by_path(kinds: &Catalogue) -> BTreeMap<String, Vec<&'static Kind>> {
    let mut by_path: BTreeMap<String, Vec<&'static Kind>> = BTreeMap::new();
    kinds
        .custom()
        .for_each(|kind| by_path.entry(openapi::group_version_path(kind.group, kind.version)).or_default().push(kind));
    by_path
}

/// Whether these are the same kinds. Kinds are interned, so the same pointer means the same definition.
fn same_kinds(left: &[&'static Kind], right: &[&'static Kind]) -> bool {
    left.len() == right.len() && left.iter().zip(right).all(|(a, b)| std::ptr::eq(*a, *b))
}

/// A document of custom resources, and the kinds that it was generated from.
struct CustomDocument {
    kinds: Vec<&'static Kind>,
    document: Arc<Tagged>,
}

/// The cached documents of custom resources, by API path.
static CUSTOM_DOCUMENTS: Mutex<BTreeMap<String, CustomDocument>> = Mutex::new(BTreeMap::new());

/// Returns the documents of custom resources. A document is regenerated when its kinds have changed, and dropped when
/// it has none.
fn custom_documents(kinds: &Catalogue) -> BTreeMap<String, Arc<Tagged>> {
    let mut by_path = custom_resources_by_path(kinds);
    let mut documents = CUSTOM_DOCUMENTS.lock().unwrap_or_else(PoisonError::into_inner);
    documents.retain(|api_path, cached| by_path.get(api_path).is_some_and(|kinds| same_kinds(kinds, &cached.kinds)));
    by_path.retain(|api_path, _| !documents.contains_key(api_path));
    for (api_path, kinds) in by_path {
        let document = openapi::document_of(kinds.iter().copied()).unwrap_or_default();
        let document = Arc::new(Tagged::new(document.to_string().into_bytes()));
        documents.insert(api_path, CustomDocument { kinds, document });
    }
    documents.iter().map(|(api_path, cached)| (api_path.clone(), cached.document.clone())).collect()
}

fn entry(api_path: &str, hash: &str) -> (String, Value) {
    (api_path.to_owned(), json!({"serverRelativeURL": format!("/openapi/v3/{api_path}?hash={hash}")}))
}

/// Returns the index entries of aggregated API servers, with the URLs that they report.
fn remote_entries(remotes: &[Arc<Remote>]) -> impl Iterator<Item = (String, Value)> {
    remotes.iter().filter_map(|remote| {
        let api_path = openapi::group_version_path(&remote.group, &remote.version);
        Some((api_path, json!({"serverRelativeURL": remote.served().open_api.as_ref()?})))
    })
}

fn index(kinds: &Catalogue, remotes: &[Arc<Remote>]) -> Value {
    let builtin = DOCUMENTS.iter().map(|(api_path, document)| entry(api_path, document.hash()));
    let custom = custom_documents(kinds);
    let custom = custom.iter().map(|(api_path, document)| entry(api_path, document.tag.trim_matches('"')));
    json!({"paths": builtin.chain(custom).chain(remote_entries(remotes)).collect::<Map<String, Value>>()})
}

fn document(call: &RestRequest, kinds: &Catalogue, (group, version): (&str, &str)) -> Result<Response, Status> {
    let api_path = openapi::group_version_path(group, version);
    let Some(document) = DOCUMENTS.get(&api_path) else {
        let document = custom_documents(kinds).remove(&api_path).ok_or_else(Status::no_such_resource)?;
        return Ok(etag::tagged(
            &call.headers,
            &document.tag,
            respond::json_bytes(StatusCode::OK, document.bytes.clone()),
        ));
    };
    let response = respond::json_bytes(StatusCode::OK, document.bytes());
    Ok(etag::tagged(&call.headers, &format!("\"{}\"", document.hash()), response))
}

/// Bytes with their ETag.
struct Tagged {
    bytes: Bytes,
    tag: String,
}

impl Tagged {
    fn new(bytes: Vec<u8>) -> Tagged {
        Tagged { tag: etag::of(&bytes), bytes: bytes.into() }
    }
}
