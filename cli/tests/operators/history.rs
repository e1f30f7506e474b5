//! `xebec history`, `get --at` and `undo` against real masters.

use serde_json::{Value, json};

use crate::harness::{Masters, cells, until};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn run(masters: &Masters, line: &str) -> String {
    let result = masters.try_run("m1", &words(line));
    assert!(result.success, "xebec {line}: {}", result.stderr);
    result.stdout + &result.stderr
}

fn assert_refused(masters: &Masters, line: &str, expected: &str) {
    let result = masters.try_run("m1", &words(line));
    assert!(!result.success && result.stderr.contains(expected), "xebec {line}: {}{}", result.stdout, result.stderr);
}

/// Runs a command, and returns the number of the object's last entry.
fn change(masters: &Masters, object: &str, line: &str) -> Value {
    run(masters, line);
    masters.json("m1", &words(&format!("history {object} --limit 1")))["entries"][0]["revision"].clone()
}

fn start_one() -> Masters {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "settings");
    masters
}

#[test]
fn change_is_listed_read_back_and_undone() {
    let masters = start_one();
    let patch =
        |data: Value| change(&masters, "cm/settings", &format!("patch cm settings -p {}", json!({"data": data})));
    let first = patch(json!({"URL": "db", "MODE": "a"}));
    run(&masters, "create rolebinding jane --clusterrole cluster-admin --user jane");
    let lost = change(&masters, "cm/settings", r#"patch cm settings --as jane -p {"data":{"URL":null}}"#);
    let overwritten = patch(json!({"MODE": "b"}));
    patch(json!({"MODE": "c"}));
    run(
        &masters,
        "annotate cm settings meta.helm.sh/release-name=shop kustomize.toolkit.fluxcd.io/name=apps argocd.argoproj.io/tracking-id=web:x",
    );

    let table = cells(&run(&masters, "history --user jane --since 1h"));
    assert_eq!(table.len(), 2, "{table:?}");
    assert_eq!(table[1][0], lost.to_string());
    assert_eq!(table[1][2..], ["kubernetes-admin as jane", "configmap/settings", "data.URL removed"]);
    assert!(
        run(&masters, "history cm settings --diff").contains("data.MODE: b → c\n    data.MODE\n      - b\n      + c\n")
    );
    assert_eq!(run(&masters, &format!("get cm settings --at {first} -o jsonpath={{.data.URL}}")), "db");
    assert_refused(&masters, "get cm settings --at -1h", "not found");
    assert_refused(&masters, "history cm/settings --as nobody", "cannot get");

    assert_refused(&masters, &format!("undo {overwritten} --yes"), "later changes of data.MODE");
    assert_refused(&masters, &format!("undo {lost}"), "not confirmed");
    run(&masters, "create role reader --verb get --resource configmaps");
    run(&masters, "create rolebinding reader --role reader --user reader");
    assert_refused(&masters, &format!("undo {lost} --yes --as reader"), "cannot patch");
    let plan = run(&masters, &format!("undo {lost} --dry-run"));
    assert!(["+ db", "helm (shop)", "Flux (apps)", "Argo CD (web)"].iter().all(|part| plan.contains(part)), "{plan}");
    assert!(run(&masters, &format!("undo {lost} --yes")).contains("undone"));
    assert_eq!(masters.json("m1", &words("get cm settings"))["data"], json!({"URL": "db", "MODE": "c"}));
    assert!(run(&masters, &format!("undo {lost}")).contains("nothing left to undo"));

    assert_refused(&masters, "history cm/settings --erase --yes --as jane", "cannot delete");
    assert_refused(&masters, "history cm/setings --erase --yes", "has no history");
    run(&masters, "history cm/settings --erase --yes");
    assert_refused(&masters, &format!("get cm settings --at {first}"), "does not cover");
}

#[test]
fn deletions_and_creations_are_undone() {
    let masters = start_one();
    for (object, create) in [
        ("secret/key", "create secret generic key --from-literal password=hunter2"),
        ("job/once", "create job once --image app:1"),
        ("service/web", "create service nodeport web --tcp 80"),
        ("deployment/web", "create deployment web --image app:1"),
    ] {
        run(&masters, create);
        let deleted = change(&masters, object, &format!("delete {object}"));
        run(&masters, &format!("get {object} --at {}", deleted.as_u64().unwrap() - 1));
        assert!(run(&masters, &format!("undo {deleted} --yes")).contains("no volume data"));
        assert_refused(&masters, &format!("undo {deleted} --yes"), "exists again");
    }
    let rotated = change(&masters, "secret/key", r#"patch secret key -p {"stringData":{"password":"hunter3"}}"#);
    let printed = ["history --diff", "history -o json", &format!("undo {rotated} -y")].map(|line| run(&masters, line));
    assert!(printed.iter().all(|text| text.contains("data.password") && !text.contains("aHVudGVy")), "{printed:?}");
    assert_eq!(masters.json("m1", &words("get secret key"))["data"]["password"], "aHVudGVyMg==");

    let created =
        &masters.json("m1", &words("history deployment/web --user kubernetes-admin"))["entries"][2]["revision"];
    run(&masters, "label deployment web tier=front");
    assert_refused(&masters, &format!("undo {created} --yes"), "later changes of metadata.labels.tier;");
    run(&masters, "label deployment web tier-");
    assert!(run(&masters, &format!("undo {created} --yes")).contains("it replaced an earlier object"));
    assert_refused(&masters, "get deployment web", "not found");
}

fn apply(masters: &Masters, objects: &str) {
    std::fs::write(masters.path("objects.yaml"), objects.trim().replace('\n', "\n---\n").replace("    ", ""))
        .expect("write the objects");
    run(masters, "apply --server-side --field-manager pipeline -f objects.yaml");
}

fn wait_for(masters: &Masters, line: &str, expected: &str) -> String {
    until(expected, || {
        let result = masters.try_run("m1", &words(line));
        let printed = result.stdout + &result.stderr;
        if printed.contains(expected) { Ok(printed) } else { Err(printed) }
    })
}

#[test]
fn why_names_only_changes_to_what_it_has_diagnosed() {
    let masters = start_one();
    run(&masters, "create deployment web --image app:1");
    run(&masters, "set env deployment/web A=b");
    run(&masters, "delete configmap settings");
    assert!(!wait_for(&masters, "why deployment/web", "not scheduled").contains("xebec undo"));

    run(&masters, "create service clusterip web --tcp 80");
    run(&masters, "create ingress web --rule a.test/=web:80");
    let broken = change(&masters, "service/web", "set selector service/web app=typo");
    run(&masters, r#"patch ingress web --type json -p [{"op":"add","path":"/spec/rules/0/host","value":"b.test"}]"#);
    wait_for(&masters, "why ingress/web", &format!("`xebec undo {broken}`"));
    run(&masters, "delete deployment web");
    assert!(!run(&masters, "why ingress/web").contains("xebec undo"), "that undo would no longer repair it");
}

#[test]
fn next_apply_after_an_undo_gives_exactly_its_manifest() {
    let masters = start_one();
    let set = |data: &str| {
        apply(&masters, &format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{{data}}}}}"))
    };
    for last_step in ["get cm a", "delete cm a"] {
        set("mode: one, old: x");
        set("mode: typo, other: x");
        run(&masters, &format!("undo --yes {}", change(&masters, "cm/a", last_step)));
        set("mode: two");
        assert_eq!(masters.json("m1", &words("get cm a"))["data"], json!({"mode": "two"}));
    }
}

#[test]
fn one_undo_brings_back_what_one_deletion_took() {
    let masters = start_one();
    apply(&masters, "
        {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
        {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: permits.a.test}, spec: {group: a.test, scope: Namespaced, \
        names: {plural: permits, kind: Permit}, versions: [{name: v1, served: true, storage: true, \
        schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}");
    wait_for(&masters, "api-resources", "permits");
    apply(&masters, "
        {apiVersion: a.test/v1, kind: Permit, metadata: {name: one, namespace: shop}, status: {state: asked}}
        {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop}, imagePullSecrets: [{name: pull}]}
        {apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, spec: {ports: [{port: 1}]}}
        {apiVersion: v1, kind: Endpoints, metadata: {name: db, namespace: shop}, subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 1}]}]}
        {apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /a}}}
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop}, \
        spec: {storageClassName: '', accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}");
    let get = |object: &str| masters.json("m1", &words(&format!("get {object} -n shop")));
    let owners = || json!([{"apiVersion": "a.test/v1", "kind": "Permit", "name": "one", "uid": get("permit/one")["metadata"]["uid"]}]);
    let metadata = json!({"name": "key", "namespace": "shop", "ownerReferences": owners()});
    apply(
        &masters,
        &json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"a": "b2xk"}}).to_string(),
    );
    run(&masters, "create deployment web --image app:1 -n shop");
    run(&masters, "user add stays --role view -n shop");
    run(&masters, "create rolebinding xebec:user:gone --clusterrole view --user gone -n shop");
    let granted = change(
        &masters,
        "permit/one -n shop",
        r#"patch permit one -n shop --type merge -p {"status":{"state":"granted"}}"#,
    );
    assert!(run(&masters, &format!("undo {granted} --yes")).contains("status.state"));
    wait_for(&masters, "get pvc -n shop", "Bound");

    for (object, taken) in [
        ("service/db", "endpoints/db"),
        ("permit/one", "secret/key"),
        ("crd/permits.a.test", "secret/key"),
        ("namespace/shop", "pvc/data"),
    ] {
        let entry = change(&masters, &format!("{object} -n shop"), &format!("delete {object} -n shop"));
        wait_for(&masters, &format!("get {taken} -n shop"), "not found");
        run(&masters, &format!("undo {entry} --yes"));
        assert_refused(&masters, &format!("undo {entry} --yes"), "exists again");
        assert_eq!(get("endpoints/db")["subsets"][0]["addresses"][0]["ip"], "192.0.2.1");
        assert_eq!(get("permit/one")["status"]["state"], "asked");
        assert_eq!(get("secret/key")["metadata"]["ownerReferences"], owners());
    }
    assert_eq!(get("secret/key")["data"]["a"], "b2xk");
    assert_eq!(get("serviceaccount/default")["imagePullSecrets"][0]["name"], "pull");
    assert!(wait_for(&masters, "get pvc -n shop", "Bound").contains("disk"));
    wait_for(&masters, "get pods -n shop", "web-");
    assert_eq!(run(&masters, "get rolebindings -n shop -o jsonpath={.items[*].metadata.name}"), "xebec:user:stays");
}

#[test]
fn past_has_the_defaults_of_its_time() {
    let masters = start_one();
    let define = |size: Value| {
        let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"size": size}}});
        let versions = json!([{"name": "v1", "served": true, "storage": true, "schema": schema}]);
        let spec = json!({"group": "a.test", "scope": "Cluster", "names": {"plural": "hats", "kind": "Hat"}, "versions": versions});
        apply(&masters, &json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "hats.a.test"}, "spec": spec}).to_string());
    };
    define(json!({"type": "integer"}));
    wait_for(&masters, "api-resources", "hats");
    apply(&masters, "{apiVersion: a.test/v1, kind: Hat, metadata: {name: a}}");
    let before = change(&masters, "cm/settings", "label cm settings a=b");
    define(json!({"type": "integer", "default": 7}));
    let after = change(&masters, "cm/settings", "label cm settings b=c");
    assert_eq!(
        [before, after].map(|at| masters.json("m1", &words(&format!("get hat a --at {at}")))["size"].as_u64()),
        [None, Some(7)]
    );
}

#[test]
fn restore_reveals_neither_another_tenant_nor_an_erased_past() {
    let mut masters = start_one();
    run(&masters, "create namespace shop");
    run(&masters, "create rolebinding red --clusterrole cluster-admin --user red -n shop");
    let own = change(&masters, "secret/own -n shop", "create secret generic own -n shop");
    run(&masters, "snapshot save ./backup.snap");
    run(&masters, "delete namespace shop");
    run(&masters, "create namespace shop");
    let foreign = change(&masters, "secret/bank -n shop", "create secret generic bank -n shop");
    let erased = change(&masters, "cm/settings", "label cm settings a=b");
    change(&masters, "cm/settings", "history cm/settings --erase --yes");
    masters.kill("m1");
    assert!(run(&masters, "snapshot restore ./backup.snap --data-dir m1").contains("have their access again"));
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);

    run(&masters, &format!("get secret bank -n shop --at {foreign}"));
    run(&masters, &format!("get secret own -n shop --at {own} --as red"));
    assert_refused(&masters, &format!("get secret bank -n shop --at {foreign} --as red"), "restored after");
    assert_refused(&masters, &format!("undo {foreign} --as red"), "no entry");
    assert!(!run(&masters, "history -n shop --as red").contains("bank"));
    assert_refused(&masters, &format!("get cm settings --at {erased}"), "does not cover");
}

/// A recovery compacts the store, so the new master can get the entry only from the other journal.
#[test]
fn history_survives_a_kill_and_a_recovery_and_reaches_a_new_master() {
    let mut masters = start_one();
    masters.kill("m1");
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);
    let entries = masters.json("m1", &words("history cm/settings"))["entries"].clone();
    assert_eq!(entries[0]["user"], "kubernetes-admin");
    masters.kill("m1");
    masters.run("m1", &["cluster", "recover", "--data-dir", &masters.dir("m1").display().to_string()]);
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);
    masters.join("m2");
    masters.wait_for_voters("m2", 2);
    until("m2 has the entry", || {
        let copied = masters.json("m2", &words("history cm/settings"));
        if copied["entries"] == entries { Ok(()) } else { Err(copied.to_string()) }
    });
    assert!(run(&masters, "history").contains("-- gap: "));
}

#[test]
fn safe_rollout_follows_a_secret_but_not_a_restart_or_a_new_key() {
    let mut masters = start_one();
    for name in ["changed", "same"] {
        run(&masters, &format!("create secret generic {name} --from-literal A=0"));
        run(&masters, &format!("create deployment {name} --image app:1"));
        run(&masters, &format!("set env deployment/{name} --from secret/{name}"));
    }
    run(&masters, "annotate deployment same changed xebec.dev/safe-rollout=true");
    let rolled_out = |masters: &Masters, name: &str| {
        masters.json("m1", &["get", "deployment", name])["spec"]["template"]["metadata"]["annotations"]["xebec.dev/config-revision"].clone()
    };
    for value in ["1", "2"] {
        let entry = change(
            &masters,
            "secret/changed",
            &format!("patch secret changed -p {}", json!({"stringData": {"A": value}})),
        );
        until("the rollout starts", || {
            let found = rolled_out(&masters, "changed");
            if found == json!(entry.to_string()) { Ok(()) } else { Err(found.to_string()) }
        });
        assert_eq!(rolled_out(&masters, "same"), Value::Null);
        run(&masters, "secrets-encryption rotate-keys");
        masters.kill("m1");
        masters.restart("m1");
        masters.wait_for_voters("m1", 1);
    }
    assert_eq!(cells(&run(&masters, "history secret/same")).len(), 2, "a new key is no change");
}
