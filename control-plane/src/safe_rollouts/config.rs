//! Finds what a template reads of ConfigMaps and Secrets, and how that has changed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use sha2::{Digest, Sha256};
use xebec_apiserver::cache::keys;
use xebec_apiserver::encryption::Keyring;
use xebec_kinds::kinds::{CONFIG_MAP, SECRET};
use xebec_kv::{KeyValue, State};
use xebec_model::pod::{self, Reference, Referent};
use xebec_model::{Object, value};

use super::plan::{Content, MAX_EDITS};

/// With the keys that are read. Empty means all.
pub(super) type References = BTreeMap<Reference, BTreeSet<String>>;

pub(super) fn references(workload: &Value) -> References {
    let mut spec = workload["spec"]["template"]["spec"].clone();
    let mut found = References::new();
    take_single_keys(&mut spec, &mut found);
    let mut spec = pod::decode_spec(&spec).unwrap_or_default();
    spec.image_pull_secrets = None;
    let whole = pod::references::of("", &spec).into_iter().filter(|reference| reference.to.is_content());
    found.extend(whole.map(|reference| (reference, BTreeSet::new())));
    found
}

/// Removes the sources that name their keys, so that those remain which read a whole object.
fn take_single_keys(part: &mut Value, found: &mut References) {
    match part {
        Value::Array(items) => items.iter_mut().for_each(|item| take_single_keys(item, found)),
        Value::Object(fields) => fields.retain(|field, source| {
            let Some((reference, keys)) = single_keys(field, source) else {
                take_single_keys(source, found);
                return true;
            };
            found.entry(reference).or_default().extend(keys);
            false
        }),
        _ => {}
    }
}

fn single_keys(field: &str, source: &Value) -> Option<(Reference, Vec<String>)> {
    let to = match field {
        "configMap" | "configMapKeyRef" => Referent::ConfigMap,
        "secret" | "secretKeyRef" => Referent::Secret,
        _ => return None,
    };
    let name = source["name"].as_str().or(source["secretName"].as_str())?.into();
    let keys = value::list(source, "/items").iter().chain([source]).filter_map(|item| item["key"].as_str());
    Some((Reference { to, name }, keys.map(str::to_owned).collect::<Vec<_>>())).filter(|(_, keys)| !keys.is_empty())
}

pub(super) struct ConfigReader<'a> {
    pub(super) state: &'a State,
    pub(super) keyring: &'a Keyring,
    /// Digests are stored unencrypted, so this keeps a backup from confirming a guessed Secret.
    pub(super) secret: String,
    pub(super) namespace: Option<&'a str>,
    pub(super) known: &'a BTreeMap<String, String>,
    /// A change can come between this revision of the workload and the first look at it.
    pub(super) unseen_since: Option<u64>,
}

impl ConfigReader<'_> {
    pub(super) fn read(&self, reference: &Reference, used: &BTreeSet<String>) -> (String, Content) {
        let suffix: String = used.iter().flat_map(|key| [":", key]).collect();
        let name = format!("{} {}{suffix}", reference.to.kind(), reference.name);
        let kind = if reference.to == Referent::Secret { &SECRET } else { &CONFIG_MAP };
        let key = keys::object(kind, self.namespace, &reference.name);
        let current = self.state.get(&key);
        let digest = current.as_ref().and_then(|pair| self.digest(pair, used)).unwrap_or_default();
        let at_first = || self.digest(&self.state.get_at(&key, self.unseen_since?).ok()??, used);
        let previous = self.known.get(&name).cloned().or_else(at_first).unwrap_or_else(|| digest.clone());
        let revision = current.as_ref().map_or(0, |pair| pair.mod_revision);
        let edits = current.filter(|_| digest != previous).and_then(|pair| self.edits(pair, used, &previous));
        (name, Content { digest, revision, previous, edits })
    }

    /// Walks back through the store's own history to the content with the digest `previous`.
    fn edits(&self, mut pair: KeyValue, used: &BTreeSet<String>, previous: &str) -> Option<Vec<u64>> {
        let mut edits = Vec::new();
        for _ in 0..MAX_EDITS {
            let older = self.state.get_at(&pair.key, pair.mod_revision - 1).ok()??;
            let digest = self.digest(&older, used)?;
            edits.extend((digest != self.digest(&pair, used)?).then_some(pair.mod_revision));
            if digest == previous {
                return Some(edits);
            }
            pair = older;
        }
        None
    }

    fn digest(&self, pair: &KeyValue, used: &BTreeSet<String>) -> Option<String> {
        let object = Object::from_stored(self.keyring.open(&pair.key, &pair.value).ok()?).ok()?;
        let mut digest = Sha256::new().chain_update(&self.secret);
        for data in ["data", "binaryData"].map(|name| object.member(name).unwrap_or(b"{}")) {
            if used.is_empty() {
                digest.update(data);
            } else {
                let data: Value = serde_json::from_slice(data).ok()?;
                used.iter().for_each(|key| digest.update(data[key].to_string()));
            }
        }
        Some(xebec_proto::token::hex(&digest.finalize()[..16]))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn object_is_read_whole_unless_every_use_names_its_keys() {
        let variable = |name: &str| json!({"name": "V", "valueFrom": {"secretKeyRef": {"name": name, "key": "x"}}});
        let container =
            json!({"name": "c", "env": [variable("a"), variable("b")], "envFrom": [{"secretRef": {"name": "b"}}]});
        let volumes = json!([
            {"name": "v", "secret": {"secretName": "a", "items": [{"key": "y", "path": "p"}]}},
            {"name": "w", "projected": {"sources": [{"configMap": {"name": "c"}}]}},
        ]);
        let found =
            references(&json!({"spec": {"template": {"spec": {"containers": [container], "volumes": volumes}}}}));
        let found: BTreeMap<_, _> = found.into_iter().map(|(reference, keys)| (reference.name, keys)).collect();
        assert_eq!(json!(found), json!({"a": ["x", "y"], "b": [], "c": []}));
    }
}
