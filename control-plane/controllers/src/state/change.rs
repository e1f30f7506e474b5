//! A change to one object: as it arrives from the change stream, and as the controllers see it.

use xebec_model::Object;

use super::Entry;
use crate::resource::ObjectRef;

/// An object was created, changed or deleted.
#[derive(Clone, Debug)]
pub struct ObjectChange {
    pub object: ObjectRef,
    /// The new state; `None` if the object was deleted.
    pub current: Option<Object>,
    /// The cluster revision of this change.
    pub revision: u64,
}

/// A change, as passed to the controllers' event handlers.
pub struct Transition<'a> {
    pub object: &'a ObjectRef,
    /// `None` if the object was created.
    pub before: Option<&'a Entry>,
    /// `None` if the object was deleted.
    pub after: Option<&'a Entry>,
}

impl Transition<'_> {
    /// Returns the old and the new entry, where they exist.
    pub fn sides(&self) -> impl Iterator<Item = &Entry> {
        [self.before, self.after].into_iter().flatten()
    }

    /// Whether the change affects the object's UID, generation or deletion state, as opposed to the more frequent
    /// status updates.
    pub(crate) fn spec_changed(&self) -> bool {
        let spec_version = |entry: &Entry| (entry.meta().uid.clone(), entry.meta().generation, entry.is_deleting());
        self.before.map(spec_version) != self.after.map(spec_version)
    }
}
