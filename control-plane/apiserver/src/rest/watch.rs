//! Serves watches as one JSON document per line or per WebSocket message, or as protobuf frames, until the client
//! disconnects or the watch times out.

use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::{FutureExt, Stream, StreamExt};
use http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_kinds::table::IncludeObject;
use xebec_kinds::{FieldSelector, Kind, table};
use xebec_model::{Object, Status};

use super::negotiate::{self, Negotiated, Part, ResponseForm};
use super::streams::OutputSocket;
use super::{RestRequest, respond};
use crate::registry::{Registry, Scope, Stored, WatchEvent, WatchOptions};

const NAME: &str = "metadata.name";
/// Events that are ready together share a chunk, up to about this size.
const CHUNK_BYTES: usize = 32 * 1024;

/// Serves a watch on a collection.
pub(super) async fn serve(call: RestRequest, scope: &Scope) -> Result<Response, Status> {
    let options = call.query.watch(scope.kind)?;
    stream_events(call, scope, options).await
}

/// Serves a legacy `/watch/` path, for a collection or for the named object.
pub(super) async fn serve_path(call: RestRequest, scope: &Scope, name: Option<&str>) -> Result<Response, Status> {
    if call.method != Method::GET {
        return Err(Status::method_not_supported(scope.kind, call.method.as_str()));
    }
    let mut options = call.query.watch(scope.kind)?;
    if let Some(name) = name {
        options.fields = name_selector(name, options.fields)?;
    }
    stream_events(call, scope, options).await
}

/// Returns a field selector for the named object. A selector from the client must require the same name.
fn name_selector(name: &str, requested: FieldSelector) -> Result<FieldSelector, Status> {
    match requested.required(NAME) {
        _ if requested.is_empty() => Ok(FieldSelector::equal(NAME, name)),
        Some(requested_name) if requested_name == name => Ok(requested),
        _ => Err(Status::bad_request("fieldSelector metadata.name doesn't match requested name")),
    }
}

async fn stream_events(mut call: RestRequest, scope: &Scope, options: WatchOptions) -> Result<Response, Status> {
    let socket = OutputSocket::for_events(&mut call)?;
    let Negotiated { form, protobuf } = match socket {
        Some(_) => Negotiated::json(negotiate::form(&call.headers)?),
        None => negotiate::for_kind(&call.headers, scope.kind)?,
    };
    let include = call.query.include_object()?;
    let events = call.state.registry.watch(&call.cx, scope, &options).await?;
    if let Some(part) = protobuf {
        return Ok(respond::protobuf_watch(coalesced(protobuf_frames(scope.kind, part, events))));
    }
    let encoder = EventEncoder { kind: scope.kind, form, include };
    let registry: Registry = call.state.registry.clone();
    let lines = events.map(move |event| encoder.encode(&event, registry.now()));
    Ok(match socket {
        Some(socket) => socket.send(lines),
        None => respond::json_stream(coalesced(lines)),
    })
}

/// Joins events that are ready at once, so that an initial state or a backlog takes fewer frames and writes.
fn coalesced(events: impl Stream<Item = Bytes> + Send + 'static) -> impl Stream<Item = Bytes> + Send + 'static {
    futures::stream::unfold(Box::pin(events.fuse()), |mut events| async move {
        let mut chunk = BytesMut::from(events.next().await?);
        while chunk.len() < CHUNK_BYTES {
            let Some(Some(event)) = events.next().now_or_never() else { break };
            chunk.extend_from_slice(&event);
        }
        Some((chunk.freeze(), events))
    })
}

/// An object that cannot be encoded ends the watch with an error, so that the client does not miss its event.
fn protobuf_frames(
    kind: &'static Kind,
    part: Part,
    events: impl Stream<Item = WatchEvent> + Send + Unpin + 'static,
) -> impl Stream<Item = Bytes> + Send + 'static {
    futures::stream::unfold(Some(events), move |events| async move {
        let mut events = events?;
        let event = events.next().await?;
        if let Some(frame) = protobuf_frame(kind, part, &event) {
            return Some((frame, Some(events)));
        }
        let error =
            Status::internal(format!("cannot encode {event:?} as protobuf; watch with Accept: application/json"));
        Some((protobuf_frame(kind, part, &WatchEvent::Error(error))?, None))
    })
}

fn protobuf_frame(kind: &'static Kind, part: Part, event: &WatchEvent) -> Option<Bytes> {
    let unstored = |value: Value, revision: u64| Some(Stored { object: Object::from_value(value).ok()?, revision });
    let frame = match event {
        WatchEvent::Added(stored) => part.message(stored)?.to_watch_event("ADDED"),
        WatchEvent::Modified(stored) => part.message(stored)?.to_watch_event("MODIFIED"),
        WatchEvent::Deleted(stored) => part.message(stored)?.to_watch_event("DELETED"),
        WatchEvent::Bookmark { revision, initial_events_end } => {
            let encoder = EventEncoder { kind, form: ResponseForm::Object, include: IncludeObject::None };
            let bookmark = unstored(encoder.bookmark(*revision, *initial_events_end), *revision)?;
            part.message(&bookmark)?.to_watch_event("BOOKMARK")
        }
        WatchEvent::Error(status) => Part::Whole.message(&unstored(status.to_json(), 0)?)?.to_watch_event("ERROR"),
    };
    frame.map(Bytes::from)
}

/// Serializes watch events.
struct EventEncoder {
    kind: &'static Kind,
    form: ResponseForm,
    include: IncludeObject,
}

impl EventEncoder {
    fn encode(&self, event: &WatchEvent, now: Timestamp) -> Bytes {
        match event {
            WatchEvent::Added(stored) => self.encode_change("ADDED", stored, now),
            WatchEvent::Modified(stored) => self.encode_change("MODIFIED", stored, now),
            WatchEvent::Deleted(stored) => self.encode_change("DELETED", stored, now),
            WatchEvent::Bookmark { revision, initial_events_end } => {
                write("BOOKMARK", self.bookmark(*revision, *initial_events_end).to_string().as_bytes())
            }
            WatchEvent::Error(status) => write("ERROR", status.to_json().to_string().as_bytes()),
        }
    }

    fn encode_change(&self, event_type: &str, stored: &Stored, now: Timestamp) -> Bytes {
        let object = match self.form {
            ResponseForm::Object => return write(event_type, &stored.to_json()),
            ResponseForm::Partial => table::partial(&stored.to_value()),
            ResponseForm::Table => self.table(&[(&stored.object, stored.revision)], stored.revision, now),
        };
        write(event_type, object.to_string().as_bytes())
    }

    fn table(&self, rows: &[(&xebec_model::Object, u64)], revision: u64, now: Timestamp) -> Value {
        let mut table = table::table(self.kind, rows, self.include, now);
        table["metadata"]["resourceVersion"] = json!(revision.to_string());
        table
    }

    fn bookmark(&self, revision: u64, initial_events_end: bool) -> Value {
        let mut metadata = json!({"resourceVersion": revision.to_string(), "creationTimestamp": null});
        if initial_events_end {
            metadata["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        let (kind, api_version) = match self.form {
            ResponseForm::Object => (self.kind.kind, self.kind.api_version()),
            ResponseForm::Partial => ("PartialObjectMetadata", "meta.k8s.io/v1".to_owned()),
            ResponseForm::Table => ("Table", "meta.k8s.io/v1".to_owned()),
        };
        let mut bookmark = json!({"kind": kind, "apiVersion": api_version, "metadata": metadata});
        if self.form == ResponseForm::Table {
            bookmark["columnDefinitions"] = json!([]);
            bookmark["rows"] = json!([]);
        }
        bookmark
    }
}

fn write(event_type: &str, object: &[u8]) -> Bytes {
    let mut line = BytesMut::with_capacity(object.len() + 40);
    line.extend_from_slice(b"{\"type\":\"");
    line.extend_from_slice(event_type.as_bytes());
    line.extend_from_slice(b"\",\"object\":");
    line.extend_from_slice(object);
    line.extend_from_slice(b"}\n");
    line.freeze()
}
