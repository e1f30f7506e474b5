//! The cache's representation of an object and of a change.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use xebec_kinds::{FieldSelector, Kind};
use xebec_model::LabelSelector;

use super::Stored;

/// A cached object. Its selectable fields are computed on first use.
#[derive(Debug)]
pub struct CachedObject {
    stored: Stored,
    fields: OnceLock<Box<SelectableFields>>,
}

/// The selectable fields in one version of the kind. Other versions have different fields and are chained in `next`.
#[derive(Debug)]
struct SelectableFields {
    kind: &'static Kind,
    values: BTreeMap<&'static str, String>,
    next: OnceLock<Box<SelectableFields>>,
}

impl CachedObject {
    pub(crate) fn new(stored: Stored) -> CachedObject {
        CachedObject { stored, fields: OnceLock::new() }
    }

    /// The object and its revision.
    pub fn stored(&self) -> &Stored {
        &self.stored
    }

    /// Whether the object matches both selectors.
    pub fn matches(&self, kind: &'static Kind, labels: &LabelSelector, fields: &FieldSelector) -> bool {
        labels.matches(&self.stored.object.meta().labels) && (fields.is_empty() || self.fields_match(kind, fields))
    }

    /// Checks the fields that are already decoded first, because the others require decoding the whole object.
    fn fields_match(&self, kind: &'static Kind, fields: &FieldSelector) -> bool {
        let object = &self.stored.object;
        let decoded = |field: &str| match field {
            "metadata.name" => Some(object.meta().name.as_str()),
            "metadata.namespace" => object.meta().namespace.as_deref(),
            "spec.nodeName" => Some(object.pod()?.node.as_deref().unwrap_or_default()),
            _ => None,
        };
        fields.matches_known(decoded).unwrap_or_else(|| fields.matches(self.fields(kind)))
    }

    /// The node that a pod is bound to.
    pub fn node(&self) -> Option<&str> {
        self.stored.object.pod()?.node.as_deref()
    }

    fn fields(&self, kind: &'static Kind) -> &BTreeMap<&'static str, String> {
        let read = || {
            let values = kind.selectable_fields(&self.stored.object.to_value());
            Box::new(SelectableFields { kind, values, next: OnceLock::new() })
        };
        let mut found = self.fields.get_or_init(read);
        while found.kind != kind {
            found = found.next.get_or_init(read);
        }
        &found.values
    }

    pub(super) fn size(&self) -> usize {
        self.stored.object.bytes().len()
    }
}

/// A change to one object. `previous` is `None` for a creation, and `current` for a deletion.
#[derive(Clone)]
pub struct CacheEvent {
    pub kind: &'static Kind,
    /// The object's key in the store.
    pub key: Bytes,
    /// The object after the change.
    pub current: Option<Arc<CachedObject>>,
    /// The object before the change.
    pub previous: Option<Arc<CachedObject>>,
    /// The revision of the change.
    pub revision: u64,
}

impl std::fmt::Debug for CacheEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let change = match (&self.previous, &self.current) {
            (None, _) => "added",
            (Some(_), Some(_)) => "modified",
            (Some(_), None) => "deleted",
        };
        write!(f, "{change} {} @{}", String::from_utf8_lossy(&self.key), self.revision)
    }
}

impl CacheEvent {
    /// The object after the change, or `None` if it was deleted.
    pub fn current(&self) -> Option<&Stored> {
        self.current.as_deref().map(CachedObject::stored)
    }

    /// The object before the change, or `None` if it was created.
    pub fn previous(&self) -> Option<&Stored> {
        self.previous.as_deref().map(CachedObject::stored)
    }

    /// A copy of the object after the change.
    pub fn current_owned(&self) -> Option<Stored> {
        self.current().cloned()
    }

    /// The object's last state before this change, with the revision of the change.
    pub fn last_state(&self) -> Option<Stored> {
        self.previous().map(|stored| Stored { object: stored.object.clone(), revision: self.revision })
    }

    /// The memory attributed to this event: the size of the new object, or of the deleted one.
    pub(super) fn size(&self) -> usize {
        self.current.as_ref().or(self.previous.as_ref()).map_or(0, |entry| entry.size())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_kinds::kinds::POD;
    use xebec_model::Object;

    use super::*;

    #[test]
    fn selectors_on_name_namespace_and_node_do_not_decode_the_pod() {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "shop"},
            "spec": {"nodeName": "n1"}, "status": {"phase": "Running"}});
        let object = Object::from_stored_with_info(Object::from_value(pod).unwrap().bytes().clone()).unwrap();
        let cached = CachedObject::new(Stored { object: object.clone(), revision: 1 });
        let matches = |text| cached.matches(&POD, &LabelSelector::everything(), &FieldSelector::parse(text).unwrap());
        assert!(matches("spec.nodeName!=,metadata.namespace=shop,metadata.name=web"));
        assert!(!matches("status.phase=Running,spec.nodeName=n2"));
        assert_eq!(object.decode_count(), 1);
        assert!(matches("spec.nodeName=n1,status.phase=Running"));
        assert!(!matches("spec.nodeName=n1,status.phase!=Running"));
    }
}
