//! Objects that every cluster has, kept by the leader: default roles, default namespaces, the `kubernetes` Service and where it
//! leads, the name server's Service. (The service accounts of namespaces are a controller's.)
//!
//! What is there is left as it is, but for what default roles and bindings lack, how requests take turns, the Service's
//! endpoints, which follow the masters, and the ConfigMap by which servers of aggregated APIs know us. Level, not edge: each turn
//! looks at everything, unless nothing can have changed, at the start of a leadership, when the masters or the authorities change, and
//! from time to time.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_api::kinds::{self, ENDPOINT_SLICE, NAMESPACE};
use xebec_api::reserved_ports::RAFT_PORTS_ANNOTATION;
use xebec_api::{Kind, Reason, Status, security_settings};
use xebec_store::Leadership;

use super::default_objects;
use super::master_addresses::{MasterAddresses, ResolvedMasters};
use crate::authz::defaults::reconcile::reconciled;
use crate::authz::rbac;
use crate::fairness::defaults as fairness;
use crate::registry::{Registry, RequestContext, Target, WriteOptions};

/// Who owns what is written here, as Kubernetes names it.
const FIELD_MANAGER: &str = "kube-apiserver";
const RETRY: Duration = Duration::from_millis(200);
const REVIEW: Duration = Duration::from_secs(10);

/// Keeps these objects whenever this master leads.
pub(super) struct LeaderObjects {
    pub(super) registry: Registry,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) masters: watch::Receiver<Vec<String>>,
    pub(super) raft_ports: Box<dyn Fn() -> BTreeSet<u16> + Send + Sync>,
    pub(super) addresses: MasterAddresses,
    pub(super) kubernetes_address: String,
    /// Where pods resolve names.
    pub(super) name_server_address: String,
    /// Where Services have their addresses, a range for each family.
    pub(super) service_cidrs: Vec<String>,
    /// What servers of aggregated APIs believe, as it changes.
    pub(super) authentication: watch::Receiver<Value>,
    /// The kinds of the default objects, each with its newest change when these were last as they should be.
    pub(super) reviewed: Vec<(&'static Kind, u64)>,
}

impl LeaderObjects {
    /// Until shutdown.
    pub(super) async fn run(mut self, shutdown: CancellationToken) {
        let work = async {
            while self.leadership.wait_for(|now| now.is_leader).await.is_ok() {
                let pause = self.turn().await;
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    changed = self.masters.changed() => if changed.is_err() { return },
                    Ok(()) = self.authentication.changed() => {}
                }
            }
        };
        shutdown.run_until_cancelled(work).await;
    }

    /// Makes everything so. How long to wait before looking again.
    async fn turn(&mut self) -> Duration {
        let masters = self.masters.borrow_and_update().clone();
        match self.ensure(&masters).await {
            Ok(()) => REVIEW,
            Err(status) => {
                tracing::debug!(%status, "cannot keep the default objects");
                RETRY
            }
        }
    }

    async fn ensure(&mut self, masters: &[String]) -> Result<(), Status> {
        if !self.is_reviewed() {
            self.review().await?;
        }
        self.ensure_security_settings().await?;
        let authentication = self.authentication.borrow_and_update().clone();
        self.put(authentication).await?;
        let masters = self.addresses.locate(masters).await;
        self.ensure_endpoints(&masters).await?;
        self.ensure_name_server().await
    }

    /// Whether nothing of the default objects' kinds has changed since they were looked at: then there is nothing to compare.
    fn is_reviewed(&self) -> bool {
        let is_newest =
            |(kind, revision): &(&'static Kind, u64)| self.registry.cache().kind_revision(kind) == *revision;
        !self.reviewed.is_empty() && self.reviewed.iter().all(is_newest)
    }

    /// Looks at all of them. What is changed by that is looked at once more.
    async fn review(&mut self) -> Result<(), Status> {
        let objects = default_objects::all(&self.kubernetes_address, &self.service_cidrs);
        let kinds = objects.iter().map(|object| target_of(object).map(|target| target.kind));
        let newest = |kind: &'static Kind| (kind, self.registry.cache().kind_revision(kind));
        let mut reviewed = kinds.map(|kind| kind.map(newest)).collect::<Result<Vec<_>, _>>()?;
        reviewed.dedup();
        for object in objects {
            self.ensure_one(object).await?;
        }
        self.reviewed = reviewed;
        Ok(())
    }

    async fn ensure_security_settings(&self) -> Result<(), Status> {
        let kube_system = self.registry.cache().get(&NAMESPACE, None, security_settings::NAMESPACE);
        let kube_system = kube_system.ok_or_else(|| Status::internal("namespace kube-system is not cached yet"))?;
        self.ensure_one(default_objects::security_settings(&kube_system.to_value())).await
    }

    /// Where the `kubernetes` Service leads. While a name server is silent, what there is stays.
    async fn ensure_endpoints(&self, masters: &ResolvedMasters) -> Result<(), Status> {
        let endpoints = default_objects::Masters::at(&masters.masters).endpoints();
        let target = target_of(&endpoints)?;
        let present = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
        if masters.is_partial && present.is_some() {
            return Ok(());
        }
        self.put(endpoints).await?;
        let slices = default_objects::Masters::at(&masters.masters).slices(self.addresses.family);
        for slice in &slices {
            self.put(default_objects::with_raft_ports(slice.clone(), &(self.raft_ports)())).await?;
        }
        self.remove_other_slices(&slices).await
    }

    /// In a cluster that is older than its name server, another Service may have the address.
    async fn ensure_name_server(&self) -> Result<(), Status> {
        match self.ensure_one(default_objects::name_server(&self.name_server_address)).await {
            Err(status) if status.reason == Reason::Invalid => {
                tracing::info!(%status, "the name server gets another address");
                self.ensure_one(default_objects::name_server("")).await
            }
            done => done,
        }
    }

    async fn ensure_one(&self, object: Value) -> Result<(), Status> {
        let target = target_of(&object)?;
        let Some(present) = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name) else {
            return self.create(&target, object).await;
        };
        let mended = match target.kind.group {
            rbac::GROUP => reconciled(&present.to_value(), &object),
            fairness::GROUP => fairness::restored(&present.to_value(), &object),
            _ if target.kind.plural == "servicecidrs" => {
                default_objects::with_second_range(present.to_value(), &object)
            }
            _ => None,
        };
        let Some(mended) = mended else { return Ok(()) };
        tracing::info!(kind = target.kind.kind, name = target.name, "a default object gets back what it lacks");
        let (cx, options) = (RequestContext::of_masters(), WriteOptions::by(FIELD_MANAGER));
        match self.registry.update(&cx, &target, mended, &options).await {
            // Somebody changes it at the same time; the next turn looks again.
            Err(status) if status.reason != Reason::Conflict => Err(status),
            _ => Ok(()),
        }
    }

    async fn create(&self, target: &Target, object: Value) -> Result<(), Status> {
        let (cx, options) = (RequestContext::of_masters(), WriteOptions::by(FIELD_MANAGER));
        match self.registry.create(&cx, target, object, &options).await {
            Err(status) if status.reason != Reason::AlreadyExists => Err(status),
            _ => Ok(()),
        }
    }

    async fn put(&self, object: Value) -> Result<(), Status> {
        let target = target_of(&object)?;
        let Some(present) = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name) else {
            return self.create(&target, object).await;
        };
        let present = present.to_value();
        let fields = ["endpoints", "subsets", "ports", "addressType", "data"];
        let raft_ports = |object: &Value| object["metadata"]["annotations"][RAFT_PORTS_ANNOTATION].clone();
        if fields.iter().all(|field| present[field] == object[field]) && raft_ports(&present) == raft_ports(&object) {
            return Ok(());
        }
        let (cx, options) = (RequestContext::of_masters(), WriteOptions::by(FIELD_MANAGER));
        self.registry.update(&cx, &target, object, &options).await.map(drop)
    }

    async fn remove_other_slices(&self, wanted: &[Value]) -> Result<(), Status> {
        let is_wanted = |name: &str| wanted.iter().any(|slice| slice["metadata"]["name"] == name);
        for stored in self.registry.cache().list(&ENDPOINT_SLICE, Some("default")) {
            let meta = stored.object.meta();
            let is_ours = meta.labels.get(default_objects::MANAGED_BY).is_some_and(|by| by == default_objects::MANAGER);
            if !is_ours || is_wanted(&meta.name) {
                continue;
            }
            let target = Target::new(&ENDPOINT_SLICE, Some("default"), &meta.name);
            self.registry.ensure_gone(&RequestContext::of_masters(), &target).await?;
        }
        Ok(())
    }
}

fn target_of(object: &Value) -> Result<Target, Status> {
    let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
    let kind = kinds::find_api_version(text("/apiVersion").unwrap_or_default(), text("/kind").unwrap_or_default());
    let kind = kind.ok_or_else(|| Status::internal("a default object is of an unknown kind"))?;
    Ok(Target::new(kind, text("/metadata/namespace"), text("/metadata/name").unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_api::family::Family;

    use super::*;
    use crate::registry::testing::{Fixture, target};

    fn leader(fixture: &Fixture) -> LeaderObjects {
        let nobody = Leadership { leader: None, term: 0, is_leader: false };
        LeaderObjects {
            registry: fixture.registry.clone(),
            leadership: watch::Sender::new(nobody).subscribe(),
            masters: watch::Sender::new(Vec::new()).subscribe(),
            raft_ports: Box::new(|| [6444, 7444].into()),
            addresses: MasterAddresses::new(Family::V4),
            kubernetes_address: "10.43.0.1".into(),
            name_server_address: "10.43.0.10".into(),
            service_cidrs: vec!["10.43.0.0/16".into()],
            authentication: watch::Sender::new(Value::Null).subscribe(),
            reviewed: Vec::new(),
        }
    }

    #[tokio::test]
    async fn default_objects_are_looked_at_when_one_may_have_changed() {
        let fixture = Fixture::new().await;
        let mut leader = leader(&fixture);
        leader.review().await.unwrap();
        assert!(!leader.is_reviewed(), "they have just been made");
        leader.review().await.unwrap();
        fixture.config_map("other", "").await.unwrap();
        assert!(leader.is_reviewed());
        let role = target("clusterroles", None, "view");
        fixture.registry.ensure_gone(&RequestContext::of_masters(), &role).await.unwrap();
        assert!(!leader.is_reviewed());
        leader.review().await.unwrap();
        assert!(fixture.cache.get(role.kind, None, "view").is_some());
    }

    #[tokio::test]
    async fn the_masters_slice_follows_their_raft_ports() {
        let fixture = Fixture::new().await;
        let masters = ResolvedMasters { masters: vec!["192.0.2.1:6443".into()], is_partial: false };
        let published = || {
            let slice = fixture.cache.get(&ENDPOINT_SLICE, Some("default"), "kubernetes").unwrap();
            xebec_api::reserved_ports::raft_ports(slice.object.meta())
        };
        let mut leader = leader(&fixture);
        leader.ensure_endpoints(&masters).await.unwrap();
        assert_eq!(published(), [6444, 7444].into());
        leader.raft_ports = Box::new(|| [6444].into());
        leader.ensure_endpoints(&masters).await.unwrap();
        assert_eq!(published(), [6444].into());
    }

    /// The address that the name server gets, where another Service has `taken`.
    async fn address_beside(taken: &str) -> String {
        let fixture = Fixture::new().await;
        fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
        let other = json!({"spec": {"clusterIP": taken, "ports": [{"port": 80}]}});
        fixture.create(&target("services", Some("default"), "other"), other).await.unwrap();
        leader(&fixture).ensure_name_server().await.unwrap();
        let service = target("services", Some("kube-system"), "kube-dns");
        let service = fixture.cache.get(service.kind, Some("kube-system"), "kube-dns").unwrap().to_value();
        service["spec"]["clusterIP"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn the_name_server_gets_its_address_unless_another_service_has_it() {
        assert_eq!(address_beside("10.43.0.11").await, "10.43.0.10");
        let address = address_beside("10.43.0.10").await;
        assert!(address.starts_with("10.43.") && address != "10.43.0.10", "{address}");
    }
}
