//! The list of controllers and the dispatch of changes and reconcile keys to them.

use std::collections::BTreeSet;

use xebec_model::ObjectError;

use crate::action::{Action, Outcome};
use crate::auth::{cluster_role_aggregation, root_ca, service_account, token_secret};
use crate::deletion::{definition, garbage_collector, namespace};
use crate::key::{Controller, Key};
use crate::network::{
    cluster_policy, dns_config, endpoint_slice, endpoints, gateway, ingress, ip_address, service_cidr, service_lb,
};
use crate::policy::{disruption, flow_schema, policy_types, resource_quota};
use crate::state::{ClusterState, ObjectChange, Settings, Transition};
use crate::time::ClockReading;
use crate::workloads::batch::{cron_job, job};
use crate::workloads::{autoscaler, daemon_set, deployment, replica_set, replication_controller, stateful_set};
use crate::{default_class, device_claims, nodes, storage};

/// The result of applying a change to the cluster state.
#[derive(Debug, Default)]
pub struct Applied {
    /// The keys to reconcile.
    pub keys: BTreeSet<Key>,
    /// Set if the object could not be decoded as its kind. It is still stored in the state, without parsed info.
    pub unreadable: Option<ObjectError>,
}

/// Applies a change to the cluster state and returns the affected keys. Changes must arrive in revision order.
pub fn apply_change(state: &mut ClusterState, change: ObjectChange, now: ClockReading) -> Applied {
    let object = change.object.clone();
    let (before, decode_error) = state.apply(change, now);
    let transition = Transition { object: &object, before: before.as_deref(), after: state.get(&object) };
    let mut keys = BTreeSet::new();
    INTERESTS.iter().for_each(|interest| interest(state, &transition, &mut keys));
    Applied { keys, unreadable: decode_error }
}

/// Replaces the settings and returns the affected keys. Only the API server's CA changes while the masters are running.
pub fn update_settings(state: &mut ClusterState, settings: Settings) -> BTreeSet<Key> {
    state.set_settings(settings);
    root_ca::all_keys(state).chain(token_secret::all(state)).collect()
}

/// Adds the keys of one controller that a change affects.
type Interest = fn(&ClusterState, &Transition<'_>, &mut BTreeSet<Key>);

/// The event handler of every controller. A new controller needs an entry here and one in [`reconcile`].
const INTERESTS: &[Interest] = &[
    deployment::interest,
    replica_set::interest,
    replication_controller::interest,
    stateful_set::interest,
    daemon_set::interest,
    nodes::lifecycle::interest,
    nodes::ipam::interest,
    nodes::lease::interest,
    endpoint_slice::interest,
    endpoint_slice::mirror::interest,
    endpoints::interest,
    ip_address::interest,
    service_cidr::interest,
    dns_config::interest,
    namespace::interest,
    garbage_collector::interest,
    service_account::interest,
    definition::interest,
    root_ca::interest,
    storage::binding::interest,
    storage::attachment::interest,
    storage::ephemeral::interest,
    device_claims::interest,
    default_class::interest,
    resource_quota::interest,
    job::interest,
    cron_job::interest,
    autoscaler::interest,
    cluster_policy::interest,
    cluster_role_aggregation::interest,
    nodes::pod_gc::interest,
    policy_types::interest,
    disruption::interest,
    flow_schema::interest,
    token_secret::interest,
    storage::protection::interest,
    service_lb::interest,
    ingress::daemon::interest,
    ingress::hosts::interest,
    ingress::secrets::interest,
    ingress::status::interest,
    gateway::class::interest,
    gateway::status::interest,
    gateway::route::interest,
];

/// Computes the actions for a key. Drops creations in a terminating namespace, which the registry would reject.
pub fn reconcile(state: &ClusterState, key: &Key, now: ClockReading) -> Outcome {
    let mut outcome = dispatch(state, key, now);
    outcome.actions.retain(|action| !creates_in_terminating_namespace(state, action));
    outcome
}

fn creates_in_terminating_namespace(state: &ClusterState, action: &Action) -> bool {
    match action {
        Action::Create { namespace, .. } => state.is_namespace_terminating(namespace),
        Action::Followed { action, .. } => creates_in_terminating_namespace(state, action),
        Action::InOrder(steps) => steps.iter().any(|step| creates_in_terminating_namespace(state, step)),
        _ => false,
    }
}

fn dispatch(state: &ClusterState, key: &Key, now: ClockReading) -> Outcome {
    match key.controller {
        Controller::Deployment => deployment::reconcile(state, &key.object, now),
        Controller::ReplicaSet => replica_set::reconcile(state, &key.object, now),
        Controller::ReplicationController => replication_controller::reconcile(state, &key.object, now),
        Controller::StatefulSet => stateful_set::reconcile(state, &key.object, now),
        Controller::DaemonSet => daemon_set::reconcile(state, &key.object, now),
        Controller::NodeLifecycle => nodes::lifecycle::reconcile(state, &key.object, now),
        Controller::NodeIpam => nodes::ipam::reconcile(state),
        Controller::NodeLease => nodes::lease::reconcile(state, &key.object, now),
        Controller::EndpointSlice => endpoint_slice::reconcile(state, &key.object),
        Controller::EndpointSliceMirroring => endpoint_slice::mirror::reconcile(state, &key.object),
        Controller::Endpoints => endpoints::reconcile(state, &key.object, now),
        Controller::IpAddress => ip_address::reconcile(state, &key.object),
        Controller::ServiceCidr => service_cidr::reconcile(state, &key.object, now),
        Controller::NameRules => dns_config::reconcile(state, &key.object),
        Controller::Namespace => namespace::reconcile(state, &key.object, now),
        Controller::GarbageCollector => garbage_collector::reconcile(state, &key.object),
        Controller::ServiceAccount => service_account::reconcile(state, &key.object),
        Controller::Definition => definition::reconcile(state, &key.object),
        Controller::RootCa => root_ca::reconcile(state, &key.object),
        Controller::VolumeBinding => storage::binding::reconcile(state, &key.object, now),
        Controller::VolumeAttachment => storage::attachment::reconcile(state, &key.object, now),
        Controller::EphemeralVolume => storage::ephemeral::reconcile(state, &key.object),
        Controller::DeviceClaim => device_claims::reconcile(state, &key.object),
        Controller::DefaultClass => default_class::reconcile(state, &key.object),
        Controller::ResourceQuota => resource_quota::reconcile(state, &key.object),
        Controller::Job => job::reconcile(state, &key.object, now),
        Controller::CronJob => cron_job::reconcile(state, &key.object, now),
        Controller::Autoscaler => autoscaler::reconcile(state, &key.object, now),
        Controller::ClusterPolicy => cluster_policy::reconcile(state, &key.object, now),
        Controller::ClusterRoleAggregation => cluster_role_aggregation::reconcile(state, &key.object),
        Controller::PodGc => nodes::pod_gc::reconcile(state, &key.object, now),
        Controller::PolicyTypes => policy_types::reconcile(state, &key.object),
        Controller::AccountSecret => token_secret::reconcile(state, &key.object),
        Controller::StorageProtection => storage::protection::reconcile(state, &key.object),
        Controller::ServiceLb => service_lb::reconcile(state, &key.object),
        Controller::IngressDaemon => ingress::daemon::reconcile(state, &key.object, now),
        Controller::IngressHosts => ingress::hosts::reconcile(state, &key.object),
        Controller::IngressSecrets => ingress::secrets::reconcile(state, &key.object),
        Controller::IngressStatus => ingress::status::reconcile(state, &key.object),
        Controller::GatewayClass => gateway::class::reconcile(state, &key.object, now),
        Controller::GatewayStatus => gateway::status::reconcile(state, &key.object, now),
        Controller::Route => gateway::route::reconcile(state, &key.object, now),
        Controller::FlowSchema => flow_schema::reconcile(state, &key.object, now),
        Controller::Disruption => disruption::reconcile(state, &key.object, now),
    }
}
