//! Whether the node takes a pod that is new to it.
//!
//! The scheduler has found room for most pods. Others name their node themselves, or somebody else has bound them: one for which there is no
//! room beside the pods that stay fails at once, and whoever owns it makes another. Room that only a pod on its way out still has is waited
//! for. What the node will never do for a pod is no reason to wait either.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use xebec_api::fit::{HostPort, host_ports};

use crate::eviction::rank::is_critical;
use crate::moment::Moment;
use crate::pod::action::Desired;
use crate::pod::event::Problem;
use crate::pod::observed::Observed;
use crate::pod::phase::is_over;
use crate::pod::stage::stop_cause;
use crate::promises::{Promises, Requests};
use crate::sysctls::sysctls;

/// What a pod has of its node, and keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    ports: Vec<HostPort>,
    requests: Requests,
}

impl Reservation {
    /// `None` if the pod is to end.
    pub fn of(desired: &Desired, observed: &Observed, now: Moment) -> Option<Reservation> {
        let stays = stop_cause(desired, observed, now).is_none();
        stays.then(|| Reservation { ports: host_ports(desired.spec()), requests: observed.holds(desired.spec()) })
    }
}

/// Why the node does not take the pod, if so, for the reasons that a kubelet has. Pods may set the `unsafe_sysctls` there. `beside` gives its
/// other pods, also those that have just come and were promised nothing yet.
pub fn refusal(
    pod: &Desired,
    node: &Promises,
    unsafe_sysctls: &[String],
    beside: impl FnOnce() -> Vec<Reservation>,
) -> Option<Problem> {
    if has_started(&pod.pod) || pod.is_leaving() || is_over(&pod.pod) {
        return None;
    }
    let never = needs_other_system(pod.spec()).or_else(|| sets_forbidden_sysctl(pod.spec(), unsafe_sysctls));
    let never = never.or_else(|| pod.references.means_other_nodes.then(means_other_nodes));
    if never.is_some() {
        return never;
    }
    let beside = beside();
    lacks_room(pod.spec(), node, &beside).or_else(|| lacks_port(&host_ports(pod.spec()), &beside))
}

/// Whether a pod has started here before: then it is taken again, whatever has changed since.
pub fn has_started(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| status.start_time.is_some())
}

fn needs_other_system(spec: &PodSpec) -> Option<Problem> {
    let os = spec.os.as_ref().filter(|os| os.name != "linux")?;
    Some(rejected("PodOSNotSupported".to_owned(), &format!("it is for {}, and this node runs linux", os.name)))
}

fn means_other_nodes() -> Problem {
    rejected(
        "NodeAffinity".to_owned(),
        "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector",
    )
}

fn sets_forbidden_sysctl(spec: &PodSpec, allowed: &[String]) -> Option<Problem> {
    let forbidden = sysctls(spec, allowed).err()?;
    Some(rejected("SysctlForbidden".to_owned(), &forbidden.to_string()))
}

/// What the cluster cannot do without runs all the same.
fn lacks_room(spec: &PodSpec, node: &Promises, beside: &[Reservation]) -> Option<Problem> {
    if is_critical(spec) {
        return None;
    }
    let others = beside.iter().map(|reservation| reservation.requests);
    let short = node.short_of(Requests::asked(spec), Requests::default(), others);
    let first = short.into_iter().next()?;
    Some(rejected(format!("OutOf{}", first.resource), &first.message))
}

fn lacks_port(ports: &[HostPort], beside: &[Reservation]) -> Option<Problem> {
    let is_taken =
        |port: &&HostPort| beside.iter().flat_map(|reservation| &reservation.ports).any(|other| other.conflicts(port));
    let HostPort { port, protocol, .. } = ports.iter().find(is_taken)?;
    Some(rejected("NodePorts".to_owned(), &format!("port {port}/{protocol} of the node is another pod's")))
}

/// What people are told of a pod that the node does not take.
pub fn rejected(reason: String, why: &str) -> Problem {
    Problem { reason, message: format!("Pod was rejected: {why}") }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::references::References;
    use crate::resources::NodeSize;

    const NOW: Moment = Moment(1_000_000);

    fn pod(uid: &str, spec: Value) -> Desired {
        let pod = json!({"metadata": {"name": uid, "namespace": "n", "uid": uid}, "spec": spec});
        Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references: References::default() }
    }

    fn asking(uid: &str, cpu: &str) -> Desired {
        pod(uid, json!({"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}))
    }

    fn at_port(uid: &str, address: &str) -> Desired {
        let port = json!({"containerPort": 8080, "hostPort": 80, "hostIP": address, "protocol": "TCP"});
        pod(uid, json!({"containers": [{"name": "c", "ports": [port]}]}))
    }

    /// The reason for which a node of two cores with these pods does not take another.
    fn check(new: &Desired, present: &[&Desired], expect: Option<&str>) {
        let node = Promises::new(NodeSize { cpu_milli: 2000, memory_bytes: 1 << 30, storage_bytes: 0 });
        let reservations =
            || present.iter().filter_map(|one| Reservation::of(one, &Observed::default(), NOW)).collect();
        let refusal = refusal(new, &node, &["kernel.sem".to_owned()], reservations);
        assert_eq!(refusal.as_ref().map(|problem| problem.reason.as_str()), expect, "{refusal:?}");
    }

    #[test]
    fn there_must_be_room_beside_those_that_stay() {
        let (large, mut small) = (asking("large", "1500m"), asking("small", "1"));
        check(&small, &[], None);
        check(&small, &[&large], Some("OutOfcpu"));
        check(&asking("huge", "1000000000000"), &[], Some("OutOfcpu"));
        let leaving = Desired { removed: true, ..large.clone() };
        check(&small, &[&leaving], None);
        small.pod.spec.as_mut().unwrap().priority = Some(2_000_000_000);
        check(&small, &[&large], None);
    }

    #[test]
    fn what_the_node_never_does_is_not_waited_for() {
        let sets = |name: &str| {
            pod("p", json!({"containers": [], "securityContext": {"sysctls": [{"name": name, "value": "1"}]}}))
        };
        check(&sets("kernel.sem"), &[], None);
        check(&sets("kernel.msgmax"), &[], Some("SysctlForbidden"));
        check(&pod("p", json!({"containers": [], "os": {"name": "linux"}})), &[], None);
        check(&pod("p", json!({"containers": [], "os": {"name": "windows"}})), &[], Some("PodOSNotSupported"));
        let mut astray = asking("p", "1");
        astray.references.means_other_nodes = true;
        check(&astray, &[], Some("NodeAffinity"));
    }

    #[test]
    fn a_port_of_the_node_is_one_pods() {
        let web = at_port("web", "");
        check(&at_port("other", "192.0.2.1"), &[&web], Some("NodePorts"));
        check(&at_port("other", "192.0.2.1"), &[&at_port("web", "192.0.2.2")], None);
        check(&at_port("other", ""), &[&Desired { removed: true, ..web.clone() }], None);
        let mut back = at_port("back", "");
        back.pod.status = serde_json::from_value(json!({"startTime": "2030-01-01T00:00:00Z"})).unwrap();
        check(&back, &[&web], None);
    }
}
