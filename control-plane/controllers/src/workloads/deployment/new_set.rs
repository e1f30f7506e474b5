//! Creates the ReplicaSet for a new pod template.

use serde_json::{Value, json};

use super::revision;
use super::rollout::{HASH_LABEL, REVISION_ANNOTATION, Rollout};
use crate::action::Action;
use crate::resource::Resource;
use crate::state::owners::owner_reference;
use crate::workloads::template;

/// Creates the ReplicaSet for the current template. Its name is derived from the template hash. If the name is taken,
/// increments the Deployment's `collisionCount` instead, which changes the next hash.
pub(super) fn create(rollout: &Rollout<'_>, replicas: i64) -> Vec<Action> {
    let collisions = rollout.status.get("collisionCount").and_then(Value::as_i64).unwrap_or(0);
    let hash = template::hash(&rollout.spec.template, collisions);
    let name = format!("{}-{hash}", rollout.entry.reference.name);
    if rollout.state.get(&rollout.entry.reference.sibling(Resource::REPLICA_SETS, &name)).is_some() {
        let patch = json!({"status": {"collisionCount": collisions + 1}});
        return vec![Action::Patch { target: rollout.entry.exact_target(), status: true, patch }];
    }
    let replica_set = replica_set(rollout, &name, &hash, replicas);
    let namespace = rollout.namespace().to_owned();
    let create = Action::Create { resource: Resource::REPLICA_SETS, namespace, object: replica_set };
    vec![if replicas > 0 { create.with_event(rollout.scaled_event(&name, 0, replicas)) } else { create }]
}

/// Copies a changed `minReadySeconds` to the current ReplicaSet. The field is not part of the template, and the
/// ReplicaSet's availability paces the rollout.
pub(super) fn sync_min_ready_seconds(rollout: &Rollout<'_>) -> Vec<Action> {
    let desired = rollout.spec.min_ready_seconds;
    let outdated = rollout.new.iter().filter(|new| new.min_ready_seconds != desired);
    let patch = || json!({"spec": {"minReadySeconds": desired}});
    outdated.map(|new| Action::Patch { target: new.entry.exact_target(), status: false, patch: patch() }).collect()
}

fn replica_set(rollout: &Rollout<'_>, name: &str, hash: &str, replicas: i64) -> Value {
    let mut template = rollout.spec.template.clone();
    let mut selector = rollout.spec.selector.clone();
    insert_hash_label(&mut template, &["metadata", "labels"], hash);
    insert_hash_label(&mut selector, &["matchLabels"], hash);
    let mut annotations = revision::inherited(rollout);
    annotations.insert(REVISION_ANNOTATION.into(), revision::next(rollout).to_string());
    annotations.extend(rollout.scale_annotations().into_iter().map(|(key, value)| (key.to_owned(), value)));
    json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {
            "name": name, "namespace": rollout.namespace(), "labels": template["metadata"]["labels"],
            "annotations": annotations, "ownerReferences": [owner_reference(rollout.entry)],
        },
        "spec": {
            "replicas": replicas, "minReadySeconds": rollout.spec.min_ready_seconds,
            "selector": selector, "template": template,
        },
    })
}

/// Sets the hash label in the map at `path`, creating missing parent objects.
fn insert_hash_label(value: &mut Value, path: &[&str], hash: &str) {
    let mut current = value;
    for field in path {
        if !current[*field].is_object() {
            current[*field] = json!({});
        }
        current = &mut current[*field];
    }
    current[HASH_LABEL] = json!(hash);
}
