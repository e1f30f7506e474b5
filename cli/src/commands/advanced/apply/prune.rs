//! Implements `--prune`: finds objects that were applied earlier and are no longer in the manifests.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use xebec_proto::v1::{Kind, Representation, Target};

use crate::args::{Filter, Pruning};
use crate::client::{Kinds, ListQuery, Session};
use crate::commands::files;
use crate::commands::selection::{SelectedObject, labelled};
use crate::manifest::Manifest;
use crate::{merge, print};

/// The default allowlist, as in kubectl.
const DEFAULT_PRUNE_KINDS: [&str; 16] = [
    "core/v1/ConfigMap",
    "core/v1/Endpoints",
    "core/v1/Namespace",
    "core/v1/PersistentVolumeClaim",
    "core/v1/PersistentVolume",
    "core/v1/Pod",
    "core/v1/ReplicationController",
    "core/v1/Secret",
    "core/v1/Service",
    "batch/v1/Job",
    "batch/v1/CronJob",
    "networking.k8s.io/v1/Ingress",
    "apps/v1/DaemonSet",
    "apps/v1/Deployment",
    "apps/v1/ReplicaSet",
    "apps/v1/StatefulSet",
];

/// Where to search for objects to prune.
pub(in crate::commands) struct PruneScope<'a> {
    pub(in crate::commands) session: &'a Session,
    pub(in crate::commands) kinds: &'a Kinds,
    /// A namespace was given explicitly, so cluster-scoped kinds are excluded.
    pub(in crate::commands) has_explicit_namespace: bool,
}

/// Requires `-l` or `--all`, so that everything ever applied is not deleted by accident.
pub(super) fn check(pruning: &Pruning, all: bool) -> Result<()> {
    let has_selection = all || pruning.selector.as_ref().is_some_and(|labels| !labels.trim().is_empty());
    ensure!(!pruning.prune || has_selection, "--prune requires a selector: choose objects with -l, or pass --all");
    Ok(())
}

/// Returns the objects to prune, searching the namespaces of the manifests that match the selector. An object in the
/// manifests is never pruned, whatever its labels there. `manager` is the applying field manager.
pub(in crate::commands) async fn find_prunable(
    scope: &PruneScope<'_>,
    manifests: &[Manifest],
    pruning: &Pruning,
    manager: &str,
) -> Result<Vec<(SelectedObject, Value)>> {
    let is_selected = labelled(pruning.selector.as_deref())?;
    let address = |manifest| files::address(scope.session, scope.kinds, manifest).map(|(_, target)| target);
    let in_manifests = manifests.iter().map(address).collect::<Result<Vec<_>>>()?;
    let selected = manifests.iter().zip(&in_manifests).filter(|(manifest, _)| is_selected(manifest));
    let namespaces = selected.map(|(_, target)| target.namespace.as_str());
    let namespaces: BTreeSet<&str> = namespaces.filter(|namespace| !namespace.is_empty()).collect();
    let filter = Filter { selector: pruning.selector.clone(), ..Filter::default() };
    let mut prunable = Vec::new();
    for kind in kinds_to_search(scope, &pruning.prune_allowlist)? {
        let searched = if kind.namespaced { namespaces.iter().copied().collect() } else { vec![""] };
        for namespace in searched {
            let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
            let found = scope.session.in_namespace(namespace).list(&listed).await;
            let found = found.with_context(|| format!("list {}", kind.plural))?.items;
            let target = |object: &Value| scope.session.target(kind, Some(namespace), print::name(object));
            let applied = found.into_iter().filter(|object| is_applied(object, manager));
            let applied = applied.map(|object| (selected_object(kind, target(&object)), object));
            prunable.extend(applied.filter(|(candidate, _)| {
                !in_manifests.iter().any(|in_manifests| is_same(in_manifests, &candidate.target))
            }));
        }
    }
    Ok(prunable)
}

fn selected_object(kind: &Kind, target: Target) -> SelectedObject {
    SelectedObject { name: print::qualified_name(kind, &target.name), target }
}

fn kinds_to_search<'a>(scope: &PruneScope<'a>, allowlist: &[String]) -> Result<Vec<&'a Kind>> {
    if allowlist.is_empty() {
        let known = DEFAULT_PRUNE_KINDS.iter().filter_map(|name| find(scope.kinds, name).ok());
        return Ok(known.filter(|kind| kind.namespaced || !scope.has_explicit_namespace).collect());
    }
    allowlist.iter().map(|name| find(scope.kinds, name)).collect()
}

/// Resolves an allowlist entry such as `core/v1/ConfigMap`.
fn find<'a>(kinds: &'a Kinds, name: &str) -> Result<&'a Kind> {
    let parts: Vec<&str> = name.split('/').collect();
    let [group, version, kind] = parts.as_slice() else {
        bail!("invalid GroupVersionKind format: {name}, please follow <group/version/kind>");
    };
    let api_version = if matches!(*group, "core" | "") { (*version).to_owned() } else { format!("{group}/{version}") };
    Ok(kinds.find_manifest(&api_version, kind)?)
}

/// Whether the object was applied: client-side by anyone, or server-side by `manager`.
fn is_applied(object: &Value, manager: &str) -> bool {
    let mut entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    let is_ours = |entry: &Value| entry["operation"] == "Apply" && entry["manager"] == manager;
    !merge::last_applied(object).is_null() || entries.any(is_ours)
}

/// Whether two targets are the same object, ignoring the API version.
fn is_same(left: &Target, right: &Target) -> bool {
    (&left.group, &left.resource, &left.namespace, &left.name)
        == (&right.group, &right.resource, &right.namespace, &right.name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prune_requires_all_or_a_selector() {
        let pruning = |selector: Option<&str>| Pruning {
            prune: true,
            selector: selector.map(str::to_owned),
            prune_allowlist: Vec::new(),
        };
        assert!(check(&pruning(None), false).is_err() && check(&pruning(Some(" ")), false).is_err());
        assert!(check(&pruning(None), true).is_ok() && check(&pruning(Some("app=web")), false).is_ok());
        assert!(check(&Pruning { prune: false, ..pruning(None) }, false).is_ok());
    }

    #[test]
    fn objects_that_were_not_applied_are_not_pruned() {
        let managed = |manager: &str, operation: &str| json!({"metadata": {"managedFields": [{"manager": manager, "operation": operation}]}});
        let annotated = json!({"metadata": {"annotations": {merge::LAST_APPLIED: "{\"kind\": \"Pod\"}"}}});
        assert!(is_applied(&managed("xebec", "Apply"), "xebec") && is_applied(&annotated, "xebec"));
        assert!(!is_applied(&managed("xebec", "Update"), "xebec") && !is_applied(&managed("other", "Apply"), "xebec"));
    }

    #[test]
    fn object_is_the_same_in_every_version() {
        let target = |version: &str, name: &str| Target {
            group: "apps".to_owned(),
            version: version.to_owned(),
            resource: "deployments".to_owned(),
            name: name.to_owned(),
            ..Target::default()
        };
        assert!(is_same(&target("v1", "web"), &target("v1beta1", "web")));
        assert!(!is_same(&target("v1", "web"), &target("v1", "db")));
    }

    #[test]
    fn kinds_are_named_with_group_and_version() {
        let known = |group: &str, kind: &str| Kind {
            group: group.to_owned(),
            version: "v1".to_owned(),
            kind: kind.to_owned(),
            ..Kind::default()
        };
        let kinds = Kinds::from(vec![known("", "ConfigMap"), known("apps", "Deployment")]);
        for (name, is_known) in [("core/v1/ConfigMap", true), ("apps/v1/Deployment", true), ("ConfigMap", false)] {
            assert_eq!(find(&kinds, name).is_ok(), is_known, "{name}");
        }
    }
}
