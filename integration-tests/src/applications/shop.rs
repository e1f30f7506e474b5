//! Tests a shop of eleven microservices that call each other, each with its own ServiceAccount, minimal privileges, and
//! HTTP or gRPC probes.
//!
//! Published demo shops are written in many languages, so agnhost stands in for every service.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AGNHOST, AppRecipe, KUBERNETES};
use crate::images::BUSYBOX;
use crate::wait;

pub(super) const RECIPE: AppRecipe =
    AppRecipe { name: "shop", module: KUBERNETES, commands: &[AGNHOST], install_and_verify };

/// A service name and the services that it calls.
type ShopService = (&'static str, &'static [&'static str]);

static SERVICES: [ShopService; 11] = [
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
/// Time for Service names and addresses to propagate to every node.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.run_kubectl("create namespace market")?;
    let objects: Vec<Value> = SERVICES.iter().flat_map(objects).chain([load_balancer(), client_pod()]).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
    admin.apply(&built.with_tags(&list))?;
    admin.run_kubectl("wait deployment --all -n market --for=condition=Available --timeout=240s")?;
    for (caller, callee) in
        SERVICES.iter().flat_map(|(caller, callees)| callees.iter().map(move |callee| (caller, callee)))
    {
        wait::until(&format!("{caller} to reach {callee}"), PROPAGATION_TIMEOUT, || {
            verify_call(admin, caller, callee)
        })?;
    }
    wait::until("a client to reach the shop through the load balancer", PROPAGATION_TIMEOUT, || {
        let load_balancer = admin.kubectl.get(&["service", "door", "-n", "market"])?;
        let address = load_balancer["status"]["loadBalancer"]["ingress"][0]["ip"]
            .as_str()
            .context("the LoadBalancer Service has no address")?;
        let response = admin
            .run_kubectl(&format!("exec visitor -n market -- timeout 5 wget -qO- http://{address}:8088/hostname"))?;
        ensure!(response.starts_with("front-"), "unexpected response: {response:?}");
        Ok(())
    })
}

/// Makes one service call another by name.
fn verify_call(admin: &AdminContext, caller: &str, callee: &str) -> Result<()> {
    let query = format!("host={callee}&port=8080&protocol=http&tries=1&request={}", request_path(callee));
    let response =
        admin.run_kubectl(&format!("get --raw /api/v1/namespaces/market/services/{caller}:http/proxy/dial?{query}"))?;
    ensure!(response.contains("responses") && !response.contains("errors"), "unexpected response: {response:?}");
    Ok(())
}

fn calls(name: &str) -> &'static [&'static str] {
    SERVICES.iter().find(|(service, _)| *service == name).map_or(&[], |(_, calls)| *calls)
}

/// Returns the HTTP path to request. Services that call no others serve gRPC and respond to only one HTTP path.
fn request_path(name: &str) -> &'static str {
    if calls(name).is_empty() { "make-serving" } else { "hostname" }
}

fn objects((name, calls): &ShopService) -> [Value; 3] {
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

/// Returns the LoadBalancer Service that exposes the shop.
fn load_balancer() -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "door", "namespace": "market"},
        "spec": {"type": "LoadBalancer", "selector": {"app": "front"}, "ports": [{"port": 8088, "targetPort": 8080}]}})
}

/// Returns a client pod whose init container waits until the shop is up.
fn client_pod() -> Value {
    let wait_script = "until timeout 2 wget -qO- http://front:8080/healthz; do sleep 0.5; done";
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "visitor", "namespace": "market"},
        "spec": {"terminationGracePeriodSeconds": 1, "initContainers": [busybox("look", &["sh", "-c", wait_script])],
            "containers": [busybox("visitor", &["sleep", "3600"])]}})
}

fn busybox(name: &str, command: &[&str]) -> Value {
    json!({"name": name, "image": BUSYBOX, "imagePullPolicy": "IfNotPresent", "command": command})
}
