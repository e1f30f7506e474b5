//! Cases that apply to every kind. They are generated from the kind table, so a new kind is covered automatically.

use serde_json::json;

use super::request::*;

/// Covers every stored kind with the verbs that it supports.
pub(super) fn cases() -> Vec<Case> {
    xebec_kinds::kinds().iter().filter(|kind| kind.is_stored()).flat_map(|kind| cases_for_kind(kind)).collect()
}

fn cases_for_kind(kind: &'static xebec_kinds::Kind) -> Vec<Case> {
    let resource =
        Resource { group: kind.group, version: kind.version, plural: kind.plural, namespaced: kind.is_namespaced() };
    let mut cases = vec![
        list(resource).with("limit", "500").succeeds(),
        list(resource).with("fieldSelector", "metadata.name=absent").succeeds().at("/items", json!([])),
        list(resource).with("fieldSelector", "spec.there.is.no.such=x").fails(400, "BadRequest"),
        get(resource, "absent").fails(404, "NotFound"),
    ];
    let wrong_kind = json!({"kind": "SomethingElse", "metadata": {"name": "x"}});
    let changes = [
        ("delete", delete(resource, "absent").fails(404, "NotFound")),
        ("patch", patch(MERGE, resource, "absent", json!({})).fails(404, "NotFound")),
        ("create", create(resource, wrong_kind).fails(400, "BadRequest")),
        ("create", create(resource, json!({"metadata": "no object"})).fails(400, "BadRequest")),
    ];
    cases.extend(changes.into_iter().filter(|(verb, _)| kind.allows(verb)).map(|(_, case)| case));
    cases
}
