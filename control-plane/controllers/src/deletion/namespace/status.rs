//! Reports what blocks a namespace's deletion, as status conditions with Kubernetes' types, reasons and messages.

use std::collections::BTreeMap;

use serde_json::json;
use xebec_model::meta::conditions::{self, Condition};

use crate::action::Action;
use crate::diff::merge_diff;
use crate::state::{ActionFailure, Entry};
use crate::time::ClockReading;

/// Returns the status patch, if anything changed.
pub(super) fn report<'a>(
    namespace: &Entry,
    contents: impl Iterator<Item = &'a Entry>,
    failure: Option<&ActionFailure>,
    now: ClockReading,
) -> Option<Action> {
    let current = namespace.object.to_value();
    let mut desired = current.clone();
    let remaining = RemainingContent::count(contents);
    for (condition_type, parts) in [
        ("NamespaceDeletionContentFailure", deletion(failure)),
        ("NamespaceContentRemaining", remaining.content()),
        ("NamespaceFinalizersRemaining", remaining.finalizers()),
    ] {
        let (status, reason, message) = &parts;
        conditions::set(&mut desired, Condition { condition_type, status, reason, message }, &now.rfc3339());
    }
    let patch = json!({"status": merge_diff(&current["status"], &desired["status"])?});
    Some(Action::Patch { target: namespace.exact_target(), status: true, patch })
}

/// Status, reason and message of a condition.
type ConditionParts = (&'static str, &'static str, String);

fn deletion(failure: Option<&ActionFailure>) -> ConditionParts {
    match failure {
        Some(failure) => ("True", "ContentDeletionFailed", failure.message.clone()),
        None => {
            let message = "All content successfully deleted, may be waiting on finalization";
            ("False", "ContentDeleted", message.to_owned())
        }
    }
}

/// The number of remaining objects, by resource and by finalizer.
#[derive(Default)]
struct RemainingContent<'a> {
    resources: BTreeMap<String, usize>,
    finalizers: BTreeMap<&'a str, usize>,
}

impl<'a> RemainingContent<'a> {
    fn count(contents: impl Iterator<Item = &'a Entry>) -> Self {
        let mut remaining = Self::default();
        for entry in contents {
            let resource = entry.reference.resource;
            *remaining.resources.entry(format!("{}.{}", resource.plural, resource.group)).or_default() += 1;
            for finalizer in &entry.meta().finalizers {
                *remaining.finalizers.entry(finalizer).or_default() += 1;
            }
        }
        remaining
    }

    fn content(&self) -> ConditionParts {
        let each = self.resources.iter().map(|(resource, count)| format!("{resource} has {count} resource instances"));
        let messages: Vec<String> = each.collect();
        if messages.is_empty() {
            return ("False", "ContentRemoved", "All content successfully removed".to_owned());
        }
        ("True", "SomeResourcesRemain", format!("Some resources are remaining: {}", messages.join(", ")))
    }

    fn finalizers(&self) -> ConditionParts {
        let each =
            self.finalizers.iter().map(|(finalizer, count)| format!("{finalizer} in {count} resource instances"));
        let messages: Vec<String> = each.collect();
        if messages.is_empty() {
            return ("False", "ContentHasNoFinalizers", "All content-preserving finalizers finished".to_owned());
        }
        let message = format!("Some content in the namespace has finalizers remaining: {}", messages.join(", "));
        ("True", "SomeFinalizersRemain", message)
    }
}
