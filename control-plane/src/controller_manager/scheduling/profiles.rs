//! The scheduler profiles: the scheduler names that this scheduler serves, and the configuration of each. Users can
//! change them at any time.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_controllers::{ObjectRef, Resource};
use xebec_kinds::ApiPodValidator;
use xebec_model::Object;
use xebec_model::pod::PodInfo;
use xebec_scheduler::profiles::{NAME, NAMESPACE, Profile, for_pod, read};

#[derive(Default)]
pub(super) struct Profiles {
    by_name: BTreeMap<String, Arc<Profile>>,
}

impl Profiles {
    /// Whether this is the ConfigMap that holds the profiles.
    pub(super) fn is_config_map(object: &ObjectRef) -> bool {
        (object.resource, &*object.namespace, &*object.name) == (Resource::CONFIG_MAPS, NAMESPACE, NAME)
    }

    /// The pod's profile, or `None` if it belongs to another scheduler.
    pub(super) fn of(&self, pod: &PodInfo) -> Option<&Arc<Profile>> {
        for_pod(&self.by_name, pod)
    }

    /// Updates the profiles from their ConfigMap and returns whether they changed.
    pub(super) fn update(&mut self, current: Option<&Object>) -> bool {
        let by_name = current.map(|current| read(&current.to_value(), &ApiPodValidator)).unwrap_or_default();
        let has_changed = by_name != self.by_name;
        self.by_name = by_name;
        has_changed
    }
}
