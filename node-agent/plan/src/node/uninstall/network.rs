//! Identifies the network configuration that an agent created.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde_json::Value;

use crate::network::addresses::derive_ipv6;
use crate::network::announce::AnnouncedAddress;
use crate::network::encryption::DEVICES;
use crate::network::firewall::{FilterChain, removal_script};
use crate::network::pseudo_ipv4::pseudo_subnet;
use crate::network::routes::{GATEWAY_MAC, HOST_DEVICE_PREFIX, OVERLAY_DEVICE, overlay_mac};
use crate::network::{dns, policy};

/// A network interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    pub name: String,
    /// The MAC address; empty if it has none.
    pub mac: Vec<u8>,
}

/// The parts of a machine's network configuration that an agent may have created.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct NetworkState {
    pub devices: Vec<Device>,
    /// The destinations of `unreachable` routes in the main table.
    pub unreachable: Vec<IpNetwork>,
    /// The addresses of the overlay device.
    pub overlay: Vec<IpAddr>,
    /// The load balancer IPs that an agent has the kernel answer for.
    pub answers: BTreeSet<AnnouncedAddress>,
    /// The addresses of the loopback device.
    pub loopback: Vec<IpAddr>,
    /// The family and name of each nftables table.
    pub tables: Vec<(String, String)>,
    /// Chains of other firewalls that may contain our rules, each with the output of `nft -j -a list chain`.
    pub chains: Vec<(FilterChain, Value)>,
}

/// An item to remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkRemoval {
    /// The announcement of a load balancer IP. It is recognized by a route to the overlay, so it is removed before
    /// that.
    Answer(AnnouncedAddress),
    /// An `unreachable` route. It is recognized by the overlay device, so it is removed before that.
    Route(IpNetwork),
    /// A device, along with its addresses and remaining routes.
    Device(String),
    /// An address of the loopback device.
    Address(IpAddr),
    /// Tables and rules, as a script for `nft`.
    Rules(String),
}

/// Returns what to remove, in order.
pub fn network_removals(found: &NetworkState) -> Vec<NetworkRemoval> {
    let has_mac = |mac: [u8; 6]| found.devices.iter().any(|device| device.name == OVERLAY_DEVICE && device.mac == mac);
    let pods = |destination: &&IpNetwork| match **destination {
        IpNetwork::V4(destination) => has_mac(overlay_mac(destination)),
        IpNetwork::V6(destination) => {
            let is_derived = found.overlay.iter().any(|address| match address {
                IpAddr::V4(address) => found.overlay.contains(&derive_ipv6(*address, destination).into()),
                IpAddr::V6(_) => false,
            });
            is_derived || pseudo_subnet(destination).is_some_and(|subnet| has_mac(overlay_mac(subnet)))
        }
    };
    let routes = found.unreachable.iter().filter(pods).copied().map(NetworkRemoval::Route);
    let devices = found.devices.iter().filter(|device| is_ours(device));
    let devices = devices.map(|device| NetworkRemoval::Device(device.name.clone()));
    let name_server = found
        .loopback
        .iter()
        .filter(|address| [dns::LISTEN, dns::LISTEN_V6].iter().any(|listener| listener.address == **address));
    let name_server = name_server.copied().map(NetworkRemoval::Address);
    let rules = Some(rules(found)).filter(|script| !script.is_empty()).map(NetworkRemoval::Rules);
    let announced = found.answers.iter().copied().map(NetworkRemoval::Answer);
    announced.chain(routes).chain(devices).chain(name_server).chain(rules).collect()
}

fn is_ours(device: &Device) -> bool {
    let is_pod_veth = device.name.starts_with(HOST_DEVICE_PREFIX) && device.mac == GATEWAY_MAC;
    is_pod_veth || device.name == OVERLAY_DEVICE || DEVICES.contains(&device.name.as_str())
}

fn rules(found: &NetworkState) -> String {
    let is_agent_table = |(family, name): &&(String, String)| {
        matches!(family.as_str(), "ip" | "ip6")
            && [crate::network::table::TABLE, policy::TABLE].contains(&name.as_str())
    };
    let tables =
        found.tables.iter().filter(is_agent_table).map(|(family, name)| format!("delete table {family} {name}\n"));
    let foreign_chain_rules = found.chains.iter().map(|(chain, rules)| removal_script(chain, rules));
    tables.chain(foreign_chain_rules).collect()
}

#[cfg(test)]
mod tests {
    use ipnetwork::Ipv4Network;
    use serde_json::json;

    use super::*;

    fn device(name: &str, mac: [u8; 6]) -> Device {
        Device { name: name.to_owned(), mac: mac.to_vec() }
    }

    fn table(family: &str, name: &str) -> (String, String) {
        (family.to_owned(), name.to_owned())
    }

    #[test]
    fn only_network_state_created_by_the_agent_is_removed() {
        let subnet: Ipv4Network = "10.42.3.0/24".parse().unwrap();
        let subnet_v6: IpNetwork = "fd00:42:0:3::/64".parse().unwrap();
        let chain = FilterChain { family: "ip".into(), table: "filter".into(), name: "FORWARD".into(), drops: true };
        let rules = json!({"nftables": [
            {"rule": {"handle": 4, "expr": [{"drop": null}]}},
            {"rule": {"handle": 7, "comment": "xebec: pods", "expr": [{"accept": null}]}},
            {"rule": {"handle": 8, "comment": "xebec: node", "expr": [{"accept": null}]}},
        ]});
        let announced = AnnouncedAddress { device: 2, address: "192.0.2.100".parse().unwrap() };
        let found = NetworkState {
            devices: vec![
                device("lo", [0; 6]),
                device("eth0", [2; 6]),
                device("xv-lan", [2; 6]),
                device("xv1f2e3d4c5b6a", GATEWAY_MAC),
                device(OVERLAY_DEVICE, overlay_mac(subnet)),
                device("wg0", [0; 6]),
                Device { name: "xebec-wg0".to_owned(), mac: Vec::new() },
            ],
            unreachable: vec!["10.99.0.0/16".parse().unwrap(), subnet.into(), "::/0".parse().unwrap(), subnet_v6],
            overlay: ["10.42.3.0", "fe80::1", "fd00:42:0:3::a2a:300"].map(|address| address.parse().unwrap()).to_vec(),
            answers: BTreeSet::from([announced]),
            loopback: vec!["127.0.0.1".parse().unwrap(), dns::LISTEN.address, dns::LISTEN_V6.address],
            tables: vec![
                table("ip", "filter"),
                table("ip", "xebec"),
                table("inet", "xebec"),
                table("ip", "xebec-policy"),
                table("ip6", "xebec"),
            ],
            chains: vec![(chain, rules)],
        };
        let tables = "delete table ip xebec\ndelete table ip xebec-policy\ndelete table ip6 xebec\n";
        let script =
            tables.to_owned() + "delete rule ip filter FORWARD handle 7\ndelete rule ip filter FORWARD handle 8\n";
        let expect = [
            NetworkRemoval::Answer(announced),
            NetworkRemoval::Route(subnet.into()),
            NetworkRemoval::Route(subnet_v6),
            NetworkRemoval::Device("xv1f2e3d4c5b6a".to_owned()),
            NetworkRemoval::Device(OVERLAY_DEVICE.to_owned()),
            NetworkRemoval::Device("xebec-wg0".to_owned()),
            NetworkRemoval::Address(dns::LISTEN.address),
            NetworkRemoval::Address(dns::LISTEN_V6.address),
            NetworkRemoval::Rules(script),
        ];
        assert_eq!(network_removals(&found), expect);
    }

    #[test]
    fn route_of_an_ipv6_only_node_is_removed() {
        let subnet: IpNetwork = "fd00:42:0:102::/64".parse().unwrap();
        let found = NetworkState {
            devices: vec![device(OVERLAY_DEVICE, [0x0e, 0x78, 0, 1, 2, 0])],
            unreachable: vec!["::/0".parse().unwrap(), "fd00:42:0:3::/64".parse().unwrap(), subnet],
            overlay: vec!["fd00:42:0:102::1:200".parse().unwrap()],
            ..NetworkState::default()
        };
        let device = NetworkRemoval::Device(OVERLAY_DEVICE.to_owned());
        assert_eq!(network_removals(&found), [NetworkRemoval::Route(subnet), device]);
    }

    #[test]
    fn nothing_is_removed_on_a_machine_without_an_agent() {
        let found = NetworkState {
            devices: vec![device("eth0", [2; 6])],
            unreachable: vec!["10.42.3.0/24".parse().unwrap()],
            tables: vec![table("inet", "filter")],
            ..NetworkState::default()
        };
        assert_eq!(network_removals(&found), []);
    }
}
