//! Node admission: decides whether the node accepts a new pod.
//!
//! The scheduler has found room for most pods, but some set `nodeName` themselves or are bound by another component. A
//! pod that does not fit alongside the pods that remain fails immediately, so that its controller can replace it. If
//! only a terminating pod holds the resources, the new pod waits. A pod that needs something this node can never
//! provide also fails immediately.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use xebec_model::fit::{HostPort, host_ports};

use crate::desired::Desired;
use crate::pod::event::Problem;
use crate::pod::observed::Observed;
use crate::pod::phase::is_terminal;
use crate::pod::stage::stop_cause;
use crate::resources::allocation::NodeAllocations;
use crate::resources::eviction::rank::is_critical;
use crate::resources::requests::Requests;
use crate::sandbox::sysctls::sysctls;
use crate::unix_millis::UnixMillis;

/// The host ports and resources that a pod holds on its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    ports: Vec<HostPort>,
    requests: Requests,
}

impl Reservation {
    /// Returns `None` if the pod is about to be stopped.
    pub fn of(desired: &Desired, observed: &Observed, now: UnixMillis) -> Option<Reservation> {
        let keeps_running = stop_cause(desired, observed, now).is_none();
        keeps_running
            .then(|| Reservation { ports: host_ports(desired.spec()), requests: observed.held(desired.spec()) })
    }
}

/// Returns why the node rejects the pod, with the kubelet's reasons, or `None` to admit it. `unsafe_sysctls` are the
/// unsafe sysctls allowed on this node. `other_pods` returns the reservations of the other pods, including new ones
/// that have no allocation yet.
pub fn rejection(
    pod: &Desired,
    node: &NodeAllocations,
    unsafe_sysctls: &[String],
    other_pods: impl FnOnce() -> Vec<Reservation>,
) -> Option<Problem> {
    if has_started(&pod.pod) || pod.is_terminating() || is_terminal(&pod.pod) {
        return None;
    }
    let unsupported = check_os(pod.spec()).or_else(|| check_sysctls(pod.spec(), unsafe_sysctls));
    let unsupported = unsupported.or_else(|| pod.references.means_other_nodes.then(node_affinity_mismatch));
    if unsupported.is_some() {
        return unsupported;
    }
    let other_pods = other_pods();
    check_resources(pod.spec(), node, &other_pods).or_else(|| check_host_ports(&host_ports(pod.spec()), &other_pods))
}

/// Whether the pod has started on this node before. If so, it is admitted again regardless of what has changed.
pub fn has_started(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| status.start_time.is_some())
}

fn check_os(spec: &PodSpec) -> Option<Problem> {
    let os = spec.os.as_ref().filter(|os| os.name != "linux")?;
    Some(rejected(
        "PodOSNotSupported".to_owned(),
        &format!("the pod requires OS {}, but this node runs linux", os.name),
    ))
}

fn node_affinity_mismatch() -> Problem {
    rejected(
        "NodeAffinity".to_owned(),
        "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector",
    )
}

fn check_sysctls(spec: &PodSpec, allowed: &[String]) -> Option<Problem> {
    let forbidden = sysctls(spec, allowed).err()?;
    Some(rejected("SysctlForbidden".to_owned(), &forbidden.to_string()))
}

/// Critical pods are admitted even if they do not fit.
fn check_resources(spec: &PodSpec, node: &NodeAllocations, other_pods: &[Reservation]) -> Option<Problem> {
    if is_critical(spec) {
        return None;
    }
    let others = other_pods.iter().map(|reservation| reservation.requests);
    let shortages = node.shortages(Requests::from_spec(spec), Requests::default(), others);
    let first = shortages.into_iter().next()?;
    Some(rejected(format!("OutOf{}", first.resource), &first.message))
}

fn check_host_ports(ports: &[HostPort], other_pods: &[Reservation]) -> Option<Problem> {
    let is_taken = |port: &&HostPort| {
        other_pods.iter().flat_map(|reservation| &reservation.ports).any(|other| other.conflicts(port))
    };
    let HostPort { port, protocol, .. } = ports.iter().find(is_taken)?;
    Some(rejected("NodePorts".to_owned(), &format!("host port {port}/{protocol} is already used by another pod")))
}

/// Returns the status reason and message of a rejected pod.
pub fn rejected(reason: String, detail: &str) -> Problem {
    Problem { reason, message: format!("Pod was rejected: {detail}") }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::desired::references::References;
    use crate::resources::NodeResources;

    const NOW: UnixMillis = UnixMillis(1_000_000);

    fn pod(uid: &str, spec: Value) -> Desired {
        let pod = json!({"metadata": {"name": uid, "namespace": "n", "uid": uid}, "spec": spec});
        Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references: References::default() }
    }

    fn requesting(uid: &str, cpu: &str) -> Desired {
        pod(uid, json!({"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}))
    }

    fn at_port(uid: &str, address: &str) -> Desired {
        let port = json!({"containerPort": 8080, "hostPort": 80, "hostIP": address, "protocol": "TCP"});
        pod(uid, json!({"containers": [{"name": "c", "ports": [port]}]}))
    }

    /// Checks the rejection reason for `new` on a two-core node that runs `present`.
    fn check(new: &Desired, present: &[&Desired], expect: Option<&str>) {
        let node = NodeAllocations::new(NodeResources { cpu_milli: 2000, memory_bytes: 1 << 30, storage_bytes: 0 });
        let reservations =
            || present.iter().filter_map(|existing| Reservation::of(existing, &Observed::default(), NOW)).collect();
        let rejection = rejection(new, &node, &["kernel.sem".to_owned()], reservations);
        assert_eq!(rejection.as_ref().map(|problem| problem.reason.as_str()), expect, "{rejection:?}");
    }

    #[test]
    fn pod_must_fit_alongside_non_terminating_pods() {
        let (large, mut small) = (requesting("large", "1500m"), requesting("small", "1"));
        check(&small, &[], None);
        check(&small, &[&large], Some("OutOfcpu"));
        check(&requesting("huge", "1000000000000"), &[], Some("OutOfcpu"));
        let terminating = Desired { removed: true, ..large.clone() };
        check(&small, &[&terminating], None);
        small.pod.spec.as_mut().unwrap().priority = Some(2_000_000_000);
        check(&small, &[&large], None);
    }

    #[test]
    fn forbidden_sysctl_os_and_node_affinity_are_rejected() {
        let sets = |name: &str| {
            pod("p", json!({"containers": [], "securityContext": {"sysctls": [{"name": name, "value": "1"}]}}))
        };
        check(&sets("kernel.sem"), &[], None);
        check(&sets("kernel.msgmax"), &[], Some("SysctlForbidden"));
        check(&pod("p", json!({"containers": [], "os": {"name": "linux"}})), &[], None);
        check(&pod("p", json!({"containers": [], "os": {"name": "windows"}})), &[], Some("PodOSNotSupported"));
        let mut mismatched = requesting("p", "1");
        mismatched.references.means_other_nodes = true;
        check(&mismatched, &[], Some("NodeAffinity"));
    }

    #[test]
    fn host_port_conflict_is_rejected() {
        let web = at_port("web", "");
        check(&at_port("other", "192.0.2.1"), &[&web], Some("NodePorts"));
        check(&at_port("other", "192.0.2.1"), &[&at_port("web", "192.0.2.2")], None);
        check(&at_port("other", ""), &[&Desired { removed: true, ..web.clone() }], None);
        let mut restarted = at_port("back", "");
        restarted.pod.status = serde_json::from_value(json!({"startTime": "2030-01-01T00:00:00Z"})).unwrap();
        check(&restarted, &[&web], None);
    }
}
