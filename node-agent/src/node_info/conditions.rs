//! Computes the node conditions from measurements: Ready, MemoryPressure, DiskPressure, PIDPressure and
//! NetworkUnavailable, and NetworkEncrypted if encryption is enabled.

use k8s_openapi::api::core::v1::NodeCondition;
use xebec_model::node::NETWORK_ENCRYPTED;
use xebec_node_plan::network::encryption::{EncryptionStatus, PORTS};
use xebec_node_plan::resources::eviction::pressure::PressureConditions;
use xebec_node_plan::resources::eviction::thresholds::Signal;
use xebec_node_plan::unix_millis::UnixMillis;

/// The inputs to the node conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    /// Whether the machine is shutting down.
    pub shutting_down: bool,
    /// Whether the container runtime responds, or did recently.
    pub runtime: bool,
    /// Whether the network is programmed.
    pub network: bool,
    /// Whether the node is, or recently was, under memory pressure.
    pub memory: bool,
    /// Whether the data directory's file system is, or recently was, under pressure.
    pub disk: bool,
    /// Whether the node is, or recently was, under PID pressure.
    pub processes: bool,
}

impl Health {
    /// Returns the health of a node that is not shutting down.
    pub fn new(runtime: bool, network: bool, pressures: &PressureConditions) -> Health {
        Health {
            shutting_down: false,
            runtime,
            network,
            memory: pressures.any_of(&[Signal::Memory, Signal::PodMemory]),
            disk: pressures.any_of(&[Signal::Disk, Signal::Inodes]),
            processes: pressures.any_of(&[Signal::Processes]),
        }
    }
}

/// Computes the conditions. Unchanged ones keep their transition time from `previous`.
pub fn conditions(health: Health, previous: &[NodeCondition], now: UnixMillis) -> Vec<NodeCondition> {
    let ready = match (health.runtime, health.network) {
        _ if health.shutting_down => (false, "NodeShutdown", "node is shutting down"),
        (true, true) => (true, "AgentReady", "the agent is posting ready status"),
        (false, _) => (false, "ContainerRuntimeNotReady", "the container runtime is not responding"),
        (true, false) => (false, "NetworkNotReady", "the pod network is not ready"),
    };
    let pressures = [
        ("MemoryPressure", health.memory, "AgentHasInsufficientMemory", "AgentHasSufficientMemory"),
        ("DiskPressure", health.disk, "AgentHasDiskPressure", "AgentHasNoDiskPressure"),
        ("PIDPressure", health.processes, "AgentHasInsufficientPID", "AgentHasSufficientPID"),
    ];
    let pressures = pressures.map(|(type_, is_true, true_reason, false_reason)| {
        (type_, (is_true, if is_true { true_reason } else { false_reason }, ""))
    });
    let states = pressures.into_iter().chain([("Ready", ready)]);
    states.map(|(type_, verdict)| condition(type_, verdict, previous, now)).collect()
}

/// Makes a Ready node NotReady because the cgroup limits for all pods together cannot be restored: pods could use
/// resources that are reserved for the system.
pub(crate) fn apply_unrepaired_limits(
    conditions: &mut [NodeCondition],
    message: &str,
    previous: &[NodeCondition],
    now: UnixMillis,
) {
    if let Some(ready) = conditions.iter_mut().find(|existing| existing.type_ == "Ready" && existing.status == "True") {
        *ready = condition(
            "Ready",
            (false, "FailedCgroupRestore", &format!("cannot restore a limit: {message}")),
            previous,
            now,
        );
    }
}

/// Returns the NetworkUnavailable condition. `blocked` describes what blocks pod traffic, if anything. No new pods are
/// scheduled to such a node.
pub fn network_condition(blocked: Option<&str>, previous: &[NodeCondition], now: UnixMillis) -> NodeCondition {
    let verdict = match blocked {
        Some(message) => (true, "FirewallBlocksPods", message),
        None => (false, "PodsPass", "pod traffic is not blocked on this node"),
    };
    condition("NetworkUnavailable", verdict, previous, now)
}

/// Maximum number of unresponsive nodes that the message lists.
const MAX_LISTED_NODES: usize = 3;

/// Returns the NetworkEncrypted condition. It does not depend on the number of nodes; otherwise every node that joins
/// would update all the others.
pub fn encryption_condition(state: &EncryptionStatus, previous: &[NodeCondition], now: UnixMillis) -> NodeCondition {
    let no_answer_message = |nodes: &[String]| {
        let others = match nodes.len().saturating_sub(MAX_LISTED_NODES) {
            0 => String::new(),
            others => format!(" and {others} others"),
        };
        let (names, [first, second]) = (nodes[..nodes.len().min(MAX_LISTED_NODES)].join(", "), PORTS);
        format!("no answer from {names}{others} at UDP {first} or {second}")
    };
    let (is_true, reason, message) = match state {
        EncryptionStatus::Encrypted => {
            (true, "WireGuard", "traffic with all nodes that have this condition is encrypted".to_owned())
        }
        EncryptionStatus::Silent(nodes) => (false, "NoAnswer", no_answer_message(nodes)),
        EncryptionStatus::Refused(detail) => (false, "NotPossible", detail.clone()),
    };
    condition(NETWORK_ENCRYPTED, (is_true, reason, &message), previous, now)
}

pub(super) fn condition(
    type_: &str,
    (is_true, reason, message): (bool, &str, &str),
    previous: &[NodeCondition],
    now: UnixMillis,
) -> NodeCondition {
    let status = if is_true { "True" } else { "False" };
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
    fn network_condition_names_what_blocks_pod_traffic() {
        let first = network_condition(None, &[], UnixMillis(1000));
        let blocked = network_condition(Some("ufw drops them"), std::slice::from_ref(&first), UnixMillis(2000));
        assert_eq!((first.status.as_str(), blocked.status.as_str()), ("False", "True"));
        assert_eq!(blocked.message.as_deref(), Some("ufw drops them"));
    }

    #[test]
    fn encryption_condition_lists_up_to_three_unresponsive_nodes() {
        let describe = |state: EncryptionStatus| {
            let condition = encryption_condition(&state, &[], UnixMillis(1000));
            format!("{} {}", condition.status, condition.message.unwrap())
        };
        assert!(describe(EncryptionStatus::Encrypted).starts_with("True traffic with all nodes"));
        let nodes = |count: usize| EncryptionStatus::Silent((1..=count).map(|number| format!("w{number}")).collect());
        assert_eq!(describe(nodes(1)), "False no answer from w1 at UDP 51820 or 51821");
        assert_eq!(describe(nodes(5)), "False no answer from w1, w2, w3 and 2 others at UDP 51820 or 51821");
        assert_eq!(describe(EncryptionStatus::Refused("no WireGuard here".into())), "False no WireGuard here");
    }

    #[test]
    fn limits_that_cannot_be_restored_make_a_ready_node_not_ready() {
        let reason = |runtime: bool| {
            let mut node_conditions =
                conditions(Health::new(runtime, true, &PressureConditions::default()), &[], UnixMillis(0));
            apply_unrepaired_limits(&mut node_conditions, "pids.max", &[], UnixMillis(0));
            node_conditions
                .into_iter()
                .find(|existing| existing.type_ == "Ready" && existing.status == "False")
                .and_then(|existing| existing.reason)
        };
        assert_eq!(reason(true).as_deref(), Some("FailedCgroupRestore"));
        assert_eq!(reason(false).as_deref(), Some("ContainerRuntimeNotReady"));
    }

    #[test]
    fn transition_times_change_only_with_the_status() {
        let health =
            Health { shutting_down: false, runtime: true, network: false, memory: false, disk: true, processes: false };
        let first = conditions(health, &[], UnixMillis(1000));
        let summarize = |conditions: &[NodeCondition]| -> Vec<String> {
            let format_condition = |condition: &NodeCondition| {
                let since = condition.last_transition_time.as_ref().unwrap().0.as_second();
                format!("{}={}@{since}", condition.type_, condition.status)
            };
            conditions.iter().map(format_condition).collect()
        };
        assert_eq!(
            summarize(&first),
            ["MemoryPressure=False@1", "DiskPressure=True@1", "PIDPressure=False@1", "Ready=False@1"]
        );
        let second = conditions(Health { network: true, ..health }, &first, UnixMillis(2000));
        assert_eq!(
            summarize(&second),
            ["MemoryPressure=False@1", "DiskPressure=True@1", "PIDPressure=False@1", "Ready=True@2"]
        );
        let last = conditions(Health { network: true, shutting_down: true, ..health }, &second, UnixMillis(3000));
        assert_eq!(summarize(&last)[3], "Ready=False@3");
    }
}
