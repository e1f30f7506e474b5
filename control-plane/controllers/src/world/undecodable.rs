//! Objects that exist although the world does not show them.
//!
//! A damaged object, or a Secret whose key this master lacks, is in the store but not in the watch cache. A controller that deletes
//! something because another object is gone asks here first.

use super::World;
use crate::resource::ObjectRef;

impl World {
    /// Whether the store holds an object of this name that cannot be decoded.
    pub(crate) fn is_undecodable(&self, object: &ObjectRef) -> bool {
        let name = [object.resource.group, object.resource.plural, &*object.namespace, &*object.name];
        !self.undecodable.is_empty() && self.undecodable.contains(&name.map(str::to_owned))
    }

    /// Whether it is certain that no object has this name.
    pub(crate) fn is_absent(&self, object: &ObjectRef) -> bool {
        self.get(object).is_none() && !self.is_undecodable(object)
    }
}
