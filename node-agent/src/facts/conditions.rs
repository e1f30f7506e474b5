//! The node's conditions: Ready, MemoryPressure, DiskPressure, PIDPressure, NetworkUnavailable, each measured; and NetworkEncrypted where
//! that is asked for.

use k8s_openapi::api::core::v1::NodeCondition;
use xebec_api::node::NETWORK_ENCRYPTED;
use xebec_node_plan::encryption::{PORTS, State};
use xebec_node_plan::eviction::pressure::Pressures;
use xebec_node_plan::eviction::thresholds::Signal;
use xebec_node_plan::moment::Moment;

/// What the conditions follow from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    /// Whether the machine shuts down.
    pub shutting_down: bool,
    /// Whether the container runtime answers, or did a short while ago.
    pub runtime: bool,
    /// Whether the network is programmed.
    pub network: bool,
    /// Whether memory is or just was short.
    pub memory: bool,
    /// Whether the data directory's file system is or just was.
    pub disk: bool,
    /// Whether numbers for processes are or just were.
    pub processes: bool,
}

impl Health {
    /// What follows from the runtime, the network and what the node is short of, while it goes on.
    pub fn new(runtime: bool, network: bool, pressures: &Pressures) -> Health {
        Health {
            shutting_down: false,
            runtime,
            network,
            memory: pressures.of(&[Signal::Memory, Signal::PodMemory]),
            disk: pressures.of(&[Signal::Disk, Signal::Inodes]),
            processes: pressures.of(&[Signal::Processes]),
        }
    }
}

/// The conditions; those that have not changed keep their transition time from `previous`.
pub fn conditions(health: Health, previous: &[NodeCondition], now: Moment) -> Vec<NodeCondition> {
    let ready = match (health.runtime, health.network) {
        _ if health.shutting_down => (false, "NodeShutdown", "node is shutting down"),
        (true, true) => (true, "AgentReady", "the agent is posting ready status"),
        (false, _) => (false, "ContainerRuntimeNotReady", "the container runtime does not answer"),
        (true, false) => (false, "NetworkNotReady", "the pod network is not ready"),
    };
    let pressures = [
        ("MemoryPressure", health.memory, "AgentHasInsufficientMemory", "AgentHasSufficientMemory"),
        ("DiskPressure", health.disk, "AgentHasDiskPressure", "AgentHasNoDiskPressure"),
        ("PIDPressure", health.processes, "AgentHasInsufficientPID", "AgentHasSufficientPID"),
    ];
    let pressures = pressures.map(|(type_, holds, bad, good)| (type_, (holds, if holds { bad } else { good }, "")));
    let all = pressures.into_iter().chain([("Ready", ready)]);
    all.map(|(type_, verdict)| condition(type_, verdict, previous, now)).collect()
}

/// Makes a Ready node NotReady because the limits of all pods cannot be restored: pods could take what is reserved for the system.
pub(crate) fn apply_unrepaired_limits(
    conditions: &mut [NodeCondition],
    why: &str,
    previous: &[NodeCondition],
    now: Moment,
) {
    if let Some(ready) = conditions.iter_mut().find(|one| one.type_ == "Ready" && one.status == "True") {
        *ready = condition(
            "Ready",
            (false, "FailedCgroupRestore", &format!("cannot restore a limit: {why}")),
            previous,
            now,
        );
    }
}

/// Whether pods' packets pass; what stops them otherwise. Nobody new is sent to a node where they do not.
pub fn network_condition(blocked: Option<&str>, previous: &[NodeCondition], now: Moment) -> NodeCondition {
    let verdict = match blocked {
        Some(why) => (true, "FirewallBlocksPods", why),
        None => (false, "PodsPass", "packets of pods pass this node"),
    };
    condition("NetworkUnavailable", verdict, previous, now)
}

/// How many of the nodes that do not answer are named.
const NAMED: usize = 3;

/// Whether what goes to other nodes is encrypted. It does not change with the number of nodes, lest each that joins change all others.
pub fn encryption_condition(state: &State, previous: &[NodeCondition], now: Moment) -> NodeCondition {
    let silent = |nodes: &[String]| {
        let others = match nodes.len().saturating_sub(NAMED) {
            0 => String::new(),
            others => format!(" and {others} others"),
        };
        let (names, [first, second]) = (nodes[..nodes.len().min(NAMED)].join(", "), PORTS);
        format!("no answer from {names}{others} at UDP {first} or {second}")
    };
    let (holds, reason, message) = match state {
        State::Encrypted => {
            (true, "WireGuard", "traffic with all nodes that have this condition is encrypted".to_owned())
        }
        State::Silent(nodes) => (false, "NoAnswer", silent(nodes)),
        State::Refused(why) => (false, "NotPossible", why.clone()),
    };
    condition(NETWORK_ENCRYPTED, (holds, reason, &message), previous, now)
}

pub(super) fn condition(
    type_: &str,
    (holds, reason, message): (bool, &str, &str),
    previous: &[NodeCondition],
    now: Moment,
) -> NodeCondition {
    let status = if holds { "True" } else { "False" };
    let unchanged = previous.iter().find(|old| old.type_ == type_ && old.status == status);
    let since = unchanged.and_then(|old| old.last_transition_time.clone()).unwrap_or_else(|| now.time());
    NodeCondition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: Some(reason.to_owned()),
        message: Some(message.to_owned()),
        last_transition_time: Some(since),
        last_heartbeat_time: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_blocks_pods_is_named() {
        let first = network_condition(None, &[], Moment(1000));
        let blocked = network_condition(Some("ufw drops them"), std::slice::from_ref(&first), Moment(2000));
        assert_eq!((first.status.as_str(), blocked.status.as_str()), ("False", "True"));
        assert_eq!(blocked.message.as_deref(), Some("ufw drops them"));
    }

    #[test]
    fn who_does_not_answer_is_named_up_to_a_few() {
        let told = |state: State| {
            let condition = encryption_condition(&state, &[], Moment(1000));
            format!("{} {}", condition.status, condition.message.unwrap())
        };
        assert!(told(State::Encrypted).starts_with("True traffic with all nodes"));
        let nodes = |count: usize| State::Silent((1..=count).map(|number| format!("w{number}")).collect());
        assert_eq!(told(nodes(1)), "False no answer from w1 at UDP 51820 or 51821");
        assert_eq!(told(nodes(5)), "False no answer from w1, w2, w3 and 2 others at UDP 51820 or 51821");
        assert_eq!(told(State::Refused("no WireGuard here".into())), "False no WireGuard here");
    }

    #[test]
    fn limits_that_cannot_be_restored_make_a_ready_node_not_ready() {
        let reason = |runtime: bool| {
            let mut all = conditions(Health::new(runtime, true, &Pressures::default()), &[], Moment(0));
            apply_unrepaired_limits(&mut all, "pids.max", &[], Moment(0));
            all.into_iter().find(|one| one.type_ == "Ready" && one.status == "False").and_then(|one| one.reason)
        };
        assert_eq!(reason(true).as_deref(), Some("FailedCgroupRestore"));
        assert_eq!(reason(false).as_deref(), Some("ContainerRuntimeNotReady"));
    }

    #[test]
    fn transition_times_change_only_with_the_status() {
        let health =
            Health { shutting_down: false, runtime: true, network: false, memory: false, disk: true, processes: false };
        let first = conditions(health, &[], Moment(1000));
        let words = |conditions: &[NodeCondition]| -> Vec<String> {
            let word = |condition: &NodeCondition| {
                let since = condition.last_transition_time.as_ref().unwrap().0.as_second();
                format!("{}={}@{since}", condition.type_, condition.status)
            };
            conditions.iter().map(word).collect()
        };
        assert_eq!(
            words(&first),
            ["MemoryPressure=False@1", "DiskPressure=True@1", "PIDPressure=False@1", "Ready=False@1"]
        );
        let second = conditions(Health { network: true, ..health }, &first, Moment(2000));
        assert_eq!(
            words(&second),
            ["MemoryPressure=False@1", "DiskPressure=True@1", "PIDPressure=False@1", "Ready=True@2"]
        );
        let last = conditions(Health { network: true, shutting_down: true, ..health }, &second, Moment(3000));
        assert_eq!(words(&last)[3], "Ready=False@3");
    }
}
