//! How the rules identify a pod's packets.
//!
//! A pod's interface name is known before the pod has an address, so the pod is isolated before it can send anything.
//! If CNI plugins create the interfaces, the agent does not know their names and several pods may share one, so
//! addresses are used instead.

use std::collections::BTreeMap;
use std::net::IpAddr;

use xebec_model::networking::family::Family;

use crate::network::addresses::Addresses;
use crate::network::routes::host_device;

/// Interface-based expressions and their address-based equivalents.
const TRANSLATIONS: [(&str, &str); 6] = [
    ("iifname . oifname", "ip saddr . ip daddr"),
    ("iifname vmap", "ip saddr vmap"),
    ("oifname vmap", "ip daddr vmap"),
    ("oifname . meta", "ip daddr . meta"),
    ("type ifname . ifname", "type ipv4_addr . ipv4_addr"),
    ("type ifname", "type ipv4_addr"),
];

/// Whether pods are identified by interface or by address.
#[derive(Debug, Default, PartialEq)]
pub(super) enum PodIdentity {
    #[default]
    Interfaces,
    /// Keyed by pod UID.
    Addresses(BTreeMap<String, IpAddr>),
}

impl PodIdentity {
    /// Identifies pods by their addresses of this family.
    pub(super) fn addresses(family: Family, pods: &BTreeMap<String, Addresses>) -> PodIdentity {
        let address = |pod: &Addresses| pod.all().find(|address| Family::of(*address) == family);
        PodIdentity::Addresses(pods.iter().filter_map(|(uid, pod)| Some((uid.clone(), address(pod)?))).collect())
    }

    /// Returns the pod's key in nft syntax, or `None` while it is unknown.
    pub(super) fn key_of(&self, uid: &str) -> Option<String> {
        match self {
            PodIdentity::Interfaces => Some(format!("\"{}\"", host_device(uid))),
            PodIdentity::Addresses(pods) => pods.get(uid).map(IpAddr::to_string),
        }
    }

    /// Translates a script written for interfaces to this kind of identity.
    pub(super) fn translate(&self, script: String) -> String {
        match self {
            PodIdentity::Interfaces => script,
            PodIdentity::Addresses(_) => {
                TRANSLATIONS.iter().fold(script, |script, (device, address)| script.replace(device, address))
            }
        }
    }
}
