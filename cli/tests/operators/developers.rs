//! Tests of everyday developer commands against a single master, such as `set`, `patch`, `expose`, `apply` and `why`.

use serde_json::{Value, json};

use super::harness::{Masters, until};

/// Starts one master without nodes and creates a Deployment with one container.
fn cluster() -> Masters {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    until("the default namespace exists", || {
        let created = masters.try_run("m1", &["create", "deployment", "web", "--image=web:1", "--port=8080"]);
        created.success.then_some(()).ok_or(created.stderr)
    });
    masters
}

fn container(masters: &Masters) -> Value {
    masters.json("m1", &["get", "deployment", "web"])["spec"]["template"]["spec"]["containers"][0].take()
}

fn check(masters: &Masters, args: &str, expected: &str) {
    let args: Vec<&str> = args.split(' ').collect();
    assert_eq!(masters.run("m1", &args), format!("{expected}\n"), "{args:?}");
}

#[test]
fn set_and_patch_update_a_deployment() {
    let masters = cluster();
    check(&masters, "set image deploy/web web=web:2", "deployment.apps/web image updated");
    check(&masters, "set env deploy/web B=$(A) A=1", "deployment.apps/web env updated");
    check(&masters, "set env deploy web A=2 B- --dry-run=server", "deployment.apps/web env updated (server dry run)");
    check(&masters, "set env deploy/web --list", "# Deployment web, container web\nB=$(A)\nA=1");
    check(&masters, "set resources deploy/web --limits=cpu=1", "deployment.apps/web resource requirements updated");
    check(&masters, "set sa deploy/web shop", "deployment.apps/web serviceaccount updated");
    let web = container(&masters);
    assert_eq!((&web["image"], &web["resources"]["limits"]), (&json!("web:2"), &json!({"cpu": "1"})));
    assert_eq!(web["env"], json!([{"name": "B", "value": "$(A)"}, {"name": "A", "value": "1"}]));

    check(&masters, "patch deploy web -p {\"spec\":{\"replicas\":2}}", "deployment.apps/web patched");
    masters.create_config_map("m1", "conf");
    check(&masters, "patch configmap conf -p {\"data\":null}", "configmap/conf patched (no change)");
    let operations = r#"[{"op":"replace","path":"/spec/replicas","value":1}]"#;
    check(&masters, &format!("patch deploy web --type=json -p {operations}"), "deployment.apps/web patched");
    check(
        &masters,
        "patch deploy web --subresource=scale --type=merge -p {\"spec\":{\"replicas\":3}}",
        "scale.autoscaling/web patched",
    );
    let rejected = masters.try_run("m1", &["set", "image", "deploy/web", "other=x"]);
    assert!(
        !rejected.success && rejected.stderr.contains("unable to find container named \"other\""),
        "{}",
        rejected.stderr
    );
}

#[test]
fn expose_and_autoscale_derive_objects_from_a_deployment() {
    let masters = cluster();
    check(&masters, "expose deploy/web --target-port=http", "service/web exposed");
    let service = masters.json("m1", &["get", "service", "web"])["spec"].take();
    assert_eq!((&service["selector"], &service["ports"][0]["port"]), (&json!({"app": "web"}), &json!(8080)));
    check(&masters, "autoscale deploy/web --max=5 --cpu=70%", "horizontalpodautoscaler.autoscaling/web autoscaled");
    let rejected = masters.try_run("m1", &["autoscale", "service/web", "--max=5"]);
    assert!(!rejected.success && rejected.stderr.contains("cannot autoscale a Service"), "{}", rejected.stderr);
}

#[test]
fn replace_updates_or_recreates_an_object() {
    let masters = cluster();
    masters.create_config_map("m1", "conf");
    let file = masters.path("conf.yaml").display().to_string();
    std::fs::write(&file, "{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {a: b}}")
        .expect("write the manifest");
    check(&masters, &format!("replace -f {file}"), "configmap/conf replaced");
    let before = masters.json("m1", &["get", "configmap", "conf"]);
    assert_eq!(before["data"], json!({"a": "b"}));
    check(&masters, &format!("replace --force -f {file}"), "configmap/conf deleted\nconfigmap/conf replaced");
    let after = masters.json("m1", &["get", "configmap", "conf"]);
    assert_ne!(before["metadata"]["uid"], after["metadata"]["uid"]);
}

#[test]
fn why_explains_a_deployment_that_is_not_running() {
    let masters = cluster();
    let printed = until("the scheduler has processed the pod", || {
        let printed = masters.run("m1", &["why", "web"]);
        if printed.contains("the cluster has no nodes that run pods") { Ok(printed) } else { Err(printed) }
    });
    assert!(printed.starts_with("deployment.apps/web has 0 of 1 pods ready: pod web-"), "{printed}");
    assert!(printed.ends_with("\nJoin a node; `xebec token create --role agent` creates a join token.\n"), "{printed}");
    masters.run("m1", &["scale", "deploy/web", "--replicas=0"]);
    let idle =
        "deployment.apps/web has no pods: it is scaled to 0.\n`xebec scale deployment/web --replicas=1` starts one.";
    check(&masters, "why deploy/web", idle);
}

#[test]
fn mistyped_queries_report_errors_and_print_remaining_results() {
    let masters = cluster();
    let invoke = |line: &str| masters.try_run("m1", &line.split(' ').collect::<Vec<_>>());
    assert_eq!(
        invoke("get pods -n shpo").stderr,
        "No resources found in shpo namespace.\nhint: there is no namespace shpo\n"
    );
    assert_eq!(invoke("get secrets").stderr, "No resources found in default namespace.\n");
    let rejected = |line: &str, reason: &str| {
        let result = invoke(line);
        assert!(!result.success && result.stderr.contains(reason), "{line}: {}", result.stderr);
        result.stdout
    };
    assert_eq!(invoke("get pv").stderr, "No resources found\n");
    assert_eq!(invoke("delete pods -l app=none").stdout, "No resources found\n");
    assert!(invoke("version").stdout.contains("\nServer Version: v1.35."));
    rejected("get deploy web -l app=web", "name cannot be provided when a selector is specified");
    rejected("scale service/kubernetes --replicas=2", "services have no scale");
    until("the Service is listed although ConfigMaps have no spec.type", || {
        let output = rejected("get configmaps,services --field-selector=spec.type=ClusterIP", "spec.type");
        if output.contains("kubernetes") { Ok(()) } else { Err(output) }
    });
    let described = masters.run("m1", &["describe", "service", "kubernetes"]);
    assert!(described.contains("\nEndpoints:  "), "{described}");
    let described = masters.run("m1", &["describe", "service", "kube"]);
    assert!(described.contains("Name:  kubernetes\n"), "{described}");
    rejected("describe service cube", "not found");
}

/// Applies ConfigMaps, given as pairs of name and `app` label.
fn apply(masters: &Masters, objects: &[(&str, &str)], flags: &str) -> String {
    let object = |(name, app): &(&str, &str)| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": {"app": app}}});
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects.iter().map(object).collect::<Vec<_>>()});
    let file = masters.path("all.yaml");
    std::fs::write(&file, list.to_string()).expect("write the manifest");
    let line = format!("apply -f {} {flags}", file.display());
    masters.run("m1", &line.split_whitespace().collect::<Vec<_>>())
}

#[test]
fn prune_deletes_only_applied_objects_missing_from_the_files() {
    let masters = cluster();
    masters.create_config_map("m1", "by-hand");
    apply(&masters, &[("kept", "web"), ("moved", "web"), ("gone", "web"), ("other", "db")], "");
    // `moved` has a different label in the file now, so the selector excludes it from the apply.
    let printed = apply(&masters, &[("kept", "web"), ("moved", "new")], "--prune -l app=web");
    assert_eq!(printed, "configmap/kept unchanged\nconfigmap/gone pruned\n");
    assert!(["kept", "moved", "other", "by-hand"].iter().all(|name| masters.has_config_map("m1", name)));
    let rejected = masters.try_run("m1", &["apply", "-f", "x.yaml", "--prune"]);
    assert!(!rejected.success && rejected.stderr.contains("pass --all"), "{}", rejected.stderr);
}

#[test]
fn apply_overrides_changes_by_imperative_commands() {
    let masters = cluster();
    let file = masters.path("shop.yaml").display().to_string();
    let write = |image: &str, replicas: u32, labels: Value| {
        let template =
            json!({"metadata": {"labels": {"app": "shop"}}, "spec": {"containers": [{"name": "app", "image": image}]}});
        let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": "shop"}}, "template": template});
        let shop = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop", "labels": labels}, "spec": spec});
        std::fs::write(&file, shop.to_string()).expect("write the manifest");
    };
    let run = |line: &str| masters.run("m1", &line.split(' ').collect::<Vec<_>>());
    let current_state = || {
        let shop = masters.json("m1", &["get", "deployment", "shop"]);
        let (spec, labels) = (&shop["spec"], &shop["metadata"]["labels"]);
        (spec["template"]["spec"]["containers"][0]["image"].clone(), spec["replicas"].clone(), labels.clone())
    };
    write("shop:1", 1, json!({"tier": "web", "old": "yes"}));
    run(&format!("create -f {file}"));
    for (image, replicas) in [("shop:3", 3), ("shop:5", 4)] {
        run("set image deploy/shop app=shop:2");
        run("scale deploy/shop --replicas=7");
        run("label deploy/shop by=hand --overwrite");
        write(image, replicas, json!({"tier": "web"}));
        let plan = masters.try_run("m1", &["plan", "-f", &file]);
        assert!(
            plan.code == Some(1) && plan.stdout.contains(&format!("shop:2 → {image}")),
            "{}{}",
            plan.stdout,
            plan.stderr
        );
        run(&format!("apply -f {file} --dry-run=server"));
        run(&format!("apply -f {file}"));
        assert_eq!(current_state(), (json!(image), json!(replicas), json!({"tier": "web", "by": "hand"})));
    }
    run("patch deploy shop --subresource=scale --type=merge -p {\"spec\":{\"replicas\":7}}");
    let other = masters.try_run("m1", &["set", "image", "deploy/shop", "app=shop:6", "--field-manager=other-manager"]);
    assert!(other.success, "{}", other.stderr);
    let rejected = masters.try_run("m1", &["apply", "-f", &file]);
    assert!(!rejected.success && rejected.stderr.contains("other-manager"), "{}", rejected.stderr);
    assert!(!rejected.stderr.contains("\"xebec\""), "{}", rejected.stderr);
}

#[test]
fn plan_up_and_apply_accept_a_kustomization() {
    let masters = cluster();
    let dir = masters.path("site");
    std::fs::create_dir(&dir).expect("create the directory");
    let text = "configMapGenerator: [{name: site, literals: [A=1], options: {disableNameSuffixHash: true}}]\n";
    std::fs::write(dir.join("kustomization.yaml"), text).expect("write the kustomization");
    let invoke = |verb: &str| masters.try_run("m1", &[verb, "-k", &dir.display().to_string()]);
    let plan = invoke("plan");
    assert_eq!((plan.stdout.as_str(), plan.code), ("+ configmap/site\n1 to create.\n", Some(1)), "{}", plan.stderr);
    assert_eq!(invoke("up").stdout, "configmap/site created\n");
    assert_eq!(invoke("apply").stdout, "configmap/site unchanged\n");
}
