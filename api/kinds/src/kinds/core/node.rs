//! Node: a machine that runs pods.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::meta::conditions;
use xebec_model::value::{self, entries, list, text};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static NODE: Kind = Kind {
    creates_with_status: true,
    columns: &[
        Column::NAME,
        Column::text("Status", "Whether the node is ready and schedulable.", status),
        Column::text("Roles", "The roles of the node.", roles),
        Column::AGE,
        Column::text("Version", "The version of the node agent.", |o, _| {
            json!(text(o, "/status/nodeInfo/kubeletVersion").unwrap_or_default())
        }),
        Column::text("Internal-IP", "The internal IP address of the node.", |o, _| address(o, "InternalIP")).wide(),
        Column::text("External-IP", "The external IP address of the node.", |o, _| address(o, "ExternalIP")).wide(),
        Column::text("OS-Image", "The operating system.", |o, _| info(o, "osImage")).wide(),
        Column::text("Kernel-Version", "The kernel version.", |o, _| info(o, "kernelVersion")).wide(),
        Column::text("Container-Runtime", "The container runtime and its version.", |o, _| {
            info(o, "containerRuntimeVersion")
        })
        .wide(),
    ],
    selectable: |o| vec![("spec.unschedulable", (o["spec"]["unschedulable"] == true).to_string())],
    strategy: &NodeStrategy,
    ..Kind::new(&descriptors::NODE)
};

fn status(node: &Value, _: Timestamp) -> Value {
    let ready = match conditions::find(node, "Ready").and_then(|c| text(c, "/status")) {
        Some("True") => "Ready",
        Some(_) => "NotReady",
        None => "Unknown",
    };
    let cordoned = if node["spec"]["unschedulable"] == true { ",SchedulingDisabled" } else { "" };
    json!(format!("{ready}{cordoned}"))
}

fn roles(node: &Value, _: Timestamp) -> Value {
    const PREFIX: &str = "node-role.kubernetes.io/";
    let role_of = |(key, value): (&'_ String, &'_ Value)| match key.strip_prefix(PREFIX) {
        Some(role) => Some(role.to_owned()),
        None if key == "kubernetes.io/role" => value.as_str().map(str::to_owned),
        None => None,
    };
    let mut roles: Vec<String> =
        entries(node, "/metadata/labels").filter_map(role_of).filter(|r| !r.is_empty()).collect();
    roles.sort();
    roles.dedup();
    cells::join(roles.iter().map(String::as_str))
}

fn address(node: &Value, address_type: &str) -> Value {
    let found = list(node, "/status/addresses").iter().find(|a| text(a, "/type") == Some(address_type));
    json!(found.and_then(|a| text(a, "/address")).unwrap_or("<none>"))
}

fn info(node: &Value, key: &str) -> Value {
    json!(text(node, &format!("/status/nodeInfo/{key}")).unwrap_or("<unknown>"))
}

/// An agent registers its own Node together with the machine's resources, so the status is kept on create.
struct NodeStrategy;

impl Strategy for NodeStrategy {
    fn default(&self, node: &mut Value) {
        if let Some(spec) = value::existing(node, "spec")
            && let Some(network) = text(spec, "/podCIDR").filter(|network| !network.is_empty()).map(str::to_owned)
        {
            value::fill(spec, "podCIDRs", json!([network]));
        }
        let Some(status) = value::existing(node, "status") else { return };
        if let Some(capacity) = status.get("capacity").cloned() {
            value::fill(status, "allocatable", capacity);
        }
    }

    fn validate(&self, node: &Value) -> FieldErrors {
        checks::typed(node, validation::node::validate)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::node::validate_update(new, old)
    }
}
