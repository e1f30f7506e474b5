//! Counts and times all requests, whatever their outcome.
//!
//! REST requests are labeled as in kube-apiserver: by verb, resource and code. gRPC calls are labeled by service,
//! method and code, which arrives at the end of the response. Label values come from the kind table and the served
//! methods, never from client input, so cardinality is bounded.
//!
//! The duration ends when the response starts, which for everything but streams is when it is complete. Slow requests
//! are logged with their user and path.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::http::{Request, Response};
use http_body::{Frame, SizeHint};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use xebec_proto::v1::METHOD_PATHS;
use xebec_store::SlowLog;

use crate::authn::User;
use crate::request::{RequestClass, RequestLine, RequestMetricLabels};

/// Threshold for logging a request as slow.
const SLOW_THRESHOLD: Duration = Duration::from_secs(1);
const GRPC_STATUS: &str = "grpc-status";

/// The buckets of kube-apiserver, in seconds.
const BUCKETS: [f64; 23] = [
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0, 15.0, 20.0, 30.0,
    45.0, 60.0,
];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RestLabels {
    verb: &'static str,
    group: String,
    version: String,
    resource: String,
    subresource: String,
    scope: &'static str,
    component: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RestOutcomeLabels {
    #[prometheus(flatten)]
    kind: RestLabels,
    code: u16,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GrpcLabels {
    grpc_service: String,
    grpc_method: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GrpcOutcomeLabels {
    #[prometheus(flatten)]
    method: GrpcLabels,
    grpc_code: String,
}

/// Counts and durations of requests. Clones share them.
#[derive(Clone)]
pub struct RequestMetrics {
    total: Family<RestOutcomeLabels, Counter>,
    durations: Family<RestLabels, Histogram>,
    streams: Family<RestLabels, Gauge>,
    grpc_total: Family<GrpcOutcomeLabels, Counter>,
    grpc_durations: Family<GrpcLabels, Histogram>,
    grpc_streams: Family<GrpcLabels, Gauge>,
    slow: Arc<SlowLog>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        let histogram: fn() -> Histogram = || Histogram::new(BUCKETS);
        Self {
            total: Family::default(),
            durations: Family::new_with_constructor(histogram),
            streams: Family::default(),
            grpc_total: Family::default(),
            grpc_durations: Family::new_with_constructor(histogram),
            grpc_streams: Family::default(),
            slow: Arc::new(SlowLog::new("request", SLOW_THRESHOLD)),
        }
    }
}

impl RequestMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("apiserver_request", "Number of completed REST requests", self.total.clone());
        let help = "Duration of REST requests in seconds, excluding streams";
        registry.register("apiserver_request_duration_seconds", help, self.durations.clone());
        registry.register(
            "apiserver_longrunning_requests",
            "Number of currently open watches and other streams",
            self.streams.clone(),
        );
        registry.register("grpc_server_handled", "Number of completed gRPC calls", self.grpc_total.clone());
        let help = "Duration of gRPC calls in seconds, excluding streams";
        registry.register("grpc_server_handling_seconds", help, self.grpc_durations.clone());
        registry.register("xebec_grpc_streams", "Number of currently open gRPC streams", self.grpc_streams.clone());
    }

    /// Starts tracking a request. `line` is `None` for gRPC.
    pub fn track(&self, request: &Request<Body>, line: Option<&RequestLine>, class: RequestClass) -> RequestTracker {
        let user = request.extensions().get::<Arc<User>>().map(|user| user.name.clone());
        let subject = match line {
            None => RequestLabels::Grpc(method(request.uri().path())),
            Some(line) => RequestLabels::Rest(kind(&RequestMetricLabels::of(line))),
        };
        RequestTracker {
            metrics: self.clone(),
            subject,
            class,
            description: format!("{} {}", request.method(), request.uri().path()),
            user: user.unwrap_or_default(),
            start: Instant::now(),
        }
    }
}

enum RequestLabels {
    Rest(RestLabels),
    Grpc(GrpcLabels),
}

/// Tracks one request for metrics.
pub struct RequestTracker {
    metrics: RequestMetrics,
    subject: RequestLabels,
    class: RequestClass,
    description: String,
    user: String,
    start: Instant,
}

impl RequestTracker {
    /// Records the request when its response is ready. A stream is tracked until it ends.
    pub fn finish(self, response: Response<Body>) -> Response<Body> {
        let duration = self.start.elapsed();
        if !self.class.is_stream() {
            self.metrics
                .slow
                .record(duration, || format!("{} by {}: {}", self.description, self.user, response.status()));
        }
        match self.subject {
            RequestLabels::Rest(kind) => finish_rest(&self.metrics, kind, self.class, duration, response),
            RequestLabels::Grpc(method) => finish_grpc(self.metrics, method, self.class, duration, response),
        }
    }
}

fn finish_rest(
    metrics: &RequestMetrics,
    kind: RestLabels,
    class: RequestClass,
    duration: Duration,
    response: Response<Body>,
) -> Response<Body> {
    let outcome = RestOutcomeLabels { kind: kind.clone(), code: response.status().as_u16() };
    metrics.total.get_or_create(&outcome).inc();
    if !class.is_stream() {
        metrics.durations.get_or_create(&kind).observe(duration.as_secs_f64());
        return response;
    }
    let open = OpenStreamGuard::new(metrics.streams.get_or_create_owned(&kind));
    response.map(|inner| Body::new(ObservedBody { inner, code: None, open: Some(open), report: None }))
}

fn finish_grpc(
    metrics: RequestMetrics,
    method: GrpcLabels,
    class: RequestClass,
    duration: Duration,
    response: Response<Body>,
) -> Response<Body> {
    let code = response.headers().get(GRPC_STATUS).and_then(|code| code.to_str().ok()).map(str::to_owned);
    if !class.is_stream() {
        metrics.grpc_durations.get_or_create(&method).observe(duration.as_secs_f64());
    }
    let open = class.is_stream().then(|| OpenStreamGuard::new(metrics.grpc_streams.get_or_create_owned(&method)));
    let report = Some((metrics.grpc_total, method));
    response.map(|inner| Body::new(ObservedBody { inner, code, open, report }))
}

fn kind(classified: &RequestMetricLabels) -> RestLabels {
    RestLabels {
        verb: classified.verb,
        group: classified.group.clone(),
        version: classified.version.clone(),
        resource: classified.resource.clone(),
        subresource: classified.subresource.clone(),
        scope: classified.scope,
        component: "apiserver",
    }
}

/// Any client can call any path, and is rejected before routing. Only the paths of served methods therefore become
/// labels.
fn method(path: &str) -> GrpcLabels {
    let served = METHOD_PATHS.iter().find(|served| **served == path);
    let (service, method) = served.and_then(|path| path.trim_start_matches('/').split_once('/')).unwrap_or_default();
    GrpcLabels { grpc_service: service.to_owned(), grpc_method: method.to_owned() }
}

/// Counts an open stream until dropped.
struct OpenStreamGuard(Gauge);

impl OpenStreamGuard {
    fn new(gauge: Gauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for OpenStreamGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// A response body that records how it ends.
struct ObservedBody {
    inner: Body,
    /// The gRPC status code, once known.
    code: Option<String>,
    open: Option<OpenStreamGuard>,
    report: Option<(Family<GrpcOutcomeLabels, Counter>, GrpcLabels)>,
}

impl http_body::Body for ObservedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.inner).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(code) = frame.trailers_ref().and_then(|trailers| trailers.get(GRPC_STATUS)?.to_str().ok())
        {
            self.code = Some(code.to_owned());
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

impl Drop for ObservedBody {
    fn drop(&mut self) {
        self.open = None;
        let Some((total, method)) = self.report.take() else { return };
        // No code means that the client disconnected first.
        let code =
            self.code.take().and_then(|code| code.parse().ok()).map_or(tonic::Code::Cancelled, tonic::Code::from_i32);
        let outcome = GrpcOutcomeLabels { method, grpc_code: format!("{code:?}") };
        total.get_or_create(&outcome).inc();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(metrics: &RequestMetrics) -> String {
        let (mut registry, mut text) = (Registry::default(), String::new());
        metrics.register(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        text
    }

    fn tracker(metrics: &RequestMetrics, uri: &str, is_grpc: bool, class: RequestClass) -> RequestTracker {
        let request = Request::builder().uri(uri).body(Body::empty()).unwrap();
        let line = (!is_grpc).then(|| RequestLine::read(request.method(), request.uri()));
        metrics.track(&request, line.as_ref(), class)
    }

    #[test]
    fn requests_are_counted_by_verb_resource_and_code() {
        let metrics = RequestMetrics::default();
        let uri = "/apis/apps/v1/namespaces/shop/deployments/till/scale";
        drop(tracker(&metrics, uri, false, RequestClass::Request).finish(Response::new(Body::empty())));
        let text = text(&metrics);
        let labels = "verb=\"GET\",group=\"apps\",version=\"v1\",resource=\"deployments\",subresource=\"scale\",\
                      scope=\"resource\",component=\"apiserver\"";
        assert!(text.contains(&format!("apiserver_request_total{{{labels},code=\"200\"}} 1\n")), "{text}");
        assert!(text.contains(&format!("apiserver_request_duration_seconds_count{{{labels}}} 1\n")), "{text}");
    }

    #[test]
    fn client_input_does_not_become_a_label() {
        let metrics = RequestMetrics::default();
        drop(
            tracker(&metrics, "/apis/nonsense/v1/things", false, RequestClass::Request)
                .finish(Response::new(Body::empty())),
        );
        let unimplemented = Response::builder().header(GRPC_STATUS, "12").body(Body::empty()).unwrap();
        drop(tracker(&metrics, "/no.Such/Method", true, RequestClass::Request).finish(unimplemented));
        let text = text(&metrics);
        assert!(!text.contains("nonsense") && !text.contains("no.Such"), "{text}");
        assert!(text.contains("grpc_code=\"Unimplemented\"} 1"), "{text}");
    }

    #[test]
    fn a_stream_is_counted_while_it_is_open() {
        let metrics = RequestMetrics::default();
        let response =
            tracker(&metrics, "/api/v1/pods?watch=true", false, RequestClass::Stream).finish(Response::default());
        let open = |count: i32| {
            format!("resource=\"pods\",subresource=\"\",scope=\"cluster\",component=\"apiserver\"}} {count}\n")
        };
        assert!(text(&metrics).contains(&open(1)), "{}", text(&metrics));
        drop(response);
        assert!(text(&metrics).contains(&open(0)), "{}", text(&metrics));
    }

    #[test]
    fn only_served_grpc_methods_become_labels() {
        let metrics = RequestMetrics::default();
        for code in 0..=16 {
            for path in ["/made.Up/One", "/xebec.v1.Objects/MadeUp", "//xebec.v1.Objects/List", "/xebec.v1.Objects/Get"]
            {
                let response = Response::builder().header(GRPC_STATUS, code.to_string()).body(Body::empty()).unwrap();
                drop(tracker(&metrics, path, true, RequestClass::Request).finish(response));
            }
        }
        let text = text(&metrics);
        assert!(!text.contains("made.Up") && !text.contains("MadeUp") && !text.contains("\"List\""), "{text}");
        assert!(
            text.contains("grpc_service=\"xebec.v1.Objects\",grpc_method=\"Get\",grpc_code=\"Unauthenticated\"} 1")
        );
    }
}
