//! The controllers, one row each, and how they are called.

use std::collections::BTreeSet;
use std::fmt;

use xebec_api::ObjectError;

use crate::action::{Action, Outcome};
use crate::autoscaler;
use crate::batch::{cron_job, job};
use crate::endpoints;
use crate::resource::ObjectRef;
use crate::time::Moment;
use crate::volumes;
use crate::world::{ObjectChange, Settings, Transition, World};
use crate::{
    account_secret, cluster_policy, cluster_role_aggregation, default_class, definition, deployment, device_claims,
    disruption, endpoint_slice, flow_schema, garbage_collector, gateway, ingress, ip_address, name_rules, namespace,
    node_ipam, node_lease, node_lifecycle, pod_gc, policy_types, replica_set, replication_controller, resource_quota,
    root_ca, service_account, service_cidr, service_lb, storage_protection,
};

/// A controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Controller {
    /// Rolls ReplicaSets over for Deployments.
    Deployment,
    /// Keeps the number of pods.
    ReplicaSet,
    /// The same for ReplicationControllers.
    ReplicationController,
    /// Makes pods with a number, a name and storage of their own.
    StatefulSet,
    /// Runs a pod on each node.
    DaemonSet,
    /// Notices lost nodes, taints them, evicts their pods.
    NodeLifecycle,
    /// Gives nodes their pod address ranges. One key serves all nodes.
    NodeIpam,
    /// Shows that a node is heard, for those who look at Leases.
    NodeLease,
    /// Writes who answers for a Service.
    EndpointSlice,
    /// Shows as slices what people write into Endpoints.
    EndpointSliceMirroring,
    /// Writes who answers for a Service, in the form of old.
    Endpoints,
    /// Shows who has which cluster address.
    IpAddress,
    /// Says from which ranges Services get addresses.
    ServiceCidr,
    /// Says what of people's rules for names the nodes do not do.
    NameRules,
    /// Empties namespaces that are being deleted.
    Namespace,
    /// Follows owner references.
    GarbageCollector,
    /// Gives each namespace its default account.
    ServiceAccount,
    /// Deletes the objects of kinds that go.
    Definition,
    /// Gives each namespace the API's CA.
    RootCa,
    /// Brings claims and volumes together, and has volumes made and removed.
    VolumeBinding,
    /// Has volumes attached to nodes, and detached, and says in their status which they have.
    VolumeAttachment,
    /// Makes the claims that pods bring with them.
    EphemeralVolume,
    /// Makes the claims of devices that pods bring with them, and takes devices back that nobody uses.
    DeviceClaim,
    /// Gives a new cluster its classes.
    DefaultClass,
    /// Counts what new quotas are about.
    ResourceQuota,
    /// Runs pods until enough of them have succeeded.
    Job,
    /// Makes Jobs at given times.
    CronJob,
    /// Has as many replicas as the load wants.
    Autoscaler,
    /// Says whether a ClusterNetworkPolicy can be followed.
    ClusterPolicy,
    /// Sums up aggregated roles.
    ClusterRoleAggregation,
    /// Removes pods that no node will ever report on again, and with a key for all the oldest that have ended.
    PodGc,
    /// Says in the status of admission policies which expressions do not fit.
    PolicyTypes,
    /// Says how many pods of a budget may be evicted, and of pods that were to go that they stay.
    Disruption,
    /// Says which FlowSchemas name a priority level that is missing.
    FlowSchema,
    /// Puts tokens into Secrets that ask for them.
    AccountSecret,
    /// Holds claims and volumes that are used.
    StorageProtection,
    /// Gives load balancers the nodes' addresses. One key serves all Services.
    ServiceLb,
    /// Runs the proxy for Ingresses while there are some.
    IngressDaemon,
    /// Records which namespace owns each host, and the cluster's address ranges, for the proxy and ACME.
    IngressHosts,
    /// Lets the proxy read the Secrets that the Ingresses of a namespace name.
    IngressSecrets,
    /// Says where Ingresses are reached. One key serves all, and each has one for its own changes.
    IngressStatus,
    /// Says what is true of a GatewayClass.
    GatewayClass,
    /// Says where Gateways are reached, and what is true of their listeners. One key serves all, and each has one for its routes.
    GatewayStatus,
    /// Says which Gateways accept a route.
    Route,
}

/// What to reconcile: a controller, and the object it should look at.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The controller.
    pub controller: Controller,
    /// The object.
    pub object: ObjectRef,
}

impl Key {
    /// Names a key.
    pub fn new(controller: Controller, object: ObjectRef) -> Self {
        Self { controller, object }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.controller, self.object)
    }
}

/// What a change led to.
#[derive(Debug, Default)]
pub struct Applied {
    /// What must be reconciled.
    pub keys: BTreeSet<Key>,
    /// The object could not be read as its kind. It is in the world all the same, without facts.
    pub unreadable: Option<ObjectError>,
}

/// Takes a change into the world, and says which keys it concerns. Changes come in the order of their revisions.
pub fn take_in(world: &mut World, change: ObjectChange, now: Moment) -> Applied {
    let object = change.object.clone();
    let (before, unreadable) = world.apply(change, now);
    let transition = Transition { object: &object, before: before.as_deref(), after: world.get(&object) };
    let mut keys = BTreeSet::new();
    INTERESTS.iter().for_each(|interest| interest(world, &transition, &mut keys));
    Applied { keys, unreadable }
}

/// Takes in what the operator chooses from now on, and says which keys it concerns. Of the settings, only the API's CA changes while
/// masters run.
pub fn choose(world: &mut World, settings: Settings) -> BTreeSet<Key> {
    world.set_settings(settings);
    root_ca::all(world).chain(account_secret::all(world)).collect()
}

/// Says which keys of one controller a change concerns.
type Interest = fn(&World, &Transition<'_>, &mut BTreeSet<Key>);

/// Every controller's interest. A new controller is a row here and one in [`reconcile`].
const INTERESTS: &[Interest] = &[
    deployment::interest,
    replica_set::interest,
    replication_controller::interest,
    crate::stateful_set::interest,
    crate::daemon_set::interest,
    node_lifecycle::interest,
    node_ipam::interest,
    node_lease::interest,
    endpoint_slice::interest,
    endpoint_slice::mirror::interest,
    endpoints::interest,
    ip_address::interest,
    service_cidr::interest,
    name_rules::interest,
    namespace::interest,
    garbage_collector::interest,
    service_account::interest,
    definition::interest,
    root_ca::interest,
    volumes::binding::interest,
    volumes::attachment::interest,
    volumes::ephemeral::interest,
    device_claims::interest,
    default_class::interest,
    resource_quota::interest,
    job::interest,
    cron_job::interest,
    autoscaler::interest,
    cluster_policy::interest,
    cluster_role_aggregation::interest,
    pod_gc::interest,
    policy_types::interest,
    disruption::interest,
    flow_schema::interest,
    account_secret::interest,
    storage_protection::interest,
    service_lb::interest,
    ingress::daemon::interest,
    ingress::hosts::interest,
    ingress::secrets::interest,
    ingress::status::interest,
    gateway::class::interest,
    gateway::status::interest,
    gateway::route::interest,
];

/// What to do about a key now. In a namespace that goes, where the registry refuses whatever is new, nothing is created.
pub fn reconcile(world: &World, key: &Key, now: Moment) -> Outcome {
    let mut outcome = decide(world, key, now);
    outcome.actions.retain(|action| !creates_in_vain(world, action));
    outcome
}

fn creates_in_vain(world: &World, action: &Action) -> bool {
    match action {
        Action::Create { namespace, .. } => world.is_ending(namespace),
        Action::Followed { action, .. } => creates_in_vain(world, action),
        Action::InOrder(steps) => steps.iter().any(|step| creates_in_vain(world, step)),
        _ => false,
    }
}

fn decide(world: &World, key: &Key, now: Moment) -> Outcome {
    match key.controller {
        Controller::Deployment => deployment::reconcile(world, &key.object, now),
        Controller::ReplicaSet => replica_set::reconcile(world, &key.object, now),
        Controller::ReplicationController => replication_controller::reconcile(world, &key.object, now),
        Controller::StatefulSet => crate::stateful_set::reconcile(world, &key.object, now),
        Controller::DaemonSet => crate::daemon_set::reconcile(world, &key.object, now),
        Controller::NodeLifecycle => node_lifecycle::reconcile(world, &key.object, now),
        Controller::NodeIpam => node_ipam::reconcile(world),
        Controller::NodeLease => node_lease::reconcile(world, &key.object, now),
        Controller::EndpointSlice => endpoint_slice::reconcile(world, &key.object),
        Controller::EndpointSliceMirroring => endpoint_slice::mirror::reconcile(world, &key.object),
        Controller::Endpoints => endpoints::reconcile(world, &key.object, now),
        Controller::IpAddress => ip_address::reconcile(world, &key.object),
        Controller::ServiceCidr => service_cidr::reconcile(world, &key.object, now),
        Controller::NameRules => name_rules::reconcile(world, &key.object),
        Controller::Namespace => namespace::reconcile(world, &key.object, now),
        Controller::GarbageCollector => garbage_collector::reconcile(world, &key.object),
        Controller::ServiceAccount => service_account::reconcile(world, &key.object),
        Controller::Definition => definition::reconcile(world, &key.object),
        Controller::RootCa => root_ca::reconcile(world, &key.object),
        Controller::VolumeBinding => volumes::binding::reconcile(world, &key.object, now),
        Controller::VolumeAttachment => volumes::attachment::reconcile(world, &key.object, now),
        Controller::EphemeralVolume => volumes::ephemeral::reconcile(world, &key.object),
        Controller::DeviceClaim => device_claims::reconcile(world, &key.object),
        Controller::DefaultClass => default_class::reconcile(world, &key.object),
        Controller::ResourceQuota => resource_quota::reconcile(world, &key.object),
        Controller::Job => job::reconcile(world, &key.object, now),
        Controller::CronJob => cron_job::reconcile(world, &key.object, now),
        Controller::Autoscaler => autoscaler::reconcile(world, &key.object, now),
        Controller::ClusterPolicy => cluster_policy::reconcile(world, &key.object, now),
        Controller::ClusterRoleAggregation => cluster_role_aggregation::reconcile(world, &key.object),
        Controller::PodGc => pod_gc::reconcile(world, &key.object, now),
        Controller::PolicyTypes => policy_types::reconcile(world, &key.object),
        Controller::AccountSecret => account_secret::reconcile(world, &key.object),
        Controller::StorageProtection => storage_protection::reconcile(world, &key.object),
        Controller::ServiceLb => service_lb::reconcile(world, &key.object),
        Controller::IngressDaemon => ingress::daemon::reconcile(world, &key.object, now),
        Controller::IngressHosts => ingress::hosts::reconcile(world, &key.object),
        Controller::IngressSecrets => ingress::secrets::reconcile(world, &key.object),
        Controller::IngressStatus => ingress::status::reconcile(world, &key.object),
        Controller::GatewayClass => gateway::class::reconcile(world, &key.object, now),
        Controller::GatewayStatus => gateway::status::reconcile(world, &key.object, now),
        Controller::Route => gateway::route::reconcile(world, &key.object, now),
        Controller::FlowSchema => flow_schema::reconcile(world, &key.object, now),
        Controller::Disruption => disruption::reconcile(world, &key.object, now),
    }
}
