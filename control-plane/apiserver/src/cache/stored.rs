//! The results that the registry returns: objects together with the revision of their last change.

use bytes::{Bytes, BytesMut};
use xebec_kinds::Kind;
use xebec_model::{Details, Object};

/// An object and its resource version.
#[derive(Clone)]
pub struct Stored {
    /// The object. Its bytes do not include the resource version.
    pub object: Object,
    /// The revision of its last change.
    pub revision: u64,
}

impl Stored {
    /// The canonical JSON. Includes `metadata.resourceVersion` unless the object has not been stored.
    pub fn to_json(&self) -> Bytes {
        if self.revision == 0 { self.object.bytes().clone() } else { self.object.with_revision(self.revision) }
    }

    /// Appends the canonical JSON to `out`.
    pub fn write_json(&self, out: &mut BytesMut) {
        match self.revision {
            0 => out.extend_from_slice(self.object.bytes()),
            revision => self.object.write_with_revision(revision, out),
        }
    }

    /// The object as a JSON value, including `metadata.resourceVersion`.
    pub fn to_value(&self) -> serde_json::Value {
        let mut value = self.object.to_value();
        if let Some(metadata) = value.get_mut("metadata").and_then(|m| m.as_object_mut()) {
            metadata.insert("resourceVersion".into(), self.revision.to_string().into());
        }
        value
    }

    /// Converts the object from its storage version to the version of `kind`. An object that needs a conversion webhook
    /// is returned unchanged.
    #[must_use]
    pub fn converted_to(self, kind: &Kind) -> Stored {
        if kind.kept_as.is_none() || kind.conversion_webhook().is_some() {
            return self;
        }
        let mut value = self.object.to_value();
        kind.read_stored(&mut value);
        let object = Object::from_value(value).expect("a converted object is still a valid object");
        Stored { object, revision: self.revision }
    }

    /// A `Success` Status for this object.
    pub fn success(&self, kind: &Kind) -> serde_json::Value {
        let meta = self.object.meta();
        xebec_model::status::success(&Details {
            name: meta.name.clone(),
            group: kind.group.to_owned(),
            kind: kind.plural.to_owned(),
            uid: meta.uid.clone(),
            ..Details::default()
        })
    }
}

impl std::fmt::Debug for Stored {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let meta = self.object.meta();
        let namespace = meta.namespace.as_deref().unwrap_or("-");
        write!(f, "{} {namespace}/{} @{}", meta.kind, meta.name, self.revision)
    }
}

/// One page of a list. All pages of a list have the same revision.
#[derive(Debug, Clone)]
pub struct Listing<I = Vec<Stored>> {
    /// The objects in key order.
    pub items: I,
    /// The revision of the whole list. A watch that starts here misses nothing.
    pub revision: u64,
    /// Set if there are more pages.
    pub continue_token: Option<String>,
    /// The number of remaining objects. Unknown if selectors are used.
    pub remaining: Option<u64>,
}

/// The result of a delete.
#[derive(Debug, Clone)]
pub enum DeleteOutcome {
    /// The object was removed. Holds its last state.
    Removed(Stored),
    /// The object is marked for deletion, and will be removed after its finalizers and grace period.
    Terminating(Stored),
}

impl DeleteOutcome {
    /// The response body: the object if it is terminating. If it was removed, its last state or a Status, depending on
    /// the kind.
    pub fn response_body(&self, kind: &Kind) -> Bytes {
        match self.shown(kind) {
            Some(stored) => stored.to_json(),
            None => self.stored().success(kind).to_string().into(),
        }
    }

    /// The object, unless the response is a Status.
    pub(crate) fn shown(&self, kind: &Kind) -> Option<&Stored> {
        (kind.shown_deleted || matches!(self, DeleteOutcome::Terminating(_))).then(|| self.stored())
    }

    /// The object's state after the delete.
    pub fn stored(&self) -> &Stored {
        match self {
            DeleteOutcome::Removed(stored) | DeleteOutcome::Terminating(stored) => stored,
        }
    }
}
