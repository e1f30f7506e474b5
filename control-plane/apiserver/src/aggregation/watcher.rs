//! Watches APIServices, publishes the index, and runs one discovery task per extension API server.
//!
//! A server is polled when its APIService is created or changed, when the endpoints of its Service change, when this
//! master becomes the leader, and every 30 seconds. Failures are retried with exponential backoff up to that interval.
//! A server is polled at most twice per second, however often its endpoints change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIServiceSpec;
use rustls::client::ResolvesClientCert;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use xebec_kinds::Catalogue;
use xebec_kinds::kinds::{API_SERVICE, ENDPOINT_SLICE};
use xebec_model::meta::conditions;
use xebec_model::{Reason, Status, Subresource};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_store::Leadership;

use super::availability::Availability;
use super::index::{Aggregator, ApiServiceEntry, Index};
use super::remote::Remote;
use crate::cache::{Cache, Subscription};
use crate::outbound::Dialer;
use crate::registry::{Registry, RequestContext, Stored, Target, WriteOptions, rfc3339};

const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The polling interval while the server is healthy.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The delay after the first failure. It doubles with each further failure.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The minimum delay between two polls.
const MIN_POLL_DELAY: Duration = Duration::from_millis(500);

/// The dependencies of [`watch_api_services`].
#[derive(Clone)]
pub struct WatcherDeps {
    /// Reads APIServices and writes their conditions.
    pub registry: Registry,
    /// Only the leader writes conditions.
    pub leadership: watch::Receiver<Leadership>,
    /// Connects to extension API servers.
    pub dialler: Dialer,
    /// The front-proxy client certificate.
    pub proxy: Arc<dyn ResolvesClientCert>,
}

/// Keeps `aggregator` up to date until shutdown.
pub async fn watch_api_services(deps: WatcherDeps, aggregator: Aggregator, shutdown: CancellationToken) {
    let work = async {
        let cache = deps.registry.cache().clone();
        let mut tasks = DiscoveryTasks { deps, by_name: BTreeMap::new() };
        loop {
            // A new subscription starts from the current state, which includes any missed changes.
            match cache.subscribe(&API_SERVICE, None, None) {
                Ok(changes) => tasks.watch_api_services(changes, &cache, &aggregator).await,
                Err(_) => tokio::time::sleep(MIN_POLL_DELAY).await,
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}

/// The running discovery tasks, by APIService name.
struct DiscoveryTasks {
    deps: WatcherDeps,
    by_name: BTreeMap<String, DiscoveryTask>,
}

/// The task that polls one server.
struct DiscoveryTask {
    spec: APIServiceSpec,
    remote: Arc<Remote>,
    task: JoinHandle<()>,
}

impl Drop for DiscoveryTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl DiscoveryTasks {
    /// Publishes the index after every change, until the subscription falls too far behind.
    async fn watch_api_services(&mut self, mut changes: Subscription, cache: &Cache, aggregator: &Aggregator) {
        drop(changes.initial());
        loop {
            aggregator.publish(self.sync(&cache.list(&API_SERVICE, None)));
            if changes.next().await.is_err() {
                return;
            }
        }
    }

    fn sync(&mut self, services: &[Stored]) -> Index {
        let built_in = Catalogue::default();
        let mut before = std::mem::take(&mut self.by_name);
        let mut index = Index::new();
        for service in services {
            let Ok(object) = service.object.decode::<ApiService>() else { continue };
            let spec = object.spec.unwrap_or_default();
            let key = (spec.group.clone().unwrap_or_default(), spec.version.clone().unwrap_or_default());
            // An APIService cannot take over a built-in group version.
            let is_built_in = built_in.kinds().any(|kind| kind.group == key.0 && kind.version == key.1);
            let name = service.object.meta().name.clone();
            let entry = ApiServiceEntry {
                group_priority: spec.group_priority_minimum.into(),
                version_priority: spec.version_priority.into(),
                remote: if is_built_in { None } else { self.ensure_task(&name, before.remove(&name), spec) },
            };
            index.insert(key, entry);
        }
        index
    }

    fn ensure_task(&mut self, name: &str, before: Option<DiscoveryTask>, spec: APIServiceSpec) -> Option<Arc<Remote>> {
        let discovery = match before.filter(|discovery| discovery.spec == spec) {
            Some(same) => same,
            None => {
                let deps = &self.deps;
                let remote = Arc::new(Remote::new(&spec, deps.dialler.clone(), deps.proxy.clone())?);
                let task = tokio::spawn(poll_discovery(deps.clone(), name.to_owned(), remote.clone()));
                DiscoveryTask { spec, remote, task }
            }
        };
        let remote = discovery.remote.clone();
        self.by_name.insert(name.to_owned(), discovery);
        Some(remote)
    }
}

type ApiService = k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;

/// Polls a server's discovery endpoint in a loop.
async fn poll_discovery(mut deps: WatcherDeps, name: String, remote: Arc<Remote>) {
    let cache = deps.registry.cache().clone();
    let mut endpoints = EndpointsWatch::of(&cache, &remote);
    let mut retry = INITIAL_BACKOFF;
    let mut failures = FailureStreak::default();
    loop {
        let result = remote.refresh().await;
        let is_leader = deps.leadership.borrow_and_update().is_leader;
        let is_written = !is_leader
            || update_condition(&deps.registry, &name, &Availability::of(&result, &remote), &mut failures).await;
        if is_written {
            failures.reset();
        }
        let pause = if result.is_ok() && is_written { POLL_INTERVAL } else { retry };
        retry =
            if result.is_ok() { INITIAL_BACKOFF } else { xebec_backoff::next(INITIAL_BACKOFF, POLL_INTERVAL, retry) };
        tokio::time::sleep(MIN_POLL_DELAY).await;
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = endpoints.wait_for_change() => {}
            changed = deps.leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// A watch on the endpoints of a server's Service.
struct EndpointsWatch {
    cache: Arc<Cache>,
    remote: Arc<Remote>,
    changes: Option<Subscription>,
}

impl EndpointsWatch {
    fn of(cache: &Arc<Cache>, remote: &Arc<Remote>) -> EndpointsWatch {
        let mut endpoints = EndpointsWatch { cache: cache.clone(), remote: remote.clone(), changes: None };
        endpoints.subscribe();
        endpoints
    }

    /// Subscribes at the current revision. If that succeeds, no later change is missed.
    fn subscribe(&mut self) {
        let from = Some(self.cache.revision());
        let namespace = &self.remote.service().namespace;
        self.changes = self.cache.subscribe(&ENDPOINT_SLICE, Some(namespace), from).ok();
    }

    /// Waits until the endpoints may have changed.
    async fn wait_for_change(&mut self) {
        loop {
            let Some(changes) = &mut self.changes else {
                tokio::time::sleep(MIN_POLL_DELAY).await;
                return self.subscribe();
            };
            let Ok(event) = changes.next().await else { return self.subscribe() };
            let name = &self.remote.service().name;
            let entries = event.current.iter().chain(&event.previous);
            let mut slices = entries.map(|entry| &entry.stored().object);
            if slices.any(|slice| slice.meta().labels.get(SERVICE_NAME) == Some(name)) {
                return;
            }
        }
    }
}

/// Writes the condition if it has changed. Returns false if the write must be retried.
async fn update_condition(
    registry: &Registry,
    name: &str,
    availability: &Availability,
    failures: &mut FailureStreak,
) -> bool {
    let Some(stored) = registry.cache().get(&API_SERVICE, None, name) else { return true };
    let mut object = stored.to_value();
    if object["status"].is_null() {
        object["status"] = serde_json::json!({});
    }
    if !conditions::set(&mut object, availability.condition(), &rfc3339(registry.now())) {
        return true;
    }
    tracing::info!(name, condition = ?availability.condition(), "availability of aggregated API changed");
    match write_status(registry, name, object).await {
        Err(status) if status.reason != Reason::NotFound => {
            log_retry!(failures, name, %status, "failed to update APIService status; check admission policies and webhooks");
            false
        }
        _ => true,
    }
}

pub(super) async fn write_status(registry: &Registry, name: &str, object: serde_json::Value) -> Result<Stored, Status> {
    let target = Target::new(&API_SERVICE, None, name).subresource(Subresource::Status);
    let (cx, options) = (RequestContext::internal(), WriteOptions::by(super::autoregister::FIELD_MANAGER));
    registry.update(&cx, &target, object, &options).await
}
