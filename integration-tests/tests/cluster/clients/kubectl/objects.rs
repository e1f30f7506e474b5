//! Creates a ConfigMap, reads it in every output format, updates it in every way, and deletes it.

use anyhow::{Result, ensure};

use super::KubectlFixture;

fn config(value: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: card, labels: {{app: card}}}}\ndata: {{greeting: {value}}}\n"
    )
}

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    create_and_apply(fixture)?;
    read(fixture)?;
    update(fixture)?;
    edit(fixture)?;
    server_side_apply(fixture)?;
    migrate_to_server_side_apply(fixture)?;
    migrate_to_xebec_apply(fixture)
}

fn create_and_apply(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_output_with_stdin(&config("ahoy"), "create -f - --save-config", "configmap/card created")?;
    fixture.expect_error_with_stdin(&config("ahoy"), "create -f -", "already exists")?;
    fixture.expect_output_with_stdin(&config("ahoy"), "apply -f -", "unchanged")?;
    fixture.expect_output_with_stdin(&config("hello"), "apply -f -", "configured")?;
    fixture.expect_output_with_stdin(&config("moin"), "apply -f - --dry-run=server", "configured (server dry run)")?;
    fixture.expect_error_with_stdin(&config("moin"), "diff -f -", "+  greeting: moin")?;
    fixture.expect_output("apply view-last-applied configmap card", "hello")?;
    fixture.expect_error_with_stdin(
        &config("x").replace("\ndata", "\ndota"),
        "apply -f -",
        "unknown field \"dota\"",
    )?;
    fixture.expect_output_with_stdin(&config("x").replace("card", "pruned"), "apply -f -", "created")?;
    let prune = "apply -f - --prune -l app --prune-allowlist=core/v1/ConfigMap";
    fixture.expect_output_with_stdin(&config("hello"), prune, "configmap/pruned pruned").map(drop)
}

fn read(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_exact_output("get configmap card -o jsonpath={.data.greeting}", "hello")?;
    fixture.expect_exact_output("get configmap card -o custom-columns=N:.metadata.name --no-headers", "card")?;
    fixture.expect_exact_output("get cm -l app=card -o name", "configmap/card")?;
    fixture.expect_exact_output("get cm --field-selector metadata.name=card -o name", "configmap/card")?;
    fixture.expect_exact_output("get cm card -o go-template={{.data.greeting}}", "hello")?;
    fixture.expect_outputs(&[
        ("get cm card -o wide", "card"),
        ("get cm card -o yaml", "greeting: hello"),
        ("get cm card -o json", "\"greeting\": \"hello\""),
        ("get cm -A --chunk-size=2", "kube-root-ca.crt"),
        ("get cm --sort-by=.metadata.name --show-labels", "app=card"),
        ("describe cm card", "greeting:"),
    ])?;
    fixture.expect_error("get cm absent", "NotFound")?;
    fixture.expect_error("get widgets", "the server doesn't have a resource type")
}

fn update(fixture: &KubectlFixture) -> Result<()> {
    let greeting = "get cm card -o jsonpath={.data.greeting}";
    fixture.expect_outputs(&[
        ("label cm card tier=web", "labeled"),
        ("label cm card tier-", "unlabeled"),
        ("annotate cm card note=x", "annotated"),
        (r#"patch cm card -p {"data":{"greeting":"strategic"}}"#, "patched"),
        (greeting, "strategic"),
        (r#"patch cm card --type=merge -p {"data":{"greeting":"merge"}}"#, "patched"),
        (greeting, "merge"),
        (r#"patch cm card --type=json -p [{"op":"replace","path":"/data/greeting","value":"json"}]"#, "patched"),
        (greeting, "json"),
    ])?;
    let stale = fixture.expect_output("get cm card -o yaml", "json")?;
    fixture.expect_output_with_stdin(&config("replaced"), "replace -f -", "replaced")?;
    fixture.expect_error_with_stdin(&stale, "replace -f -", "the object has been modified")?;
    fixture.expect_output_with_stdin(&config("recreated"), "replace --force -f -", "replaced")?;
    fixture.expect_exact_output(greeting, "recreated")
}

fn edit(fixture: &KubectlFixture) -> Result<()> {
    let editing = fixture.kubectl.clone().with_env("KUBE_EDITOR", "sed -i s/recreated/edited/");
    let output = editing.run(&["edit", "configmap", "card"])?;
    ensure!(output.contains("edited"), "unexpected output of kubectl edit: {output}");
    fixture.expect_exact_output("get cm card -o jsonpath={.data.greeting}", "edited")
}

fn server_side_apply(fixture: &KubectlFixture) -> Result<()> {
    let config = |value: &str| config(value).replace("card", "served");
    fixture.expect_output_with_stdin(&config("ahoy"), "apply --server-side -f -", "serverside-applied")?;
    fixture.expect_output_with_stdin(&config("ahoy"), "diff --server-side -f -", "")?;
    fixture.expect_error_with_stdin(
        &config("moin"),
        "apply --server-side --field-manager=other -f -",
        "conflict with \"kubectl\"",
    )?;
    let forced = "apply --server-side --field-manager=other --force-conflicts -f -";
    fixture.expect_output_with_stdin(&config("moin"), forced, "serverside-applied")?;
    fixture.expect_output("get cm served -o yaml --show-managed-fields", "manager: other").map(drop)
}

/// The same user can switch an object from client-side to server-side apply without a conflict.
fn migrate_to_server_side_apply(fixture: &KubectlFixture) -> Result<()> {
    let config = |value: &str| config(value).replace("card", "moved");
    fixture.expect_output_with_stdin(&config("ahoy, farewell: bye"), "apply -f -", "created")?;
    fixture.expect_output_with_stdin(&config("moin"), "apply --server-side -f -", "serverside-applied")?;
    fixture.expect_exact_output("get cm moved -o jsonpath={.data}", r#"{"greeting":"moin"}"#)?;
    let owners = fixture.expect_output("get cm moved --show-managed-fields -o yaml", "operation: Apply")?;
    ensure!(!owners.contains("operation: Update"), "the client-side apply manager still owns fields: {owners}");
    fixture.expect_output_with_stdin(&config("moin"), "diff --server-side -f -", "").map(drop)
}

/// `xebec` uses server-side apply, and removes fields that kubectl applied but the new manifest omits.
fn migrate_to_xebec_apply(fixture: &KubectlFixture) -> Result<()> {
    let config = |value: &str| config(value).replace("card", "taken");
    fixture.expect_output_with_stdin(&config("ahoy, farewell: bye"), "apply -f -", "created")?;
    fixture.xebec.run_with_input(&["apply", "-f", "-"], &config("moin"))?;
    fixture.expect_exact_output("get cm taken -o jsonpath={.data}", r#"{"greeting":"moin"}"#)?;
    fixture.expect_output("delete cm taken", "deleted").map(drop)
}

/// Deletes the remaining objects, covering every deletion mode.
pub(super) fn delete(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_output_with_stdin(&config("x"), "delete -f -", "configmap \"card\" deleted")?;
    fixture.expect_outputs(&[
        ("delete cm served --cascade=foreground", "deleted"),
        ("delete cm -l app=card --ignore-not-found", ""),
        ("delete secrets,ingresses,cronjobs,jobs --all --wait=false", "deleted"),
        ("delete pod --all --now --wait=false", "deleted"),
        ("delete deployment orphaned --cascade=orphan", "deleted"),
        ("get rs -l app=orphaned -o name", "replicaset.apps/orphaned"),
        ("delete rs,deployments --all --cascade=background", "deleted"),
    ])?;
    fixture.expect_error("get deployment web", "NotFound")?;
    let namespace = format!("delete namespace {} --timeout=120s", fixture.caller.name);
    fixture.expect_output(&namespace, "deleted").map(drop)
}
