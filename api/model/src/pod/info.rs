//! The pod fields that masters need on every change. Masters cache these instead of the whole pod.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition, PodSpec, PodStatus};

use super::outage::STAND_IN_FOR;
use super::references::{self, Reference, Referent};
use super::{Phase, PodClaim, claims, readiness};
use crate::Meta;
use crate::fit::PodRequirements;

const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// The scheduler of pods that do not specify one.
pub const DEFAULT_SCHEDULER: &str = "default-scheduler";

/// A named container port, which a Service may reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPort {
    pub name: String,
    pub port: i32,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
}

/// The frequently read fields of a pod. Masters hold one for every pod, so collections have no spare capacity and
/// rarely used data is boxed.
#[derive(Clone, Debug, PartialEq)]
pub struct PodInfo {
    /// The node that the pod is bound to.
    pub node: Option<Arc<str>>,
    pub phase: Phase,
    pub ready: bool,
    /// When the Ready condition last changed.
    pub ready_since: Option<Timestamp>,
    /// Whether the DisruptionTarget condition is true.
    pub disrupted: bool,
    /// The readiness gates that are satisfied.
    pub open_gates: Box<[Box<str>]>,
    /// The highest restart count of any container.
    pub restarts: i32,
    /// The total restart count, including init containers.
    pub all_restarts: i32,
    /// When the last container finished, if the pod has terminated.
    pub ended: Option<Box<Timestamp>>,
    /// The `pod-deletion-cost` annotation. Pods with a lower cost are deleted first.
    pub deletion_cost: i32,
    pub addresses: Box<[String]>,
    /// Whether the pod uses its node's network and addresses.
    pub host_network: bool,
    pub ports: Box<[NamedPort]>,
    /// `spec.hostname`.
    pub hostname: Option<Box<str>>,
    /// `spec.subdomain`.
    pub subdomain: Option<Box<str>>,
    /// The objects that the pod references, without duplicates.
    pub references: Box<[Reference]>,
    pub device_claims: Box<[PodClaim]>,
    /// The pod's scheduling requirements.
    pub demand: PodRequirements,
    /// Higher priorities are scheduled first.
    pub priority: i32,
    /// Whether the pod may preempt lower-priority pods.
    pub preempts: bool,
    /// The node on which pods are being preempted for this pod.
    pub nominated_node: Option<Box<str>>,
    /// Whether the pod has scheduling gates.
    pub gated: bool,
    /// The pod's scheduler, if it is not the default one.
    pub other_scheduler: Option<Box<str>>,
}

impl PodInfo {
    /// Returns the names of the PersistentVolumeClaims that the pod uses.
    pub fn claims(&self) -> impl Iterator<Item = &str> {
        self.references.iter().filter(|reference| reference.to == Referent::Claim).map(|reference| &*reference.name)
    }

    pub(crate) fn new(meta: &Meta, spec: Option<PodSpec>, status: Option<PodStatus>) -> Self {
        let pod = Pod { spec, status, ..Pod::default() };
        let requirements = PodRequirements::with_meta(&pod, meta);
        let (spec, status) = (pod.spec.unwrap_or_default(), pod.status.unwrap_or_default());
        let (ready, ready_since) = readiness::of(&status);
        let cost = meta.annotations.get(DELETION_COST);
        let phase = Phase::read(status.phase.as_deref());
        let device_claims = claims::from_pod(&spec, &status);
        let mut references = references::of(&meta.name, &spec);
        references.extend(device_claims.iter().filter_map(PodClaim::reference));
        Self {
            phase,
            ready,
            ready_since,
            disrupted: status.conditions.iter().flatten().any(is_disruption),
            open_gates: readiness::satisfied_gates(&spec, &status),
            restarts: status.container_statuses.iter().flatten().map(|c| c.restart_count).max().unwrap_or(0),
            all_restarts: containers(&status).map(|c| c.restart_count).fold(0, i32::saturating_add),
            ended: containers(&status).filter_map(finished_at).max().filter(|_| phase.is_final()).map(Box::new),
            deletion_cost: cost.and_then(|text| text.parse().ok()).unwrap_or(0),
            addresses: addresses(&status),
            host_network: spec.host_network == Some(true),
            ports: named_ports(&spec),
            references: references.into_iter().collect(),
            device_claims,
            priority: spec.priority.unwrap_or(0),
            // A short outage must not end the work of other pods.
            preempts: spec.preemption_policy.as_deref() != Some("Never")
                && !meta.annotations.contains_key(STAND_IN_FOR),
            nominated_node: status.nominated_node_name.filter(|name| !name.is_empty()).map(Into::into),
            gated: spec.scheduling_gates.iter().flatten().next().is_some(),
            other_scheduler: spec.scheduler_name.filter(|name| name != DEFAULT_SCHEDULER).map(Into::into),
            node: requirements.node_name.clone(),
            demand: requirements,
            hostname: spec.hostname.map(Into::into),
            subdomain: spec.subdomain.map(Into::into),
        }
    }
}

fn is_disruption(condition: &PodCondition) -> bool {
    condition.type_ == "DisruptionTarget" && condition.status == "True"
}

/// Returns the statuses of all containers except ephemeral ones.
fn containers(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    status.init_container_statuses.iter().chain(&status.container_statuses).flatten()
}

fn finished_at(container: &ContainerStatus) -> Option<Timestamp> {
    Some(container.state.as_ref()?.terminated.as_ref()?.finished_at.as_ref()?.0)
}

fn addresses(status: &PodStatus) -> Box<[String]> {
    let listed: Box<[String]> = status.pod_ips.iter().flatten().map(|address| address.ip.clone()).collect();
    if listed.is_empty() { status.pod_ip.clone().into_iter().collect() } else { listed }
}

/// Returns the named ports of regular containers, then those of sidecars. For duplicate names, the first one wins.
fn named_ports(spec: &PodSpec) -> Box<[NamedPort]> {
    let sidecars = spec.init_containers.iter().flatten();
    let sidecars = sidecars.filter(|container| container.restart_policy.as_deref() == Some("Always"));
    let ports = spec.containers.iter().chain(sidecars).flat_map(|container| container.ports.iter().flatten());
    ports
        .filter_map(|port| {
            let protocol = port.protocol.clone().unwrap_or_else(|| "TCP".into());
            Some(NamedPort { name: port.name.clone()?, port: port.container_port, protocol })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::PodInfo;
    use crate::Object;
    use crate::fit::Toleration;

    #[test]
    fn named_ports_include_sidecars_but_not_other_init_containers() {
        let container = |name: &str, restarts: Option<&str>, port: u16| {
            let ports = json!([{"name": "metrics", "containerPort": port}, {"name": name, "containerPort": port}]);
            json!({"name": name, "restartPolicy": restarts, "ports": ports})
        };
        let inits = [container("early", None, 1), container("mesh", Some("Always"), 2)];
        let spec = json!({"initContainers": inits, "containers": [container("web", None, 3)]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec});
        let pod = Object::from_value(pod).unwrap();
        let ports = &pod.pod().unwrap().ports;
        let found: Vec<_> = ports.iter().map(|port| (port.name.as_str(), port.port)).collect();
        assert_eq!(found, [("metrics", 3), ("web", 3), ("metrics", 2), ("mesh", 2)]);
    }

    #[test]
    fn stand_in_does_not_preempt() {
        for (annotations, preempts) in [(json!({}), true), (json!({"xebec.dev/stand-in-for": "other"}), false)] {
            let pod =
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "annotations": annotations}});
            assert_eq!(Object::from_value(pod).unwrap().pod().unwrap().preempts, preempts);
        }
    }

    #[test]
    fn pod_info_stays_small() {
        assert!(size_of::<PodInfo>() <= 448, "{} bytes for each pod", size_of::<PodInfo>());
        assert!(
            size_of::<Toleration>() <= 64,
            "{} bytes per toleration, and each pod has two",
            size_of::<Toleration>()
        );
    }
}
