//! Computes the initial usage of a new or changed ResourceQuota. After that, each write updates the usage; until then,
//! nothing that the quota limits can grow. If a deletion changes the quota in the meantime, the patch is rejected and
//! the usage is computed again.

use std::collections::BTreeSet;

use serde_json::json;
use xebec_model::kinds::Scope;
use xebec_model::quota;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource == Resource::RESOURCE_QUOTAS && change.after.is_some() {
        keys.insert(Key::new(Controller::ResourceQuota, change.object.clone()));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let quota = entry.object.to_value();
    if quota::is_counted(&quota) {
        return Outcome::default();
    }
    let namespaced = state.catalogue().persisted().filter(|kind| kind.scope == Scope::Namespaced);
    let objects = namespaced.flat_map(|kind| {
        state.in_namespace(kind.into(), &object.namespace).map(move |entry| (kind, entry.object.to_value()))
    });
    let mut status = quota::count(&quota, objects);
    for field in ["hard", "used"] {
        let names = quota["status"][field].as_object().into_iter().flatten().map(|(name, _)| name);
        let names: Vec<&String> = names.filter(|name| status[field].get(name.as_str()).is_none()).collect();
        names.into_iter().for_each(|name| status[field][name] = serde_json::Value::Null);
    }
    Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: true, patch: json!({ "status": status }) }])
}
