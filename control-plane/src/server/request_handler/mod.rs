//! The entry point of every API request, gRPC or REST. A short request's deadline starts here, so a client that never
//! sends the body cannot hold a seat forever.
//!
//! ```text
//! connection (certificate, address) ─► credentials valid? ─► authenticated, or a public path? ─► flow control admits it? ─┬─► gRPC services
//!                                      else 401              else 401                            else 429                 └─► REST router
//! ```

mod revocation;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::http::{Extensions, HeaderValue, Method, Request, Response, StatusCode, header};
use revocation::{ACCESS_ENDED, Ending};
use tokio::sync::Notify;
use tower::ServiceExt;
use xebec_apiserver::audit::Auditor;
use xebec_apiserver::authn::oidc::LOGIN_SETTINGS_PATH;
use xebec_apiserver::authn::{Authenticator, Impersonator, User};
use xebec_apiserver::flow_control::{Classification, Fairness};
use xebec_apiserver::metrics::RequestMetrics;
use xebec_apiserver::request::{RemoteAddress, RequestClass, RequestInfo, RequestLine, RevocableAccess, classify};
use xebec_model::Status;

use super::in_flight::{InFlight, Permit};
use super::listener::connection_limits::ConnectionUser;
use super::slow_clients::SlowClientMonitor;

/// The paths that unauthenticated clients may call, regardless of RBAC.
const PUBLIC_PATHS: [&str; 5] = ["/healthz", "/livez", "/readyz", "/version", LOGIN_SETTINGS_PATH];
const REPAIR_PATHS: [&str; 3] = ["/metrics", "/xebec.v1.Cluster/Status", "/xebec.v1.Cluster/Recover"];
const JOIN_PATH: &str = "/xebec.v1.Bootstrap/Join";
const FLOW_SCHEMA: header::HeaderName = header::HeaderName::from_static("x-kubernetes-pf-flowschema-uid");
const PRIORITY_LEVEL: header::HeaderName = header::HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid");
/// The `Retry-After` value of a 429, in seconds.
const RETRY_AFTER: u32 = 1;

/// Authenticates, admits and routes requests.
#[derive(Clone)]
pub struct RequestHandler {
    grpc: Router,
    rest: Router,
    flow_control: FlowControl,
    observers: Observers,
    authenticator: Arc<Authenticator>,
    /// Returns why this master serves only the requests that an operator needs for a repair.
    refusal: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    /// Notified when clients should open new connections.
    pub(super) reconnect: Arc<Notify>,
}

/// The components that record every request.
#[derive(Clone)]
pub struct Observers {
    pub metrics: RequestMetrics,
    pub audit: Auditor,
}

/// Limits how much work is in flight.
#[derive(Clone)]
pub struct FlowControl {
    /// Limits streams and joins.
    pub in_flight: InFlight,
    /// Queues requests fairly (API Priority and Fairness).
    pub fairness: Fairness,
    /// Limits how long a response may wait to be read.
    pub readers: SlowClientMonitor,
    /// Returns the number of objects that a list request covers.
    pub objects: Arc<dyn Fn(&RequestInfo) -> u64 + Send + Sync>,
}

/// This many listed objects cost as much as a request for a single object.
const OBJECTS_PER_SEAT: u64 = 2_000;
/// The maximum number of seats that one list takes.
const MAX_SEATS: u64 = 10;

/// An in-flight permit, with the FlowSchema and priority level that granted it.
struct FlowPermit {
    permit: Permit,
    classification: Classification,
}

impl FlowControl {
    /// Waits until the request is admitted, or rejects it with 429.
    async fn acquire(
        &self,
        class: RequestClass,
        user: Option<&User>,
        from: Option<RemoteAddress>,
        info: &RequestInfo,
    ) -> Result<FlowPermit, (Status, Classification)> {
        let address = from.filter(|_| user.is_none()).map(|from| from.network().to_string()).unwrap_or_default();
        let name = user.map_or(address.as_str(), |user| user.name.as_str());
        let too_many = || Status::too_many_requests("too many requests are in flight", RETRY_AFTER);
        let Some(permit) = self.in_flight.try_acquire(class, name) else {
            return Err((too_many(), Classification::default()));
        };
        let is_queued = class == RequestClass::Request || info.verb == "watch";
        let Some(user) = user.filter(|_| is_queued) else {
            let classification =
                user.filter(|_| class == RequestClass::Probe).map(|user| self.fairness.classify(user, info));
            return Ok(FlowPermit { permit, classification: classification.unwrap_or_default() });
        };
        match self.fairness.admit(user, info, self.seats(info)).await {
            Ok(admitted) => Ok(FlowPermit { permit: permit.with_seat(admitted.seat), classification: admitted.by }),
            Err(rejected) => Err((too_many(), rejected.by)),
        }
    }

    /// The more objects a list reads, the more seats it takes.
    fn seats(&self, info: &RequestInfo) -> u32 {
        if info.verb != "list" {
            return 1;
        }
        let objects = (self.objects)(info);
        let read = if info.limit == 0 { objects } else { objects.min(info.limit) };
        u32::try_from((read / OBJECTS_PER_SEAT + 1).min(MAX_SEATS)).unwrap_or(1)
    }
}

impl RequestHandler {
    pub fn new(
        grpc: Router,
        rest: Router,
        flow_control: FlowControl,
        observers: Observers,
        authenticator: Arc<Authenticator>,
    ) -> Self {
        Self {
            grpc,
            rest,
            flow_control,
            observers,
            authenticator,
            refusal: Arc::new(|| None),
            reconnect: Arc::default(),
        }
    }

    pub(super) fn with_refusal(self, refusal: impl Fn() -> Option<String> + Send + Sync + 'static) -> Self {
        Self { refusal: Arc::new(refusal), ..self }
    }

    /// Serves one request. The client certificate, if there is one, is in the request's extensions.
    pub async fn handle(&self, mut request: Request<Body>) -> Response<Body> {
        let line = (!is_grpc(&request)).then(|| RequestLine::read(request.method(), request.uri()));
        let authenticated = self.authenticate(&mut request).await;
        let class = class(&request, line.as_ref());
        let path = request.uri().path();
        let info = line.as_ref().map_or_else(|| RequestInfo::of_grpc(path), |line| line.info(path));
        let measurement = self.observers.metrics.track(&request, line.as_ref(), class);
        let record = self.observers.audit.start_record(&mut request, &info, class);
        let is_grpc = line.is_none();
        if let Some(line) = line {
            request.extensions_mut().insert(line);
        }
        record.close(measurement.finish(match authenticated {
            Ok(()) => self.admit(request, is_grpc, class, &info).await,
            Err(status) => error_response(is_grpc, &status),
        }))
    }

    /// Authenticates the request. On return it carries an `Arc<User>`, unless it is anonymous.
    pub(super) async fn authenticate(&self, request: &mut Request<Body>) -> Result<(), Status> {
        let headers = std::mem::take(request.headers_mut());
        let authenticated = self.authenticator.authenticate(request.extensions_mut(), &headers).await;
        *request.headers_mut() = headers;
        authenticated?;
        count_connection(request.extensions())
    }

    async fn admit(
        &self,
        mut request: Request<Body>,
        is_grpc: bool,
        class: RequestClass,
        info: &RequestInfo,
    ) -> Response<Body> {
        if request.extensions().get::<Arc<User>>().is_none() && !is_public(&request, is_grpc) {
            let anonymous = (!is_grpc).then(|| self.authenticator.anonymous(info, request.headers())).flatten();
            let Some(anonymous) = anonymous else { return error_response(is_grpc, &Status::unauthorized()) };
            request.extensions_mut().insert(anonymous);
        }
        let user = request.extensions().get::<Arc<User>>().cloned();
        let from = request.extensions().get::<RemoteAddress>().copied();
        let admitted = match self.flow_control.acquire(class, user.as_deref(), from, info).await {
            Ok(admitted) => admitted,
            Err((status, classification)) => {
                return with_classification(error_response(is_grpc, &status), &classification);
            }
        };
        match with_timeout(class, self.route(request, is_grpc, class)).await {
            Some(response) => with_classification(
                self.flow_control.readers.guard(response, admitted.permit, class),
                &admitted.classification,
            ),
            None => error_response(is_grpc, &Status::timeout("the request timed out")),
        }
    }

    /// After a revocation nothing more is read from the caller, and a stream ends. A short request that was received
    /// in full gets its response.
    async fn route(&self, mut request: Request<Body>, is_grpc: bool, class: RequestClass) -> Response<Body> {
        if let Some(reason) = (self.refusal)()
            && !PUBLIC_PATHS.iter().chain(&REPAIR_PATHS).any(|prefix| request.uri().path().starts_with(prefix))
        {
            return error_response(is_grpc, &Status::service_unavailable(reason));
        }
        let router = if is_grpc { &self.grpc } else { &self.rest };
        let access = request.extensions().get::<RevocableAccess>().cloned();
        if let Some(access) = &access {
            request = request.map(|body| revocation::guard(body, access.clone(), Ending::Error));
        }
        let of_stream = access.clone().filter(|_| class.is_stream());
        let Some(Ok(response)) = RevocableAccess::limit(of_stream, router.clone().oneshot(request)).await else {
            return error_response(is_grpc, &Status::service_unavailable(ACCESS_ENDED));
        };
        // An aggregated API may stream in response to any request.
        let may_last = class.is_stream() || (!is_grpc && response.body().size_hint().exact().is_none());
        let Some(access) = access.filter(|_| may_last) else { return response };
        let ending = if is_grpc { Ending::GrpcStatus } else { Ending::Error };
        response.map(|body| revocation::guard(body, access, ending))
    }
}

/// Counts the connection towards its user's limit, and fails if that limit is reached.
fn count_connection(extensions: &Extensions) -> Result<(), Status> {
    let caller = extensions.get::<Impersonator>().map(|caller| &caller.0).or_else(|| extensions.get::<Arc<User>>());
    let (Some(caller), Some(connection_user)) = (caller, extensions.get::<ConnectionUser>()) else { return Ok(()) };
    if connection_user.is_set() || connection_user.set_user(&connection_limit_key(caller)) {
        return Ok(());
    }
    let message = format!("too many open connections for user {}; close some of them", caller.name);
    Err(Status::too_many_requests(message, RETRY_AFTER))
}

/// Returns the key for the per-user connection limit. Each pod counts separately, because thousands of DaemonSet pods
/// may share one ServiceAccount.
fn connection_limit_key(caller: &User) -> String {
    let pod = caller.pod_uid().map(|uid| format!(" in pod {uid}"));
    format!("{}{}", caller.name, pod.unwrap_or_default())
}

/// Adds the headers that identify the request's FlowSchema and priority level.
fn with_classification(mut response: Response<Body>, classification: &Classification) -> Response<Body> {
    let names = [(FLOW_SCHEMA, &classification.flow_schema), (PRIORITY_LEVEL, &classification.priority_level)];
    for (name, uid) in names.into_iter().filter(|(_, uid)| !uid.is_empty()) {
        if let Ok(uid) = HeaderValue::from_str(uid) {
            response.headers_mut().insert(name, uid);
        }
    }
    response
}

async fn with_timeout<T>(class: RequestClass, response: impl Future<Output = T>) -> Option<T> {
    match class.timeout() {
        Some(timeout) => tokio::time::timeout(timeout, response).await.ok(),
        None => Some(response.await),
    }
}

fn class(request: &Request<Body>, line: Option<&RequestLine>) -> RequestClass {
    let is_grpc = line.is_none();
    let is_authenticated = request.extensions().get::<Arc<User>>().is_some();
    match (is_grpc, is_public(request, is_grpc)) {
        (true, true) if !is_authenticated => RequestClass::Join,
        (false, true) => RequestClass::Probe,
        _ => classify(line, request.uri()),
    }
}

pub(super) fn is_grpc(request: &Request<Body>) -> bool {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

fn is_public(request: &Request<Body>, is_grpc: bool) -> bool {
    let path = request.uri().path();
    if is_grpc {
        return path == JOIN_PATH;
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    is_read && PUBLIC_PATHS.contains(&path)
}

pub(super) fn error_response(is_grpc: bool, status: &Status) -> Response<Body> {
    let json = status.to_json().to_string();
    if is_grpc {
        return xebec_proto::status::to_tonic(status.code, json.into(), status.message.clone()).into_http();
    }
    let mut response = Response::new(Body::from(json));
    *response.status_mut() = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(RETRY_AFTER));
    }
    response
}

#[cfg(test)]
mod tests;
