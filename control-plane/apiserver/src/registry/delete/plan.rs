//! Decides how a delete changes an object: a pure function of the object, the options and the time.
//!
//! An object with finalizers or a grace period is only marked. It is removed when its last finalizer is removed, or
//! when a delete with a grace period of zero confirms that the pod has stopped. A grace period can be shortened but
//! never extended.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_kinds::kinds::{CUSTOM_RESOURCE_DEFINITION, NAMESPACE};
use xebec_kinds::{Kind, custom};
use xebec_model::{Object, Status, value};

use crate::cache::Stored;
use crate::environment::rfc3339;
use crate::registry::guaranteed_update::UpdateAction;
use crate::request::{DeleteOptions, Propagation};

const FOREGROUND: &str = "foregroundDeletion";
const ORPHAN: &str = "orphan";
const GRACE_SECONDS: &str = "deletionGracePeriodSeconds";

/// Decides whether `stored` is marked, removed or left unchanged.
pub(crate) fn plan(
    kind: &Kind,
    stored: &Stored,
    options: &DeleteOptions,
    now: Timestamp,
) -> Result<UpdateAction, Status> {
    let mut object = stored.object.to_value();
    let propagation = options.propagation.or_else(|| default_propagation(kind, &object));
    set_propagation(&mut object, propagation);
    let grace = grace(kind, &object, options);
    mark(&mut object, grace, now);
    if *kind == CUSTOM_RESOURCE_DEFINITION && stored.object.meta().deletion_timestamp.is_none() {
        hold_for_cleanup(&mut object, now);
    }
    if *kind == NAMESPACE {
        object["status"]["phase"] = json!("Terminating");
        value::child(&mut object, "metadata").and_then(Value::as_object_mut).map(|m| m.remove(GRACE_SECONDS));
    }
    let object = Object::from_value(object)?;
    if is_complete(kind, &object) {
        // An object of a kind without graceful deletion is returned without a deletion timestamp.
        let is_graceful = kind.grace_seconds(&object.to_value()).is_some();
        return Ok(UpdateAction::Remove(if is_graceful { object } else { stored.object.clone() }));
    }
    Ok(if object == stored.object { UpdateAction::Keep } else { UpdateAction::Put(object) })
}

/// Adds the finalizer that holds a CRD until its objects are deleted.
fn hold_for_cleanup(definition: &mut Value, now: Timestamp) {
    let mut finalizers = value::list(definition, "/metadata/finalizers").to_vec();
    if !finalizers.iter().any(|name| name == xebec_model::kinds::CLEANUP_FINALIZER) {
        finalizers.push(json!(xebec_model::kinds::CLEANUP_FINALIZER));
    }
    definition["metadata"]["finalizers"] = json!(finalizers);
    custom::terminate(definition, &rfc3339(now));
}

/// Whether a marked object has no finalizers and no grace period left.
pub(crate) fn is_complete(kind: &Kind, object: &Object) -> bool {
    let meta = object.meta();
    meta.deletion_timestamp.is_some()
        && meta.deletion_grace_period_seconds.unwrap_or_default() == 0
        && meta.finalizers.is_empty()
        && !has_spec_finalizers(kind, object)
}

/// Namespaces have a second list of finalizers, for the controllers that must empty them.
fn has_spec_finalizers(kind: &Kind, object: &Object) -> bool {
    *kind == NAMESPACE && !value::list(&object.to_value(), "/spec/finalizers").is_empty()
}

/// Returns the grace period in seconds, or 0 for none.
fn grace(kind: &Kind, object: &Value, options: &DeleteOptions) -> i64 {
    let Some(default) = kind.grace_seconds(object) else { return 0 };
    let requested = match options.grace_period_seconds {
        _ if kind.has_ended(object) => 0,
        // As in Kubernetes, a negative period means the shortest nonzero one.
        Some(seconds) if seconds < 0 => 1,
        Some(seconds) => seconds,
        None => default,
    };
    let current = value::text(object, "/metadata/deletionTimestamp")
        .and(value::number(object, "/metadata/deletionGracePeriodSeconds"));
    current.map_or(requested, |current| requested.min(current))
}

/// Sets the deletion timestamp, unless it is already set with the same grace period.
fn mark(object: &mut Value, grace: i64, now: Timestamp) {
    let marked = value::text(object, "/metadata/deletionTimestamp").is_some();
    if marked && value::number(object, "/metadata/deletionGracePeriodSeconds").unwrap_or_default() == grace {
        return;
    }
    let seconds = Duration::from_secs(grace.unsigned_abs());
    let deadline = now.checked_add(seconds).unwrap_or(Timestamp::MAX);
    let generation = value::number(object, "/metadata/generation");
    let metadata = &mut object["metadata"];
    metadata["deletionTimestamp"] = json!(rfc3339(deadline));
    metadata[GRACE_SECONDS] = json!(grace);
    if let Some(generation) = generation.filter(|generation| *generation > 0 && !marked) {
        metadata["generation"] = json!(generation + 1);
    }
}

/// Returns `Orphan` for kinds that orphan their dependents by default, unless a finalizer already sets the policy.
fn default_propagation(kind: &Kind, object: &Value) -> Option<Propagation> {
    let is_policy = |name: &Value| name == FOREGROUND || name == ORPHAN;
    let has_policy = value::list(object, "/metadata/finalizers").iter().any(is_policy);
    (kind.orphans && !has_policy).then_some(Propagation::Orphan)
}

/// Sets the finalizer that selects how the garbage collector handles dependents. If no policy is given, the finalizers
/// are unchanged.
fn set_propagation(object: &mut Value, propagation: Option<Propagation>) {
    let Some(propagation) = propagation else { return };
    let requested = match propagation {
        Propagation::Background => None,
        Propagation::Foreground => Some(FOREGROUND),
        Propagation::Orphan => Some(ORPHAN),
    };
    let listed = value::list(object, "/metadata/finalizers").iter().filter_map(Value::as_str);
    let mut finalizers: Vec<String> =
        listed.filter(|name| *name != FOREGROUND && *name != ORPHAN).map(str::to_owned).collect();
    finalizers.extend(requested.map(str::to_owned));
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        if finalizers.is_empty() {
            metadata.remove("finalizers");
        } else {
            metadata.insert("finalizers".into(), json!(finalizers));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: &str = "2030-01-01T00:00:00Z";

    fn decide(plural: &str, mut object: Value, options: &DeleteOptions) -> UpdateAction {
        let kind = xebec_kinds::find("", "v1", plural).unwrap();
        object["metadata"]["name"] = json!("x");
        let stored = Stored { object: Object::from_value(object).unwrap(), revision: 1 };
        plan(kind, &stored, options, NOW.parse().unwrap()).unwrap()
    }

    fn put(step: &UpdateAction) -> Value {
        match step {
            UpdateAction::Put(object) => object.to_value()["metadata"].clone(),
            other => panic!("expected a marked object, got {other:?}"),
        }
    }

    fn grace(seconds: i64) -> DeleteOptions {
        DeleteOptions { grace_period_seconds: Some(seconds), ..DeleteOptions::default() }
    }

    #[test]
    fn plain_object_is_removed_immediately() {
        assert!(matches!(decide("configmaps", json!({}), &DeleteOptions::default()), UpdateAction::Remove(_)));
    }

    #[test]
    fn only_bound_pods_get_a_grace_period() {
        let bound = json!({"spec": {"nodeName": "n1", "terminationGracePeriodSeconds": 30}});
        let marked = put(&decide("pods", bound.clone(), &DeleteOptions::default()));
        assert_eq!(marked["deletionTimestamp"], "2030-01-01T00:00:30Z");
        assert_eq!(marked["deletionGracePeriodSeconds"], 30);
        assert!(matches!(decide("pods", bound, &grace(0)), UpdateAction::Remove(_)));
        let unbound = json!({"spec": {"terminationGracePeriodSeconds": 30}});
        assert!(matches!(decide("pods", unbound.clone(), &DeleteOptions::default()), UpdateAction::Remove(_)));
        assert!(
            matches!(decide("pods", unbound, &grace(1)), UpdateAction::Remove(_)),
            "an unbound pod has no node to stop it"
        );
    }

    #[test]
    fn a_grace_period_is_shortened_but_not_extended() {
        let terminating = json!({
            "metadata": {"deletionTimestamp": "2030-01-01T00:00:05Z", "deletionGracePeriodSeconds": 10},
            "spec": {"nodeName": "n1", "terminationGracePeriodSeconds": 30},
        });
        assert_eq!(decide("pods", terminating.clone(), &grace(60)), UpdateAction::Keep);
        assert_eq!(put(&decide("pods", terminating, &grace(2)))["deletionTimestamp"], "2030-01-01T00:00:02Z");
    }

    #[test]
    fn finalizers_hold_an_object_back() {
        let held = json!({"metadata": {"finalizers": ["a/b"]}});
        assert_eq!(put(&decide("configmaps", held, &DeleteOptions::default()))["deletionTimestamp"], NOW);
    }

    #[test]
    fn propagation_is_a_finalizer() {
        let options = |propagation| DeleteOptions { propagation: Some(propagation), ..DeleteOptions::default() };
        let foreground = decide("configmaps", json!({}), &options(Propagation::Foreground));
        assert_eq!(put(&foreground)["finalizers"], json!(["foregroundDeletion"]));
        let orphan = json!({"metadata": {"finalizers": ["foregroundDeletion"]}});
        assert_eq!(
            put(&decide("configmaps", orphan.clone(), &options(Propagation::Orphan)))["finalizers"],
            json!(["orphan"])
        );
        assert!(matches!(decide("configmaps", orphan, &options(Propagation::Background)), UpdateAction::Remove(_)));
    }

    #[test]
    fn namespace_deletion_waits_until_it_is_empty() {
        let step = decide("namespaces", json!({"spec": {"finalizers": ["kubernetes"]}}), &DeleteOptions::default());
        match step {
            UpdateAction::Put(object) => assert_eq!(object.to_value()["status"]["phase"], "Terminating"),
            other => panic!("expected a terminating namespace, got {other:?}"),
        }
        assert!(matches!(decide("namespaces", json!({}), &DeleteOptions::default()), UpdateAction::Remove(_)));
    }
}
