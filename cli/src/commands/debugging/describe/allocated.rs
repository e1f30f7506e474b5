//! The "Allocated resources" section of a node: the summed requests and limits of its pods.

use serde_json::Value;
use xebec_model::Quantity;
use xebec_model::pod::{Phase, decode};
use xebec_model::pod_resources::pod::{RequirementKind, occupied};
use xebec_model::pod_resources::{self, Amounts};

use crate::print::Table;

/// Always shown, before other resources.
const STANDARD_RESOURCES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Renders the section under kubectl's heading, which scripts match on.
pub(super) fn render_section(node: &Value, pods: Vec<Value>) -> String {
    let allocatable = pod_resources::at(node, "/status/allocatable");
    let (mut requests, mut limits) = (Amounts::new(), Amounts::new());
    for pod in pods.into_iter().filter(|pod| !Phase::of_value(pod).is_final()) {
        // Skip pods that cannot be decoded.
        let Ok(pod) = decode(&pod) else { continue };
        pod_resources::add(&mut requests, &occupied(&pod, RequirementKind::Requests));
        pod_resources::add(&mut limits, &occupied(&pod, RequirementKind::Limits));
    }
    let mut table = Table::new(&["RESOURCE", "REQUESTS", "LIMITS"]);
    let others =
        allocatable.keys().map(String::as_str).filter(|name| *name != "pods" && !STANDARD_RESOURCES.contains(name));
    for name in STANDARD_RESOURCES.into_iter().chain(others) {
        let share = |amounts: &Amounts| share(amounts.get(name), allocatable.get(name));
        table.push(vec![name.to_owned(), share(&requests), share(&limits)]);
    }
    format!("Allocated resources:\n{}", table.render_with_header())
}

/// Formats an amount such as `850m (42%)`. Limits may exceed 100%.
fn share(amount: Option<&Quantity>, allocatable: Option<&Quantity>) -> String {
    let milli = |amount: Option<&Quantity>| amount.map_or(0, |amount| i128::from(amount.milli_value()));
    let percent = (milli(amount) * 100).checked_div(milli(allocatable)).unwrap_or_default();
    format!("{} ({percent}%)", amount.copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn requests_and_limits_are_shown_as_a_share_of_allocatable() {
        let pod = |phase: &str, resources: Value| {
            let containers = json!([{"name": "app", "resources": resources}]);
            json!({"metadata": {}, "spec": {"containers": containers}, "status": {"phase": phase}})
        };
        let node =
            json!({"status": {"allocatable": {"cpu": "2", "memory": "1Gi", "pods": "110", "example.org/gpu": "4"}}});
        let pods = vec![
            pod("Running", json!({"requests": {"cpu": "500m", "memory": "256Mi"}, "limits": {"cpu": "3"}})),
            pod(
                "Pending",
                json!({"requests": {"cpu": "350m", "example.org/gpu": "1"}, "limits": {"example.org/gpu": "1"}}),
            ),
            pod("Succeeded", json!({"requests": {"cpu": "1"}})),
        ];
        let section = render_section(&node, pods);
        let lines: Vec<Vec<&str>> = section.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(
            lines,
            [
                vec!["Allocated", "resources:"],
                vec!["RESOURCE", "REQUESTS", "LIMITS"],
                vec!["cpu", "850m", "(42%)", "3", "(150%)"],
                vec!["memory", "256Mi", "(25%)", "0", "(0%)"],
                vec!["ephemeral-storage", "0", "(0%)", "0", "(0%)"],
                vec!["example.org/gpu", "1", "(25%)", "1", "(25%)"],
            ]
        );
    }
}
