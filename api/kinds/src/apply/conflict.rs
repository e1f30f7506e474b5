//! Apply conflicts: fields that an applier would change but another manager owns.

use std::collections::BTreeMap;

use xebec_model::status::{Cause, Details, Reason, Status};

use super::element::{self, Element};
use super::managers::{ManagedFields, ManagedFieldsEntry, Manager, Operation};
use super::path_set::PathSet;

/// A field that another manager owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The owner, formatted for messages.
    pub manager: String,
    pub path: Vec<Element>,
}

/// Returns the paths in `changed` that are owned by managers other than the applier.
pub(super) fn conflicts(managed: &ManagedFields, applier: &Manager, changed: &PathSet) -> Vec<Conflict> {
    let others = managed.entries().iter().filter(|entry| !entry.manager.is(applier));
    let per_manager = others.flat_map(|entry| {
        let manager = describe(entry);
        let paths = entry.fields.intersection(changed).paths();
        paths.into_iter().map(move |path| Conflict { manager: manager.clone(), path })
    });
    per_manager.collect()
}

/// Formats a manager for conflict messages.
fn describe(entry: &ManagedFieldsEntry) -> String {
    let Manager { name, operation, api_version, subresource } = &entry.manager;
    let subresource_suffix =
        if subresource.is_empty() { String::new() } else { format!(" with subresource \"{subresource}\"") };
    let version = if *operation == Operation::Update { format!(" using {api_version}") } else { String::new() };
    format!("\"{name}\"{subresource_suffix}{version}")
}

/// Builds the error for an apply that has conflicts.
pub(super) fn conflict_error(conflicts: &[Conflict]) -> Status {
    let cause = |conflict: &Conflict| Cause {
        reason: "FieldManagerConflict".to_owned(),
        message: format!("conflict with {}", conflict.manager),
        field: element::display(&conflict.path),
    };
    let details = Details { causes: conflicts.iter().map(cause).collect(), ..Details::default() };
    Status::new(Reason::Conflict, message(conflicts)).with_details(details)
}

fn message(conflicts: &[Conflict]) -> String {
    if let [only] = conflicts {
        let path = element::display(&only.path);
        return format!("Apply failed with 1 conflict: conflict with {}: {path}", only.manager);
    }
    let mut by_manager: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for conflict in conflicts {
        by_manager.entry(&conflict.manager).or_default().push(format!("- {}", element::display(&conflict.path)));
    }
    let lines =
        by_manager.into_iter().map(|(manager, paths)| format!("conflicts with {manager}:\n{}", paths.join("\n")));
    format!("Apply failed with {} conflicts: {}", conflicts.len(), lines.collect::<Vec<_>>().join("\n"))
}
