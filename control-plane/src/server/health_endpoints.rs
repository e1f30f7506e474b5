//! Serves the health endpoints. `/livez` reports whether this master's components work, and `/readyz` whether it can
//! serve requests. `/healthz`, which load balancers use, is the same as `/readyz`.
//!
//! `?verbose` lists the checks, `?exclude=NAME` skips one, and `/readyz/NAME` runs a single check. The service level
//! indicators are at `/metrics/slis`.

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::routing::get;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use xebec_apiserver::request::query::Query;

use super::health::Component::{Cache, Log, Store, Task};
use super::health::Task::{Aggregator, ApiServices, Controllers, DefaultObjects};
use super::health::{Check, CheckKind, Component, Health};

const LIVE: &str = "livez";
const ENDPOINTS: [&str; 3] = ["healthz", LIVE, "readyz"];
/// Always passes.
const PING: Check = Check { name: "ping", missing: None };

/// The check names of kube-apiserver, each with the component that backs it here.
const CHECKS: [(&str, Component); 20] = [
    ("log", Log),
    ("etcd", Store),
    (SYNC, Cache),
    ("poststarthook/start-apiserver-admission-initializer", Cache),
    ("poststarthook/generic-apiserver-start-informers", Cache),
    ("poststarthook/start-apiextensions-informers", Cache),
    ("poststarthook/start-apiextensions-controllers", Task(Controllers)),
    ("poststarthook/crd-informer-synced", Cache),
    ("poststarthook/bootstrap-controller", Task(DefaultObjects)),
    ("poststarthook/start-system-namespaces-controller", Task(DefaultObjects)),
    ("poststarthook/start-service-ip-repair-controllers", Task(Controllers)),
    ("poststarthook/scheduling/bootstrap-system-priority-classes", Task(DefaultObjects)),
    ("poststarthook/start-cluster-authentication-info-controller", Task(DefaultObjects)),
    ("poststarthook/start-kube-aggregator-informers", Task(Aggregator)),
    ("poststarthook/apiservice-registration-controller", Task(Aggregator)),
    ("poststarthook/apiservice-status-local-available-controller", Task(ApiServices)),
    ("poststarthook/apiservice-status-remote-available-controller", Task(Aggregator)),
    ("poststarthook/kube-apiserver-autoregistration", Task(ApiServices)),
    ("autoregister-completion", Task(ApiServices)),
    ("poststarthook/apiservice-openapi-controller", Task(Aggregator)),
];
/// The check that the cluster state is loaded. It is not part of `/livez`.
const SYNC: &str = "informer-sync";

/// The metric labels: check name, endpoint and status.
type OutcomeLabels = [(&'static str, &'static str); 3];

/// Serves the three endpoints and counts the check results.
#[derive(Clone)]
pub(super) struct HealthEndpoints {
    failure_of: Arc<dyn Fn(Component, CheckKind) -> Option<&'static str> + Send + Sync>,
    outcomes: Family<OutcomeLabels, Counter>,
}

impl HealthEndpoints {
    pub(super) fn new(health: Health) -> Self {
        Self {
            failure_of: Arc::new(move |component, kind| health.failure(component, kind)),
            outcomes: Family::default(),
        }
    }

    pub(super) fn router(self) -> Router {
        let mut router = Router::new();
        for endpoint in ENDPOINTS {
            let respond =
                move |State(endpoints): State<Self>, uri: Uri| async move { endpoints.respond(endpoint, &uri) };
            router = router
                .route(&format!("/{endpoint}"), get(respond))
                .route(&format!("/{endpoint}/{{*check}}"), get(respond));
        }
        router.with_state(self)
    }

    /// Registers the metrics: the current result of each check, and counts of the results served.
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("kubernetes_healthchecks", "Health checks by their outcome", self.outcomes.clone());
        registry.register_collector(Box::new(self.clone()));
    }

    fn checks(&self, endpoint: &str) -> Vec<Check> {
        let kind = if endpoint == LIVE { CheckKind::Alive } else { CheckKind::Ready };
        let applicable = CHECKS.into_iter().filter(|(name, _)| kind == CheckKind::Ready || *name != SYNC);
        let checks = applicable.map(|(name, component)| Check { name, missing: (self.failure_of)(component, kind) });
        [PING].into_iter().chain(checks).collect()
    }

    fn respond(&self, endpoint: &'static str, uri: &Uri) -> (StatusCode, String) {
        let query = Query::parse(uri.query().unwrap_or_default()).unwrap_or_default();
        let excluded = query.all("exclude");
        let single = uri.path().strip_prefix('/').and_then(|path| path.split_once('/')).map(|(_, check)| check);
        let all_checks = self.checks(endpoint);
        let is_selected = |check: &Check| match single {
            Some(name) => check.name == name,
            None => !excluded.iter().any(|name| name == check.name),
        };
        let checks: Vec<Check> = all_checks.iter().copied().filter(is_selected).collect();
        if single.is_some() && checks.is_empty() {
            let names: Vec<&str> = all_checks.iter().map(|check| check.name).collect();
            return (
                StatusCode::NOT_FOUND,
                format!("{endpoint} has no such check; available checks: {}\n", names.join(", ")),
            );
        }
        for check in &checks {
            let status = if check.missing.is_none() { "success" } else { "error" };
            self.outcomes.get_or_create(&[("name", check.name), ("type", endpoint), ("status", status)]).inc();
        }
        render(endpoint, &checks, query.flag("verbose"))
    }
}

fn render(endpoint: &str, checks: &[Check], is_verbose: bool) -> (StatusCode, String) {
    let failure = checks.iter().find_map(|check| check.missing);
    let code = if failure.is_none() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    if !is_verbose {
        let state = if endpoint == LIVE { "not alive" } else { "not ready" };
        return (code, failure.map_or_else(|| "ok".to_owned(), |failure| format!("{state}: {failure}\n")));
    }
    let lines: String = checks.iter().map(ToString::to_string).collect();
    let outcome = if failure.is_none() { "passed" } else { "failed" };
    (code, format!("{lines}{endpoint} check {outcome}\n"))
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.missing {
            None => writeln!(f, "[+]{} ok", self.name),
            Some(failure) => writeln!(f, "[-]{} failed: {failure}", self.name),
        }
    }
}

impl fmt::Debug for HealthEndpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HealthPages")
    }
}

impl Collector for HealthEndpoints {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let help = "Whether a health check passes";
        let mut encoder = encoder.encode_descriptor("kubernetes_healthcheck", help, None, MetricType::Gauge)?;
        for endpoint in ENDPOINTS {
            for check in self.checks(endpoint) {
                let passes = ConstGauge::new(u64::from(check.missing.is_none()));
                passes.encode(encoder.encode_family(&[("name", check.name), ("type", endpoint)])?)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checks that the upstream API server test expects on each endpoint.
    const EXPECTED_CHECKS: [&str; 20] = [
        "ping",
        "log",
        "etcd",
        "poststarthook/start-apiserver-admission-initializer",
        "poststarthook/generic-apiserver-start-informers",
        "poststarthook/start-apiextensions-informers",
        "poststarthook/start-apiextensions-controllers",
        "poststarthook/crd-informer-synced",
        "poststarthook/bootstrap-controller",
        "poststarthook/start-system-namespaces-controller",
        "poststarthook/start-service-ip-repair-controllers",
        "poststarthook/scheduling/bootstrap-system-priority-classes",
        "poststarthook/start-cluster-authentication-info-controller",
        "poststarthook/start-kube-aggregator-informers",
        "poststarthook/apiservice-registration-controller",
        "poststarthook/apiservice-status-local-available-controller",
        "poststarthook/apiservice-status-remote-available-controller",
        "poststarthook/kube-apiserver-autoregistration",
        "autoregister-completion",
        "poststarthook/apiservice-openapi-controller",
    ];

    /// Returns the endpoints of a master whose only failure is `failure`, in the store's readiness check.
    fn endpoints(failure: Option<&'static str>) -> HealthEndpoints {
        let failure_of = move |component: Component, kind: CheckKind| {
            failure.filter(|_| component == Store && kind == CheckKind::Ready)
        };
        HealthEndpoints { failure_of: Arc::new(failure_of), outcomes: Family::default() }
    }

    fn respond(endpoints: &HealthEndpoints, uri: &'static str) -> (u16, String) {
        let endpoint = ENDPOINTS.into_iter().find(|endpoint| uri[1..].starts_with(endpoint)).unwrap();
        let (code, body) = endpoints.respond(endpoint, &Uri::from_static(uri));
        (code.as_u16(), body)
    }

    #[test]
    fn each_endpoint_has_the_checks_of_kube_apiserver() {
        for (uri, endpoint, sync) in [
            ("/healthz?verbose=1", "healthz", true),
            ("/livez?verbose=1", "livez", false),
            ("/readyz?verbose=1", "readyz", true),
        ] {
            let (code, body) = respond(&endpoints(None), uri);
            let mut lines: Vec<&str> = body.lines().collect();
            assert_eq!((code, lines.pop()), (200, Some(format!("{endpoint} check passed").as_str())));
            assert_eq!(lines.contains(&"[+]informer-sync ok"), sync, "{uri}");
            lines.retain(|line| *line != "[+]informer-sync ok");
            assert_eq!(lines, EXPECTED_CHECKS.map(|name| format!("[+]{name} ok")), "{uri}");
        }
    }

    #[test]
    fn health_is_reported_as_a_summary_or_per_check() {
        let check = |failure, uri, code: u16, text: &str| {
            assert_eq!(respond(&endpoints(failure), uri), (code, text.to_owned()), "{uri}");
        };
        check(None, "/healthz", 200, "ok");
        check(None, "/readyz/etcd", 200, "ok");
        check(None, "/readyz/poststarthook/scheduling/bootstrap-system-priority-classes", 200, "ok");
        let leaderless = Some("no leader is known");
        check(leaderless, "/livez", 200, "ok");
        check(leaderless, "/readyz", 503, "not ready: no leader is known\n");
        check(leaderless, "/readyz?exclude=etcd", 200, "ok");
        check(leaderless, "/readyz/ping", 200, "ok");
        check(leaderless, "/readyz/etcd?verbose", 503, "[-]etcd failed: no leader is known\nreadyz check failed\n");
        let (code, body) = respond(&endpoints(None), "/readyz/none");
        assert!(
            code == 404 && body.starts_with("readyz has no such check; available checks: ping, log, etcd, "),
            "{body}"
        );
    }

    #[test]
    fn failed_component_fails_every_check_that_it_backs() {
        let failure_of =
            |component: Component, _: CheckKind| (component == Task(Aggregator)).then_some("the task has exited");
        let endpoints = HealthEndpoints { failure_of: Arc::new(failure_of), outcomes: Family::default() };
        assert_eq!(respond(&endpoints, "/livez"), (503, "not alive: the task has exited\n".to_owned()));
        let (_, body) = respond(&endpoints, "/livez?verbose");
        let failed: Vec<&str> = body.lines().filter_map(|line| line.strip_prefix("[-]")).collect();
        assert_eq!(failed.len(), 4, "{body}");
        assert_eq!(failed[0], "poststarthook/start-kube-aggregator-informers failed: the task has exited");
    }

    #[tokio::test]
    async fn endpoints_and_individual_checks_are_routed() {
        use tower::ServiceExt;
        let router = endpoints(None).router();
        for (uri, code) in [("/healthz", 200), ("/livez/ping", 200), ("/readyz?verbose", 200), ("/readyz/a/b", 404)] {
            let request = axum::extract::Request::builder().uri(uri).body(axum::body::Body::empty()).unwrap();
            assert_eq!(router.clone().oneshot(request).await.unwrap().status(), code, "{uri}");
        }
    }

    #[test]
    fn sli_metrics_cover_each_check() {
        let (endpoints, mut registry) = (endpoints(Some("no leader is known")), Registry::default());
        endpoints.register(&mut registry);
        endpoints.respond("readyz", &Uri::from_static("/readyz"));
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            r#"kubernetes_healthcheck{name="etcd",type="readyz"} 0"#,
            r#"kubernetes_healthcheck{name="ping",type="livez"} 1"#,
            r#"kubernetes_healthchecks_total{name="etcd",type="readyz",status="error"} 1"#,
            r#"kubernetes_healthchecks_total{name="ping",type="readyz",status="success"} 1"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
    }
}
