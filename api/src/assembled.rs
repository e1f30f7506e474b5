//! Functions that combine crates which do not depend on one another, or that convert between their types.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::{ApiPodValidator, Kind, warnings};
use xebec_model::quota;
use xebec_scheduler::profiles::{self, Profile};

/// Returns the scheduler's profiles by scheduler name. Invalid settings are treated as unset.
pub fn read_profiles(config_map: &Value) -> BTreeMap<String, Arc<Profile>> {
    profiles::read(config_map, &ApiPodValidator)
}

/// Returns warnings about invalid or ignored settings, if the object is the scheduler's ConfigMap.
pub fn profile_warnings(kind: &Kind, object: &Value) -> Vec<String> {
    profiles::config_warnings(kind, object, &ApiPodValidator)
}

/// Returns all API warnings for an object about to be stored.
pub fn warnings_for_object(kind: &Kind, object: &Value, old: Option<&Value>) -> Vec<String> {
    warnings::for_object_with(kind, object, old, |object| profile_warnings(kind, object))
}

/// Computes the status of a new or changed quota from all the objects that it may count.
pub fn count_quota<'a>(quota: &Value, objects: impl Iterator<Item = (&'a Kind, Value)>) -> Value {
    quota::count(quota, objects.map(|(kind, object)| (kind.descriptor, object)))
}
