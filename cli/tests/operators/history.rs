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

#[test]
fn why_names_a_deletion_only_while_the_object_is_missing() {
    let masters = start_one();
    run(&masters, "create deployment web --image app:1 --replicas 0");
    run(&masters, "set env deployment/web A=b");
    let volume =
        json!({"spec": {"template": {"spec": {"volumes": [{"name": "a", "configMap": {"name": "settings"}}]}}}});
    run(&masters, &format!("patch deployment web -p {volume}"));
    for (command, expected) in [
        ("scale deployment/web --replicas 1", "Deployment web was changed (spec.template.spec.volumes added"),
        ("delete configmap settings", "ConfigMap settings was deleted"),
        ("create configmap settings", "ConfigMap settings was replaced"),
        ("delete serviceaccount default", "ConfigMap settings was replaced"),
    ] {
        run(&masters, command);
        until(expected, || {
            let printed = run(&masters, "why deployment/web");
            if printed.contains(expected) { Ok(()) } else { Err(printed) }
        });
    }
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
