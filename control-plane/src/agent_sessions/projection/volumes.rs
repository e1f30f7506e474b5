//! Tracks CSI and local-path volumes, to find the claims whose pods must be resent when a volume or a Secret changes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use xebec_model::Object;
use xebec_model::pod::Referent;

use super::references::RefKey;

/// Namespace and name.
type SecretKey = (String, String);

struct Volume {
    claim: Option<RefKey>,
    secrets: Vec<SecretKey>,
    /// Hash of the spec, and of whether the volume is in transfer. Other changes are irrelevant to nodes.
    signature: u64,
}

/// By name.
#[derive(Default)]
pub(super) struct Volumes {
    volumes: BTreeMap<String, Volume>,
    /// The volumes whose drivers need each Secret on nodes.
    with_secret: BTreeMap<SecretKey, BTreeSet<String>>,
}

impl Volumes {
    /// Updates a volume; `None` means that it was deleted. Returns the claim whose pods must be resent, if any.
    pub(super) fn update(&mut self, name: &str, current: Option<&Object>) -> Option<RefKey> {
        let before = self.remove(name);
        let volume = current.and_then(read)?;
        let has_changed = before.is_none_or(|before| before.signature != volume.signature);
        let claim = volume.claim.clone().filter(|_| has_changed);
        for secret in &volume.secrets {
            self.with_secret.entry(secret.clone()).or_default().insert(name.to_owned());
        }
        self.volumes.insert(name.to_owned(), volume);
        claim
    }

    fn remove(&mut self, name: &str) -> Option<Volume> {
        let volume = self.volumes.remove(name)?;
        for secret in &volume.secrets {
            super::pods::remove_from(&mut self.with_secret, secret, |names| {
                names.remove(name);
                names.is_empty()
            });
        }
        Some(volume)
    }

    /// Returns the claim that a volume is bound to.
    pub(super) fn claim(&self, name: &str) -> Option<&RefKey> {
        self.volumes.get(name)?.claim.as_ref()
    }

    /// The claims whose volumes need this Secret on nodes.
    pub(super) fn with_secret(&self, secret: &SecretKey) -> Vec<RefKey> {
        let names = self.with_secret.get(secret).into_iter().flatten();
        names.filter_map(|name| self.claim(name).cloned()).collect()
    }
}

fn read(volume: &Object) -> Option<Volume> {
    let info = volume.volume().filter(|info| info.csi.is_some() || info.is_local_path())?;
    let claim = info.claim.clone();
    let claim = claim.map(|claim| RefKey { kind: Referent::Claim, namespace: claim.namespace, name: claim.name });
    let mut hasher = DefaultHasher::new();
    (volume.member("spec"), info.is_in_transfer()).hash(&mut hasher);
    let secrets = info.csi.as_ref().map(|csi| csi.node_secrets.clone()).unwrap_or_default();
    Some(Volume { claim, secrets, signature: hasher.finish() })
}
