//! Fills Secrets of type `kubernetes.io/service-account-token` with a token of the account that they name, and removes them when
//! that account goes. A Secret that is there before its account waits for it.

use std::collections::BTreeSet;

use k8s_openapi::ByteString;
use serde_json::{Value, json};
use xebec_api::value::text;

use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::diff::merge_diff;
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, Transition, World};

const TYPE: &str = "kubernetes.io/service-account-token";
/// Names the account.
const NAME: &str = "kubernetes.io/service-account.name";
/// Says which account of that name it was.
const UID: &str = "kubernetes.io/service-account.uid";

fn key(secret: &Entry) -> Key {
    Key::new(Controller::AccountSecret, secret.reference.clone())
}

/// The keys of all Secrets that name an account.
pub(crate) fn all(world: &World) -> impl Iterator<Item = Key> {
    world.all(Resource::SECRETS).filter(|secret| account(secret).is_some()).map(key)
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::SECRETS => keys.extend(change.after.filter(|secret| account(secret).is_some()).map(key)),
        Resource::SERVICE_ACCOUNTS if change.before.is_some() != change.after.is_some() => {
            let secrets = world.in_namespace(Resource::SECRETS, &change.object.namespace);
            keys.extend(secrets.filter(|secret| account(secret) == Some(&*change.object.name)).map(key));
        }
        _ => {}
    }
}

fn account(secret: &Entry) -> Option<&str> {
    secret.meta().annotations.get(NAME).map(String::as_str)
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    let Some(entry) = world.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let secret = entry.object.to_value();
    let Some(name) = account(entry).filter(|_| secret["type"] == TYPE) else { return Outcome::default() };
    let known = entry.meta().annotations.get(UID);
    let owner = object.sibling(Resource::SERVICE_ACCOUNTS, name);
    match (world.get(&owner), known) {
        (Some(account), _) if known.is_none_or(|uid| *uid == account.meta().uid) => {
            Outcome::of(fill(world, entry, &secret, account).into_iter().collect())
        }
        (None, _) if known.is_none() || world.is_undecodable(&owner) => Outcome::default(),
        _ => Outcome::of(vec![Action::Delete { target: entry.exactly(), grace_seconds: None, propagation: None }]),
    }
}

/// Adds what the Secret lacks. A token that is there stays.
fn fill(world: &World, entry: &Entry, secret: &Value, account: &Entry) -> Option<Action> {
    let encoded = |text: &str| json!(ByteString(text.as_bytes().to_vec()));
    let mut wanted = json!({"metadata": secret["metadata"], "data": secret["data"]});
    wanted["metadata"]["annotations"][UID] = json!(account.meta().uid);
    wanted["data"]["ca.crt"] = encoded(&world.settings().serving_ca);
    wanted["data"]["namespace"] = encoded(&entry.reference.namespace);
    let present = json!({"metadata": secret["metadata"], "data": secret["data"]});
    let patch = merge_diff(&present, &wanted);
    match text(secret, "/data/token") {
        Some(_) => patch.map(|patch| Action::Patch { target: entry.exactly(), status: false, patch }),
        None => Some(Action::IssueToken {
            secret: entry.exactly(),
            account: account.reference.name.to_string(),
            patch: patch.unwrap_or_else(|| json!({})),
        }),
    }
}
