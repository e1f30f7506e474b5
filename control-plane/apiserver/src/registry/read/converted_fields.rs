//! Field selectors for kinds with a conversion webhook, where an object's fields in a version are known only after
//! conversion.
//!
//! Lists and watches therefore select by metadata first, and by the other fields after conversion. A watch then tracks
//! which objects its client has.

use std::collections::BTreeMap;

use xebec_kinds::{FieldSelector, Kind};

use super::watch::WatchEvent;
use crate::cache::Stored;

/// Whether the selector uses fields that are known only after webhook conversion.
pub(super) fn needs_conversion(kind: &Kind, fields: &FieldSelector) -> bool {
    kind.conversion_webhook().is_some() && fields.metadata_terms() != *fields
}

pub(super) fn is_match(kind: &Kind, fields: &FieldSelector, stored: &Stored) -> bool {
    fields.matches(&kind.selectable_fields(&stored.object.to_value()))
}

/// Filters the watch events of converted objects by a field selector.
pub(super) struct ConvertedFilter {
    kind: &'static Kind,
    fields: FieldSelector,
    /// Whether the client has the object with this UID. Objects from before the watch are unknown until they change.
    is_visible: BTreeMap<String, bool>,
}

impl ConvertedFilter {
    pub(super) fn new(kind: &'static Kind, fields: &FieldSelector) -> ConvertedFilter {
        ConvertedFilter { kind, fields: fields.clone(), is_visible: BTreeMap::new() }
    }

    pub(super) fn filter_event(&mut self, event: WatchEvent) -> Option<WatchEvent> {
        match event {
            WatchEvent::Added(stored) => self.changed(stored, false),
            WatchEvent::Modified(stored) => self.changed(stored, true),
            WatchEvent::Deleted(stored) => {
                let was_visible = self.is_visible.remove(&stored.object.meta().uid);
                let was_visible = was_visible.unwrap_or_else(|| is_match(self.kind, &self.fields, &stored));
                was_visible.then_some(WatchEvent::Deleted(stored))
            }
            other => Some(other),
        }
    }

    /// `may_have` is whether the client may have an object that this filter has not seen yet.
    fn changed(&mut self, stored: Stored, may_have: bool) -> Option<WatchEvent> {
        let is_match = is_match(self.kind, &self.fields, &stored);
        let was_visible = self.is_visible.insert(stored.object.meta().uid.clone(), is_match).unwrap_or(may_have);
        match (was_visible, is_match) {
            (false, true) => Some(WatchEvent::Added(stored)),
            (true, true) => Some(WatchEvent::Modified(stored)),
            (true, false) => Some(WatchEvent::Deleted(stored)),
            (false, false) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::Object;

    use super::*;
    use crate::testing::kind;

    #[test]
    fn objects_entering_and_leaving_the_selector_become_added_and_deleted() {
        let mut filter = ConvertedFilter::new(kind("pods"), &FieldSelector::parse("spec.nodeName=n1").unwrap());
        let pod = |uid: &str, node: &str| {
            let object = json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": uid, "uid": uid}, "spec": {"nodeName": node},
            });
            Stored { object: Object::from_value(object).unwrap(), revision: 1 }
        };
        let mut filtered = |event: WatchEvent| match filter.filter_event(event) {
            Some(WatchEvent::Added(_)) => "added",
            Some(WatchEvent::Modified(_)) => "modified",
            Some(WatchEvent::Deleted(_)) => "deleted",
            _ => "nothing",
        };
        let cases = [
            (WatchEvent::Added(pod("a", "")), "nothing"),
            (WatchEvent::Modified(pod("a", "n1")), "added"),
            (WatchEvent::Modified(pod("a", "n1")), "modified"),
            (WatchEvent::Modified(pod("a", "n2")), "deleted"),
            (WatchEvent::Modified(pod("a", "n2")), "nothing"),
            (WatchEvent::Deleted(pod("a", "n2")), "nothing"),
            (WatchEvent::Added(pod("b", "n1")), "added"),
            (WatchEvent::Deleted(pod("b", "n1")), "deleted"),
            // These objects predate the watch, so the client may have them.
            (WatchEvent::Modified(pod("c", "n2")), "deleted"),
            (WatchEvent::Deleted(pod("d", "n1")), "deleted"),
        ];
        for (event, expected) in cases {
            let description = format!("{event:?}");
            assert_eq!(filtered(event), expected, "{description}");
        }
    }
}
