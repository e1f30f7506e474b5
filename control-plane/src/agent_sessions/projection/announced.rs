//! Tracks which node announces which load balancer addresses, according to the Services.

use std::collections::{BTreeMap, BTreeSet};

use xebec_model::networking::service::{ANNOUNCED_BY, is_ignored_by_proxy};
use xebec_proto::v1::Announced;
use xebec_proto::v1::network_change::Change as Item;

use super::ObjectChange;
use super::exposure::balancer_addresses;

/// Namespace and name.
type Key = (String, String);

#[derive(Default)]
pub(super) struct Announcements {
    nodes: BTreeMap<String, BTreeMap<Key, Vec<String>>>,
    announcers: BTreeMap<Key, String>,
}

impl Announcements {
    /// Returns all addresses that a node announces, which may be none.
    pub(super) fn for_node(&self, node: &str) -> Item {
        let addresses = self.nodes.get(node).into_iter().flat_map(BTreeMap::values).flatten();
        Item::Announced(Announced { addresses: addresses.cloned().collect() })
    }

    /// Processes a Service change. Returns updates for the previous and the new announcing node.
    pub(super) fn service(&mut self, change: &ObjectChange) -> Vec<(String, Item)> {
        let key = change.key();
        let after = read(change);
        let before = self.announcers.get(&key).cloned();
        let known = before.as_ref().and_then(|node| self.nodes.get(node)?.get(&key));
        if (before.as_ref(), known)
            == (after.as_ref().map(|(node, _)| node), after.as_ref().map(|(_, updates)| updates))
        {
            return Vec::new();
        }
        if let Some(node) = &before {
            self.announcers.remove(&key);
            self.forget(node, &key);
        }
        let mut affected: BTreeSet<String> = before.into_iter().collect();
        if let Some((node, addresses)) = after {
            self.announcers.insert(key.clone(), node.clone());
            self.nodes.entry(node.clone()).or_default().insert(key, addresses);
            affected.insert(node);
        }
        let updates = affected.into_iter().map(|node| {
            let item = self.for_node(&node);
            (node, item)
        });
        updates.collect()
    }

    fn forget(&mut self, node: &str, key: &Key) {
        if let Some(services) = self.nodes.get_mut(node) {
            services.remove(key);
            if services.is_empty() {
                self.nodes.remove(node);
            }
        }
    }
}

/// Returns the Service's announcing node and addresses, if it has any.
fn read(change: &ObjectChange) -> Option<(String, Vec<String>)> {
    let object = &change.current.as_ref()?.object;
    let node = object.meta().annotations.get(ANNOUNCED_BY).filter(|_| !is_ignored_by_proxy(object.meta()))?;
    let addresses = balancer_addresses(&object.service()?.ingress);
    (!addresses.is_empty()).then(|| (node.clone(), addresses))
}
