//! A shop of eleven services that call each other, each with an account of its own, as few rights as possible, and probes by HTTP or gRPC.
//!
//! Shops that are published to show this are written in many languages, so agnhost stands for every service.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::build::Built;
use super::stage::Stage;
use super::{AGNHOST, KUBERNETES, Recipe};
use crate::images::BUSYBOX;
use crate::wait;

pub(super) const RECIPE: Recipe = Recipe { name: "shop", module: KUBERNETES, commands: &[AGNHOST], play };

/// A service and those that it calls.
type Service = (&'static str, &'static [&'static str]);

static SERVICES: [Service; 11] = [
    ("front", &["adverts", "cart", "catalogue", "checkout", "currency", "recommendations", "shipping"]),
    ("checkout", &["cart", "catalogue", "currency", "letters", "payment", "shipping"]),
    ("recommendations", &["catalogue"]),
    ("cart", &["store"]),
    ("adverts", &[]),
    ("catalogue", &[]),
    ("currency", &[]),
    ("letters", &[]),
    ("payment", &[]),
    ("shipping", &[]),
    ("store", &[]),
];
const IMAGE: &str = "registry.k8s.io/e2e-test-images/agnhost:VERSION";
/// Names and addresses are heard of by every node.
const HEARD: Duration = Duration::from_secs(30);

fn play(stage: &Stage, built: &Built) -> Result<()> {
    stage.says("create namespace market")?;
    let objects: Vec<Value> = SERVICES.iter().flat_map(objects).chain([door(), visitor()]).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
    stage.apply(&built.with_tags(&list))?;
    stage.says("wait deployment --all -n market --for=condition=Available --timeout=240s")?;
    for (caller, callee) in SERVICES.iter().flat_map(|(caller, all)| all.iter().map(move |callee| (caller, callee))) {
        wait::until(&format!("{caller} to reach {callee}"), HEARD, || reaches(stage, caller, callee))?;
    }
    wait::until("a visitor to come in by the door", HEARD, || {
        let door = stage.kubectl.get(&["service", "door", "-n", "market"])?;
        let address = door["status"]["loadBalancer"]["ingress"][0]["ip"].as_str().context("the door has no address")?;
        let seen =
            stage.says(&format!("exec visitor -n market -- timeout 5 wget -qO- http://{address}:8088/hostname"))?;
        ensure!(seen.starts_with("front-"), "the answer is {seen:?}");
        Ok(())
    })
}

/// Has one service ask another by its name.
fn reaches(stage: &Stage, caller: &str, callee: &str) -> Result<()> {
    let question = format!("host={callee}&port=8080&protocol=http&tries=1&request={}", request(callee));
    let said =
        stage.says(&format!("get --raw /api/v1/namespaces/market/services/{caller}:http/proxy/dial?{question}"))?;
    ensure!(said.contains("responses") && !said.contains("errors"), "the answer is {said:?}");
    Ok(())
}

fn calls(name: &str) -> &'static [&'static str] {
    SERVICES.iter().find(|(service, _)| *service == name).map_or(&[], |(_, calls)| *calls)
}

/// Those that call nobody speak gRPC, and answer by HTTP only to this.
fn request(name: &str) -> &'static str {
    if calls(name).is_empty() { "make-serving" } else { "hostname" }
}

fn objects((name, calls): &Service) -> [Value; 3] {
    let metadata = json!({"name": name, "namespace": "market", "labels": {"app": name}});
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata});
    let ports = json!([{"name": "http", "port": 8080}, {"name": "grpc", "port": 5000}]);
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": {"selector": {"app": name}, "ports": ports}});
    let pod = json!({"serviceAccountName": name, "containers": [container(calls)], "terminationGracePeriodSeconds": 5,
        "securityContext": {"runAsNonRoot": true, "runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000},
        "volumes": [{"name": "scratch", "emptyDir": {}}]});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
        "spec": {"selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod}}});
    [account, service, deployment]
}

fn container(calls: &[&str]) -> Value {
    let address = |callee: &&str| {
        let variable = format!("{}_ADDRESS", callee.to_uppercase());
        json!({"name": variable, "value": format!("{callee}:8080")})
    };
    let addresses: Vec<Value> = calls.iter().map(address).collect();
    let (arguments, probe) = match calls {
        [] => (json!(["grpc-health-checking"]), json!({"grpc": {"port": 5000}})),
        _ => (json!(["netexec"]), json!({"httpGet": {"path": "/healthz", "port": 8080}})),
    };
    json!({"name": "server", "image": IMAGE, "args": arguments, "env": addresses,
        "readinessProbe": probe, "livenessProbe": probe,
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"cpu": "200m", "memory": "128Mi"}},
        "securityContext": {"allowPrivilegeEscalation": false, "privileged": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [{"name": "scratch", "mountPath": "/tmp"}]})
}

/// By which customers come in.
fn door() -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "door", "namespace": "market"},
        "spec": {"type": "LoadBalancer", "selector": {"app": "front"}, "ports": [{"port": 8088, "targetPort": 8080}]}})
}

/// It does not come before the shop is open.
fn visitor() -> Value {
    let look = "until timeout 2 wget -qO- http://front:8080/healthz; do sleep 0.5; done";
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "visitor", "namespace": "market"},
        "spec": {"terminationGracePeriodSeconds": 1, "initContainers": [busybox("look", &["sh", "-c", look])],
            "containers": [busybox("visitor", &["sleep", "3600"])]}})
}

fn busybox(name: &str, command: &[&str]) -> Value {
    json!({"name": name, "image": BUSYBOX, "imagePullPolicy": "IfNotPresent", "command": command})
}
