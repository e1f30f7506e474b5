//! A minimal gRPC server directly on `h2`, like the benchmark client, so that the store is measured and not a web
//! framework.

use std::future::poll_fn;

use anyhow::{Context, Result};
use bytes::{Bytes, BytesMut};
use h2::server::{Builder, SendResponse};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response};
use prost::Message;
use tokio::net::{TcpListener, TcpStream};
use tonic::Status;
use xebec_store::Store;

use super::{kv, maintenance, watch};
use crate::wire::frames;

const WINDOW: u32 = 4 << 20;
/// Maximum concurrent streams per connection.
const MAX_STREAMS: u32 = 4096;
/// Larger than any transaction that the store accepts.
const MAX_REQUEST_BYTES: usize = 64 << 20;

/// Serves clients until accepting a connection fails.
pub(super) async fn serve(listener: TcpListener, store: Store) -> Result<()> {
    loop {
        let (stream, _) = listener.accept().await.context("accept a client")?;
        stream.set_nodelay(true).context("set TCP_NODELAY")?;
        tokio::spawn(connection(stream, store.clone()));
    }
}

async fn connection(stream: TcpStream, store: Store) -> Result<(), h2::Error> {
    let mut builder = Builder::new();
    builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW).max_concurrent_streams(MAX_STREAMS);
    let mut connection = builder.handshake(stream).await?;
    while let Some(call) = connection.accept().await {
        let (request, reply) = call?;
        tokio::spawn(handle_call(store.clone(), request, reply));
    }
    Ok(())
}

/// Handles one call. A client that disconnects is not a server error.
async fn handle_call(
    store: Store,
    request: Request<RecvStream>,
    mut reply: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let (head, mut body) = request.into_parts();
    let result = match head.uri.path() {
        // Boxed, or the future of every call would be as large as that of a watch.
        "/etcdserverpb.Watch/Watch" => return Box::pin(watch::serve(&store, body, reply)).await,
        route => dispatch(&store, route, &mut body).await,
    };
    match result {
        Ok(frame) => {
            let mut send_stream = send_headers(&mut reply)?;
            send(&mut send_stream, frame).await?;
            send_trailers(&mut send_stream, &Status::ok(""))
        }
        Err(status) => send_error(&mut reply, status),
    }
}

async fn dispatch(store: &Store, route: &str, body: &mut RecvStream) -> Result<Bytes, Status> {
    match route {
        "/etcdserverpb.KV/Put" => Ok(frames::frame(&kv::put(store, read_message(body).await?).await?)),
        "/etcdserverpb.KV/Range" => Ok(frames::frame(&kv::range(store, read_message(body).await?).await?)),
        "/etcdserverpb.Maintenance/Status" => Ok(frames::frame(&maintenance::status(store))),
        "/etcdserverpb.Maintenance/Hash" => Ok(frames::frame(&maintenance::hash(store))),
        other => Err(Status::unimplemented(other)),
    }
}

/// Reads the client's next message.
pub(super) async fn read_message<Q: Message + Default>(body: &mut RecvStream) -> Result<Q, Status> {
    let mut received = BytesMut::new();
    while let Some(data) = body.data().await {
        let data = data.map_err(|error| Status::cancelled(error.to_string()))?;
        body.flow_control().release_capacity(data.len()).map_err(|error| Status::internal(error.to_string()))?;
        received.extend_from_slice(&data);
        let taken = frames::take(&mut received).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if let Some(message) = taken {
            return Ok(message);
        }
        if received.len() > MAX_REQUEST_BYTES {
            return Err(Status::resource_exhausted("message too large"));
        }
    }
    Err(Status::invalid_argument("incomplete message"))
}

/// Sends the response headers.
pub(super) fn send_headers(reply: &mut SendResponse<Bytes>) -> Result<SendStream<Bytes>, h2::Error> {
    let mut head = Response::new(());
    head.headers_mut().insert("content-type", HeaderValue::from_static("application/grpc"));
    reply.send_response(head, false)
}

/// Sends a frame, respecting the client's flow control.
pub(super) async fn send(send_stream: &mut SendStream<Bytes>, mut frame: Bytes) -> Result<(), h2::Error> {
    while !frame.is_empty() {
        send_stream.reserve_capacity(frame.len());
        let Some(granted) = poll_fn(|context| send_stream.poll_capacity(context)).await else { break };
        send_stream.send_data(frame.split_to(granted?.min(frame.len())), false)?;
    }
    Ok(())
}

/// Ends the stream with a status.
pub(super) fn send_trailers(send_stream: &mut SendStream<Bytes>, status: &Status) -> Result<(), h2::Error> {
    let mut trailers = HeaderMap::new();
    // A message that is not valid in a header is omitted; the code has already been added.
    drop(status.add_header(&mut trailers));
    send_stream.send_trailers(trailers)
}

/// Sends a response that consists only of a status.
pub(super) fn send_error(reply: &mut SendResponse<Bytes>, status: Status) -> Result<(), h2::Error> {
    reply.send_response(status.into_http(), true).map(drop)
}
