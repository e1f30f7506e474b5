//! Request logging for `-v`: each request to the cluster, with its status and latency.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use http::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::transport::{Channel, Error};
use tower::Service;

use crate::print;

/// The verbosity from which kubectl also logs requests.
const REQUEST_LOG_LEVEL: u8 = 6;

/// A channel that logs requests if the verbosity is high enough.
#[derive(Clone)]
pub(crate) struct TracedChannel {
    channel: Channel,
    level: u8,
}

impl TracedChannel {
    pub(super) fn new(channel: Channel, level: u8) -> TracedChannel {
        TracedChannel { channel, level }
    }
}

impl Service<Request<Body>> for TracedChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let trace = RequestTrace::new(self.level, &request);
        let response = self.channel.call(request);
        Box::pin(async move {
            let response = response.await;
            trace.log(response.as_ref());
            response
        })
    }
}

/// Description and start time of an in-flight request; `None` if request logging is off.
pub(crate) struct RequestTrace(Option<(String, Instant)>);

impl RequestTrace {
    pub(crate) fn new<B>(level: u8, request: &Request<B>) -> RequestTrace {
        let description = || (format!("{} {}", request.method(), request.uri()), Instant::now());
        RequestTrace((level >= REQUEST_LOG_LEVEL).then(description))
    }

    /// Logs the outcome. For a stream, this is the status at its start.
    pub(crate) fn log<B, E: std::fmt::Display>(self, response: Result<&Response<B>, E>) {
        if let Some((description, since)) = self.0 {
            print::note(&print::escape(&format_line(&description, response, since.elapsed())));
        }
    }
}

/// Formats the log line. gRPC errors have HTTP status 200, so the gRPC status takes precedence.
fn format_line<B, E: std::fmt::Display>(
    description: &str,
    response: Result<&Response<B>, E>,
    took: Duration,
) -> String {
    let outcome = match response {
        Ok(response) => match Status::from_header_map(response.headers()) {
            Some(status) => format!("{:?}", status.code()),
            None => response.status().to_string(),
        },
        Err(error) => error.to_string(),
    };
    format!("{description}: {outcome} in {} ms", took.as_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_has_status_and_latency() {
        let check = |status: Option<&str>, expected: &str| {
            let response =
                status.into_iter().fold(Response::builder(), |response, code| response.header("grpc-status", code));
            let response = response.body(()).expect("a valid response");
            assert_eq!(format_line("POST /a/Get", Ok::<_, Error>(&response), Duration::from_millis(12)), expected);
        };
        check(None, "POST /a/Get: 200 OK in 12 ms");
        check(Some("5"), "POST /a/Get: NotFound in 12 ms");
        let lost = format_line("GET /version", Err::<&Response<()>, _>("connection lost"), Duration::ZERO);
        assert_eq!(lost, "GET /version: connection lost in 0 ms");
    }

    #[test]
    fn requests_are_logged_from_verbosity_6() {
        let is_logged = |level| RequestTrace::new(level, &Request::new(())).0.is_some();
        assert_eq!([0, 5, 6, 9].map(is_logged), [false, false, true, true]);
    }
}
