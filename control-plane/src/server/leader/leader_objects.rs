//! Maintains, on the leader, the objects that every cluster has: default roles, default namespaces, the `kubernetes`
//! Service and its endpoints, and the cluster DNS Service. (A controller creates the ServiceAccounts of namespaces.)
//!
//! Existing objects are left unchanged, with these exceptions: whatever default roles and bindings lack is restored, as
//! is the API Priority and Fairness configuration; the Service's endpoints track the masters; and the authentication
//! ConfigMap for aggregated API servers is kept current.
//!
//! Reconciliation is level-triggered: each pass checks everything that may have changed. A pass runs when this master
//! becomes the leader, when the masters or the CAs change, and periodically.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::authz::defaults::reconcile::reconciled;
use xebec_apiserver::authz::rbac;
use xebec_apiserver::flow_control::defaults as fairness;
use xebec_apiserver::registry::{Registry, RequestContext, Target, WriteOptions};
use xebec_controllers::API_ADDRESS_ANNOTATION;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{self, ENDPOINT_SLICE, NAMESPACE};
use xebec_model::networking::reserved_ports::RAFT_PORTS_ANNOTATION;
use xebec_model::settings::security_settings;
use xebec_model::{Reason, Status};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_store::Leadership;

use super::default_objects;
use crate::server::master_addresses::{MasterAddresses, ResolvedMasters};

/// The same field manager as in Kubernetes.
const FIELD_MANAGER: &str = "kube-apiserver";
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RESYNC_INTERVAL: Duration = Duration::from_secs(10);

/// Maintains the default objects while this master is the leader.
pub(in crate::server) struct LeaderObjects {
    pub(in crate::server) registry: Registry,
    pub(in crate::server) leadership: watch::Receiver<Leadership>,
    pub(in crate::server) masters: watch::Receiver<Vec<String>>,
    /// The masters that must get no connections, once that is known.
    pub(in crate::server) unready: watch::Receiver<Option<Vec<String>>>,
    pub(in crate::server) raft_ports: Box<dyn Fn() -> BTreeSet<u16> + Send + Sync>,
    pub(in crate::server) api_address: Box<dyn Fn() -> Option<IpAddr> + Send + Sync>,
    pub(in crate::server) addresses: MasterAddresses,
    pub(in crate::server) kubernetes_address: String,
    /// The cluster IP of the DNS Service.
    pub(in crate::server) dns_address: String,
    /// The Service CIDRs, one per address family.
    pub(in crate::server) service_cidrs: Vec<String>,
    /// The current authentication ConfigMap for aggregated API servers.
    pub(in crate::server) authentication: watch::Receiver<Value>,
    /// The kinds of the default objects, each with its revision at the last successful sync.
    pub(in crate::server) synced_revisions: Vec<(&'static Kind, u64)>,
}

impl LeaderObjects {
    /// Runs until shutdown.
    pub(in crate::server) async fn run(mut self, shutdown: CancellationToken) {
        let mut failures = FailureStreak::default();
        let work = async {
            while self.leadership.wait_for(|now| now.is_leader).await.is_ok() {
                let delay = self.reconcile(&mut failures).await;
                tokio::select! {
                    () = tokio::time::sleep(delay) => {}
                    changed = self.masters.changed() => if changed.is_err() { return },
                    Ok(()) = self.unready.changed() => {}
                    Ok(()) = self.authentication.changed() => {}
                }
            }
        };
        shutdown.run_until_cancelled(work).await;
    }

    /// Runs one pass and returns the delay until the next.
    async fn reconcile(&mut self, failures: &mut FailureStreak) -> Duration {
        let masters = self.masters.borrow_and_update().clone();
        match self.ensure(&masters).await {
            Ok(()) => {
                failures.reset();
                RESYNC_INTERVAL
            }
            Err(status) => {
                log_retry!(failures, %status, "failed to reconcile the default objects");
                RETRY_DELAY
            }
        }
    }

    async fn ensure(&mut self, masters: &[String]) -> Result<(), Status> {
        // The endpoints are urgent, and must not depend on the other objects, but a new cluster lacks their namespace.
        let endpoints = self.sync_endpoints(masters).await;
        if !self.is_synced() {
            self.sync_defaults().await?;
        }
        self.ensure_security_settings().await?;
        let authentication = self.authentication.borrow_and_update().clone();
        self.create_or_update(authentication).await?;
        if endpoints.is_err() {
            self.sync_endpoints(masters).await?;
        }
        self.ensure_dns_service().await
    }

    async fn sync_endpoints(&mut self, masters: &[String]) -> Result<(), Status> {
        let Some(unready) = self.unready.borrow_and_update().clone() else { return Ok(()) };
        let mut resolved = self.addresses.resolve(masters).await;
        // The name of a dead master may have disappeared with it.
        let ready: Vec<String> = masters.iter().filter(|master| !unready.contains(master)).cloned().collect();
        resolved.is_partial = self.addresses.cached(&ready).is_partial;
        self.ensure_endpoints(&resolved, &self.addresses.cached(&unready).masters).await
    }

    /// Whether no kind of a default object has changed since the last sync, so that there is nothing to compare.
    fn is_synced(&self) -> bool {
        let is_newest =
            |(kind, revision): &(&'static Kind, u64)| self.registry.cache().kind_revision(kind) == *revision;
        !self.synced_revisions.is_empty() && self.synced_revisions.iter().all(is_newest)
    }

    /// Syncs all default objects. If it writes any, the next pass checks them again.
    async fn sync_defaults(&mut self) -> Result<(), Status> {
        let objects = default_objects::all(&self.kubernetes_address, &self.service_cidrs);
        let kinds = objects.iter().map(|object| target_of(object).map(|target| target.kind));
        let newest = |kind: &'static Kind| (kind, self.registry.cache().kind_revision(kind));
        let mut synced_revisions = kinds.map(|kind| kind.map(newest)).collect::<Result<Vec<_>, _>>()?;
        synced_revisions.dedup();
        for object in objects {
            self.ensure_one(object).await?;
        }
        self.synced_revisions = synced_revisions;
        Ok(())
    }

    async fn ensure_security_settings(&self) -> Result<(), Status> {
        let kube_system = self.registry.cache().get(&NAMESPACE, None, security_settings::NAMESPACE);
        let kube_system = kube_system.ok_or_else(|| Status::internal("namespace kube-system is not cached yet"))?;
        self.ensure_one(default_objects::security_settings(&kube_system.to_value())).await
    }

    /// Updates the endpoints of the `kubernetes` Service. Existing ones are kept while a master's name cannot be
    /// resolved.
    async fn ensure_endpoints(&self, masters: &ResolvedMasters, unready: &[String]) -> Result<(), Status> {
        let backends = default_objects::MasterEndpoints::parse(&masters.masters).with_unready(unready);
        let endpoints = backends.endpoints();
        let target = target_of(&endpoints)?;
        let current = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
        if masters.is_partial && current.is_some() {
            return Ok(());
        }
        self.create_or_update(endpoints).await?;
        let slices = backends.slices(self.addresses.family);
        for slice in &slices {
            let mut slice = default_objects::with_raft_ports(slice.clone(), &(self.raft_ports)());
            if let Some(address) = (self.api_address)() {
                slice["metadata"]["annotations"][API_ADDRESS_ANNOTATION] = address.to_string().into();
            }
            self.create_or_update(slice).await?;
        }
        self.remove_other_slices(&slices).await
    }

    /// Creates the DNS Service. In a cluster that predates it, another Service may already have its address.
    async fn ensure_dns_service(&self) -> Result<(), Status> {
        match self.ensure_one(default_objects::dns_service(&self.dns_address)).await {
            Err(status) if status.reason == Reason::Invalid => {
                tracing::info!(%status, "default address of the DNS Service is unavailable; allocating another");
                self.ensure_one(default_objects::dns_service("")).await
            }
            done => done,
        }
    }

    async fn ensure_one(&self, object: Value) -> Result<(), Status> {
        let target = target_of(&object)?;
        let Some(current) = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name) else {
            return self.create(&target, object).await;
        };
        let repaired = match target.kind.group {
            rbac::GROUP => reconciled(&current.to_value(), &object),
            fairness::GROUP => fairness::reset_spec(&current.to_value(), &object),
            _ if target.kind.plural == "servicecidrs" => {
                default_objects::with_second_range(current.to_value(), &object)
            }
            _ => None,
        };
        let Some(repaired) = repaired else { return Ok(()) };
        tracing::info!(kind = target.kind.kind, name = target.name, "repairing a default object");
        let (cx, options) = (RequestContext::internal(), WriteOptions::by(FIELD_MANAGER));
        match self.registry.update(&cx, &target, repaired, &options).await {
            // A conflict means a concurrent update; the next pass checks again.
            Err(status) if status.reason != Reason::Conflict => Err(status),
            _ => Ok(()),
        }
    }

    async fn create(&self, target: &Target, object: Value) -> Result<(), Status> {
        let (cx, options) = (RequestContext::internal(), WriteOptions::by(FIELD_MANAGER));
        match self.registry.create(&cx, target, object, &options).await {
            Err(status) if status.reason != Reason::AlreadyExists => Err(status),
            _ => Ok(()),
        }
    }

    async fn create_or_update(&self, object: Value) -> Result<(), Status> {
        let target = target_of(&object)?;
        let Some(current) = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name) else {
            return self.create(&target, object).await;
        };
        let current = current.to_value();
        let fields = ["endpoints", "subsets", "ports", "addressType", "data"];
        let reserved = |object: &Value| {
            [RAFT_PORTS_ANNOTATION, API_ADDRESS_ANNOTATION].map(|name| object["metadata"]["annotations"][name].clone())
        };
        if fields.iter().all(|field| current[field] == object[field]) && reserved(&current) == reserved(&object) {
            return Ok(());
        }
        let (cx, options) = (RequestContext::internal(), WriteOptions::by(FIELD_MANAGER));
        self.registry.update(&cx, &target, object, &options).await.map(drop)
    }

    async fn remove_other_slices(&self, desired: &[Value]) -> Result<(), Status> {
        let is_desired = |name: &str| desired.iter().any(|slice| slice["metadata"]["name"] == name);
        for stored in self.registry.cache().list(&ENDPOINT_SLICE, Some("default")) {
            let meta = stored.object.meta();
            let is_ours = meta.labels.get(default_objects::MANAGED_BY).is_some_and(|by| by == default_objects::MANAGER);
            if !is_ours || is_desired(&meta.name) {
                continue;
            }
            let target = Target::new(&ENDPOINT_SLICE, Some("default"), &meta.name);
            self.registry.delete_if_exists(&RequestContext::internal(), &target).await?;
        }
        Ok(())
    }
}

fn target_of(object: &Value) -> Result<Target, Status> {
    let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
    let kind = kinds::find_api_version(text("/apiVersion").unwrap_or_default(), text("/kind").unwrap_or_default());
    let kind = kind.ok_or_else(|| Status::internal("a default object has an unknown kind"))?;
    Ok(Target::new(kind, text("/metadata/namespace"), text("/metadata/name").unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_apiserver::testing::{Fixture, target};
    use xebec_model::networking::family::Family;

    use super::*;

    fn leader(fixture: &Fixture) -> LeaderObjects {
        let no_leader = Leadership { leader: None, term: 0, is_leader: false };
        LeaderObjects {
            registry: fixture.registry.clone(),
            leadership: watch::Sender::new(no_leader).subscribe(),
            masters: watch::Sender::new(Vec::new()).subscribe(),
            unready: watch::Sender::new(None).subscribe(),
            raft_ports: Box::new(|| [6444, 7444].into()),
            api_address: Box::new(|| None),
            addresses: MasterAddresses::new(Family::V4),
            kubernetes_address: "10.43.0.1".into(),
            dns_address: "10.43.0.10".into(),
            service_cidrs: vec!["10.43.0.0/16".into()],
            authentication: watch::Sender::new(Value::Null).subscribe(),
            synced_revisions: Vec::new(),
        }
    }

    #[tokio::test]
    async fn default_objects_are_resynced_only_when_one_may_have_changed() {
        let fixture = Fixture::new().await;
        let mut leader = leader(&fixture);
        leader.sync_defaults().await.unwrap();
        assert!(!leader.is_synced(), "the objects were just created");
        leader.sync_defaults().await.unwrap();
        fixture.config_map("other", "").await.unwrap();
        assert!(leader.is_synced());
        let role = target("clusterroles", None, "view");
        fixture.registry.delete_if_exists(&RequestContext::internal(), &role).await.unwrap();
        assert!(!leader.is_synced());
        leader.sync_defaults().await.unwrap();
        assert!(fixture.cache.get(role.kind, None, "view").is_some());
    }

    #[tokio::test]
    async fn masters_slice_tracks_their_raft_ports() {
        let fixture = Fixture::new().await;
        let masters = ResolvedMasters { masters: vec!["192.0.2.1:6443".into()], is_partial: false };
        let published = || {
            let slice = fixture.cache.get(&ENDPOINT_SLICE, Some("default"), "kubernetes").unwrap();
            xebec_model::networking::reserved_ports::raft_ports(slice.object.meta())
        };
        let mut leader = leader(&fixture);
        leader.ensure_endpoints(&masters, &[]).await.unwrap();
        assert_eq!(published(), [6444, 7444].into());
        leader.raft_ports = Box::new(|| [6444].into());
        leader.ensure_endpoints(&masters, &[]).await.unwrap();
        assert_eq!(published(), [6444].into());
    }

    /// Returns the address that the DNS Service gets if another Service has `taken`.
    async fn dns_address_if_taken(taken: &str) -> String {
        let fixture = Fixture::new().await;
        fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
        let other = json!({"spec": {"clusterIP": taken, "ports": [{"port": 80}]}});
        fixture.create(&target("services", Some("default"), "other"), other).await.unwrap();
        leader(&fixture).ensure_dns_service().await.unwrap();
        let service = target("services", Some("kube-system"), "kube-dns");
        let service = fixture.cache.get(service.kind, Some("kube-system"), "kube-dns").unwrap().to_value();
        service["spec"]["clusterIP"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn dns_service_gets_its_default_address_unless_it_is_taken() {
        assert_eq!(dns_address_if_taken("10.43.0.11").await, "10.43.0.10");
        let address = dns_address_if_taken("10.43.0.10").await;
        assert!(address.starts_with("10.43.") && address != "10.43.0.10", "{address}");
    }
}
