//! Tests of `xebec user`. The scenario `security::revoked_user` covers open streams.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::harness::{CommandResult, Masters, cells, until};

fn start() -> Masters {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "ready");
    masters.run("m1", &["create", "namespace", "shop"]);
    until("the default roles are aggregated", || {
        let admin = masters.try_run("m1", &["get", "clusterrole", "admin", "-o", "json"]).stdout;
        if admin.contains("pods/log") && admin.contains("pods/exec") { Ok(()) } else { Err(admin) }
    });
    masters
}

fn run(masters: &Masters, kubeconfig: &Path, line: &str) -> CommandResult {
    masters.try_run_as(kubeconfig, &line.split(' ').collect::<Vec<_>>())
}

fn admin(masters: &Masters) -> PathBuf {
    masters.dir("m1").join("admin.kubeconfig")
}

#[track_caller]
fn succeeds(masters: &Masters, kubeconfig: &Path, line: &str) -> String {
    let result = run(masters, kubeconfig, line);
    assert!(result.success, "{line}: {}", result.stderr);
    result.stdout
}

#[track_caller]
fn fails(masters: &Masters, kubeconfig: &Path, line: &str, expected: &str) {
    let result = run(masters, kubeconfig, line);
    assert!(!result.success && result.stderr.contains(expected), "{line}: {}", result.stderr);
    assert_eq!(result.stdout, "", "{line}");
}

/// Runs `user add` and saves its output.
#[track_caller]
fn add(masters: &Masters, caller: &Path, file: &str, arguments: &str) -> PathBuf {
    std::fs::write(masters.path(file), succeeds(masters, caller, &format!("user add {arguments}"))).expect("write");
    masters.path(file)
}

fn states(masters: &Masters) -> Vec<String> {
    let rows = cells(&masters.run("m1", &["user", "list"]));
    rows.iter().skip(1).map(|row| row[..4].join(" ")).collect()
}

fn review(masters: &Masters, kubeconfig: &Path) -> Value {
    let token = succeeds(masters, kubeconfig, "config view --raw -o jsonpath={.users[0].user.token}");
    let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}});
    std::fs::write(masters.path("review.json"), review.to_string()).expect("write");
    let line = "create -f review.json --raw /apis/authentication.k8s.io/v1/tokenreviews";
    serde_json::from_str::<Value>(&succeeds(masters, &admin(masters), line)).expect("JSON")["status"].take()
}

#[test]
fn user_has_only_their_role_and_only_until_revoked() {
    let mut masters = start();
    let admin = admin(&masters);
    let jane = add(&masters, &admin, "jane", "jane@example.com --role edit -n shop");
    let vera = add(&masters, &admin, "vera", "vera --role view --ttl 2d");
    assert_eq!(states(&masters), ["jane@example.com edit shop valid", "vera view <all> valid"]);
    let last_use =
        |masters: &Masters| masters.json("m1", &["user", "list", "-n", "shop"])["users"][0]["lastUsed"].take();
    assert_eq!(last_use(&masters), Value::Null);

    succeeds(&masters, &jane, "create configmap menu");
    fails(&masters, &jane, "get configmaps -n default", "User \"jane@example.com\" cannot list");
    assert!(succeeds(&masters, &vera, "get configmaps -A").contains("menu"));
    fails(&masters, &vera, "delete configmap menu -n shop", "forbidden");
    assert_eq!(review(&masters, &vera)["user"]["username"], "vera");
    until("the use is recorded", || last_use(&masters).as_str().map(drop).ok_or_else(|| "never used".to_owned()));

    masters.kill("m1");
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);
    succeeds(&masters, &jane, "get configmap menu");
    assert_eq!(succeeds(&masters, &admin, "user revoke jane@example.com"), "user jane@example.com revoked\n");
    fails(&masters, &jane, "get configmap menu", "Unauthorized");
    assert_eq!(review(&masters, &jane)["authenticated"], Value::Null);
    assert_eq!(succeeds(&masters, &admin, "get rolebindings -n shop -o name"), "");
    fails(&masters, &admin, "user revoke jane@example.com", "not found");

    let again = add(&masters, &admin, "again", "jane@example.com --role edit -n shop");
    succeeds(&masters, &again, "get configmap menu");
    fails(&masters, &jane, "get configmap menu", "Unauthorized");
}

#[test]
fn expired_user_is_rejected_and_can_be_added_again() {
    let masters = start();
    let admin = admin(&masters);
    let brief = add(&masters, &admin, "brief", "tom --role admin --ttl 1s");
    until("tom expires", || if states(&masters) == ["tom admin <all> expired"] { Ok(()) } else { Err(String::new()) });
    fails(&masters, &brief, "get configmaps", "Unauthorized");
    let renewed = add(&masters, &admin, "renewed", "tom --role view -n shop");
    succeeds(&masters, &renewed, "get configmaps");
    fails(&masters, &renewed, "get configmaps -n default", "forbidden");
}

#[test]
fn nobody_grants_more_than_they_hold_and_a_refusal_leaves_nothing() {
    let masters = start();
    let admin = admin(&masters);
    let lead = add(&masters, &admin, "lead", "lead --role admin -n shop");
    add(&masters, &admin, "root", "root --role cluster-admin");
    fails(&masters, &lead, "user add ann --role view -n shop", "cannot create resource \"users\"");
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
        "metadata": {"name": "users", "namespace": "shop"},
        "rules": [{"apiGroups": ["cluster.xebec.dev"], "resources": ["users"], "verbs": ["create", "list", "delete"]}]});
    std::fs::write(masters.path("role.json"), role.to_string()).expect("write");
    succeeds(&masters, &admin, "create -f role.json");
    succeeds(&masters, &admin, "create rolebinding users -n shop --role users --user lead");
    succeeds(&masters, &admin, "create clusterrolebinding boss --clusterrole cluster-admin --user boss");

    add(&masters, &lead, "ann", "ann --role edit -n shop");
    for (caller, line, expected) in [
        (&lead, "user add bob --role cluster-admin -n shop", "not currently held"),
        (&lead, "user add bob --role view", "cannot create"),
        (&lead, "user add bob --role view -n default", "cannot create"),
        (&lead, "user add boss --role view -n shop", "already bound"),
        (&lead, "user revoke root", "cannot delete"),
        (&lead, "user list", "cannot list"),
        (&admin, "user add system:kube-scheduler --role view", "reserved"),
        (&admin, "user add ann --role view", "exists"),
        (&admin, "user add bob --role veiw", "does not exist"),
        (&admin, "user add bob --role view -n absent", "\"absent\" not found"),
        (&admin, "user add bob --role view --namespace=", "--namespace is empty"),
        (&admin, "user add bob --role view --ttl 0", "TTL"),
    ] {
        fails(&masters, caller, line, expected);
    }
    assert_eq!(states(&masters), ["ann edit shop valid", "lead admin shop valid", "root cluster-admin <all> valid"]);
    succeeds(&masters, &lead, "user revoke ann");
    assert_eq!(succeeds(&masters, &lead, "user list -n shop -o name"), "lead\n");
}

#[test]
fn finishing_a_ca_rotation_revokes_all_users() {
    let masters = start();
    let admin = admin(&masters);
    let old = add(&masters, &admin, "old", "jane --role view");
    succeeds(&masters, &admin, "certificate rotate-authority");
    succeeds(&masters, &old, "get configmaps");
    succeeds(&masters, &admin, "certificate rotate-authority --finish");
    assert_eq!(states(&masters), ["jane view <all> revoked"]);
    assert_eq!(review(&masters, &old)["authenticated"], Value::Null);
    succeeds(&masters, &add(&masters, &admin, "new", "jane --role view"), "get configmaps");
}

#[test]
fn revocation_has_an_author_and_names_what_stays() {
    let masters = start();
    let admin = admin(&masters);
    for line in [
        "user add alex --role view",
        "create clusterrolebinding on-call --clusterrole cluster-admin --user alex",
        "user add friend --role view --as alex",
        "token create --role agent --as alex",
    ] {
        succeeds(&masters, &admin, line);
    }
    let run = |line: &str| {
        let result = run(&masters, &admin, line);
        result.stdout + &result.stderr
    };
    let revoked = run("user revoke alex");
    assert!(["on-call", ": friend", "join tokens that alex"].iter().all(|part| revoked.contains(part)), "{revoked}");
    assert!(!revoked.contains("not shown"), "{revoked}");
    assert!(run("history -A").contains("kubernetes-admin as system:apiserver"));
    assert!(run("user add alex --role view").contains("ClusterRoleBinding on-call"));

    assert!(run("user add brief --role view --ttl 1s").contains("Added user"));
    until("the role to end", || {
        let answer = run("auth can-i list pods --as brief");
        if answer.starts_with("no") { Ok(()) } else { Err(answer) }
    });
}
