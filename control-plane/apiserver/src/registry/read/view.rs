//! Filters objects by a client's selectors and converts them to the requested version.

use xebec_kinds::{FieldSelector, Kind};
use xebec_model::LabelSelector;

use crate::cache::{CachedObject, Stored};

/// A kind with label and field selectors.
pub(super) struct View {
    kind: &'static Kind,
    labels: LabelSelector,
    fields: FieldSelector,
}

impl View {
    pub(super) fn new(kind: &'static Kind, labels: &LabelSelector, fields: &FieldSelector) -> View {
        View { kind, labels: labels.clone(), fields: fields.clone() }
    }

    pub(super) fn matches(&self, entry: &CachedObject) -> bool {
        entry.matches(self.kind, &self.labels, &self.fields)
    }

    /// Converts an object to the requested version.
    pub(super) fn convert(&self, stored: Stored) -> Stored {
        stored.converted_to(self.kind)
    }
}
