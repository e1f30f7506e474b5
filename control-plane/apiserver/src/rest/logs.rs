//! `pods/NAME/log`: streams a container's logs from its node to the client.

use axum::response::Response;
use bytes::Bytes;
use futures::Stream;
use jiff::Timestamp;
use tokio::time::Instant;
use xebec_model::Status;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{LogStream, OpenStream, open_stream};

use super::streams::OutputSocket;
use super::{RestRequest, RestState, respond};
use crate::outbound::NodeStream;
use crate::registry::{PodAccess, Target, node_error};
use crate::request::query::Query;

pub(super) async fn serve(mut call: RestRequest, target: &Target) -> Result<Response, Status> {
    let logs = options(&call.query, call.state.registry.now())?;
    let socket = OutputSocket::for_logs(&mut call)?;
    let location =
        call.state.registry.locate_container(&call.cx, PodAccess::Read, target, call.query.text("container")).await?;
    let open = OpenStream {
        stream_id: String::new(),
        namespace: target.namespace.clone().unwrap_or_default(),
        pod: target.name.clone(),
        pod_uid: location.uid,
        container: location.container,
        kind: Some(open_stream::Kind::Logs(logs)),
    };
    let peeked = open_and_peek(&call.state, &location.node, open, call.cx.deadline).await?;
    Ok(match socket {
        Some(socket) => socket.send(text(peeked)),
        None => respond::text_stream(text(peeked)),
    })
}

/// Streams container logs from the given node.
pub(super) async fn stream_from_node(
    state: &RestState,
    node: &str,
    open: OpenStream,
    deadline: Instant,
) -> Result<Response, Status> {
    Ok(respond::text_stream(text(open_and_peek(state, node, open, deadline).await?)))
}

/// A node's stream with its first frame, if that arrived promptly.
type PeekedStream = (NodeStream, Option<Frame>);

async fn open_and_peek(
    state: &RestState,
    node: &str,
    open: OpenStream,
    deadline: Instant,
) -> Result<PeekedStream, Status> {
    let mut stream = state.streams.open(node, open, deadline).await?;
    // Peek at the first frame, so that an error can still be returned with a status code.
    let first = tokio::time::timeout(FIRST_FRAME_TIMEOUT, stream.output.recv())
        .await
        .ok()
        .flatten()
        .and_then(|frame| frame.frame);
    match first {
        Some(Frame::ErrorJson(json)) => Err(node_error(&json)),
        first => Ok((stream, first)),
    }
}

/// How long the response headers wait for the first output. A quiet container has none.
const FIRST_FRAME_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);

/// Parses the log options from the query.
pub(super) fn options(query: &Query, now: Timestamp) -> Result<LogStream, Status> {
    let (since, seconds) = (since(query)?, query.number("sinceSeconds")?);
    if since.is_some() && seconds.is_some() {
        return Err(Status::bad_request("at most one of `sinceTime` or `sinceSeconds` may be specified"));
    }
    let stream = query.text("stream");
    if !matches!(stream, "" | "All") {
        return Err(Status::bad_request(format!("stream: {stream:?} is not supported, only All")));
    }
    // Round up, to return a line too many rather than one too few.
    let elapsed = since.map(|since| u64::try_from(now.duration_since(since).as_secs() + 1).unwrap_or_default());
    Ok(LogStream {
        follow: query.flag("follow"),
        previous: query.flag("previous"),
        timestamps: query.flag("timestamps"),
        tail_lines: query.number("tailLines")?,
        since_seconds: seconds.or(elapsed),
        since_ms: since.map(|since| since.as_millisecond()),
        limit_bytes: query.number("limitBytes")?,
    })
}

fn since(query: &Query) -> Result<Option<Timestamp>, Status> {
    let text = query.text("sinceTime");
    let invalid =
        |_| Status::bad_request(format!("sinceTime: {text:?} is not an RFC 3339 time such as 2006-01-02T15:04:05Z"));
    (!text.is_empty()).then(|| text.parse().map_err(invalid)).transpose()
}

fn text(peeked: PeekedStream) -> impl Stream<Item = Bytes> + Send {
    futures::stream::unfold(peeked, |(mut stream, first)| async move {
        let frame = match first {
            Some(frame) => frame,
            None => stream.output.recv().await?.frame?,
        };
        match frame {
            Frame::Stdout(bytes) | Frame::Stderr(bytes) => Some((bytes, (stream, None))),
            Frame::ErrorJson(json) => {
                Some((Bytes::from(format!("{}\n", node_error(&json).message)), (stream, Some(Frame::End(true)))))
            }
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(query: &str, expected: Result<(Option<i64>, Option<u64>), u16>) {
        let now = "2030-01-01T00:01:00Z".parse().unwrap();
        let found = options(&Query::parse(query).unwrap(), now).map(|logs| (logs.since_ms, logs.since_seconds));
        assert_eq!(found.map_err(|status| status.code), expected, "{query}");
    }

    #[test]
    fn since_time_and_since_seconds_are_parsed_and_exclusive() {
        check("", Ok((None, None)));
        check("sinceSeconds=5", Ok((None, Some(5))));
        check("sinceTime=2030-01-01T00%3A00%3A50Z", Ok((Some(1_893_456_050_000), Some(11))));
        check("sinceTime=2030-01-01T01%3A00%3A50%2B01%3A00", Ok((Some(1_893_456_050_000), Some(11))));
        check("sinceTime=2030-01-01T00%3A02%3A00Z", Ok((Some(1_893_456_120_000), Some(0))));
        check("sinceTime=yesterday", Err(400));
        check("sinceTime=2030-01-01T00%3A00%3A50Z&sinceSeconds=5", Err(400));
    }

    #[test]
    fn only_stream_all_is_supported() {
        check("stream=All", Ok((None, None)));
        check("stream=Stderr", Err(400));
    }
}
