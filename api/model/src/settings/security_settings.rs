//! The ConfigMap that enables protections which could break a cluster created by an earlier version.
//!
//! A new cluster is created with all of them enforced. An older one has no such ConfigMap, so it keeps its behavior and
//! gets warnings.

use std::collections::BTreeMap;

use serde_json::Value;

/// The ConfigMap's namespace.
pub const NAMESPACE: &str = "kube-system";
/// The ConfigMap's name.
pub const NAME: &str = "xebec-security";
/// The value that enforces a protection.
pub const ENFORCE: &str = "enforce";
/// The value that only warns about what the protection would reject. An absent key means the same.
pub const WARN: &str = "warn";

/// A protection, with one key in the ConfigMap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protection {
    /// A host and its certificate belong to the namespace that claimed the host first.
    IngressHosts,
    /// The Ingress proxy, which holds TLS keys, runs only on nodes that an administrator chose.
    IngressNodes,
    /// An Ingress may not route to Services in other namespaces.
    IngressBackends,
    /// Setting a Service's `externalIPs` requires a separate permission.
    ExternalIps,
    /// A pod may send packets only from its own addresses.
    PodSourceAddresses,
    /// The store does not grow beyond its default quota.
    StoreQuota,
}

impl Protection {
    pub const ALL: [Self; 6] = [
        Self::IngressHosts,
        Self::IngressNodes,
        Self::IngressBackends,
        Self::ExternalIps,
        Self::PodSourceAddresses,
        Self::StoreQuota,
    ];

    /// Returns the key in the ConfigMap's `data`.
    pub fn key(self) -> &'static str {
        match self {
            Self::IngressHosts => "ingress-hosts",
            Self::IngressNodes => "ingress-nodes",
            Self::IngressBackends => "ingress-backends",
            Self::ExternalIps => "external-ips",
            Self::PodSourceAddresses => "pod-source-addresses",
            Self::StoreQuota => "store-quota",
        }
    }

    /// Whether the ConfigMap, given as JSON, enforces it. `None` is a cluster without the ConfigMap.
    pub fn is_enforced(self, config_map: Option<&Value>) -> bool {
        enforces(config_map.and_then(|map| map["data"][self.key()].as_str()))
    }

    /// Like [`Self::is_enforced`], given the ConfigMap's `data`.
    pub fn is_enforced_in(self, data: Option<&BTreeMap<String, String>>) -> bool {
        enforces(data.and_then(|data| data.get(self.key())).map(String::as_str))
    }

    /// Returns the end of a warning, explaining how to enforce the protection.
    pub fn hint(self) -> String {
        format!("set {}={ENFORCE} in ConfigMap {NAMESPACE}/{NAME} to refuse this", self.key())
    }
}

/// An unrecognized value fails closed.
fn enforces(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.trim() != WARN)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_warn_or_an_absent_key_leaves_a_protection_off() {
        let with = |value: &str| Protection::ExternalIps.is_enforced(Some(&json!({"data": {"external-ips": value}})));
        assert_eq!([with("enforce"), with("enforced"), with("warn"), with("warn\n")], [true, true, false, false]);
        assert!(!Protection::ExternalIps.is_enforced(None));
        assert!(!Protection::ExternalIps.is_enforced(Some(&json!({"data": {"ingress-hosts": "enforce"}}))));
    }
}
