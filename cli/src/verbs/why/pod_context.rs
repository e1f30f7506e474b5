//! What is looked at, and how it is read.

use serde_json::Value;

use super::crash_logs::LogLine;

/// A pod, and what is around it.
#[derive(Clone, Copy)]
pub(super) struct PodContext<'a> {
    pub(super) pod: &'a Value,
    /// About the pod and its claims, the newest last.
    pub(super) events: &'a [Value],
    /// Where it is, if that may be known; null if that node is gone.
    pub(super) node: Option<&'a Value>,
    /// Those of its claims that there are.
    pub(super) claims: &'a [Value],
    /// What its containers said last, if that was asked for.
    pub(super) words: &'a [LogLine],
}

impl<'a> PodContext<'a> {
    /// What the pod itself says.
    pub(super) fn alone(pod: &'a Value) -> PodContext<'a> {
        PodContext { pod, events: &[], node: None, claims: &[], words: &[] }
    }

    pub(super) fn name(&self) -> &'a str {
        text(self.pod, "/metadata/name")
    }

    /// The newest message for this reason that has these words.
    pub(super) fn said(&self, reason: &str, words: &str) -> Option<&'a str> {
        let told = self.events.iter().rev().filter(|event| event["reason"] == reason);
        told.map(|event| text(event, "/message")).find(|message| message.contains(words))
    }

    /// What a container said last; empty if that is not known.
    pub(super) fn words(&self, container: &str) -> &'a str {
        self.words.iter().find(|(name, _)| name == container).map_or("", |(_, line)| line.as_str())
    }

    /// A container as the pod asks for it.
    pub(super) fn container(&self, name: &str) -> &'a Value {
        let lists = ["/spec/containers", "/spec/initContainers", "/spec/ephemeralContainers"];
        let mut all = lists.into_iter().flat_map(|from| list(self.pod, from));
        all.find(|container| container["name"] == name).unwrap_or(&Value::Null)
    }

    /// What is known of a container; null if nothing is.
    pub(super) fn status(&self, container: &str) -> &'a Value {
        crate::verbs::pods::status(self.pod, container)
    }

    /// How to change the pod's spec: by the command that `command` makes of its workload's name, where the API accepts that. The spec
    /// of a bare pod and the template of a Job are immutable.
    pub(super) fn how_to_change(&self, command: impl FnOnce(&str) -> String) -> String {
        let maker = self.maker();
        match maker.split_once('/').map_or("", |(kind, _)| kind) {
            "deployment" | "statefulset" | "daemonset" | "replicaset" | "replicationcontroller" => {
                format!("`xebec {}`", command(&maker))
            }
            "pod" | "job" => {
                format!("change the manifest of {maker}, and create it again with `xebec replace --force -f FILE`")
            }
            "node" => format!("change the static pod's file on {maker}"),
            _ => format!("`xebec edit {maker}`"),
        }
    }

    /// Where a change lasts: `deployment/web` if that makes the pod, in the end.
    pub(super) fn maker(&self) -> String {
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

/// Empty if it is not there.
pub(super) fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// Empty if it is not there.
pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Of `status.conditions`.
pub(super) fn condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    list(object, "/status/conditions").iter().find(|condition| condition["type"] == name)
}

/// What was said first; the rest is for logs.
pub(super) fn first_line(text: &str) -> &str {
    text.trim().lines().next().unwrap_or_default()
}
