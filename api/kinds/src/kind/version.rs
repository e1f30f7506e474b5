//! Objects that are served in more than one version or group.
//!
//! They are stored once, in the form of one row. The other row converts to that form on write and from it on read, so
//! every object is visible through both.

use serde_json::Value;

use super::Kind;

/// How the objects of one row are stored in the form of another.
pub struct StoredAs {
    /// The row of the storage version.
    pub kind: &'static Kind,
    /// Converts from the stored form to the served form.
    pub read: fn(&mut Value),
    /// Converts from the served form to the stored form.
    pub write: fn(&mut Value),
}

impl Kind {
    /// Returns the row of the storage version, which is usually this one.
    pub fn stored(&self) -> &Kind {
        self.kept_as.map_or(self, |storage| storage.kind)
    }

    /// Converts a stored object to this kind. For custom resources, also applies this version's own defaults.
    pub fn read_stored(&self, object: &mut Value) {
        if let Some(storage) = self.kept_as {
            (storage.read)(object);
            set_type_meta(object, self);
            if self.custom.is_some() {
                self.strategy.default(object);
            }
        }
    }

    /// Converts an object of this kind to its stored form.
    pub fn write_stored(&self, object: &mut Value) {
        if let Some(storage) = self.kept_as {
            (storage.write)(object);
            set_type_meta(object, storage.kind);
        }
    }
}

fn set_type_meta(object: &mut Value, kind: &Kind) {
    if let Some(map) = object.as_object_mut() {
        map.insert("apiVersion".into(), kind.api_version().into());
        map.insert("kind".into(), kind.kind.into());
    }
}
