//! Node commands: describe, label, taint, cordon, drain and uncordon.

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::images::BUSYBOX;

use super::KubectlFixture;

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    let node = &fixture.worker;
    nodes_are_ready(fixture)?;
    let steps = [
        (format!("describe node {node}"), "Allocated resources"),
        (format!("cordon {node}"), "cordoned"),
        (format!("get node {node}"), "SchedulingDisabled"),
        (format!("uncordon {node}"), "uncordoned"),
        (format!("taint node {node} look=here:PreferNoSchedule"), "tainted"),
        (format!("taint node {node} look-"), "untainted"),
        (format!("label node {node} seen=yes"), "labeled"),
        (format!("label node {node} seen-"), "unlabeled"),
    ];
    steps.iter().try_for_each(|(command, expected)| fixture.expect_output(command, expected).map(drop))?;
    extended_resources(fixture)?;
    drain_respects_pdb(fixture)
}

/// Checks the STATUS column of every node.
fn nodes_are_ready(fixture: &KubectlFixture) -> Result<()> {
    let table = fixture.kubectl.run(&["get", "nodes", "-o", "wide"])?;
    let statuses: Vec<_> = table.lines().skip(1).map(|row| row.split_whitespace().nth(1)).collect();
    let all_ready = !statuses.is_empty() && statuses.iter().all(|status| *status == Some("Ready"));
    ensure!(all_ready, "not every node has the status Ready: {table}");
    Ok(())
}

/// Advertises an extended resource on the node and checks that pods cannot exceed its capacity.
fn extended_resources(fixture: &KubectlFixture) -> Result<()> {
    let (node, resource) = (&fixture.worker, format!("example.com/{}", fixture.caller.name));
    let pod = |name: &str, requests: u32| {
        let resources = json!({"requests": {&resource: requests}, "limits": {&resource: 2}});
        let container = json!({"name": "main", "image": BUSYBOX, "command": ["sleep", "60"], "resources": resources});
        let spec = json!({"containers": [container]});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}).to_string()
    };
    let patch = |amount: &str| {
        let capacity = format!(r#"{{"status":{{"capacity":{{"{resource}":{amount}}}}}}}"#);
        fixture.expect_output(&format!("patch node {node} --subresource=status --type=merge -p {capacity}"), "patched")
    };
    patch(r#""3""#)?;
    let allocatable = resource.replace('.', r"\.");
    let allocatable_condition = format!("--for=jsonpath={{.status.allocatable.{allocatable}}}=3");
    fixture.expect_output(&format!("wait node {node} {allocatable_condition} --timeout=30s"), "condition met")?;
    fixture.expect_error_with_stdin(&pod("less", 1), "create -f -", "must be equal to")?;
    fixture.expect_output_with_stdin(&pod("first", 2), "create -f -", "created")?;
    fixture.expect_output("wait pod first --for=condition=Ready --timeout=60s", "condition met")?;
    let description = fixture.expect_output(&format!("describe node {node}"), "Allocated resources")?;
    let is_counted = description.lines().any(|line| line.split_whitespace().eq([resource.as_str(), "2", "2"]));
    ensure!(is_counted, "the allocated resources do not list {resource}: {description}");
    fixture.expect_output_with_stdin(&pod("second", 2), "create -f -", "created")?;
    fixture.expect_output("wait pod second --for=condition=PodScheduled=False --timeout=30s", "condition met")?;
    fixture.expect_output("describe pod second", &format!("Insufficient {resource}"))?;
    fixture.expect_output("delete pod first second --grace-period=1", "deleted")?;
    patch("null").map(drop)
}

/// A drain blocks while the PodDisruptionBudget allows no eviction.
fn drain_respects_pdb(fixture: &KubectlFixture) -> Result<()> {
    let node = fixture.expect_output("get pods -l app=web -o jsonpath={.items[0].spec.nodeName}", "")?;
    let drain = format!("drain {} --pod-selector=app=web", node.trim());
    fixture.expect_output("create pdb web --selector=app=web --max-unavailable=0", "created")?;
    fixture.expect_error(&format!("{drain} --timeout=3s"), "would violate the pod's disruption budget")?;
    fixture.expect_output(r#"patch pdb web -p {"spec":{"maxUnavailable":1}}"#, "patched")?;
    fixture.expect_output(&format!("{drain} --timeout=90s"), "drained")?;
    fixture.expect_output(&format!("uncordon {}", node.trim()), "uncordoned")?;
    fixture.expect_output("delete pdb web", "deleted").map(drop)
}
