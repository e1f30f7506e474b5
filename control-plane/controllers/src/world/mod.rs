//! Every object of the cluster as of one revision, with what controllers look up by.
//!
//! Objects share their bytes with the watch cache. Beside them stand the few facts that are asked for often, parsed
//! once when the object changes. Indexes follow each change; none is ever rebuilt.

mod buckets;
mod daemons;
mod ended;
mod entry;
mod facts;
mod gateway;
mod gone;
mod index;
mod ingress;
mod keys;
mod labels;
mod metrics;
mod ranges;
mod reads;
mod taints;
mod undecodable;
mod zone;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::IpNetwork;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;
use xebec_api::family::Cidrs;
use xebec_api::{Catalogue, LabelSelector, Object, ObjectError};

use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;

use daemons::Daemons;
pub(crate) use daemons::{DaemonNode, DaemonNodes, NodeGroup, agent_version, has_other_agent};
pub use entry::Entry;
pub use facts::{Facts, Scaled};
pub use gateway::{GatewayFacts, RouteFacts};
use gone::GonePods;
use index::Index;
pub use ingress::IngressFacts;
pub use metrics::{MetricAnswer, MetricQuery, MetricValue, read_metrics};
use taints::Untimed;
pub use xebec_api::node::{NodeFacts, Readiness};
pub use xebec_api::pod::{NamedPort, Phase, PodFacts};
pub use xebec_api::storage::{AttachmentFacts, ClaimFacts, VolumeFacts};
pub use zone::ZonePlace;

/// What the operator of the cluster chose.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where nodes' pod ranges are cut from.
    pub cluster_cidr: Cidrs,
    /// How long a node may be silent before it counts as lost.
    pub node_monitor_grace: Duration,
    /// The certificate (PEM) of the authority that signs what the API shows; of two, while one takes the place of the other.
    pub serving_ca: String,
}

/// An object was created, changed or deleted.
#[derive(Clone, Debug)]
pub struct ObjectChange {
    /// Which.
    pub object: ObjectRef,
    /// As it is now; `None` if it is gone.
    pub current: Option<Object>,
    /// The cluster's revision with this change.
    pub revision: u64,
}

/// What a pod uses, by the word of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodUsage {
    /// Billionths of a core.
    pub cpu_nanocores: u64,
    /// Bytes.
    pub memory_bytes: u64,
    /// The part of each container that runs.
    pub containers: Vec<ContainerUsage>,
}

/// What a container uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerUsage {
    /// Its name.
    pub name: String,
    /// Billionths of a core.
    pub cpu_nanocores: u64,
    /// Bytes.
    pub memory_bytes: u64,
}

/// A change as controllers see it when they say what concerns them.
pub struct Transition<'a> {
    /// Which object.
    pub object: &'a ObjectRef,
    /// As it was.
    pub before: Option<&'a Entry>,
    /// As it is.
    pub after: Option<&'a Entry>,
}

impl Transition<'_> {
    /// Before and after, as far as they exist.
    pub fn sides(&self) -> impl Iterator<Item = &Entry> {
        [self.before, self.after].into_iter().flatten()
    }
}

/// What went wrong when a key's actions were last carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What could not be done, in one CamelCase word: `FailedCreate`, `FailedDelete`, `FailedUpdate`.
    pub reason: &'static str,
    /// Why.
    pub message: String,
}

/// Whether the masters are cut off from all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    Never,
    Ongoing,
    /// At this point of the leader's uptime.
    Ended(Duration),
}

/// The cluster as of one revision.
pub struct World {
    settings: Settings,
    catalogue: Catalogue,
    objects: BTreeMap<ObjectRef, Arc<Entry>>,
    index: Index,
    daemons: Daemons,
    gone: GonePods,
    revision: u64,
    heard: BTreeMap<Arc<str>, Duration>,
    isolation: Isolation,
    failures: BTreeMap<Key, Failure>,
    usage: BTreeMap<ObjectRef, PodUsage>,
    metrics: BTreeMap<MetricQuery, MetricAnswer>,
    untimed: Untimed,
    /// Objects that the store holds and the watch cache cannot decode: group, plural, namespace and name.
    pub undecodable: Arc<std::collections::BTreeSet<[String; 4]>>,
}

impl World {
    /// An empty world.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            catalogue: Catalogue::default(),
            objects: BTreeMap::new(),
            index: Index::default(),
            daemons: Daemons::default(),
            gone: GonePods::default(),
            revision: 0,
            heard: BTreeMap::new(),
            isolation: Isolation::Never,
            failures: BTreeMap::new(),
            usage: BTreeMap::new(),
            metrics: BTreeMap::new(),
            untimed: Untimed::default(),
            undecodable: Arc::default(),
        }
    }

    /// Takes in one change. Gives what the object was, and why it cannot be read as its kind, if so.
    pub(crate) fn apply(&mut self, change: ObjectChange, now: Moment) -> (Option<Arc<Entry>>, Option<ObjectError>) {
        let mut unreadable = None;
        let before = self.objects.remove(&change.object);
        if let Some(before) = &before {
            self.index.remove(before);
        }
        if let Some(object) = change.current {
            let facts;
            (facts, unreadable) = Facts::read(change.object.resource, &object);
            let reference = change.object.clone();
            let entry = Arc::new(Entry { reference, object, revision: change.revision, facts });
            self.index.insert(&entry);
            self.objects.insert(change.object.clone(), entry);
        } else if change.object.resource == Resource::PODS {
            self.gone.note(&change.object);
        }
        self.note_definition(&change.object);
        self.revision = self.revision.max(change.revision);
        self.note_nodes(&change.object, before.as_deref(), now);
        self.note_taints(&change.object, now);
        self.note_daemons(&change.object, before.as_deref());
        (before, unreadable)
    }

    fn note_daemons(&mut self, object: &ObjectRef, before: Option<&Entry>) {
        let mut daemons = std::mem::take(&mut self.daemons);
        daemons.follow(self, &Transition { object, before, after: self.get(object) });
        self.daemons = daemons;
    }

    /// Remembers since when a node has the taints that do not say so.
    fn note_taints(&mut self, changed: &ObjectRef, now: Moment) {
        if changed.resource == Resource::NODES {
            let node = self.objects.get(changed).and_then(|entry| entry.facts.node());
            self.untimed.note(&changed.name, node.map_or(&[][..], |node| &node.taints[..]), now.wall);
        }
    }

    /// Keeps the catalogue true. A definition that the process has no room for is not served, so it has no objects either.
    fn note_definition(&mut self, changed: &ObjectRef) {
        if changed.resource != Resource::DEFINITIONS {
            return;
        }
        match self.objects.get(changed) {
            Some(entry) => drop(self.catalogue.define(&entry.object.to_value())),
            None => self.catalogue.forget(&changed.name),
        }
    }

    /// Remembers since when nodes that pods are bound to are missing.
    fn note_nodes(&mut self, changed: &ObjectRef, before: Option<&Entry>, now: Moment) {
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
        self.index.note_node(node, exists, now.uptime);
    }

    /// A node was last heard at this point of the leader's uptime; zero: before. Names the key to look at if it had been
    /// silent for too long, or was not heard at all.
    pub fn heard(&mut self, node: &str, at: Duration) -> Option<Key> {
        let before = self.heard.insert(node.into(), at).unwrap_or_default();
        let silent = at.saturating_sub(before) >= self.settings.node_monitor_grace;
        let first = before.is_zero() && !at.is_zero();
        (silent || first).then(|| Key::new(Controller::NodeLifecycle, ObjectRef::cluster(Resource::NODES, node)))
    }

    /// When a node was last heard, in the leader's uptime. One that has not been heard yet counts from the beginning.
    pub fn last_heard(&self, node: &str) -> Duration {
        self.heard.get(node).copied().unwrap_or_default()
    }

    /// Notes, when all heartbeats are taken in, whether any node is still heard. Nodes that fail together were last heard up to one
    /// heartbeat apart, so this counts less silence than the grace. A cluster's only node is judged by itself.
    pub fn check_isolation(&mut self, uptime: Duration) {
        let recently = uptime.saturating_sub(self.settings.node_monitor_grace * 5 / 8);
        let is_isolated = !recently.is_zero()
            && self.heard.values().all(|heard| *heard < recently)
            && self.all(Resource::NODES).nth(1).is_some();
        self.isolation = match self.isolation {
            _ if is_isolated => Isolation::Ongoing,
            Isolation::Ongoing => Isolation::Ended(uptime),
            over => over,
        };
    }

    pub(crate) fn isolation(&self) -> Isolation {
        self.isolation
    }

    /// Whether a node has been heard by this leader.
    pub fn has_heard(&self, node: &str) -> bool {
        !self.last_heard(node).is_zero()
    }

    /// Whether somebody goes by what pods use. Nobody need measure otherwise.
    pub fn wants_usage(&self) -> bool {
        self.all(Resource::AUTOSCALERS).next().is_some()
    }

    /// What pods use at present, in place of what was known. Pods that nobody measured are not among them.
    pub fn measured(&mut self, usage: impl IntoIterator<Item = (ObjectRef, PodUsage)>) {
        self.usage = usage.into_iter().collect();
    }

    /// What a pod was last measured to use.
    pub fn usage(&self, pod: &ObjectRef) -> Option<&PodUsage> {
        self.usage.get(pod)
    }

    /// Records how carrying out a key's actions went.
    pub fn record(&mut self, key: &Key, failure: Option<Failure>) {
        match failure {
            Some(failure) => self.failures.insert(key.clone(), failure),
            None => self.failures.remove(key),
        };
    }

    /// What went wrong with a key last time, if something did.
    pub fn failure(&self, key: &Key) -> Option<&Failure> {
        self.failures.get(key)
    }

    /// The kinds that there are.
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// What the operator chose.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// The revision of the last change taken in.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// How many objects have been read so far.
    pub fn reads(&self) -> usize {
        self.index.reads.count()
    }

    /// An object by name.
    pub fn get(&self, object: &ObjectRef) -> Option<&Entry> {
        self.index.reads.add(1);
        self.objects.get(object).map(|entry| &**entry)
    }

    /// Whether a pod beside this object has the name, or had it lately.
    pub(crate) fn knows_pod(&self, beside: &ObjectRef, name: &str) -> bool {
        let pod = beside.sibling(Resource::PODS, name);
        self.objects.contains_key(&pod) || self.gone.contains(&pod)
    }

    /// An object by uid.
    pub fn by_uid(&self, uid: &str) -> Option<&Entry> {
        self.index.by_uid(uid)
    }

    /// All objects of a resource, by namespace and name.
    pub fn all(&self, resource: Resource) -> impl Iterator<Item = &Entry> {
        let first = ObjectRef::cluster(resource, "");
        let from = self.objects.range((Bound::Included(first), Bound::Unbounded));
        let all = from.take_while(move |(object, _)| object.resource == resource);
        self.index.reads.of(all.map(|(_, entry)| &**entry))
    }

    /// The objects of a resource in a namespace, by name.
    pub fn in_namespace<'a>(&'a self, resource: Resource, namespace: &str) -> impl Iterator<Item = &'a Entry> {
        let first = ObjectRef::new(resource, namespace, "");
        let from = self.objects.range((Bound::Included(first), Bound::Unbounded));
        let all = from.take_while(move |(object, _)| object.resource == resource && &*object.namespace == namespace);
        self.index.reads.of(all.map(|(_, entry)| &**entry))
    }

    /// The objects that name this uid as an owner.
    pub fn dependents<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Entry> {
        self.index.dependents(uid)
    }

    /// The same of one resource.
    pub(crate) fn dependents_of<'a>(&'a self, uid: &str, resource: Resource) -> impl Iterator<Item = &'a Entry> {
        self.index.dependents_of(uid, resource)
    }

    /// The nodes of a DaemonSet, if it can be read.
    pub(crate) fn daemon_nodes(&self, set: &Entry) -> Option<&DaemonNodes> {
        self.daemons.of(set)
    }

    /// The objects of a resource in a namespace that nothing controls.
    pub fn orphans<'a>(&'a self, resource: Resource, namespace: &Arc<str>) -> impl Iterator<Item = &'a Entry> {
        let orphans = self.index.labels.orphans(resource, namespace, None);
        self.index.reads.add(orphans.len());
        orphans.into_iter()
    }

    /// Those of them that a selector means, by name.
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

    /// The pods bound to a node.
    pub fn pods_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> {
        self.index.pods_on(node)
    }

    /// How many pods have ended and are kept.
    pub fn ended_pods(&self) -> usize {
        self.index.ended().len()
    }

    /// The same pods; those that may go first come first.
    pub fn ended_pods_in_order(&self) -> impl Iterator<Item = &Entry> {
        self.index.ended().iter().filter_map(|ended| self.get(&ended.pod))
    }

    /// The pods that a Service or a PodDisruptionBudget is about.
    pub fn pods_of<'a>(&'a self, chooser: &ObjectRef) -> impl Iterator<Item = &'a Entry> {
        let chooser = self.get(chooser).and_then(|entry| Some((&entry.reference.namespace, entry.facts.chooser()?)));
        chooser.map(|(namespace, selector)| self.pods_selected(namespace, selector)).unwrap_or_default().into_iter()
    }

    /// The pods of a namespace that a selector means, by name.
    pub fn pods_selected<'a>(&'a self, namespace: &str, selector: &LabelSelector) -> Vec<&'a Entry> {
        let all = || self.in_namespace(Resource::PODS, namespace).collect();
        let mut pods = self.index.labels.pods(namespace, selector).unwrap_or_else(all);
        self.index.reads.add(pods.len());
        pods.retain(|pod| &*pod.reference.namespace == namespace && selector.matches(&pod.meta().labels));
        pods.sort_by_key(|pod| &pod.reference.name);
        pods
    }

    /// The Services, budgets or workloads of a resource whose selectors mean this object.
    pub fn selecting<'a>(&'a self, resource: Resource, selected: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        self.index.reads.of(self.index.labels.selecting(resource, selected)).filter(|entry| {
            entry.reference.namespace == selected.reference.namespace
                && entry.facts.any_selector().is_some_and(|selector| selector.matches(&selected.meta().labels))
        })
    }

    /// A node and its facts.
    pub fn node(&self, name: &str) -> Option<&NodeFacts> {
        self.get(&ObjectRef::cluster(Resource::NODES, name))?.facts.node()
    }

    /// The ranges for nodes' pods, of this one of the cluster, that no node has; the lowest first.
    pub(crate) fn free_ranges(&self, cluster: IpNetwork) -> impl Iterator<Item = IpNetwork> {
        self.index.ranges.free(cluster)
    }

    /// Since when a node has a taint, by the taint's own word or as it was seen.
    pub fn tainted_since(&self, node: &str, taint: &Taint) -> Option<Timestamp> {
        taint.time_added.as_ref().map(|time| time.0).or_else(|| self.untimed.since(node, &taint.key))
    }

    /// Whether a namespace is being deleted.
    pub fn is_ending(&self, namespace: &str) -> bool {
        self.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).is_some_and(Entry::is_deleting)
    }

    /// Since when a node that pods are bound to has been missing.
    pub fn missing_since(&self, node: &str) -> Option<Duration> {
        self.index.missing_since(node)
    }

    /// Whether at least one node is ready.
    pub fn any_node_ready(&self) -> bool {
        self.index.ready_nodes() > 0
    }

    /// Whether by this change a node is ready while none was before.
    pub(crate) fn is_first_ready_node(&self, change: &Transition<'_>) -> bool {
        let ready = |entry: Option<&Entry>| {
            entry.and_then(|e| e.facts.node()).is_some_and(|node| node.readiness == Readiness::Ready)
        };
        self.index.ready_nodes() == 1 && ready(change.after) && !ready(change.before)
    }
}
