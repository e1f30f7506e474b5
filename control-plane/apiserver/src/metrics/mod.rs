//! Serves this master's Prometheus metrics at `/metrics` on the API port, to users who may `get` that path.
//!
//! Request metrics are in `requests`, process metrics from `/proc` are in `process`, and the store registers its own.
//! Metrics use the names of kube-apiserver and etcd where the meaning is the same; Xebec's own start with `xebec_`. The
//! default role `system:monitoring` grants access; bind it to the scraper.

mod process;
pub mod requests;
mod text;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use http::header::{ACCEPT, CONTENT_TYPE};
use prometheus_client::registry::Registry;
pub use requests::RequestMetrics;

use crate::authn::User;
use crate::authz::{Attributes, Authorizer, Decision};

const PATH: &str = "/metrics";
const SLIS_PATH: &str = "/metrics/slis";

/// A metrics endpoint with its authorizer.
#[derive(Clone)]
pub struct Metrics {
    path: &'static str,
    registry: Arc<Registry>,
    authorizer: Arc<dyn Authorizer>,
}

impl Metrics {
    /// Serves request and process metrics, plus those that `more` registers.
    pub fn new(authorizer: Arc<dyn Authorizer>, requests: &RequestMetrics, more: impl FnOnce(&mut Registry)) -> Self {
        let mut registry = Registry::default();
        requests.register(&mut registry);
        registry.register_collector(Box::new(process::ProcessCollector));
        more(&mut registry);
        Self { path: PATH, registry: Arc::new(registry), authorizer }
    }

    /// Serves the few service level indicators that `register` adds, which are scraped more often.
    pub fn slis(authorizer: Arc<dyn Authorizer>, register: impl FnOnce(&mut Registry)) -> Self {
        let mut registry = Registry::default();
        register(&mut registry);
        Self { path: SLIS_PATH, registry: Arc::new(registry), authorizer }
    }

    pub fn router(self) -> Router {
        Router::new().route(self.path, get(serve)).with_state(self)
    }
}

async fn serve(State(metrics): State<Metrics>, request: Request) -> Response {
    let Some(user) = request.extensions().get::<Arc<User>>() else {
        return error_response(&xebec_model::Status::unauthorized());
    };
    let attributes = Attributes { path: Some(metrics.path), ..Attributes::blank(user, "get") };
    if let Decision::Deny { .. } = metrics.authorizer.authorize(&attributes) {
        return error_response(&xebec_model::Status::new(
            xebec_model::Reason::Forbidden,
            attributes.forbidden_message(),
        ));
    }
    let accept = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match text::render(&metrics.registry, accept) {
        Ok((content_type, text)) => ([(CONTENT_TYPE, content_type)], text).into_response(),
        Err(error) => error_response(&xebec_model::Status::internal(format!("cannot encode metrics: {error}"))),
    }
}

fn error_response(status: &xebec_model::Status) -> Response {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (code, [(CONTENT_TYPE, "application/json")], status.to_json().to_string()).into_response()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    struct AllowOnly(&'static str);

    impl Authorizer for AllowOnly {
        fn authorize(&self, a: &Attributes<'_>) -> Decision {
            let allowed = a.user.name == self.0 && a.path == Some("/metrics") && a.verb == "get";
            if allowed { Decision::Allow } else { Decision::Deny { reason: String::new() } }
        }
    }

    async fn scrape(user: Option<&str>, accept: &str) -> (u16, String) {
        let metrics = Metrics::new(Arc::new(AllowOnly("prometheus")), &RequestMetrics::default(), |_| {});
        let mut request = Request::builder().uri(PATH).header(ACCEPT, accept).body(Body::empty()).unwrap();
        if let Some(user) = user {
            request.extensions_mut().insert(Arc::new(User::new(user, [])));
        }
        let response = metrics.router().oneshot(request).await.unwrap();
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn metrics_require_authorization() {
        assert_eq!(scrape(None, "").await.0, 401);
        let (status, text) = scrape(Some("jane"), "").await;
        assert_eq!(status, 403);
        assert!(text.contains(r#"User \"jane\" cannot get path \"/metrics\""#), "{text}");
        let (status, text) = scrape(Some("prometheus"), "").await;
        assert_eq!(status, 200);
        assert!(text.contains("# TYPE process_resident_memory_bytes gauge\n") && !text.contains("# EOF"), "{text}");
        assert!(scrape(Some("prometheus"), "application/openmetrics-text").await.1.ends_with("# EOF\n"));
    }
}
