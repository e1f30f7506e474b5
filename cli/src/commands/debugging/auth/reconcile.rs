//! Implements `xebec auth reconcile`: adds the rules and subjects from manifests to roles and bindings, preserving
//! those added by others.

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};
use xebec_proto::v1::Target;

use super::rules;
use crate::args::{Connection, DryRun, ReconcileArguments};
use crate::client::{Kinds, Session};
use crate::commands::basic::create::merge_subjects;
use crate::commands::tally::Tally;
use crate::commands::{files, show_as};
use crate::manifest::Manifest;
use crate::print;

const GROUP: &str = "rbac.authorization.k8s.io";

/// Reconciles the manifests, skipping objects that are not roles or bindings.
pub(super) async fn run(connection: &Connection, arguments: &ReconcileArguments) -> Result<()> {
    let (session, kinds, manifests) = files::open(connection, arguments.files.require_any()?).await?;
    let mut tally = Tally::default();
    for manifest in &manifests {
        tally.count(reconcile_one(&session, &kinds, manifest, arguments).await)?;
    }
    tally.finish_as(arguments.dry_run)
}

async fn reconcile_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &ReconcileArguments,
) -> Result<&'static str> {
    let (name, target) = files::address(session, kinds, manifest)?;
    if target.group != GROUP {
        print::note(&print::escape(&format!("skipping {name}: not a role or binding")));
        return Ok("skipped");
    }
    let reconciled = reconcile(session, kinds, target, &manifest.object, arguments).await;
    let object = reconciled.with_context(|| format!("reconcile {name}"))?;
    show_as(&name, &arguments.printing, "reconciled", &object, arguments.dry_run)?;
    Ok("reconciled")
}

async fn reconcile(
    session: &Session,
    kinds: &Kinds,
    target: Target,
    wanted: &Value,
    arguments: &ReconcileArguments,
) -> Result<Value> {
    let is_dry = arguments.dry_run == DryRun::Server;
    let found = session.find(target.clone()).await?;
    let object = found.as_ref().map_or_else(|| wanted.clone(), |found| merged(found, wanted, arguments));
    if arguments.dry_run == DryRun::Client {
        return Ok(object);
    }
    let Some(found) = found else {
        if !is_dry && !target.namespace.is_empty() {
            ensure_namespace(session, kinds, &target.namespace).await?;
        }
        return session.create(target, &object, is_dry).await;
    };
    if found["roleRef"].is_null() || is_same_role(&found["roleRef"], &wanted["roleRef"]) {
        return session.update(target, &object, is_dry).await;
    }
    // `roleRef` is immutable, so the binding must be recreated.
    if is_dry {
        return Ok(wanted.clone());
    }
    session.delete(target.clone(), &json!({})).await?;
    session
        .create(target, wanted, false)
        .await
        .context("recreate the binding, which was deleted because its roleRef changed")
}

async fn ensure_namespace(session: &Session, kinds: &Kinds, name: &str) -> Result<()> {
    let target = session.target(kinds.find("namespaces")?, None, name);
    // Without permission to get namespaces, the following create reveals whether it exists.
    if let Ok(None) = session.find(target.clone()).await {
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
        session.create(target, &namespace, false).await.with_context(|| format!("create namespace {name}"))?;
    }
    Ok(())
}

fn is_same_role(left: &Value, right: &Value) -> bool {
    ["kind", "name"].iter().all(|field| left[*field] == right[*field])
}

/// Merges the manifest into the live object.
fn merged(found: &Value, wanted: &Value, arguments: &ReconcileArguments) -> Value {
    let mut object = found.clone();
    for field in ["labels", "annotations"] {
        let more = wanted["metadata"][field].as_object().cloned().unwrap_or_default();
        let mut merged: Map<_, _> = found["metadata"][field].as_object().cloned().unwrap_or_default();
        merged.extend(more);
        if !merged.is_empty() {
            object["metadata"][field] = Value::Object(merged);
        }
    }
    if !wanted["aggregationRule"].is_null() {
        object["aggregationRule"] = wanted["aggregationRule"].clone();
    }
    let list = |field: &str| wanted[field].as_array().cloned().unwrap_or_default();
    if found["roleRef"].is_null() {
        let mut merged = found["rules"].as_array().cloned().unwrap_or_default();
        let missing: Vec<Value> = list("rules").into_iter().filter(|rule| !rules::covers(&merged, rule)).collect();
        merged.extend(missing);
        object["rules"] = if arguments.remove_extra_permissions { json!(list("rules")) } else { json!(merged) };
    } else {
        let known = if arguments.remove_extra_subjects { &Value::Null } else { &found["subjects"] };
        object["subjects"] = merge_subjects(known, &list("subjects"));
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Files, PrintOptions};

    fn arguments(removes: bool) -> ReconcileArguments {
        ReconcileArguments {
            files: Files::default(),
            remove_extra_permissions: removes,
            remove_extra_subjects: removes,
            dry_run: DryRun::None,
            printing: PrintOptions::default(),
        }
    }

    fn rule(verbs: &[&str], resource: &str) -> Value {
        json!({"verbs": verbs, "apiGroups": [""], "resources": [resource]})
    }

    #[test]
    fn reconcile_adds_missing_rules_to_a_role() {
        let found =
            json!({"metadata": {"labels": {"a": "b"}}, "rules": [rule(&["*"], "pods"), rule(&["get"], "nodes")]});
        let wanted = json!({"metadata": {"labels": {"c": "d"}}, "rules": [rule(&["get", "list"], "pods"), rule(&["list"], "nodes")]});
        let result = merged(&found, &wanted, &arguments(false));
        assert_eq!(result["rules"], json!([rule(&["*"], "pods"), rule(&["get"], "nodes"), rule(&["list"], "nodes")]));
        assert_eq!(result["metadata"]["labels"], json!({"a": "b", "c": "d"}));
        assert_eq!(merged(&found, &wanted, &arguments(true))["rules"], wanted["rules"]);
    }

    #[test]
    fn reconcile_adds_missing_subjects_to_a_binding() {
        let subject = |name: &str| json!({"kind": "User", "name": name});
        let binding = |names: &[&str]| {
            let subjects: Vec<Value> = names.iter().map(|name| subject(name)).collect();
            json!({"metadata": {}, "roleRef": {"kind": "Role", "name": "r"}, "subjects": subjects})
        };
        let subjects = |removes| {
            merged(&binding(&["jane", "joe"]), &binding(&["joe", "jim"]), &arguments(removes))["subjects"].take()
        };
        assert_eq!(subjects(false), binding(&["jane", "joe", "jim"])["subjects"]);
        assert_eq!(subjects(true), binding(&["joe", "jim"])["subjects"]);
    }
}
