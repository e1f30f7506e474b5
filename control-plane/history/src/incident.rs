//! The status changes that are not routine: crashes, evictions and lost nodes.

use serde::Deserialize;
use xebec_proto::v1::HistoryAction;

/// The relevant fields of a pod's or a node's status.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ObjectStatus {
    reason: String,
    message: String,
    conditions: Vec<Condition>,
    container_statuses: Vec<Container>,
    init_container_statuses: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    state: ContainerState,
    last_state: ContainerState,
}

#[derive(Default, Deserialize)]
struct ContainerState {
    terminated: Option<Exit>,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "camelCase")]
struct Exit {
    exit_code: i64,
    reason: String,
    finished_at: Option<String>,
}

impl ObjectStatus {
    fn condition(&self, name: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.r#type == name)
    }

    fn eviction(&self) -> Option<&String> {
        let disruption = self.condition("DisruptionTarget").filter(|condition| condition.status == "True");
        disruption.map(|condition| &condition.message).or((self.reason == "Evicted").then_some(&self.message))
    }

    fn failures(&self) -> impl Iterator<Item = (&String, &Exit)> {
        self.init_container_statuses.iter().chain(&self.container_statuses).flat_map(|container| {
            let exits = container.state.terminated.iter().chain(&container.last_state.terminated);
            exits.filter(|exit| exit.exit_code != 0).map(|exit| (&container.name, exit))
        })
    }
}

pub(crate) fn of_pod(old: &ObjectStatus, new: &ObjectStatus, is_terminating: bool) -> Option<(HistoryAction, String)> {
    if let Some(cause) = new.eviction() {
        return old.eviction().is_none().then(|| (HistoryAction::Evicted, cause.clone()));
    }
    if is_terminating {
        return None;
    }
    let (name, exit) = new.failures().find(|failure| !old.failures().any(|known| known == *failure))?;
    let reason = if exit.reason.is_empty() { String::new() } else { format!(" ({})", exit.reason) };
    Some((HistoryAction::Crashed, format!("container {name} exited with code {}{reason}", exit.exit_code)))
}

pub(crate) fn of_node(old: &ObjectStatus, new: &ObjectStatus) -> Option<(HistoryAction, String)> {
    let old = old.condition("Ready")?;
    // When heartbeats resume, the condition is first removed.
    match new.condition("Ready").filter(|ready| ready.status != "True") {
        Some(ready) => (old.status == "True").then(|| (HistoryAction::Lost, ready.message.clone())),
        None => (old.status != "True").then(|| (HistoryAction::Returned, String::new())),
    }
}
