//! Tracks ClusterTrustBundles and finds those that a pod refers to.

use std::collections::BTreeMap;

use xebec_model::certificates::trust_bundle::{prefix_of, selects};
use xebec_model::pod::Referent;
use xebec_proto::v1::Reference;

use super::references::RefKey;
use super::{Stored, reference};

/// All bundles, by name.
#[derive(Default)]
pub(super) struct TrustBundles(BTreeMap<String, Stored>);

impl TrustBundles {
    /// Updates a bundle. `None` means that it was deleted.
    pub(super) fn update(&mut self, name: &str, current: Option<&Stored>) {
        match current {
            Some(stored) => self.0.insert(name.to_owned(), stored.clone()),
            None => self.0.remove(name),
        };
    }

    /// Returns the bundle that a pod names, or all bundles of the signer that it names.
    pub(super) fn referred_to(&self, selector: &RefKey) -> Vec<Reference> {
        let from = self.0.range(selector.name.clone()..);
        let matching = from.take_while(|(name, _)| name.starts_with(&selector.name));
        let matching = matching.filter(|(name, _)| selects(&selector.name, name));
        matching
            .map(|(name, stored)| {
                reference(&key(name), (stored.revision, stored.object.with_revision(stored.revision)))
            })
            .collect()
    }
}

/// Returns the keys by which pods can refer to a bundle: its name and its signer.
pub(super) fn keys(name: &str) -> impl Iterator<Item = RefKey> {
    [Some(name), prefix_of(name)].into_iter().flatten().map(key)
}

fn key(name: &str) -> RefKey {
    RefKey { kind: Referent::TrustBundle, namespace: String::new(), name: name.to_owned() }
}
