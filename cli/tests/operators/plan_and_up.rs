//! Tests of `xebec plan`, which previews changes without storing them, and of `xebec up`, which reports the outcome.

use serde_json::{Value, json};

use super::harness::{CommandResult, Masters, until};

/// Starts one master without nodes.
fn cluster() -> Masters {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "first");
    masters
}

/// Writes the objects to a file and runs a command with `-f` on it.
fn run_with_objects(masters: &Masters, args: &[&str], objects: &[Value]) -> CommandResult {
    let file = masters.path("app.yaml");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())
        .expect("the file is written");
    masters.try_run("m1", &[args, &["-f", &file.display().to_string()]].concat())
}

fn web(replicas: u8) -> Value {
    let resources = json!({"requests": {"cpu": "500m", "memory": "64Mi"}});
    let containers = json!([{"name": "web", "image": "web:1", "resources": resources}]);
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": containers}});
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
}

fn secret(password: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": password}})
}

fn config_map(name: &str, data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

#[test]
fn plan_previews_an_apply_and_stores_nothing() {
    let masters = cluster();
    let objects = [web(2), secret("hunter2"), config_map("conf", json!({"a": "b"}))];
    let new = run_with_objects(&masters, &["plan"], &objects);
    let expected = "+ deployment.apps/web\n+ secret/db\n+ configmap/conf\n3 to create.\n\
                2 of 2 new pods of deployment.apps/web, each with requests of 500m CPU and 64Mi memory, could not be scheduled: \
                the cluster has no nodes that run pods. Join a node; `xebec token create --role agent` creates a join token.\n";
    assert_eq!((new.stdout.as_str(), new.code), (expected, Some(1)), "{}", new.stderr);
    assert!(!masters.has_config_map("m1", "conf"));

    assert!(run_with_objects(&masters, &["apply"], &objects).success);
    let same = run_with_objects(&masters, &["plan"], &objects);
    assert_eq!((same.stdout.as_str(), same.code), ("3 unchanged.\n", Some(0)), "{}", same.stderr);

    let changed = [web(3), secret("hunter3"), config_map("conf", json!({"a": "c"}))];
    let plan = run_with_objects(&masters, &["plan", "-o", "json"], &changed);
    assert_eq!(plan.code, Some(1), "{}", plan.stderr);
    let document: Value = serde_json::from_str(&plan.stdout).unwrap();
    assert_eq!((&document["change"], &document["workloads"][0]["newPods"]), (&json!(3), &json!(1)));
    assert_eq!(document["objects"][1]["fields"], json!([{"path": "data.password", "secret": true}]));
    assert_eq!(document["objects"][2]["fields"], json!([{"path": "data.a", "before": "b", "after": "c"}]));

    let wrong =
        run_with_objects(&masters, &["plan"], &[config_map("conf", json!({"a": 1})), config_map("new", json!({}))]);
    assert!(wrong.stdout.starts_with("! configmap/conf\n    error: ") && wrong.code == Some(2), "{}", wrong.stdout);
    assert!(wrong.stdout.ends_with("1 to create, 1 refused.\n"), "{}", wrong.stdout);
}

#[test]
fn plan_accounts_for_new_namespaces_and_quotas() {
    let masters = cluster();
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}});
    let mut inside = config_map("conf", json!({}));
    inside["metadata"]["namespace"] = json!("shop");
    let plan = run_with_objects(&masters, &["plan"], &[inside, namespace]);
    let expected = "+ configmap/conf in shop (not checked: its namespace is new)\n+ namespace/shop\n2 to create.\n";
    assert_eq!((plan.stdout.as_str(), plan.code), (expected, Some(1)), "{}", plan.stderr);

    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}});
    assert!(run_with_objects(&masters, &["apply"], &[quota]).success);
    let forbidden = "A quota forbids 2 new pods of deployment.apps/web: exceeded quota: q, ";
    until("the quota's usage is calculated", || {
        let plan = run_with_objects(&masters, &["plan"], &[web(3)]);
        if plan.stdout.contains(forbidden) { Ok(()) } else { Err(plan.stdout) }
    });
}

#[test]
fn up_succeeds_only_if_all_is_ready() {
    let masters = cluster();
    let good = run_with_objects(&masters, &["up"], &[config_map("conf", json!({}))]);
    assert_eq!((good.stdout.as_str(), good.stderr.as_str()), ("configmap/conf created\n", "All objects are ready.\n"));
    assert_eq!(good.code, Some(0));
    let late = run_with_objects(&masters, &["up", "--timeout", "5s"], &[web(1)]);
    assert_eq!((late.stdout.as_str(), late.code), ("deployment.apps/web created\n", Some(1)));
    assert!(late.stderr.contains("\nSome objects are not ready:\ndeployment.apps/web "), "{}", late.stderr);
    let rejected =
        run_with_objects(&masters, &["up"], &[config_map("conf", json!({"a": 1})), config_map("new", json!({}))]);
    assert_eq!((rejected.stdout.as_str(), rejected.code), ("configmap/new created\n", Some(1)));
    assert!(
        rejected.stderr.ends_with("1 object was not applied; see the error above.\nAll other objects are ready.\n")
    );
}
