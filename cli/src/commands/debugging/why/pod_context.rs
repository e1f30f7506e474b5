//! The data that a pod diagnosis is based on, and helpers for reading JSON objects.

use serde_json::Value;

use super::crash_logs::LogLine;

/// A pod with its related objects.
#[derive(Clone, Copy)]
pub(super) struct PodContext<'a> {
    pub(super) pod: &'a Value,
    /// Events of the pod and its claims, newest last.
    pub(super) events: &'a [Value],
    /// The pod's node, if it could be read. JSON null if the node no longer exists.
    pub(super) node: Option<&'a Value>,
    /// The pod's PersistentVolumeClaims that exist.
    pub(super) claims: &'a [Value],
    /// The last relevant log line of each container, if logs were requested.
    pub(super) log_lines: &'a [LogLine],
}

impl<'a> PodContext<'a> {
    /// Returns a context with only the pod, without related objects.
    pub(super) fn from_pod(pod: &'a Value) -> PodContext<'a> {
        PodContext { pod, events: &[], node: None, claims: &[], log_lines: &[] }
    }

    pub(super) fn name(&self) -> &'a str {
        text(self.pod, "/metadata/name")
    }

    /// Returns the newest message of an event with this reason that contains `needle`.
    pub(super) fn event_message(&self, reason: &str, needle: &str) -> Option<&'a str> {
        let matching = self.events.iter().rev().filter(|event| event["reason"] == reason);
        matching.map(|event| text(event, "/message")).find(|message| message.contains(needle))
    }

    /// Returns the container's last relevant log line, or an empty string if it is unknown.
    pub(super) fn log_line(&self, container: &str) -> &'a str {
        self.log_lines.iter().find(|(name, _)| name == container).map_or("", |(_, line)| line.as_str())
    }

    /// Returns the container's spec.
    pub(super) fn container(&self, name: &str) -> &'a Value {
        let lists = ["/spec/containers", "/spec/initContainers", "/spec/ephemeralContainers"];
        let mut entries = lists.into_iter().flat_map(|pointer| list(self.pod, pointer));
        entries.find(|container| container["name"] == name).unwrap_or(&Value::Null)
    }

    /// Returns the container's status, or JSON null if there is none.
    pub(super) fn status(&self, container: &str) -> &'a Value {
        crate::commands::pods::status(self.pod, container)
    }

    /// Returns advice on how to change the pod's spec. Where the API allows the change, this is the command that
    /// `command` builds from the workload's name. The spec of a bare pod and the template of a Job are immutable.
    pub(super) fn how_to_change(&self, command: impl FnOnce(&str) -> String) -> String {
        let top_owner = self.top_owner();
        match top_owner.split_once('/').map_or("", |(kind, _)| kind) {
            "deployment" | "statefulset" | "daemonset" | "replicaset" | "replicationcontroller" => {
                format!("`xebec {}`", command(&top_owner))
            }
            "pod" | "job" => {
                format!("change the manifest of {top_owner} and recreate it with `xebec replace --force -f FILE`")
            }
            "node" => format!("change the static pod's manifest on {top_owner}"),
            _ => format!("`xebec edit {top_owner}`"),
        }
    }

    /// Returns the object that must be edited for a change to persist, such as `deployment/web` for a pod of a
    /// Deployment.
    pub(super) fn top_owner(&self) -> String {
        let owners = list(self.pod, "/metadata/ownerReferences");
        let Some(owner) = owners.iter().find(|owner| owner["controller"] == true) else {
            return format!("pod/{}", self.name());
        };
        let (kind, name) = (text(owner, "/kind"), text(owner, "/name"));
        let hash = text(self.pod, "/metadata/labels/pod-template-hash");
        match name.strip_suffix(hash).and_then(|name| name.strip_suffix('-')) {
            Some(deployment) if kind == "ReplicaSet" && !hash.is_empty() => format!("deployment/{deployment}"),
            _ => format!("{}/{name}", kind.to_lowercase()),
        }
    }
}

/// Returns the array at `pointer`, or an empty slice if there is none.
pub(super) fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// Returns the string at `pointer`, or an empty string if there is none.
pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the entry of `status.conditions` with this type.
pub(super) fn condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    list(object, "/status/conditions").iter().find(|condition| condition["type"] == name)
}

/// Returns the first line of a message; the rest is too detailed for a summary.
pub(super) fn first_line(text: &str) -> &str {
    text.trim().lines().next().unwrap_or_default()
}
