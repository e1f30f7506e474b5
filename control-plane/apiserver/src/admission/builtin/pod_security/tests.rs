//! Tests of the Pod Security checks, with compliant pods and pods that violate one check each.

use serde_json::{Value, json};

use super::policy::{Level, Version};
use super::*;

fn policy(level: Level) -> Policy {
    Policy { level, version: Version::Latest }
}

/// A pod that satisfies the `restricted` level.
fn restricted_pod() -> Value {
    json!({"spec": {
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{"name": "c", "securityContext": {
            "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        }}],
    }})
}

/// Applies `change` to the compliant pod as a merge patch and checks it at every level. `from` gives the lowest level
/// that rejects it and the expected message.
fn check(change: Value, from: Option<(Level, &str)>) {
    let mut pod = restricted_pod();
    merge(&mut pod, &change);
    let pod_info = PodInfo::of_pod(&pod).unwrap();
    for level in [Level::Privileged, Level::Baseline, Level::Restricted] {
        let violations = checks::describe_violations(&policy(level), &pod_info);
        match from.filter(|(lowest, _)| *lowest <= level) {
            None => assert_eq!(violations, None, "{change} at {level:?}"),
            Some((_, rule)) => {
                let violations = violations.unwrap_or_else(|| panic!("{change} is allowed at {level:?}"));
                assert!(violations.contains(rule), "{violations}");
            }
        }
    }
}

fn merge(target: &mut Value, change: &Value) {
    match change {
        Value::Object(fields) => fields.iter().for_each(|(key, value)| merge(&mut target[key], value)),
        other => *target = other.clone(),
    }
}

fn container(security: Value) -> Value {
    let mut container = restricted_pod()["spec"]["containers"][0].clone();
    merge(&mut container["securityContext"], &security);
    json!({"spec": {"containers": [container]}})
}

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

#[test]
fn compliant_pod_is_allowed_at_every_level() {
    check(json!({}), None);
    check(container(json!({"capabilities": {"add": ["NET_BIND_SERVICE"]}})), None);
    check(
        spec(json!({"volumes": [{"name": "v", "emptyDir": {}}, {"name": "s", "secret": {"secretName": "s"}}]})),
        None,
    );
    check(spec(json!({"securityContext": {"sysctls": [{"name": "net.ipv4.tcp_rmem", "value": "1"}]}})), None);
}

#[test]
fn host_access_is_rejected_from_baseline() {
    let baseline = |change: Value, rule: &str| check(change, Some((Level::Baseline, rule)));
    for flag in ["hostNetwork", "hostPID", "hostIPC"] {
        baseline(spec(json!({flag: true})), &format!("host namespaces ({flag}=true)"));
    }
    baseline(container(json!({"privileged": true})), "privileged (container \"c\" must not set");
    baseline(container(json!({"capabilities": {"add": ["SYS_ADMIN"]}})), "must not include \"SYS_ADMIN\"");
    baseline(spec(json!({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]})), "hostPath volumes (volume \"v\")");
    baseline(container(json!({"procMount": "Unmasked"})), "procMount");
    baseline(container(json!({"seLinuxOptions": {"user": "root"}})), "seLinuxOptions");
    baseline(container(json!({"seLinuxOptions": {"type": "spc_t"}})), "seLinuxOptions");
    baseline(container(json!({"appArmorProfile": {"type": "Unconfined"}})), "appArmorProfile");
    baseline(container(json!({"seccompProfile": {"type": "Unconfined"}})), "seccompProfile");
    baseline(container(json!({"windowsOptions": {"hostProcess": true}})), "hostProcess");
    baseline(spec(json!({"securityContext": {"sysctls": [{"name": "kernel.msgmax", "value": "1"}]}})), "kernel.msgmax");
    let mut port = container(json!({}));
    port["spec"]["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80}]);
    baseline(port, "hostPort (container \"c\" must not use hostPort 80)");
    let mut probe = container(json!({}));
    probe["spec"]["containers"][0]["livenessProbe"] = json!({"httpGet": {"port": 80, "host": "10.0.0.1"}});
    baseline(probe, "probe or lifecycle host");
    let mut annotated = json!({});
    annotated["metadata"]["annotations"]["container.apparmor.security.beta.kubernetes.io/c"] = json!("unconfined");
    baseline(annotated, "appArmorProfile");
}

#[test]
fn unhardened_pod_is_rejected_at_restricted() {
    let restricted = |change: Value, rule: &str| check(change, Some((Level::Restricted, rule)));
    restricted(container(json!({"allowPrivilegeEscalation": true})), "allowPrivilegeEscalation != false");
    restricted(container(json!({"capabilities": {"drop": ["NET_RAW"]}})), "unrestricted capabilities");
    restricted(container(json!({"capabilities": {"add": ["CHOWN"]}})), "unrestricted capabilities");
    restricted(container(json!({"runAsNonRoot": false})), "runAsNonRoot != true");
    restricted(container(json!({"runAsUser": 0})), "runAsUser=0");
    restricted(spec(json!({"securityContext": {"runAsUser": 0}})), "pod must not set runAsUser=0");
    restricted(spec(json!({"securityContext": {"seccompProfile": null}})), "pod or container \"c\" must set");
    restricted(spec(json!({"volumes": [{"name": "v", "nfs": {"server": "s", "path": "/"}}]})), "type \"nfs\"");
}

#[test]
fn user_namespace_allows_unmasked_proc_except_at_restricted() {
    let mut user_namespaced = container(json!({"procMount": "Unmasked"}));
    user_namespaced["spec"]["hostUsers"] = json!(false);
    check(user_namespaced, Some((Level::Restricted, "procMount")));
}

#[test]
fn init_and_ephemeral_containers_are_checked() {
    for list in ["initContainers", "ephemeralContainers"] {
        let bad = json!([{"name": "x", "securityContext": {"privileged": true}}]);
        check(spec(json!({list: bad})), Some((Level::Baseline, "container \"x\"")));
    }
}

#[test]
fn pinned_version_skips_newer_checks() {
    let mut pod = restricted_pod();
    pod["spec"]["containers"][0]["securityContext"]["capabilities"] = Value::Null;
    let pod_info = PodInfo::of_pod(&pod).unwrap();
    let at = |minor| {
        checks::describe_violations(&Policy { level: Level::Restricted, version: Version::Minor(minor) }, &pod_info)
    };
    assert_eq!(at(21), None);
    assert!(at(22).unwrap().contains("unrestricted capabilities"));
}

#[test]
fn pod_template_is_read_from_workload() {
    let template = json!({"metadata": {"annotations": {"a": "b"}}, "spec": {"hostNetwork": true, "containers": []}});
    let deployment = xebec_kinds::resolve("deployments").unwrap();
    let pod_info =
        PodInfo::of(&json!({"spec": {"template": template}}), template_pointer(deployment).unwrap()).unwrap();
    assert!(!pod_info.is_pod && pod_info.spec.host_network == Some(true));
    assert_eq!(template_pointer(xebec_kinds::resolve("services").unwrap()), None);
}
