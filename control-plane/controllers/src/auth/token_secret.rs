//! Populates Secrets of type `kubernetes.io/service-account-token` with a token for the service account that they name,
//! and deletes them when that account is deleted. A Secret created before its service account is left alone until the
//! account exists.

use std::collections::BTreeSet;

use k8s_openapi::ByteString;
use serde_json::{Value, json};
use xebec_model::value::text;

use crate::action::{Action, Outcome};
use crate::diff::merge_diff;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

const SECRET_TYPE: &str = "kubernetes.io/service-account-token";
const NAME_ANNOTATION: &str = "kubernetes.io/service-account.name";
/// Distinguishes between service accounts that have had the same name.
const UID_ANNOTATION: &str = "kubernetes.io/service-account.uid";

fn key(secret: &Entry) -> Key {
    Key::new(Controller::AccountSecret, secret.reference.clone())
}

/// Returns the keys of all Secrets that name a service account.
pub(crate) fn all(state: &ClusterState) -> impl Iterator<Item = Key> {
    state.all(Resource::SECRETS).filter(|secret| account(secret).is_some()).map(key)
}

/// Adds to `keys` the token Secrets that must be reconciled after `change`.
pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::SECRETS => keys.extend(change.after.filter(|secret| account(secret).is_some()).map(key)),
        Resource::SERVICE_ACCOUNTS if change.before.is_some() != change.after.is_some() => {
            let secrets = state.in_namespace(Resource::SECRETS, &change.object.namespace);
            keys.extend(secrets.filter(|secret| account(secret) == Some(&*change.object.name)).map(key));
        }
        _ => {}
    }
}

fn account(secret: &Entry) -> Option<&str> {
    secret.meta().annotations.get(NAME_ANNOTATION).map(String::as_str)
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let secret = entry.object.to_value();
    let Some(name) = account(entry).filter(|_| secret["type"] == SECRET_TYPE) else { return Outcome::default() };
    let recorded_uid = entry.meta().annotations.get(UID_ANNOTATION);
    let owner = object.sibling(Resource::SERVICE_ACCOUNTS, name);
    match (state.get(&owner), recorded_uid) {
        (Some(account), _) if recorded_uid.is_none_or(|uid| *uid == account.meta().uid) => {
            Outcome::of(populate(state, entry, &secret, account).into_iter().collect())
        }
        (None, _) if recorded_uid.is_none() || state.is_undecodable(&owner) => Outcome::default(),
        _ => Outcome::of(vec![Action::Delete { target: entry.exact_target(), grace_seconds: None, propagation: None }]),
    }
}

/// Adds the fields that the Secret is missing. An existing token is not replaced.
fn populate(state: &ClusterState, entry: &Entry, secret: &Value, account: &Entry) -> Option<Action> {
    let encoded = |text: &str| json!(ByteString(text.as_bytes().to_vec()));
    let mut desired = json!({"metadata": secret["metadata"], "data": secret["data"]});
    desired["metadata"]["annotations"][UID_ANNOTATION] = json!(account.meta().uid);
    desired["data"]["ca.crt"] = encoded(&state.settings().serving_ca);
    desired["data"]["namespace"] = encoded(&entry.reference.namespace);
    let current = json!({"metadata": secret["metadata"], "data": secret["data"]});
    let patch = merge_diff(&current, &desired);
    match text(secret, "/data/token") {
        Some(_) => patch.map(|patch| Action::Patch { target: entry.exact_target(), status: false, patch }),
        None => Some(Action::IssueToken {
            secret: entry.exact_target(),
            account: account.reference.name.to_string(),
            patch: patch.unwrap_or_else(|| json!({})),
        }),
    }
}
