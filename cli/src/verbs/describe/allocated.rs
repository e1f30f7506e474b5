//! How much of a node its pods have: what is kept free for them, and what they may not pass.

use serde_json::Value;
use xebec_api::Quantity;
use xebec_api::amounts::pod::{Sort, taken};
use xebec_api::amounts::{self, Amounts};
use xebec_api::pod::{Phase, decode};

use crate::print::Table;

/// Shown of every node, and first.
const USUAL: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Under kubectl's heading, which scripts look for.
pub(super) fn of(node: &Value, pods: Vec<Value>) -> String {
    let room = amounts::at(node, "/status/allocatable");
    let (mut requests, mut limits) = (Amounts::new(), Amounts::new());
    for pod in pods.into_iter().filter(|pod| !Phase::of_value(pod).is_final()) {
        // Of a pod that we cannot read, nothing is known.
        let Ok(pod) = decode(&pod) else { continue };
        amounts::add(&mut requests, &taken(&pod, Sort::Requests));
        amounts::add(&mut limits, &taken(&pod, Sort::Limits));
    }
    let mut table = Table::new(&["RESOURCE", "REQUESTS", "LIMITS"]);
    let others = room.keys().map(String::as_str).filter(|name| *name != "pods" && !USUAL.contains(name));
    for name in USUAL.into_iter().chain(others) {
        let share = |amounts: &Amounts| share(amounts.get(name), room.get(name));
        table.push(vec![name.to_owned(), share(&requests), share(&limits)]);
    }
    format!("Allocated resources:\n{}", table.drain(true))
}

/// `850m (42%)`. Limits may be more than there is.
fn share(amount: Option<&Quantity>, room: Option<&Quantity>) -> String {
    let milli = |amount: Option<&Quantity>| amount.map_or(0, |amount| i128::from(amount.milli_value()));
    let percent = (milli(amount) * 100).checked_div(milli(room)).unwrap_or_default();
    format!("{} ({percent}%)", amount.copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_pods_ask_for_is_a_share_of_the_node() {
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
        let told = of(&node, pods);
        let lines: Vec<Vec<&str>> = told.lines().map(|line| line.split_whitespace().collect()).collect();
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
