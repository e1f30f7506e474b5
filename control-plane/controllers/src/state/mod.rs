//! The cluster state that controllers read: every object at one revision, with indexes.
//!
//! Objects share their bytes with the watch cache. The few fields that are read often are parsed once per change and
//! stored with the object. Indexes are updated incrementally and never rebuilt.

pub(crate) mod agentless;
mod buckets;
mod catalogue;
mod change;
pub(crate) mod daemons;
mod deleted_pods;
mod entry;
mod gateway;
mod index;
mod ingress;
mod keys;
mod labels;
pub(crate) mod load_balancer;
mod metrics;
mod object_info;
pub(crate) mod outages;
pub(crate) mod owners;
mod pod_cidrs;
mod reads;
pub(crate) mod replica;
mod taints;
mod terminated_pods;
mod undecodable;
mod zone;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use agentless::{AgentlessNodes, NODE_LEASE_NAMESPACE};
use catalogue::KnownKinds;
pub use catalogue::StateCatalogue;
pub use change::{ObjectChange, Transition};
use daemons::DaemonSetIndex;
pub(crate) use daemons::{DaemonNode, DaemonNodes, NodeGroup, agent_version, agent_version_changed};
use deleted_pods::DeletedPods;
pub use entry::Entry;
pub use gateway::{GatewayApiInfo, RouteInfo};
use index::Index;
pub use ingress::IngressInfo;
pub(crate) use ingress::restricts_source_ips;
use ipnetwork::IpNetwork;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;
pub(crate) use keys::attributes_classes;
pub use metrics::{MetricQuery, MetricResult, MetricValue, read_metrics};
pub use object_info::{ObjectInfo, ScaleTarget};
use taints::UntimedTaints;
use xebec_model::catalogue::KindCatalogue;
use xebec_model::networking::family::Cidrs;
pub use xebec_model::node::{NodeInfo, Readiness};
pub use xebec_model::pod::{NamedPort, Phase, PodInfo};
pub use xebec_model::storage::{AttachmentInfo, ClaimInfo, VolumeInfo};
use xebec_model::{LabelSelector, ObjectError};
pub use zone::ZoneBucket;

use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::ClockReading;

/// The operator's cluster settings that controllers use.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The ranges from which nodes' pod CIDRs are allocated.
    pub cluster_cidr: Cidrs,
    /// How long a node may send no heartbeat before it is considered unreachable.
    pub node_monitor_grace: Duration,
    /// The PEM certificate of the CA that signs the API server's serving certificate; two certificates during a CA
    /// rotation.
    pub serving_ca: String,
}

/// A pod's resource usage, as reported by its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodUsage {
    /// CPU usage in billionths of a core.
    pub cpu_nanocores: u64,
    pub memory_bytes: u64,
    /// The usage of each running container.
    pub containers: Vec<ContainerUsage>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerUsage {
    pub name: String,
    /// CPU usage in billionths of a core.
    pub cpu_nanocores: u64,
    pub memory_bytes: u64,
}

/// The error from the last execution of a key's actions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActionFailure {
    /// The failed operation: `FailedCreate`, `FailedDelete` or `FailedUpdate`.
    pub reason: &'static str,
    /// The cause.
    pub message: String,
}

/// Whether the masters are partitioned from all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    Never,
    /// The masters are partitioned now.
    Ongoing,
    /// The partition ended at this leader uptime.
    Ended(Duration),
}

/// The cluster's objects at one revision, with node heartbeats and metrics.
pub struct ClusterState {
    settings: Settings,
    catalogue: KnownKinds,
    objects: BTreeMap<ObjectRef, Arc<Entry>>,
    index: Index,
    daemons: DaemonSetIndex,
    deleted_pods: DeletedPods,
    revision: u64,
    heartbeats: BTreeMap<Arc<str>, Duration>,
    agentless: AgentlessNodes,
    isolation: Isolation,
    failures: BTreeMap<Key, ActionFailure>,
    usage: BTreeMap<ObjectRef, PodUsage>,
    metrics: BTreeMap<MetricQuery, MetricResult>,
    untimed_taints: UntimedTaints,
    outages: outages::Outages,
    /// Objects that the store holds and the watch cache cannot decode: group, plural, namespace and name.
    pub undecodable: Arc<std::collections::BTreeSet<[String; 4]>>,
}

impl ClusterState {
    /// Returns an empty state. It keeps `catalogue` up to date with the CRDs that it sees.
    pub fn with_catalogue(settings: Settings, catalogue: Box<dyn KindCatalogue>) -> Self {
        let mut state = Self::new(settings);
        state.catalogue.replacement = Some(catalogue);
        state
    }

    /// Returns an empty state, which knows the built-in kinds and those of the CRDs that it sees.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            catalogue: KnownKinds::default(),
            objects: BTreeMap::new(),
            index: Index::default(),
            daemons: DaemonSetIndex::default(),
            deleted_pods: DeletedPods::default(),
            revision: 0,
            heartbeats: BTreeMap::new(),
            agentless: AgentlessNodes::default(),
            isolation: Isolation::Never,
            failures: BTreeMap::new(),
            usage: BTreeMap::new(),
            metrics: BTreeMap::new(),
            untimed_taints: UntimedTaints::default(),
            outages: outages::Outages::default(),
            undecodable: Arc::default(),
        }
    }

    /// Applies one change. Returns the previous entry, and the error if the new object cannot be decoded as its kind.
    pub(crate) fn apply(
        &mut self,
        change: ObjectChange,
        now: ClockReading,
    ) -> (Option<Arc<Entry>>, Option<ObjectError>) {
        let mut decode_error = None;
        let before = self.objects.remove(&change.object);
        if let Some(before) = &before {
            self.index.remove(before);
        }
        if let Some(object) = change.current {
            let info;
            (info, decode_error) = ObjectInfo::read(change.object.resource, &object);
            let reference = change.object.clone();
            let entry = Arc::new(Entry { reference, object, revision: change.revision, facts: info });
            self.index.insert(&entry);
            self.objects.insert(change.object.clone(), entry);
        } else if change.object.resource == Resource::PODS {
            self.deleted_pods.record(&change.object);
        }
        self.update_catalogue(&change.object);
        self.revision = self.revision.max(change.revision);
        self.update_missing_nodes(&change.object, before.as_deref(), now);
        self.update_taint_times(&change.object, now);
        self.update_outages(&change.object, now);
        self.update_daemon_nodes(&change.object, before.as_deref());
        self.update_agentless_nodes(&change.object, before.as_deref(), now);
        (before, decode_error)
    }

    fn update_agentless_nodes(&mut self, object: &ObjectRef, before: Option<&Entry>, now: ClockReading) {
        let is_node_lease = object.resource == Resource::LEASES && *object.namespace == *NODE_LEASE_NAMESPACE;
        if !is_node_lease && object.resource != Resource::NODES {
            return;
        }
        let after = self.objects.get(object).map(|entry| &**entry);
        if after.is_none() && !self.objects.contains_key(&ObjectRef::cluster(Resource::NODES, &object.name)) {
            self.agentless.forget(&object.name);
            self.heartbeats.remove(&object.name);
        } else if !self.has_heartbeat(&object.name) {
            self.agentless.observe(&Transition { object, before, after }, now.uptime);
        }
    }

    /// Returns the leader uptime until which a node without an agent is alive, or `None` for any other node.
    pub(crate) fn agentless_alive_until(&self, node: &str) -> Option<Duration> {
        self.agentless.alive_until(node).filter(|_| !self.has_heartbeat(node))
    }

    fn update_daemon_nodes(&mut self, object: &ObjectRef, before: Option<&Entry>) {
        let mut daemons = std::mem::take(&mut self.daemons);
        daemons.apply_change(self, &Transition { object, before, after: self.get(object) });
        self.daemons = daemons;
    }

    /// Records when a node's taints without `timeAdded` were first observed.
    fn update_taint_times(&mut self, changed: &ObjectRef, now: ClockReading) {
        if changed.resource == Resource::NODES {
            let node = self.objects.get(changed).and_then(|entry| entry.facts.node());
            self.untimed_taints.record(&changed.name, node.map_or(&[][..], |node| &node.taints[..]), now.wall);
        }
    }

    /// Updates the catalogue of kinds.
    fn update_catalogue(&mut self, changed: &ObjectRef) {
        if changed.resource != Resource::DEFINITIONS {
            return;
        }
        let definition = self.objects.get(changed).map(|entry| entry.object.to_value());
        self.catalogue.update(&changed.name, definition.as_ref());
    }

    /// Records since when a node that pods are bound to has been missing.
    fn update_missing_nodes(&mut self, changed: &ObjectRef, before: Option<&Entry>, now: ClockReading) {
        let node = match changed.resource {
            Resource::NODES => Some(changed.name.clone()),
            Resource::PODS => {
                let entry = self.get(changed).or(before);
                entry.and_then(|entry| entry.facts.pod()?.node.clone())
            }
            _ => None,
        };
        let Some(node) = node else { return };
        let exists = self.node(&node).is_some();
        self.index.record_node(node, exists, now.uptime);
    }

    /// Records a node's last heartbeat, as leader uptime; zero means before this leader started. Returns the key to
    /// reconcile if this is the node's first heartbeat or its grace period had expired.
    pub fn record_heartbeat(&mut self, node: &str, at: Duration) -> Option<Key> {
        let before = self.heartbeats.insert(node.into(), at).unwrap_or_default();
        let was_unreachable = at.saturating_sub(before) >= self.settings.node_monitor_grace;
        let first = before.is_zero() && !at.is_zero();
        (was_unreachable || first)
            .then(|| Key::new(Controller::NodeLifecycle, ObjectRef::cluster(Resource::NODES, node)))
    }

    /// Returns the leader uptime of a node's last heartbeat, or zero if there has been none.
    pub fn last_heartbeat(&self, node: &str) -> Duration {
        self.heartbeats.get(node).copied().unwrap_or_default()
    }

    /// Updates whether any node still sends heartbeats; call it after recording all of them. The threshold is shorter
    /// than the grace period, because nodes that fail together sent their last heartbeats up to one interval apart. A
    /// single-node cluster is never considered partitioned.
    pub fn check_isolation(&mut self, uptime: Duration) {
        let recently = uptime.saturating_sub(self.settings.node_monitor_grace * 5 / 8);
        let is_isolated = !recently.is_zero()
            && self.heartbeats.values().all(|last| *last < recently)
            && self.all(Resource::NODES).nth(1).is_some();
        self.isolation = match self.isolation {
            _ if is_isolated => Isolation::Ongoing,
            Isolation::Ongoing => Isolation::Ended(uptime),
            unchanged => unchanged,
        };
    }

    pub(crate) fn isolation(&self) -> Isolation {
        self.isolation
    }

    /// Whether this leader has received a heartbeat from the node.
    pub fn has_heartbeat(&self, node: &str) -> bool {
        !self.last_heartbeat(node).is_zero()
    }

    /// Whether any autoscaler exists. Pod usage need not be collected otherwise.
    pub fn needs_pod_usage(&self) -> bool {
        self.all(Resource::AUTOSCALERS).next().is_some()
    }

    /// Replaces the pod usage samples. Pods without a measurement are omitted.
    pub fn set_pod_usage(&mut self, usage: impl IntoIterator<Item = (ObjectRef, PodUsage)>) {
        self.usage = usage.into_iter().collect();
    }

    /// Returns a pod's last measured usage.
    pub fn usage(&self, pod: &ObjectRef) -> Option<&PodUsage> {
        self.usage.get(pod)
    }

    /// Records the result of executing a key's actions.
    pub fn record_result(&mut self, key: &Key, failure: Option<ActionFailure>) {
        match failure {
            Some(failure) => self.failures.insert(key.clone(), failure),
            None => self.failures.remove(key),
        };
    }

    /// Returns the error from the last execution of a key's actions, if any.
    pub fn failure(&self, key: &Key) -> Option<&ActionFailure> {
        self.failures.get(key)
    }

    /// Returns the catalogue of known kinds.
    pub fn catalogue(&self) -> &dyn StateCatalogue {
        &self.catalogue
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Returns the revision of the last applied change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns how many objects have been read so far.
    pub fn reads(&self) -> usize {
        self.index.reads.count()
    }

    /// Returns an object by name.
    pub fn get(&self, object: &ObjectRef) -> Option<&Entry> {
        self.index.reads.add(1);
        self.objects.get(object).map(|entry| &**entry)
    }

    /// Whether a pod with this name exists in the namespace of `owner`, or was deleted recently.
    pub(crate) fn is_pod_name_used(&self, owner: &ObjectRef, name: &str) -> bool {
        let pod = owner.sibling(Resource::PODS, name);
        self.objects.contains_key(&pod) || self.deleted_pods.contains(&pod)
    }

    /// Returns an object by UID.
    pub fn by_uid(&self, uid: &str) -> Option<&Entry> {
        self.index.by_uid(uid)
    }

    /// Returns all objects of a resource, ordered by namespace and name.
    pub fn all(&self, resource: Resource) -> impl Iterator<Item = &Entry> {
        let first = ObjectRef::cluster(resource, "");
        let from = self.objects.range((Bound::Included(first), Bound::Unbounded));
        let entries = from.take_while(move |(object, _)| object.resource == resource);
        self.index.reads.counting(entries.map(|(_, entry)| &**entry))
    }

    /// Returns the objects of a resource in a namespace, ordered by name.
    pub fn in_namespace<'a>(&'a self, resource: Resource, namespace: &str) -> impl Iterator<Item = &'a Entry> {
        let first = ObjectRef::new(resource, namespace, "");
        let from = self.objects.range((Bound::Included(first), Bound::Unbounded));
        let entries =
            from.take_while(move |(object, _)| object.resource == resource && &*object.namespace == namespace);
        self.index.reads.counting(entries.map(|(_, entry)| &**entry))
    }

    /// Returns the objects that have this UID as an owner.
    pub fn dependents<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Entry> {
        self.index.dependents(uid)
    }

    /// Returns the objects of one resource that have this UID as an owner.
    pub(crate) fn dependents_of<'a>(&'a self, uid: &str, resource: Resource) -> impl Iterator<Item = &'a Entry> {
        self.index.dependents_of(uid, resource)
    }

    /// Returns a DaemonSet's nodes, or `None` if it cannot be decoded.
    pub(crate) fn daemon_nodes(&self, set: &Entry) -> Option<&DaemonNodes> {
        self.daemons.of(set)
    }

    /// Returns the objects of a resource in a namespace that have no controller.
    pub fn orphans<'a>(&'a self, resource: Resource, namespace: &Arc<str>) -> impl Iterator<Item = &'a Entry> {
        let orphans = self.index.labels.orphans(resource, namespace, None);
        self.index.reads.add(orphans.len());
        orphans.into_iter()
    }

    /// Returns the orphans that match a selector, ordered by name.
    pub(crate) fn orphans_selected(
        &self,
        resource: Resource,
        namespace: &str,
        selector: &LabelSelector,
    ) -> Vec<&Entry> {
        let mut orphans = self.index.labels.orphans(resource, namespace, Some(selector));
        self.index.reads.add(orphans.len());
        orphans.retain(|orphan| selector.matches(&orphan.meta().labels));
        orphans.sort_by_key(|orphan| &orphan.reference.name);
        orphans
    }

    /// Returns the pods bound to a node.
    pub fn pods_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> {
        self.index.pods_on(node)
    }

    /// Returns the number of terminated pods that are not being deleted.
    pub fn terminated_pod_count(&self) -> usize {
        self.index.terminated().len()
    }

    /// Returns the terminated pods in garbage collection order.
    pub fn terminated_pods_in_gc_order(&self) -> impl Iterator<Item = &Entry> {
        self.index.terminated().iter().filter_map(|ended| self.get(&ended.pod))
    }

    /// Returns the pods that a Service or PodDisruptionBudget selects.
    pub fn pods_of<'a>(&'a self, selecting_object: &ObjectRef) -> impl Iterator<Item = &'a Entry> {
        let selecting_object = self
            .get(selecting_object)
            .and_then(|entry| Some((&entry.reference.namespace, entry.facts.pod_selector()?)));
        selecting_object
            .map(|(namespace, selector)| self.pods_selected(namespace, selector))
            .unwrap_or_default()
            .into_iter()
    }

    /// Returns the pods in a namespace that match a selector, ordered by name.
    pub fn pods_selected<'a>(&'a self, namespace: &str, selector: &LabelSelector) -> Vec<&'a Entry> {
        let namespace_pods = || self.in_namespace(Resource::PODS, namespace).collect();
        let mut pods = self.index.labels.pods(namespace, selector).unwrap_or_else(namespace_pods);
        self.index.reads.add(pods.len());
        pods.retain(|pod| &*pod.reference.namespace == namespace && selector.matches(&pod.meta().labels));
        pods.sort_by_key(|pod| &pod.reference.name);
        pods
    }

    /// Returns the Services, PodDisruptionBudgets or workloads of a resource whose selector matches this object.
    pub fn selecting<'a>(&'a self, resource: Resource, selected: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        self.index.reads.counting(self.index.labels.selecting(resource, selected)).filter(|entry| {
            entry.reference.namespace == selected.reference.namespace
                && entry.facts.any_selector().is_some_and(|selector| selector.matches(&selected.meta().labels))
        })
    }

    /// Returns a node's parsed info.
    pub fn node(&self, name: &str) -> Option<&NodeInfo> {
        self.get(&ObjectRef::cluster(Resource::NODES, name))?.facts.node()
    }

    /// Returns the unallocated pod CIDRs within a cluster CIDR, lowest first.
    pub(crate) fn free_ranges(&self, cluster: IpNetwork) -> impl Iterator<Item = IpNetwork> {
        self.index.ranges.free(cluster)
    }

    /// Returns a taint's `timeAdded`, or else when it was first observed.
    pub fn tainted_since(&self, node: &str, taint: &Taint) -> Option<Timestamp> {
        taint.time_added.as_ref().map(|time| time.0).or_else(|| self.untimed_taints.since(node, &taint.key))
    }

    /// Whether a namespace is being deleted.
    pub fn is_namespace_terminating(&self, namespace: &str) -> bool {
        self.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).is_some_and(Entry::is_deleting)
    }

    /// Returns the leader uptime since which a node that pods are bound to has been missing.
    pub fn missing_since(&self, node: &str) -> Option<Duration> {
        self.index.missing_since(node)
    }

    /// Whether at least one node is ready.
    pub fn any_node_ready(&self) -> bool {
        self.index.ready_nodes() > 0
    }

    /// Whether this change makes a node ready while no node was ready before.
    pub(crate) fn is_first_ready_node(&self, change: &Transition<'_>) -> bool {
        let ready = |entry: Option<&Entry>| {
            entry.and_then(|e| e.facts.node()).is_some_and(|node| node.readiness == Readiness::Ready)
        };
        self.index.ready_nodes() == 1 && ready(change.after) && !ready(change.before)
    }
}
