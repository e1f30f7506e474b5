//! Tests of in-place pod resize validation. The errors use Kubernetes' wording, which users search for.

use serde_json::{Value, json};
use xebec_model::Subresource;

use crate::{defaulted, kind};

fn pod(spec: &str) -> Value {
    defaulted("po", &format!("{{metadata: {{name: a}}, spec: {{{spec}}}}}"))
}

/// Returns the resized pod and its validation errors.
fn resized(old: &Value, spec: &str) -> (Value, Vec<String>) {
    let mut new = pod(spec);
    kind("po").prepare_subresource_update(Subresource::Resize, &mut new, old);
    let errors = kind("po").validate_part_update(Subresource::Resize, &new, old);
    (new, errors.iter().map(ToString::to_string).collect())
}

fn check(old: &str, new: &str, expect: &[&str]) {
    assert_eq!(resized(&pod(old), new).1, expect, "{old} to {new}");
}

#[test]
fn only_cpu_and_memory_can_change_and_neither_can_be_removed() {
    let check = |old: &str, new: &str, expect: &[&str]| {
        let spec_with = |resources: &str| format!("containers: [{{name: a, image: i, resources: {{{resources}}}}}]");
        check(&spec_with(old), &spec_with(new), expect);
    };
    let qos_error = |qos_error: &str| {
        format!("spec: Invalid value: \"{qos_error}\": Pod QOS Class may not change as a result of resizing")
    };
    let requests = "spec.containers[0].resources.requests: Forbidden: resource requests cannot be removed";
    let limits = "spec.containers[0].resources.limits: Forbidden: resource limits cannot be removed";
    let not_mutable = "spec: Forbidden: only cpu and memory resources are mutable";
    check("requests: {cpu: 1}", "requests: {cpu: 2}", &[]);
    check("requests: {cpu: 1}", "requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 2}", &[]);
    check("", "requests: {cpu: 1}", &[&qos_error("Burstable")]);
    check("requests: {cpu: 1}", "", &[&qos_error("BestEffort"), requests]);
    check("requests: {cpu: 1, memory: 1Gi}", "requests: {cpu: 1}", &[requests]);
    check("requests: {cpu: 1}, limits: {cpu: 2}", "requests: {cpu: 2}", &[limits]);
    check("limits: {cpu: 1, memory: 1Gi}", "requests: {cpu: 1, memory: 1Gi}", &[&qos_error("Burstable"), limits]);
    check("requests: {cpu: 1, ephemeral-storage: 1}", "requests: {cpu: 1, ephemeral-storage: 3}", &[not_mutable]);
    check("requests: {cpu: 1}", "requests: {cpu: 1, ephemeral-storage: 1}", &[not_mutable]);
    check("requests: {cpu: 1, ephemeral-storage: 1}", "requests: {cpu: 1}", &[requests, not_mutable]);
    check("requests: {cpu: 1, ephemeral-storage: 1Gi}", "requests: {cpu: 2, ephemeral-storage: 1024Mi}", &[]);
}

#[test]
fn sidecars_are_the_only_resizable_init_containers() {
    let check = |policy: &str, old: &str, new: &str, expect: &[&str]| {
        let spec_with = |requests: &str| {
            let init = format!("{{name: i, image: i, {policy}resources: {{requests: {{{requests}}}}}}}");
            format!(
                "initContainers: [{init}], containers: [{{name: a, image: i, resources: {{requests: {{cpu: 1}}}}}}]"
            )
        };
        check(&spec_with(old), &spec_with(new), expect);
    };
    let sidecar = "restartPolicy: Always, ";
    check(sidecar, "cpu: 1", "cpu: 2", &[]);
    let removed = "spec.initContainers[0].resources.requests: Forbidden: resource requests cannot be removed";
    check(sidecar, "cpu: 1", "memory: 1Gi", &[removed]);
    let not_mutable = "spec: Forbidden: only cpu and memory resources for sidecar containers are mutable";
    check(sidecar, "ephemeral-storage: 1", "ephemeral-storage: 3", &[not_mutable]);
    let immutable = "spec: Forbidden: resources for non-sidecar init containers are immutable";
    check("", "cpu: 1", "cpu: 1000m", &[]);
    check("", "cpu: 1", "cpu: 2", &[immutable]);
    check("", "cpu: 1", "", &[immutable]);
}

/// Otherwise a resize with a misspelled container name would appear to succeed.
#[test]
fn resize_cannot_add_remove_or_rename_containers() {
    let spec_with = |field: &str, names: &[&str]| {
        let entries: Vec<String> = names.iter().map(|name| format!("{{name: {name}, image: i}}")).collect();
        format!("{field}: [{}]", entries.join(", "))
    };
    let renamed = |field: &str, index: usize| {
        format!("spec.{field}[{index}].name: Forbidden: {field} may not be renamed or reordered on resize")
    };
    let count_error = |field: &str| format!("spec.{field}: Forbidden: {field} may not be added or removed on resize");
    for field in ["containers", "initContainers"] {
        let check = |old: &[&str], new: &[&str], expect: &[&str]| {
            let main = if field == "containers" { "" } else { ", containers: [{name: main, image: i}]" };
            check(&(spec_with(field, old) + main), &(spec_with(field, new) + main), expect);
        };
        let (first, second, count_error) = (renamed(field, 0), renamed(field, 1), count_error(field));
        check(&["a", "b"], &["a", "b"], &[]);
        check(&["a", "b"], &["b", "a"], &[&first, &second]);
        check(&["a", "b"], &["a", "c"], &[&second]);
        check(&["a"], &["a", "b"], &[&count_error]);
        check(&["a", "b"], &["b"], &[&count_error]);
    }
    let other = "containers: [{name: b, image: i, resources: {requests: {ephemeral-storage: 1}}}]";
    check(&spec_with("containers", &["a"]), other, &[&renamed("containers", 0)]);
}

#[test]
fn resize_ignores_changes_to_other_fields() {
    let old = pod("containers: [{name: a, image: i, resources: {requests: {cpu: 1}}}]");
    let new =
        "containers: [{name: a, image: other, command: [sh], resources: {requests: {cpu: 2}}}], hostNetwork: true";
    let (pod, errors) = resized(&old, new);
    let mut expect = old["spec"].clone();
    expect["containers"][0]["resources"]["requests"]["cpu"] = json!("2");
    assert_eq!(pod["spec"], expect);
    assert!(errors.is_empty(), "{errors:?}");
}

#[test]
fn mirror_pod_cannot_be_resized() {
    let mut old = pod("containers: [{name: a, image: i, resources: {requests: {cpu: 1}}}]");
    old["metadata"]["uid"] = json!("u1");
    old["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": "u1"});
    let (_, errors) = resized(&old, "containers: [{name: a, image: i, resources: {requests: {cpu: 2}}}]");
    assert_eq!(errors, ["Forbidden: static pods cannot be resized"]);
}
