//! The cluster's network settings, collected from ConfigMaps and ServiceCIDRs.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ConfigMap;
use xebec_model::networking::reserved_ports::{RAFT, raft_ports};
use xebec_model::networking::service_cidr::{DEFAULT_SERVICE_CIDR, ranges};
use xebec_model::settings::network_settings::{ENCRYPTION, NAME, NAMESPACE};
use xebec_model::settings::security_settings::{self, Protection};
use xebec_proto::v1::NetworkSettings;
use xebec_proto::v1::network_change::Change as Item;

use super::ObjectChange;
use super::network::decode;

#[derive(Default)]
pub(super) struct Settings {
    current: NetworkSettings,
    /// The ranges of each ServiceCIDR.
    services: BTreeMap<String, Vec<String>>,
}

impl Settings {
    /// Returns the current settings for nodes, even if all are defaults.
    pub(super) fn current(&self) -> Item {
        Item::Settings(self.current.clone())
    }

    /// Ignores all ConfigMaps except those with network or security settings.
    pub(super) fn config_map(&mut self, change: &ObjectChange) -> Option<Item> {
        let name = (&*change.object.namespace, &*change.object.name);
        let data = || change.current.as_ref().and_then(decode::<ConfigMap>).and_then(|map| map.data);
        if name == (security_settings::NAMESPACE, security_settings::NAME) {
            let enforce_pod_source_addresses = Protection::PodSourceAddresses.is_enforced_in(data().as_ref());
            return self.replace(NetworkSettings { enforce_pod_source_addresses, ..self.current.clone() });
        }
        if name != (NAMESPACE, NAME) {
            return None;
        }
        let data = data().unwrap_or_default();
        let encryption = data.get(ENCRYPTION).map(|text| text.trim().to_owned()).unwrap_or_default();
        self.replace(NetworkSettings { encryption, ..self.current.clone() })
    }

    /// Skips the default ServiceCIDR, which nodes already know.
    pub(super) fn service_cidr(&mut self, change: &ObjectChange) -> Option<Item> {
        let name = &*change.object.name;
        if name == DEFAULT_SERVICE_CIDR {
            return None;
        }
        self.services.remove(name);
        if let Some(stored) = &change.current {
            let ranges = ranges(&stored.object.to_value()).map(|range| range.to_string()).collect();
            self.services.insert(name.to_owned(), ranges);
        }
        // Several ServiceCIDRs may have the same range.
        let all: BTreeSet<&String> = self.services.values().flatten().collect();
        let service_cidrs = all.into_iter().cloned().collect();
        self.replace(NetworkSettings { service_cidrs, ..self.current.clone() })
    }

    /// The masters' EndpointSlice lists their Raft ports.
    pub(super) fn slice(&mut self, change: &ObjectChange) -> Option<Item> {
        if (&*change.object.namespace, &*change.object.name) != ("default", "kubernetes") {
            return None;
        }
        let ports = raft_ports(change.current.as_ref()?.object.meta()).into_iter().filter(|port| *port != RAFT);
        self.replace(NetworkSettings { raft_ports: ports.map(u32::from).collect(), ..self.current.clone() })
    }

    fn replace(&mut self, settings: NetworkSettings) -> Option<Item> {
        let before = std::mem::replace(&mut self.current, settings);
        (before != self.current).then(|| self.current())
    }
}
