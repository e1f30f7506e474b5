//! Custom DNS configuration in CoreDNS's Corefile syntax.
//!
//! ```text
//! corp.example:53 {             forward queries for this zone to these servers
//!     forward . 10.1.2.3
//! }
//! .:53 {
//!     hosts {                   static records, with reverse lookups
//!         10.0.0.5 git.example
//!     }
//!     rewrite name suffix .shop.example .shop.svc.cluster.local
//! }
//! ```
//!
//! A ConfigMap entry whose key ends with `.override` is part of the root zone's block. Plugins that do not affect
//! answers (`errors`, `cache`, `ready`, …) are ignored, because nodes provide them anyway or they do not apply.
//! Anything else is reported as unsupported.

mod rewrite;
mod upstream;

mod parse;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use parse::CorefileParser;
use rewrite::Rewrite;
use serde::{Deserialize, Serialize};
pub use upstream::{Protocol, Upstream, UpstreamError};

/// Namespace and name of the ConfigMaps that are read: the CoreDNS ConfigMap as in kubeadm, and the one for custom
/// additions as in k3s.
pub const CONFIG_MAPS: [(&str, &str); 2] = [("kube-system", "coredns"), ("kube-system", "coredns-custom")];
/// Maximum length of a DNS name. Without it, chained rewrite rules could grow a name until memory runs out.
const MAX_NAME_LEN: usize = 255;

/// The parsed DNS configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Corefile {
    /// Zones that have a server block. The root zone is the empty string.
    zones: BTreeSet<String>,
    /// Upstream servers by zone. An empty list means the node's own resolvers.
    forwards: BTreeMap<String, Vec<Upstream>>,
    /// For each forwarded zone, the subzones that must not be forwarded.
    except: BTreeMap<String, BTreeSet<String>>,
    hosts: BTreeMap<String, BTreeSet<IpAddr>>,
    pointers: BTreeMap<IpAddr, BTreeSet<String>>,
    /// Exact-name rewrites.
    aliases: BTreeMap<String, String>,
    /// Pattern rewrites, in order.
    rewrites: Vec<Rewrite>,
    /// Unsupported directives, as written.
    pub unserved: BTreeSet<String>,
}

impl Corefile {
    /// Parses ConfigMap entries, given as key and text.
    pub fn parse<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Corefile {
        let entries: Vec<(&str, &str)> = entries.into_iter().collect();
        let mut reader = CorefileParser::new(&entries);
        for (key, text) in &entries {
            if *key == "Corefile" || key.ends_with(".server") {
                reader.read(text);
            } else if key.ends_with(".override") {
                reader.read_in_root_zone(text);
            }
        }
        reader.file
    }

    /// Returns the static addresses of `name`, falling back to a `*` wildcard in its parent zone.
    pub fn host(&self, name: &str) -> Option<&BTreeSet<IpAddr>> {
        let wildcard = || self.hosts.get(&format!("*.{}", name.split_once('.')?.1));
        self.hosts.get(name).or_else(wildcard)
    }

    /// Returns the static names of `address`, for reverse lookups.
    pub fn hosts_at(&self, address: IpAddr) -> Option<&BTreeSet<String>> {
        self.pointers.get(&address)
    }

    /// Returns the name to look up instead of `name`, if a rewrite rule matches. Exact-name rules take precedence over
    /// patterns.
    pub fn rewritten(&self, name: &str) -> Option<String> {
        if let Some(alias) = self.aliases.get(name) {
            return Some(alias.clone());
        }
        if self.rewrites.is_empty() {
            return None;
        }
        let zone = zones_of(name).find(|zone| self.zones.contains(*zone)).unwrap_or_default();
        let mut new = name.to_owned();
        for rule in self.rewrites.iter().filter(|rule| rule.zone == zone) {
            let Some(result) = rule.apply(&new) else { continue };
            new = result;
            if !rule.continues || new.len() > MAX_NAME_LEN {
                break;
            }
        }
        (new != name).then_some(new)
    }

    /// Returns the upstream servers for `name`, from the longest matching zone. An empty list means the node's own
    /// resolvers. Returns `None` if the name must not be forwarded.
    pub fn servers(&self, name: &str) -> Option<Vec<Upstream>> {
        let Some((zone, servers)) = zones_of(name).find_map(|zone| self.forwards.get_key_value(zone)) else {
            return Some(Vec::new());
        };
        let is_excepted = self.except.get(zone).is_some_and(|except| zones_of(name).any(|zone| except.contains(zone)));
        (!is_excepted).then(|| servers.clone())
    }
}

/// Returns the zones that contain `name`, longest first: from the name itself to the root.
fn zones_of(name: &str) -> impl Iterator<Item = &str> {
    let parents = name.match_indices('.').map(|(dot, _)| &name[dot + 1..]);
    std::iter::once(name).chain(parents).chain([""])
}

fn normalize_name(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}
