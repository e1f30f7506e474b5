//! Streams lists: splices each object's stored bytes, or its requested representation, into one document as it is sent.

use axum::response::Response;
use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt;
use http::StatusCode;
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_kinds::table::{self, IncludeObject};
use xebec_model::Status;

use super::negotiate::{self, Negotiated, ResponseForm};
use super::{RestRequest, postprocess, protobuf_list, respond};
use crate::registry::{Items, Listing, Scope, Stored};

/// Minimum size of a response chunk.
const CHUNK_BYTES: usize = 32 * 1024;

/// Serves a page of a collection.
pub(super) async fn serve(call: &RestRequest, scope: &Scope) -> Result<Response, Status> {
    let Negotiated { form, protobuf } = negotiate::for_kind(&call.headers, scope.kind)?;
    let options = call.query.list(scope.kind)?;
    let include = call.query.include_object()?;
    let listing = call.state.registry.list_lazy(&call.cx, scope, &options).await?;
    let format = ListFormat { kind: scope.kind, form, include, now: call.state.registry.now() };
    let metadata = metadata(&listing);
    let Listing { mut items, revision, continue_token, remaining } = listing;
    if let Some(part) = protobuf {
        let listing = Listing { items: items.collect().await, revision, continue_token, remaining };
        match protobuf_list::respond(scope.kind, part, listing).await {
            Ok(response) => return Ok(response),
            Err(objects) => items = objects.into(),
        }
    }
    Ok(list_response(ListChunks::new(format, &metadata, items)).await)
}

/// Builds the list of objects that a collection delete removed or marked.
pub(super) async fn deleted_list(call: &RestRequest, scope: &Scope, items: Vec<Stored>, revision: u64) -> Response {
    let now = call.state.registry.now();
    let format = ListFormat { kind: scope.kind, form: ResponseForm::Object, include: IncludeObject::None, now };
    list_response(ListChunks::new(format, &json!({"resourceVersion": revision.to_string()}), items.into())).await
}

fn metadata<I>(listing: &Listing<I>) -> Value {
    let mut metadata = json!({"resourceVersion": listing.revision.to_string()});
    if let Some(token) = &listing.continue_token {
        metadata["continue"] = json!(token);
    }
    if let Some(remaining) = listing.remaining {
        metadata["remainingItemCount"] = json!(remaining);
    }
    metadata
}

/// How a list and its items are written.
struct ListFormat {
    kind: &'static Kind,
    form: ResponseForm,
    include: IncludeObject,
    now: Timestamp,
}

impl ListFormat {
    /// Returns the JSON that precedes the first item.
    fn head(&self, metadata: &Value) -> String {
        let (kind, api_version, rest) = match self.form {
            ResponseForm::Object => (self.kind.list_kind(), self.kind.api_version(), "\"items\":[".to_owned()),
            ResponseForm::Partial => {
                ("PartialObjectMetadataList".to_owned(), "meta.k8s.io/v1".to_owned(), "\"items\":[".to_owned())
            }
            ResponseForm::Table => {
                let columns = table::definitions(self.kind);
                ("Table".to_owned(), "meta.k8s.io/v1".to_owned(), format!("\"columnDefinitions\":{columns},\"rows\":["))
            }
        };
        format!(r#"{{"kind":"{kind}","apiVersion":"{api_version}","metadata":{metadata},{rest}"#)
    }

    fn write(&self, stored: &Stored, out: &mut BytesMut) {
        match self.form {
            ResponseForm::Object => stored.write_json(out),
            ResponseForm::Partial => out.extend_from_slice(table::partial(&stored.to_value()).to_string().as_bytes()),
            ResponseForm::Table => {
                let row = table::row(self.kind, (&stored.object, stored.revision), self.include, self.now);
                out.extend_from_slice(row.to_string().as_bytes());
            }
        }
    }
}

/// Sends a small list in one piece with its length. For a large list, only enough is encoded here to know that it is
/// large; the rest is encoded as it is sent.
async fn list_response(mut chunks: ListChunks) -> Response {
    let (mut first_chunks, mut size) = (Vec::new(), 0);
    while size < postprocess::MIN_COMPRESSED_BYTES {
        match chunks.next().await {
            Some(chunk) => {
                size += chunk.len() as u64;
                first_chunks.push(chunk);
            }
            None => return respond::json_bytes(StatusCode::OK, first_chunks.concat()),
        }
    }
    let rest = futures::stream::unfold(chunks, |mut chunks| async { Some((chunks.next().await?, chunks)) });
    respond::json_of_size(futures::stream::iter(first_chunks).chain(rest), size)
}

/// Encodes the list lazily in chunks.
struct ListChunks {
    format: ListFormat,
    /// Encoded bytes that do not fill a chunk yet.
    buffer: BytesMut,
    /// `None` once the document is complete.
    items: Option<Items>,
    is_first: bool,
}

impl ListChunks {
    fn new(format: ListFormat, metadata: &Value, items: Items) -> ListChunks {
        let buffer = BytesMut::from(format.head(metadata).as_bytes());
        ListChunks { format, buffer, items: Some(items), is_first: true }
    }

    async fn next(&mut self) -> Option<Bytes> {
        let items = self.items.as_mut()?;
        while self.buffer.len() < CHUNK_BYTES {
            let Some(stored) = items.next().await else {
                self.items = None;
                self.buffer.extend_from_slice(b"]}\n");
                return Some(self.buffer.split().freeze());
            };
            if !std::mem::take(&mut self.is_first) {
                self.buffer.put_u8(b',');
            }
            self.format.write(&stored, &mut self.buffer);
        }
        Some(std::mem::replace(&mut self.buffer, BytesMut::with_capacity(CHUNK_BYTES * 2)).freeze())
    }
}
