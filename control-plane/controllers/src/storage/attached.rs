//! Maintains `status.volumesAttached` of nodes. Tools that remove a machine wait until the list is empty.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::value::{list, text};

use crate::action::{Action, Outcome};
use crate::resource::{ObjectRef, Resource};
use crate::state::{AttachmentInfo, ClusterState, Entry, Transition};

/// Returns the nodes whose status a change may affect.
pub(super) fn affected_nodes<'a>(change: &'a Transition<'_>) -> Vec<&'a str> {
    match change.object.resource {
        Resource::ATTACHMENTS if change.before.and_then(attached_node) != change.after.and_then(attached_node) => {
            change.sides().filter_map(attached_node).collect()
        }
        Resource::NODES if change.before.map(uid) != change.after.map(uid) => {
            change.after.into_iter().map(|node| &*node.reference.name).collect()
        }
        _ => Vec::new(),
    }
}

fn uid(entry: &Entry) -> &str {
    &entry.meta().uid
}

/// Returns the attachment's node, if the volume is attached.
fn attached_node(attachment: &Entry) -> Option<&str> {
    attachment.facts.attachment().filter(|info| info.is_attached).map(|info| info.node.as_str())
}

pub(super) fn report(state: &ClusterState, node: &Entry) -> Outcome {
    let name = |(_, attachment): (&Entry, &AttachmentInfo)| {
        let volume = attachment.volume.as_deref().filter(|_| attachment.is_attached)?;
        let volume = state.get(&ObjectRef::cluster(Resource::VOLUMES, volume))?;
        Some(volume.facts.volume()?.csi.as_ref()?.unique_name())
    };
    let attached: BTreeSet<String> = state.attachments_to(&node.reference.name).filter_map(name).collect();
    let object = node.object.to_value();
    let reported = list(&object, "/status/volumesAttached").iter().filter_map(|volume| text(volume, "/name"));
    if reported.eq(attached.iter().map(String::as_str)) {
        return Outcome::default();
    }
    // The node determines the device path itself.
    let attached: Vec<Value> = attached.iter().map(|name| json!({"name": name, "devicePath": ""})).collect();
    // The field is omitted when the list is empty.
    let attached = if attached.is_empty() { Value::Null } else { json!(attached) };
    let patch = json!({"status": {"volumesAttached": attached}});
    Outcome::of(vec![Action::Patch { target: node.exact_target(), status: true, patch }])
}
