//! Parses a `KubeSchedulerConfiguration`, for users migrating from Kubernetes.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_model::FieldPath;
use xebec_model::encoding::decode;
use xebec_model::pod::{DEFAULT_SCHEDULER, PodValidator};

use super::config_value::{ConfigValue, Warnings};
use super::{Profile, arguments, plugins};

const API_VERSION: &str = "kubescheduler.config.k8s.io/v1";
const KIND: &str = "KubeSchedulerConfiguration";

/// Adds the profiles of a configuration.
pub(super) fn read(
    text: &str,
    path: FieldPath,
    warnings: &Warnings,
    validator: &dyn PodValidator,
    profiles: &mut BTreeMap<String, Arc<Profile>>,
) {
    let document = match decode::json_or_yaml(text.as_bytes()) {
        Ok(document) => document,
        Err(error) => return warnings.borrow_mut().push(format!("{path}: {}", error.message)),
    };
    let document = ConfigValue::new(&document, path, warnings, validator);
    if [document.text("apiVersion"), document.text("kind")] != [Some(API_VERSION), Some(KIND)] {
        return document.warn(format_args!("must be a {KIND} of {API_VERSION}; the configuration is ignored"));
    }
    document.allow_fields(&["profiles"]);
    for part in document.list("profiles") {
        let has_name = part.field("schedulerName").is_some();
        // Skip a profile with an invalid name. Treating it as unnamed would apply it to all pods that use the default
        // scheduler.
        let name = if has_name { part.text("schedulerName") } else { Some(DEFAULT_SCHEDULER) };
        let Some(name) = name else { continue };
        if profiles.insert(name.to_owned(), Arc::new(profile(&part))).is_some() {
            part.warn(format_args!("{name} is defined more than once; this definition is used"));
        }
    }
}

fn profile(part: &ConfigValue<'_>) -> Profile {
    part.allow_fields(&["schedulerName", "plugins", "pluginConfig"]);
    let mut profile = Profile::default();
    plugins::read(part, &mut profile);
    arguments::read(part, &mut profile);
    profile
}
