//! Tests which requests the handler admits.

use axum::Extension;
use axum::routing::any;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::authn::user::UNAUTHENTICATED;
use xebec_apiserver::authz::{Attributes, Authorizer, Decision};
use xebec_apiserver::cache::Cache;
use xebec_apiserver::flow_control::Config;
use xebec_apiserver::registry::SystemEnvironment;
use xebec_apiserver::testing::{MemoryStore, TestAuthorizer, tokens};

use super::*;
use crate::server::listener::connection_limits::{ConnectionLimits, ConnectionSlot};
use crate::server::listener::node_threads;
use crate::server::listener::node_threads::NodeThreads;

/// A CA that is no longer trusted.
const UNTRUSTED_CA: &[u8] = b"old-ca";

/// Returns flow control with one priority level that admits `max_requests` for all users and queues none.
fn flow_control(max_requests: u32) -> FlowControl {
    let level = json!({"metadata": {"name": "all", "uid": "level-uid"}, "spec": {"type": "Limited", "limited": {
        "nominalConcurrencyShares": 1_000, "limitResponse": {"type": "Reject"},
    }}});
    let everything = json!({"subjects": [{"kind": "Group", "group": {"name": "*"}}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true}]});
    let schema = json!({"metadata": {"name": "all", "uid": "schema-uid"}, "spec": {
        "matchingPrecedence": 5, "priorityLevelConfiguration": {"name": "all"}, "rules": [everything],
    }});
    FlowControl {
        in_flight: InFlight::new(4),
        fairness: Fairness::new(max_requests, Config::new(&[schema], &[level])),
        readers: SlowClientMonitor::default(),
        objects: Arc::new(|_| 0),
    }
}

fn handler(max_requests: u32) -> RequestHandler {
    let make_router = || Router::new().fallback(any(|| async { "through" }));
    handler_with_router(make_router, max_requests)
}

fn handler_with_router(make_router: impl Fn() -> Router, max_requests: u32) -> RequestHandler {
    handler_with_authorizer(Arc::new(TestAuthorizer), make_router, max_requests)
}

fn handler_with_authorizer(
    authorizer: Arc<dyn Authorizer>,
    make_router: impl Fn() -> Router,
    max_requests: u32,
) -> RequestHandler {
    let cache = Cache::new(xebec_apiserver::cache::Limits::default());
    let authenticator = Authenticator {
        store: MemoryStore::new(cache.clone()),
        tokens: Arc::new(tokens(cache.clone())),
        trusts: Arc::new(|signer| signer != UNTRUSTED_CA),
        cache,
        authorizer,
        environment: Arc::new(SystemEnvironment),
    };
    let observers = Observers { metrics: RequestMetrics::default(), audit: Auditor::off() };
    RequestHandler::new(make_router(), make_router(), flow_control(max_requests), observers, Arc::new(authenticator))
}

fn certificate(user: User) -> ClientCertificate {
    ClientCertificate { user: Arc::new(user), key: [1; 32], not_after: jiff::Timestamp::MAX, signer: Vec::new() }
}

async fn check(
    handler: &RequestHandler,
    request: axum::http::request::Builder,
    user: Option<User>,
    expect: u16,
) -> Response<Body> {
    let mut request = request.body(Body::empty()).unwrap();
    let described = format!("{} {}", request.method(), request.uri());
    if let Some(user) = user {
        request.extensions_mut().insert(Arc::new(certificate(user)));
    }
    let response = handler.handle(request).await;
    assert_eq!(response.status().as_u16(), expect, "{described}");
    response
}

#[tokio::test]
async fn anonymous_requests_reach_only_public_paths() {
    let handler = handler(10);
    for (method, path, expect) in [
        ("GET", "/healthz", 200),
        ("GET", "/livez", 200),
        ("GET", "/readyz", 200),
        ("GET", "/version", 200),
        ("POST", "/version", 401),
        ("GET", "/version/", 401),
        ("GET", "/api", 401),
        ("GET", "/api/v1/secrets", 401),
        ("GET", JOIN_PATH, 401),
    ] {
        check(&handler, Request::builder().method(method).uri(path), None, expect).await;
    }
    check(&handler, Request::builder().uri("/api"), Some(User::new("jane", [])), 200).await;
}

/// An authorizer that behaves as if roles were bound to `system:unauthenticated`.
struct AnonymousGrants;

impl Authorizer for AnonymousGrants {
    fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
        let is_granted = match attributes.path {
            Some(path) => path == "/openid/v1/jwks",
            None => attributes.resource == "configmaps" && attributes.name == Some("motd"),
        };
        let is_allowed = attributes.user.in_group(UNAUTHENTICATED) && attributes.verb == "get" && is_granted;
        if is_allowed { Decision::Allow } else { Decision::Deny { reason: String::new() } }
    }
}

#[tokio::test]
async fn anonymous_requests_get_what_is_granted_to_the_unauthenticated_group() {
    let name = any(|Extension(user): Extension<Arc<User>>| async move { user.name.clone() });
    let handler = handler_with_authorizer(Arc::new(AnonymousGrants), || Router::new().fallback(name.clone()), 10);
    let response = check(&handler, Request::builder().uri("/openid/v1/jwks"), None, 200).await;
    assert_eq!(axum::body::to_bytes(response.into_body(), 100).await.unwrap(), "system:anonymous");
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/configmaps/motd"), None, 200).await;
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/configmaps"), None, 401).await;
    check(&handler, Request::builder().method("DELETE").uri("/api/v1/namespaces/a/configmaps/motd"), None, 401).await;
    let other = Request::builder().uri("/openid/v1/jwks").header("Impersonate-User", "jane");
    check(&handler, other, None, 401).await;
    let grpc = Request::builder().uri("/openid/v1/jwks").header("content-type", "application/grpc");
    assert_eq!(check(&handler, grpc, None, 200).await.headers()["grpc-status"], "16");
}

#[tokio::test]
async fn join_is_the_only_anonymous_grpc_call() {
    let handler = handler(10);
    let call = |path| Request::builder().method("POST").uri(path).header("content-type", "application/grpc");
    check(&handler, call(JOIN_PATH), None, 200).await;
    for path in ["/livez", "/xebec.v1.Bootstrap/Join/", "/xebec.v1.Cluster/CreateToken", "/xebec.v1.Nodes/Session"] {
        let rejected = check(&handler, call(path), None, 200).await;
        assert_eq!(rejected.headers()["grpc-status"], "16", "{path}");
    }
}

#[tokio::test]
async fn requests_above_the_limit_get_429_with_retry_after() {
    let handler = handler(1);
    let user = || Some(User::new("jane", []));
    let held = check(&handler, Request::builder().uri("/api"), user(), 200).await;
    let rejected = check(&handler, Request::builder().uri("/api"), user(), 429).await;
    assert_eq!(rejected.headers()["retry-after"], "1");
    assert_eq!(rejected.headers()["x-kubernetes-pf-prioritylevel-uid"], "level-uid");
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/pods/b/log"), user(), 200).await;
    check(&handler, Request::builder().method("POST").uri("/api/v1/namespaces/a/pods?watch=1"), user(), 429).await;
    let version = check(&handler, Request::builder().uri("/version"), user(), 200).await;
    assert_eq!(
        version.headers()["x-kubernetes-pf-flowschema-uid"],
        "schema-uid",
        "a probe is classified although it is not queued"
    );
    drop(held);
    let response = check(&handler, Request::builder().uri("/api"), user(), 200).await;
    assert_eq!(response.headers()["x-kubernetes-pf-flowschema-uid"], "schema-uid");
}

/// Returns a handler that responds only once the request body has arrived, as gRPC does.
fn body_reading_handler(max_requests: u32) -> RequestHandler {
    let make_router = || Router::new().fallback(any(|_: axum::body::Bytes| async { "through" }));
    handler_with_router(make_router, max_requests)
}

fn stalled_join() -> Request<Body> {
    let body = Body::from_stream(futures::stream::pending::<Result<&str, std::io::Error>>());
    Request::builder().method("POST").uri(JOIN_PATH).header("content-type", "application/grpc").body(body).unwrap()
}

#[tokio::test]
async fn stalled_anonymous_joins_do_not_block_other_requests() {
    let handler = body_reading_handler(1);
    let mut joins: Vec<_> = (0..100).map(|_| Box::pin(handler.handle(stalled_join()))).collect();
    for join in &mut joins {
        drop(futures::poll!(join));
    }
    check(&handler, Request::builder().uri("/api"), Some(User::new("jane", [])), 200).await;
    check(&handler, Request::builder().uri("/livez"), None, 200).await;
}

#[tokio::test]
async fn impersonation_requires_authorization() {
    let name = |request: Request<Body>| async move {
        let user = request.extensions().get::<Arc<User>>().map(|user| user.name.clone());
        user.unwrap_or_default()
    };
    let handler = handler_with_router(|| Router::new().fallback(any(name)), 10);
    let request = || Request::builder().uri("/api").header("Impersonate-User", "jane");
    let response = check(&handler, request(), Some(User::new("admin", [])), 200).await;
    let body = http_body_util::BodyExt::collect(response.into_body()).await.unwrap().to_bytes();
    assert_eq!(body, "jane");
    check(&handler, request(), Some(User::new("denied-user", [])), 403).await;
    check(&handler, request(), None, 401).await;
}

#[tokio::test]
async fn invalid_credentials_are_rejected_on_every_path() {
    let handler = handler(10);
    let with = |path: &str, header: &str| Request::builder().uri(path).header("Authorization", header);
    check(&handler, with("/livez", "Bearer a.b.c"), None, 401).await;
    check(&handler, with("/api", "Bearer abcdef.0123456789abcdef"), None, 401).await;
    check(&handler, with("/api", "Basic YTpi"), None, 401).await;
    check(&handler, Request::builder().uri("/api"), Some(User::node("gone")), 401).await;
    let jane = || certificate(User::new("jane", []));
    let expired = ClientCertificate { not_after: jiff::Timestamp::UNIX_EPOCH, ..jane() };
    for (certificate, status) in
        [(jane(), 200), (expired, 401), (ClientCertificate { signer: UNTRUSTED_CA.to_vec(), ..jane() }, 401)]
    {
        let mut request = Request::builder().uri("/api").body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate));
        assert_eq!(handler.handle(request).await.status().as_u16(), status);
    }
}

#[tokio::test]
async fn connection_limit_applies_per_user_and_pod() {
    let (handler, limits) = (handler(10), ConnectionLimits::new(4));
    let send = async |connection: &ConnectionSlot, user: User| {
        let mut request = Request::builder().uri("/api").body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate(user)));
        request.extensions_mut().insert(connection.user());
        handler.handle(request).await.status().as_u16()
    };
    let in_pod = |uid: &str| {
        let extra = [("authentication.kubernetes.io/pod-uid".to_owned(), vec![uid.to_owned()])].into();
        User { extra, ..User::new("agent", []) }
    };
    let (first, second) = (limits.register(), limits.register());
    for (connection, status) in [(&first, 200), (&first, 200), (&second, 429)] {
        assert_eq!(send(connection, in_pod("a")).await, status);
    }
    assert!(second.closing().is_cancelled());
    assert_eq!(send(&limits.register(), in_pod("b")).await, 200, "another pod of the same ServiceAccount");
}

#[tokio::test]
async fn only_session_requests_run_on_the_node_threads() {
    let thread = || async { std::thread::current().name().unwrap_or_default().to_owned() };
    let handler = handler_with_router(|| Router::new().fallback(any(thread)), 4);
    let threads = NodeThreads::start().unwrap();
    for (path, on_node_thread) in
        [("/xebec.v1.Nodes/Session", true), ("/xebec.v1.Objects/Create", false), ("/api", false)]
    {
        let mut request = Request::builder().uri(path).body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate(User::new("jane", []))));
        let (handler, requests, (sender, receiver)) = (handler.clone(), Handle::current(), oneshot::channel());
        let serving = async move {
            let response = node_threads::respond(handler, request, &requests).await;
            sender.send(axum::body::to_bytes(response.into_body(), 100).await.unwrap()).unwrap();
        };
        threads.serve(Box::pin(serving)).await;
        assert_eq!(receiver.await.unwrap() == "xebec-nodes", on_node_thread, "{path}");
    }
}

/// Authorization and routing use the same parsed request line as flow control and auditing.
#[tokio::test]
async fn parsed_request_line_is_passed_to_the_router() {
    let verb = any(|Extension(line): Extension<RequestLine>| async move { line.info("").verb });
    let handler = handler_with_router(|| Router::new().fallback(verb.clone()), 4);
    let watch = Request::builder().uri("/api/v1/pods?w%61tch=1");
    let response = check(&handler, watch, Some(User::new("jane", [])), 200).await;
    assert_eq!(axum::body::to_bytes(response.into_body(), 100).await.unwrap(), "watch");
}
