//! The ConfigMap that defines scheduler profiles at runtime. Each profile has a scheduler name, and is given as either
//! a scoring strategy or part of a kube-scheduler configuration.

mod arguments;
mod config_value;
mod document;
mod plugins;
mod profile;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use config_value::Warnings;
pub use profile::{Plugin, Profile, ScoringStrategy, Weights};
use serde_json::Value;
use xebec_model::FieldPath;
use xebec_model::kinds::KindDescriptor;
use xebec_model::pod::{DEFAULT_SCHEDULER, PodInfo, PodValidator};
use xebec_model::value::{entries, text};

/// The namespace of the ConfigMap.
pub const NAMESPACE: &str = "kube-system";
/// The name of the ConfigMap.
pub const NAME: &str = "xebec-scheduler";
/// The key of the kube-scheduler configuration. All other keys are scheduler names.
const CONFIG_KEY: &str = "config.yaml";

/// Returns the profiles by scheduler name. Invalid settings are treated as unset.
pub fn read(config_map: &Value, validator: &dyn PodValidator) -> BTreeMap<String, Arc<Profile>> {
    parse(config_map, validator).0
}

/// Returns the profile for a pod, or `None` if another scheduler is responsible for it.
pub fn for_pod<'a>(profiles: &'a BTreeMap<String, Arc<Profile>>, pod: &PodInfo) -> Option<&'a Arc<Profile>> {
    match pod.other_scheduler.as_deref() {
        None => Some(profiles.get(DEFAULT_SCHEDULER).unwrap_or(Profile::standard())),
        Some(name) => profiles.get(name),
    }
}

/// Whether the object is the scheduler's ConfigMap.
pub fn is_config_map(kind: &KindDescriptor, object: &Value) -> bool {
    kind.group.is_empty()
        && kind.plural == "configmaps"
        && text(object, "/metadata/namespace") == Some(NAMESPACE)
        && text(object, "/metadata/name") == Some(NAME)
}

/// Returns warnings about invalid or ignored settings, if the object is the scheduler's ConfigMap.
pub fn config_warnings(kind: &KindDescriptor, object: &Value, validator: &dyn PodValidator) -> Vec<String> {
    if is_config_map(kind, object) { parse(object, validator).1 } else { Vec::new() }
}

fn parse(config_map: &Value, validator: &dyn PodValidator) -> (BTreeMap<String, Arc<Profile>>, Vec<String>) {
    let (mut profiles, warnings) = (BTreeMap::new(), Warnings::default());
    for (name, strategy) in entries(config_map, "/data").filter(|(name, _)| *name != CONFIG_KEY) {
        let profile = strategy.as_str().and_then(Profile::from_strategy_name);
        if profile.is_none() {
            warnings
                .borrow_mut()
                .push(format!("data.{name}: must be LeastAllocated or MostAllocated; using LeastAllocated"));
        }
        profiles.insert(name.clone(), Arc::new(profile.unwrap_or_default()));
    }
    if let Some(document) = text(config_map, &format!("/data/{CONFIG_KEY}")) {
        document::read(document, FieldPath::new("data").key(CONFIG_KEY), &warnings, validator, &mut profiles);
    }
    (profiles, warnings.into_inner())
}
