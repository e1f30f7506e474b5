//! Serves a container's log.

use std::time::Duration;

use jiff::Timestamp;
use xebec_model::status::Status;
use xebec_node_host::clock::now;
use xebec_node_plan::container::logline::Stream;
use xebec_node_plan::pod::containers::previous_instance;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::v1::LogStream;
use xebec_proto::v1::stream_frame::Frame;

use super::Containers;
use super::{ClientDisconnected, StreamClient};
use crate::logs::{LogKey, LogOptions, LogReader};
use crate::pods::PodView;

pub(super) async fn serve(
    containers: &Containers,
    view: &PodView,
    container: &str,
    request: &LogStream,
    client: &StreamClient,
) -> Result<(), ClientDisconnected> {
    let attempt = match request.previous {
        true => previous_instance(&view.desired.borrow(), &view.observed.borrow(), container, now()),
        false => view.observed.borrow().container(container).starts.checked_sub(1),
    };
    let Some(attempt) = attempt else {
        let message = match request.previous {
            true => format!("previous terminated container \"{container}\" not found"),
            false => format!("container \"{container}\" is waiting to start"),
        };
        return client.fail(&Status::bad_request(message)).await;
    };
    let key = LogKey::new(&view.desired.borrow().pod, container, attempt);
    // Subscribe before reading, so that nothing written between the read and the wait is missed.
    let mut progress = containers.logs.feed(&key);
    let path = containers.logs.path(&key);
    let options = options(request);
    let Ok(Ok(mut reader)) =
        containers.logs.readers.wait(&key.pod).await.run(move || LogReader::open(&path, options)).await
    else {
        return client.fail(&Status::internal("the log cannot be read")).await;
    };
    loop {
        let ended = progress.as_ref().is_none_or(|progress| progress.borrow().ended);
        reader = match send_all(containers, &key, reader, client).await? {
            Some(reader) => reader,
            None => return client.fail(&Status::internal("the log cannot be read")).await,
        };
        let Some(progress) = progress.as_mut().filter(|_| !ended) else { break };
        let has_more = tokio::select! {
            has_more = reader.wait_for_more(progress) => has_more || progress.borrow().ended && request.follow && !reader.is_limit_reached(),
            () = client.disconnected() => return Err(ClientDisconnected),
        };
        if !has_more {
            break;
        }
    }
    client.send(Frame::End(true)).await
}

/// Sends everything that can be read now.
async fn send_all(
    containers: &Containers,
    key: &LogKey,
    mut reader: LogReader,
    client: &StreamClient,
) -> Result<Option<LogReader>, ClientDisconnected> {
    loop {
        let read = containers.logs.readers.wait(&key.pod).await.run(move || (reader.read(), reader)).await;
        let Ok((Ok(batch), returned)) = read else { return Ok(None) };
        reader = returned;
        if batch.chunks.is_empty() {
            return Ok(Some(reader));
        }
        for (stream, bytes) in batch.chunks {
            client
                .send(match stream {
                    Stream::Stdout => Frame::Stdout(bytes.into()),
                    Stream::Stderr => Frame::Stderr(bytes.into()),
                })
                .await?;
        }
    }
}

fn options(request: &LogStream) -> LogOptions {
    let relative_since =
        |seconds| now().0.saturating_sub(i64::try_from(Duration::from_secs(seconds).as_millis()).unwrap_or(i64::MAX));
    let since = request.since_ms.or_else(|| request.since_seconds.map(relative_since));
    let since = since.map(|millis| Timestamp::max(UnixMillis(millis).timestamp(), Timestamp::UNIX_EPOCH));
    LogOptions {
        follow: request.follow,
        timestamps: request.timestamps,
        tail: request.tail_lines,
        since,
        limit: request.limit_bytes,
    }
}
