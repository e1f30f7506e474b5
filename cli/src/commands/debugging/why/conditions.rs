//! Explains nodes, and other objects without pods, from their status conditions.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{condition, first_line, list, text};
use crate::print;

/// Conditions that report a problem when they are false.
const EXPECTED: [&str; 7] =
    ["Ready", "Available", "Established", "Accepted", "Programmed", "AbleToScale", "ScalingActive"];

pub(super) fn node(node: &Value) -> Finding {
    let name = print::name(node);
    let ready = condition(node, "Ready").unwrap_or(&Value::Null);
    if ready["status"] != "True" {
        let cause =
            if ready["status"] == "False" { first_line(text(ready, "/message")) } else { "its agent does not report" };
        let advice = "Check that the machine is up, and run `xebec check` and `journalctl -u xebec-agent` on it";
        return Finding::unhealthy(format!("is not ready: {cause}"), advice);
    }
    let is_pressure = |found: &&Value| text(found, "/type").ends_with("Pressure") && found["status"] == "True";
    if let Some(found) = list(node, "/status/conditions").iter().find(is_pressure) {
        let advice = format!("Free that resource; `xebec describe node {name}` lists its pods");
        return Finding::unhealthy(format!("has {}", text(found, "/type")), advice);
    }
    if node["spec"]["unschedulable"] == true {
        return Finding::unhealthy("takes no new pods: it is cordoned", format!("`xebec uncordon {name}`"));
    }
    match list(node, "/spec/taints").iter().find(|taint| taint["effect"] != "PreferNoSchedule") {
        Some(taint) => Finding::healthy(format!("is ready for pods that tolerate the taint {}", text(taint, "/key"))),
        None => Finding::healthy("is ready"),
    }
}

/// Returns `None` if the object has none of the usual conditions.
pub(super) fn explain(object: &Value) -> Option<Finding> {
    Finding::worst(EXPECTED.iter().filter_map(|name| {
        let found = condition(object, name)?;
        if found["status"] == "True" {
            return Some(Finding::healthy(format!("is {name}")));
        }
        let advice = format!("Run `xebec describe {}` for details", print::qualified_name_of(object));
        Some(Finding::unhealthy(format!("is not {name}: {}", first_line(text(found, "/message"))), advice))
    }))
}
