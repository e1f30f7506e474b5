//! What people have set for the cluster's network, in ConfigMaps and in ServiceCIDRs.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ConfigMap;
use xebec_api::network_settings::{ENCRYPTION, NAME, NAMESPACE};
use xebec_api::reserved_ports::{RAFT, raft_ports};
use xebec_api::security_settings::{self, Protection};
use xebec_api::service_cidr::{OWN, ranges};
use xebec_proto::v1::NetworkSettings;
use xebec_proto::v1::network_change::Change as Item;

use super::ObjectChange;
use super::network::decode;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Settings {
    told: NetworkSettings,
    /// The ranges of each ServiceCIDR.
    services: BTreeMap<String, Vec<String>>,
}

impl Settings {
    /// As nodes are told them, whether there are any or not.
    pub(super) fn told(&self) -> Item {
        Item::Settings(self.told.clone())
    }

    /// Most ConfigMaps are about something else.
    pub(super) fn config_map(&mut self, change: &ObjectChange) -> Option<Item> {
        let name = (&*change.object.namespace, &*change.object.name);
        let data = || change.current.as_ref().and_then(decode::<ConfigMap>).and_then(|map| map.data);
        if name == (security_settings::NAMESPACE, security_settings::NAME) {
            let enforce_pod_source_addresses = Protection::PodSourceAddresses.is_enforced_in(data().as_ref());
            return self.replace(NetworkSettings { enforce_pod_source_addresses, ..self.told.clone() });
        }
        if name != (NAMESPACE, NAME) {
            return None;
        }
        let data = data().unwrap_or_default();
        let encryption = data.get(ENCRYPTION).map(|text| text.trim().to_owned()).unwrap_or_default();
        self.replace(NetworkSettings { encryption, ..self.told.clone() })
    }

    /// Nodes know the cluster's own.
    pub(super) fn service_cidr(&mut self, change: &ObjectChange) -> Option<Item> {
        let name = &*change.object.name;
        if name == OWN {
            return None;
        }
        self.services.remove(name);
        if let Some(at) = &change.current {
            let ranges = ranges(&at.object.to_value()).map(|range| range.to_string()).collect();
            self.services.insert(name.to_owned(), ranges);
        }
        // Several may have the same range.
        let all: BTreeSet<&String> = self.services.values().flatten().collect();
        let service_cidrs = all.into_iter().cloned().collect();
        self.replace(NetworkSettings { service_cidrs, ..self.told.clone() })
    }

    /// The masters' EndpointSlice names their Raft ports.
    pub(super) fn slice(&mut self, change: &ObjectChange) -> Option<Item> {
        if (&*change.object.namespace, &*change.object.name) != ("default", "kubernetes") {
            return None;
        }
        let ports = raft_ports(change.current.as_ref()?.object.meta()).into_iter().filter(|port| *port != RAFT);
        self.replace(NetworkSettings { raft_ports: ports.map(u32::from).collect(), ..self.told.clone() })
    }

    fn replace(&mut self, settings: NetworkSettings) -> Option<Item> {
        let before = std::mem::replace(&mut self.told, settings);
        (before != self.told).then(|| self.told())
    }
}
