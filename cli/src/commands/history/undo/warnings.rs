//! What an undo does not bring back, and what may revert it.

use serde_json::Value;
use xebec_model::value;

pub(super) const NO_VOLUME_DATA: &str = "undo brings back no volume data";

pub(super) fn for_creation(object: &Value) -> Option<String> {
    let warning = match value::text(object, "/kind")? {
        "Job" => "the Job runs again",
        "Node" => "the node's certificate stays revoked; its agent must join again",
        "RoleBinding" | "ClusterRoleBinding" => {
            "role bindings give their access again, also to names that were revoked since"
        }
        _ => return None,
    };
    Some(warning.to_owned())
}

pub(super) fn for_deletion(object: &Value) -> Option<String> {
    let lost = match value::text(object, "/kind")? {
        "Namespace" => "everything in the namespace",
        "Node" => return Some("this revokes the node: its pods are removed, and its agent must join again".to_owned()),
        "CustomResourceDefinition" => "all objects of its kind",
        "PersistentVolumeClaim" | "PersistentVolume" => "the volume, unless it is retained",
        _ => return None,
    };
    Some(format!("this also deletes {lost}; {NO_VOLUME_DATA} that its StorageClass does not keep"))
}

pub(super) fn for_managers(object: &Value) -> Vec<String> {
    let metadata = &object["metadata"];
    let marked = |names: &[&str]| {
        names.iter().find_map(|name| metadata["annotations"][name].as_str().or(metadata["labels"][name].as_str()))
    };
    let has_written =
        |manager: &str| value::list(metadata, "/managedFields").iter().any(|entry| entry["manager"] == manager);
    let helm = marked(&["meta.helm.sh/release-name"])
        .or((marked(&["app.kubernetes.io/managed-by"]) == Some("Helm")).then_some(""));
    let flux = marked(&["kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"]);
    let argo =
        marked(&["argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"]).and_then(|id| id.split(':').next());
    let owner = value::list(metadata, "/ownerReferences").iter().find(|owner| owner["controller"] == true);
    let managers = [
        ("helm", helm, "change the release's values too, or use `helm rollback`"),
        ("Flux", flux, "revert the change in Git too"),
        ("Argo CD", argo.or(has_written("argocd-controller").then_some("")), "revert the change in Git too"),
        ("a master's manifests directory", marked(&["xebec.dev/manifest"]), "change the file too"),
        ("its owner", owner.and_then(|owner| owner["name"].as_str()), "change the owner instead"),
    ];
    let warning = |(manager, name, advice): (&str, Option<&str>, &str)| {
        let name = if name?.is_empty() { String::new() } else { format!(" ({})", name?) };
        Some(format!("{manager}{name} manages this object and may overwrite the undo; {advice}"))
    };
    managers.into_iter().filter_map(warning).collect()
}
