//! Identifies the ingress proxy's DaemonSet, pods and Service. The controllers in `ingress/` manage these objects; the
//! load balancer and Gateway controllers read them too.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use xebec_model::fit::PodRequirements;
use xebec_model::kinds::DAEMON_SET;
use xebec_model::networking::ingress_class::PROXY_LABEL;
use xebec_model::pod::decode_spec;

use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::Port;
use crate::state::{ClusterState, Entry, Transition};

/// The namespace of the proxy.
pub const NAMESPACE: &str = "kube-system";
/// The name of the proxy's DaemonSet and ServiceAccount.
pub const NAME: &str = "ingress";

pub(super) fn daemon_set_reference() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, NAMESPACE, NAME)
}

pub(super) fn has_daemon_set_name(object: &ObjectRef) -> bool {
    object.resource == Resource::DAEMON_SETS && (&*object.namespace, &*object.name) == (NAMESPACE, NAME)
}

/// Whether the change affects the DaemonSet's spec. Most changes only update its pod counts.
pub(super) fn spec_changed(change: &Transition<'_>) -> bool {
    has_daemon_set_name(change.object) && change.spec_changed()
}

/// Returns the proxy's DaemonSet, unless it is being deleted or was created by someone else.
pub(super) fn daemon_set(state: &ClusterState) -> Option<&Entry> {
    state.get(&daemon_set_reference()).filter(|set| is_managed_daemon_set(set) && !set.is_deleting())
}

/// Returns a DaemonSet that has the proxy's name but was created by someone else.
pub(super) fn foreign_daemon_set(state: &ClusterState) -> Option<&Entry> {
    state.get(&daemon_set_reference()).filter(|set| !is_managed_daemon_set(set))
}

pub(super) fn is_managed_daemon_set(set: &Entry) -> bool {
    set.facts.selector().is_some_and(|selector| selector.matches(&labels()))
}

/// Whether a pod or Service is controlled by the proxy's DaemonSet.
pub(super) fn owns(dependent: &Entry) -> bool {
    let owner = dependent.meta().controller().filter(|owner| owner.is(&DAEMON_SET) && owner.name == NAME);
    owner.is_some() && &*dependent.reference.namespace == NAMESPACE
}

/// Returns the host ports that the DaemonSet requests.
pub(super) fn host_ports(set: &Entry) -> Vec<Port> {
    let spec = decode_spec(&set.object.to_value()["spec"]["template"]["spec"]).ok();
    let pod = Pod { spec, ..Pod::default() };
    PodRequirements::from_pod(&pod).host_ports.into_iter().map(|port| (port.protocol, port.port)).collect()
}

/// Returns the labels of the proxy pods.
pub(super) fn labels() -> BTreeMap<String, String> {
    BTreeMap::from([(PROXY_LABEL.0.to_owned(), PROXY_LABEL.1.to_owned())])
}

pub(super) fn service_reference() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, NAMESPACE, NAME)
}

pub(super) fn has_service_name(object: &ObjectRef) -> bool {
    object.resource == Resource::SERVICES && (&*object.namespace, &*object.name) == (NAMESPACE, NAME)
}

/// Whether this is the proxy's Service, rather than one with the same name that was created by someone else.
pub(super) fn is_managed_service(service: &Entry) -> bool {
    has_service_name(&service.reference) && owns(service)
}

/// Returns the proxy's Service, unless it is being deleted or was created by someone else.
pub(super) fn service(state: &ClusterState) -> Option<&Entry> {
    state.get(&service_reference()).filter(|service| is_managed_service(service) && !service.is_deleting())
}

/// Returns the `ipFamilyPolicy` that covers all of the cluster's IP families. A Service created before the cluster had
/// IPv6 gets an IPv6 address only when its policy changes.
pub(super) fn ip_family_policy(state: &ClusterState) -> &'static str {
    if state.settings().cluster_cidr.is_dual_stack() { "PreferDualStack" } else { "SingleStack" }
}
