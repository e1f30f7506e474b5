//! Whose requests are answered.

use axum::Extension;
use axum::routing::any;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::*;
use crate::authn::certificate::ClientCertificate;
use crate::authn::user::UNAUTHENTICATED;
use crate::authz::{Attributes, Authorizer, Decision};
use crate::cache::Cache;
use crate::fairness::Config;
use crate::registry::SystemEnvironment;
use crate::registry::testing::{AllButNobody, MemoryStore, tokens};
use crate::server::connection_limits::{ConnectionLimits, ConnectionSlot};
use crate::server::node_threads::{self, NodeThreads};

/// An authority that is not believed any more.
const GIVEN_UP: &[u8] = b"old-ca";

/// A level that lets so many requests of everybody through, and queues none.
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
        readers: Readers::default(),
        objects: Arc::new(|_| 0),
    }
}

fn handler(max_requests: u32) -> RequestHandler {
    let all = || Router::new().fallback(any(|| async { "through" }));
    handler_of(all, max_requests)
}

fn handler_of(all: impl Fn() -> Router, max_requests: u32) -> RequestHandler {
    handler_by(Arc::new(AllButNobody), all, max_requests)
}

fn handler_by(authorizer: Arc<dyn Authorizer>, all: impl Fn() -> Router, max_requests: u32) -> RequestHandler {
    let cache = Cache::new(crate::cache::Limits::default());
    let authenticator = Authenticator {
        store: MemoryStore::new(cache.clone()),
        tokens: Arc::new(tokens(cache.clone())),
        trusts: Arc::new(|signer| signer != GIVEN_UP),
        cache,
        authorizer,
        environment: Arc::new(SystemEnvironment),
    };
    let observers = Observers { metrics: RequestMetrics::default(), audit: Auditor::off() };
    RequestHandler::new(all(), all(), flow_control(max_requests), observers, Arc::new(authenticator))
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
    let answer = handler.answer(request).await;
    assert_eq!(answer.status().as_u16(), expect, "{described}");
    answer
}

#[tokio::test]
async fn nobody_gets_through_except_to_what_is_open() {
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
        ("GET", OPEN_CALL, 401),
    ] {
        check(&handler, Request::builder().method(method).uri(path), None, expect).await;
    }
    check(&handler, Request::builder().uri("/api"), Some(User::new("jane", [])), 200).await;
}

/// As if somebody had bound roles to `system:unauthenticated`.
struct KeysForAll;

impl Authorizer for KeysForAll {
    fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
        let is_open = match attributes.path {
            Some(path) => path == "/openid/v1/jwks",
            None => attributes.resource == "configmaps" && attributes.name == Some("motd"),
        };
        let may = attributes.user.in_group(UNAUTHENTICATED) && attributes.verb == "get" && is_open;
        if may { Decision::Allow } else { Decision::Deny { reason: String::new() } }
    }
}

#[tokio::test]
async fn who_shows_nothing_may_what_is_granted_to_everybody() {
    let name = any(|Extension(user): Extension<Arc<User>>| async move { user.name.clone() });
    let handler = handler_by(Arc::new(KeysForAll), || Router::new().fallback(name.clone()), 10);
    let answer = check(&handler, Request::builder().uri("/openid/v1/jwks"), None, 200).await;
    assert_eq!(axum::body::to_bytes(answer.into_body(), 100).await.unwrap(), "system:anonymous");
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/configmaps/motd"), None, 200).await;
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/configmaps"), None, 401).await;
    check(&handler, Request::builder().method("DELETE").uri("/api/v1/namespaces/a/configmaps/motd"), None, 401).await;
    let other = Request::builder().uri("/openid/v1/jwks").header("Impersonate-User", "jane");
    check(&handler, other, None, 401).await;
    let grpc = Request::builder().uri("/openid/v1/jwks").header("content-type", "application/grpc");
    assert_eq!(check(&handler, grpc, None, 200).await.headers()["grpc-status"], "16");
}

#[tokio::test]
async fn nobody_may_call_join_and_nothing_else() {
    let handler = handler(10);
    let call = |path| Request::builder().method("POST").uri(path).header("content-type", "application/grpc");
    check(&handler, call(OPEN_CALL), None, 200).await;
    for path in ["/livez", "/xebec.v1.Bootstrap/Join/", "/xebec.v1.Cluster/CreateToken", "/xebec.v1.Nodes/Session"] {
        let refused = check(&handler, call(path), None, 200).await;
        assert_eq!(refused.headers()["grpc-status"], "16", "{path}");
    }
}

#[tokio::test]
async fn above_the_bound_callers_are_told_to_come_back() {
    let handler = handler(1);
    let user = || Some(User::new("jane", []));
    let held = check(&handler, Request::builder().uri("/api"), user(), 200).await;
    let refused = check(&handler, Request::builder().uri("/api"), user(), 429).await;
    assert_eq!(refused.headers()["retry-after"], "1");
    assert_eq!(refused.headers()["x-kubernetes-pf-prioritylevel-uid"], "level-uid");
    check(&handler, Request::builder().uri("/api/v1/namespaces/a/pods/b/log"), user(), 200).await;
    check(&handler, Request::builder().method("POST").uri("/api/v1/namespaces/a/pods?watch=1"), user(), 429).await;
    let version = check(&handler, Request::builder().uri("/version"), user(), 200).await;
    assert_eq!(version.headers()["x-kubernetes-pf-flowschema-uid"], "schema-uid", "though it does not wait");
    drop(held);
    let answer = check(&handler, Request::builder().uri("/api"), user(), 200).await;
    assert_eq!(answer.headers()["x-kubernetes-pf-flowschema-uid"], "schema-uid");
}

/// Answers nothing until its body has come, as gRPC does.
fn patient_handler(max_requests: u32) -> RequestHandler {
    let all = || Router::new().fallback(any(|_: axum::body::Bytes| async { "through" }));
    handler_of(all, max_requests)
}

fn join_without_end() -> Request<Body> {
    let body = Body::from_stream(futures::stream::pending::<Result<&str, std::io::Error>>());
    Request::builder().method("POST").uri(OPEN_CALL).header("content-type", "application/grpc").body(body).unwrap()
}

#[tokio::test]
async fn strangers_keep_nobody_out() {
    let handler = patient_handler(1);
    let mut strangers: Vec<_> = (0..100).map(|_| Box::pin(handler.answer(join_without_end()))).collect();
    for stranger in &mut strangers {
        drop(futures::poll!(stranger));
    }
    check(&handler, Request::builder().uri("/api"), Some(User::new("jane", [])), 200).await;
    check(&handler, Request::builder().uri("/livez"), None, 200).await;
}

#[tokio::test]
async fn one_who_may_acts_as_another() {
    let name = |request: Request<Body>| async move {
        let user = request.extensions().get::<Arc<User>>().map(|user| user.name.clone());
        user.unwrap_or_default()
    };
    let handler = handler_of(|| Router::new().fallback(any(name)), 10);
    let request = || Request::builder().uri("/api").header("Impersonate-User", "jane");
    let answer = check(&handler, request(), Some(User::new("admin", [])), 200).await;
    let body = http_body_util::BodyExt::collect(answer.into_body()).await.unwrap().to_bytes();
    assert_eq!(body, "jane");
    check(&handler, request(), Some(User::new("nobody", [])), 403).await;
    check(&handler, request(), None, 401).await;
}

#[tokio::test]
async fn a_bad_credential_is_refused_everywhere() {
    let handler = handler(10);
    let with = |path: &str, header: &str| Request::builder().uri(path).header("Authorization", header);
    check(&handler, with("/livez", "Bearer a.b.c"), None, 401).await;
    check(&handler, with("/api", "Bearer abcdef.0123456789abcdef"), None, 401).await;
    check(&handler, with("/api", "Basic YTpi"), None, 401).await;
    check(&handler, Request::builder().uri("/api"), Some(User::node("gone")), 401).await;
    let jane = || certificate(User::new("jane", []));
    let expired = ClientCertificate { not_after: jiff::Timestamp::UNIX_EPOCH, ..jane() };
    for (certificate, status) in
        [(jane(), 200), (expired, 401), (ClientCertificate { signer: GIVEN_UP.to_vec(), ..jane() }, 401)]
    {
        let mut request = Request::builder().uri("/api").body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate));
        assert_eq!(handler.answer(request).await.status().as_u16(), status);
    }
}

#[tokio::test]
async fn one_name_has_so_many_connections_whatever_it_shows() {
    let (handler, limits) = (handler(10), ConnectionLimits::new(4));
    let ask = async |connection: &ConnectionSlot, user: User| {
        let mut request = Request::builder().uri("/api").body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate(user)));
        request.extensions_mut().insert(connection.named_caller());
        handler.answer(request).await.status().as_u16()
    };
    let in_pod = |uid: &str| {
        let extra = [("authentication.kubernetes.io/pod-uid".to_owned(), vec![uid.to_owned()])].into();
        User { extra, ..User::new("agent", []) }
    };
    let (first, second) = (limits.enter(), limits.enter());
    for (connection, status) in [(&first, 200), (&first, 200), (&second, 429)] {
        assert_eq!(ask(connection, in_pod("a")).await, status);
    }
    assert!(second.gives_way().is_cancelled());
    assert_eq!(ask(&limits.enter(), in_pod("b")).await, 200, "another pod of the same account");
}

#[tokio::test]
async fn a_node_is_answered_on_threads_of_its_own_about_its_session_only() {
    let thread = || async { std::thread::current().name().unwrap_or_default().to_owned() };
    let handler = handler_of(|| Router::new().fallback(any(thread)), 4);
    let threads = NodeThreads::start().unwrap();
    for (path, is_there) in [("/xebec.v1.Nodes/Session", true), ("/xebec.v1.Objects/Create", false), ("/api", false)] {
        let mut request = Request::builder().uri(path).body(Body::empty()).unwrap();
        request.extensions_mut().insert(Arc::new(certificate(User::new("jane", []))));
        let (handler, requests, (tell, told)) = (handler.clone(), Handle::current(), oneshot::channel());
        let serving = async move {
            let answer = node_threads::answer(handler, request, &requests).await;
            tell.send(axum::body::to_bytes(answer.into_body(), 100).await.unwrap()).unwrap();
        };
        threads.serve(Box::pin(serving)).await;
        assert_eq!(told.await.unwrap() == "xebec-nodes", is_there, "{path}");
    }
}

/// Who authorizes and routes goes by what fairness and audit went by.
#[tokio::test]
async fn a_request_is_handed_on_with_its_first_line_read() {
    let verb = any(|Extension(line): Extension<RequestLine>| async move { line.info("").verb });
    let handler = handler_of(|| Router::new().fallback(verb.clone()), 4);
    let watch = Request::builder().uri("/api/v1/pods?w%61tch=1");
    let answer = check(&handler, watch, Some(User::new("jane", [])), 200).await;
    assert_eq!(axum::body::to_bytes(answer.into_body(), 100).await.unwrap(), "watch");
}
