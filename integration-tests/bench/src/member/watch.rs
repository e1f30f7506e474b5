//! etcd's Watch service, with one store watch per stream.

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use tonic::Status;
use xebec_store::kv;
use xebec_store::{Store, Watch, WatchBatch, WatchError, WatchOptions};

use super::convert::{header, key_value, keys, signed, unsigned};
use super::grpc;
use crate::wire::{Event, EventKind, KeyValue, WatchCommand, WatchCreate, WatchRequest, WatchResponse, frames};

/// Approximate number of events per message.
const EVENTS_PER_MESSAGE: usize = 256;

/// Serves a watch until the client closes its half of the stream or the store ends it.
pub(super) async fn serve(
    store: &Store,
    mut body: RecvStream,
    mut reply: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let mut watch = match created(store, &mut body).await {
        Ok(watch) => watch,
        Err(status) => return grpc::send_error(&mut reply, status),
    };
    let mut send_stream = grpc::send_headers(&mut reply)?;
    let created = header(store, watch.progress());
    let created = WatchResponse { header: created, created: true, ..WatchResponse::default() };
    grpc::send(&mut send_stream, frames::frame(&created)).await?;
    tokio::select! {
        result = forward_events(store, &mut watch, &mut send_stream) => result,
        _ = body.data() => grpc::send_trailers(&mut send_stream, &Status::ok("")),
    }
}

async fn created(store: &Store, body: &mut RecvStream) -> Result<Watch, Status> {
    let Some(WatchCommand::Create(create)) = grpc::read_message::<WatchRequest>(body).await?.command else {
        return Err(Status::invalid_argument("command: the first request must create a watch"));
    };
    let WatchCreate { key, range_end, start_revision, prev_kv } = create;
    let options = WatchOptions { previous: prev_kv, progress: None };
    store.watch(keys(key, range_end), unsigned(start_revision), options).map_err(|error| watch_status(&error))
}

async fn forward_events(
    store: &Store,
    watch: &mut Watch,
    send_stream: &mut SendStream<Bytes>,
) -> Result<(), h2::Error> {
    loop {
        match next_batches(watch).await {
            Ok(batches) => grpc::send(send_stream, frames::frame(&response(store, batches))).await?,
            Err(error) => return grpc::send_trailers(send_stream, &watch_status(&error)),
        }
    }
}

/// Waits for events and returns as many as fit into one message.
async fn next_batches(watch: &mut Watch) -> Result<Vec<WatchBatch>, WatchError> {
    let mut batches = vec![watch.next().await?];
    let mut events = batches[0].events.len();
    while events < EVENTS_PER_MESSAGE
        && let Some(batch) = watch.try_next()?
    {
        events += batch.events.len();
        batches.push(batch);
    }
    Ok(batches)
}

fn response(store: &Store, batches: Vec<WatchBatch>) -> WatchResponse {
    let revision = batches.last().map_or(0, |batch| batch.revision);
    let events = batches.into_iter().flat_map(|batch| batch.events).map(event).collect();
    WatchResponse { header: header(store, revision), events, ..WatchResponse::default() }
}

fn event(event: kv::Event) -> Event {
    let tombstone = KeyValue { key: event.key, mod_revision: signed(event.revision), ..KeyValue::default() };
    let (kind, kv) = match event.current {
        Some(current) => (EventKind::Put, key_value(current)),
        None => (EventKind::Delete, tombstone),
    };
    Event { kind: kind.into(), kv: Some(kv), prev_kv: event.previous.map(key_value) }
}

fn watch_status(error: &WatchError) -> Status {
    match error {
        WatchError::Compacted { .. } => Status::out_of_range(error.to_string()),
        WatchError::Stopped => Status::unavailable(error.to_string()),
    }
}
