//! Objects that exist but are missing from the cluster state.
//!
//! A corrupt object, or a Secret whose encryption key this master lacks, is in the store but not in the watch cache. A
//! controller must check here before it deletes something because another object is missing.

use super::ClusterState;
use crate::resource::ObjectRef;

impl ClusterState {
    /// Whether the store holds an object of this name that cannot be decoded.
    pub(crate) fn is_undecodable(&self, object: &ObjectRef) -> bool {
        let name = [object.resource.group, object.resource.plural, &*object.namespace, &*object.name];
        !self.undecodable.is_empty() && self.undecodable.contains(&name.map(str::to_owned))
    }

    /// Whether the object is known not to exist.
    pub(crate) fn is_absent(&self, object: &ObjectRef) -> bool {
        self.get(object).is_none() && !self.is_undecodable(object)
    }
}
