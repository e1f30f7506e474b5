//! DeviceClasses: the selectors that all devices of a request must match, and the configuration for their driver.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::resource::v1 as resource;
use xebec_model::cel::devices::DeviceSelector;
use xebec_model::{Object, ObjectError};

use super::claim::{ClaimRequests, compile};

pub(super) struct CompiledClass {
    pub(super) selectors: Vec<DeviceSelector>,
    pub(super) config: Vec<resource::DeviceClassConfiguration>,
}

/// The DeviceClasses by name, or the error for an invalid one.
#[derive(Default)]
pub(super) struct DeviceClasses(BTreeMap<Arc<str>, Result<CompiledClass, String>>);

impl DeviceClasses {
    /// Adds, updates or, for `None`, removes a class.
    pub(super) fn apply(&mut self, name: &str, current: Option<&Object>) -> Result<(), ObjectError> {
        self.0.remove(name);
        if let Some(object) = current {
            let spec = object.decode::<resource::DeviceClass>()?.spec;
            let selectors = compile(spec.selectors.as_deref()).map_err(|error| format!("class {name}: {error}"));
            let class = selectors.map(|selectors| CompiledClass { selectors, config: spec.config.unwrap_or_default() });
            self.0.insert(name.into(), class);
        }
        Ok(())
    }

    /// Returns the class if it exists and is valid.
    pub(super) fn get(&self, name: &str) -> Option<&CompiledClass> {
        self.0.get(name)?.as_ref().ok()
    }

    /// Checks that all classes that a claim refers to exist and are valid.
    pub(super) fn check(&self, claim_requests: &ClaimRequests) -> Result<(), String> {
        for choice in claim_requests.requests.iter().flatten() {
            match self.0.get(&choice.class) {
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(error.clone()),
                None => return Err(format!("request {}: device class {} does not exist", choice.name, choice.class)),
            }
        }
        Ok(())
    }
}
