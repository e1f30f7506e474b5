//! What a row takes from its descriptor: names, identity and order.
//!
//! The methods are forwarded although a [`Kind`] dereferences to its descriptor, so that paths such as
//! `Kind::api_version` can be passed as functions.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use k8s_openapi::api::core::v1::ObjectReference;
use xebec_model::kinds::{KindDescriptor, Subresource};

use super::Kind;

impl Kind {
    /// See [`KindDescriptor::api_version()`].
    pub fn api_version(&self) -> String {
        self.descriptor.api_version()
    }

    /// See [`KindDescriptor::resource()`].
    pub fn resource(&self) -> String {
        self.descriptor.resource()
    }

    /// See [`KindDescriptor::list_kind()`].
    pub fn list_kind(&self) -> String {
        self.descriptor.list_kind()
    }

    /// See [`KindDescriptor::is_namespaced()`].
    pub fn is_namespaced(&self) -> bool {
        self.descriptor.is_namespaced()
    }

    /// See [`KindDescriptor::is_stored()`].
    pub fn is_stored(&self) -> bool {
        self.descriptor.is_stored()
    }

    /// See [`KindDescriptor::is_storage_version()`].
    pub fn is_storage_version(&self) -> bool {
        self.descriptor.is_storage_version()
    }

    /// See [`KindDescriptor::allows()`].
    pub fn allows(&self, verb: &str) -> bool {
        self.descriptor.allows(verb)
    }

    /// See [`KindDescriptor::has()`].
    pub fn has(&self, subresource: Subresource) -> bool {
        self.descriptor.has(subresource)
    }

    /// See [`KindDescriptor::is_referenced_by()`].
    pub fn is_referenced_by(&self, reference: &ObjectReference) -> bool {
        self.descriptor.is_referenced_by(reference)
    }
}

impl Deref for Kind {
    type Target = KindDescriptor;

    fn deref(&self) -> &KindDescriptor {
        self.descriptor
    }
}

impl AsRef<KindDescriptor> for Kind {
    fn as_ref(&self) -> &KindDescriptor {
        self.descriptor
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.descriptor, f)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.descriptor, f)
    }
}

impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        self.descriptor == other.descriptor
    }
}

impl Eq for Kind {}

impl PartialOrd for Kind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Kind {
    fn cmp(&self, other: &Self) -> Ordering {
        self.descriptor.cmp(other.descriptor)
    }
}

impl Hash for Kind {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.descriptor.hash(state);
    }
}
