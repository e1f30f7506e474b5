//! Removes everything that agents have added to the machine's network. What to remove is decided in
//! `xebec_node_plan::node::uninstall`.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteMessage, RouteType};
use serde_json::Value;
use xebec_model::networking::family::Family;
use xebec_node_plan::network::firewall::{FilterChain, all_chains, own_rules};
use xebec_node_plan::network::routes::OVERLAY_DEVICE;
use xebec_node_plan::node::uninstall::{Device, NetworkRemoval, NetworkState, network_removals};

use super::netlink::{self, Netlink, destination, in_main_table, unreachable_route};
use super::{NetworkError, sysctl};
use crate::links::announce;
use crate::nftables::firewall::{in_kernel, list};
use crate::nftables::foreign_rules;
use crate::nftables::ruleset::load;

const LOOPBACK: &str = "lo";

/// Cleans up the calling thread's network namespace. Succeeds if there is nothing to remove.
pub async fn remove() -> Result<(), NetworkError> {
    let netlink = Netlink::open()?;
    for removal in network_removals(&observe(&netlink).await?) {
        tracing::debug!(?removal, "uninstalling");
        match removal {
            NetworkRemoval::Answer(answer) => announce::withdraw(&netlink, &answer).await?,
            NetworkRemoval::Route(to) => netlink.delete_route(unreachable_route(to.network(), to.prefix())).await?,
            NetworkRemoval::Device(name) => netlink.delete(&name).await?,
            NetworkRemoval::Address(address) => netlink.delete_address(LOOPBACK, address).await?,
            NetworkRemoval::Rules(script) => load(&script).await?,
        }
    }
    sysctl::disable_proxy_ndp()
}

async fn observe(netlink: &Netlink) -> Result<NetworkState, NetworkError> {
    let devices = netlink.devices().await?;
    let tables = list_if_installed(&["-j", "list", "tables"]).await?;
    let mut chains = Vec::<(FilterChain, Value)>::new();
    for chain in all_chains(&list_if_installed(&["-j", "list", "chains"]).await?) {
        let table = in_kernel(&chain, |chain| foreign_rules::read(chain, None)).await?;
        for entry in own_rules(&chain, &table) {
            // Two chains may be in the same table.
            if !chains.iter().any(|(known, _)| *known == entry.0) {
                chains.push(entry);
            }
        }
    }
    let mut routes = netlink.routes(Family::V4).await?;
    if sysctl::has_ipv6() {
        routes.extend(netlink.routes(Family::V6).await?);
    }
    let has_overlay = devices.iter().any(|device| device.name == OVERLAY_DEVICE);
    Ok(NetworkState {
        devices: devices.iter().map(device).collect(),
        unreachable: routes.iter().filter_map(unreachable).collect(),
        overlay: if has_overlay { netlink.addresses_of(OVERLAY_DEVICE).await? } else { Vec::new() },
        answers: announce::observe(netlink).await?,
        loopback: netlink.addresses_of(LOOPBACK).await?,
        tables: table_names(&tables),
        chains,
    })
}

fn device(found: &netlink::Device) -> Device {
    Device { name: found.name.clone(), mac: found.mac().unwrap_or_default().to_vec() }
}

/// Runs an nft list command. If nft is not installed, there are no rules.
async fn list_if_installed(arguments: &[&str]) -> Result<Value, NetworkError> {
    match list(arguments).await {
        Err(NetworkError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(Value::Null),
        result => result,
    }
}

/// Returns the family and name of each table.
fn table_names(tables: &Value) -> Vec<(String, String)> {
    let tables = tables["nftables"].as_array().into_iter().flatten().filter_map(|entry| entry.get("table"));
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    tables.map(|table| (text(&table["family"]), text(&table["name"]))).collect()
}

fn unreachable(route: &RouteMessage) -> Option<IpNetwork> {
    let is_unreachable = route.header.kind == RouteType::Unreachable && in_main_table(route);
    let unspecified: IpAddr = match route.header.address_family {
        AddressFamily::Inet6 => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    };
    let first = destination(route).unwrap_or(unspecified);
    let network = IpNetwork::new(first, route.header.destination_prefix_length);
    network.ok().filter(|_| is_unreachable)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use nix::sched::{CloneFlags, unshare};
    use xebec_node_plan::network::addresses::{Addresses, NodeV6, RangesV6};
    use xebec_node_plan::network::dns::{LISTEN, LISTEN_V6};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;
    use crate::links::overlay;
    use crate::links::overlay::{AddressPresence, Overlay};
    use crate::netlink::snapshot::Snapshot;

    const NODE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
    const PROXY_NDP: &str = "/proc/sys/net/ipv6/conf/all/proxy_ndp";
    const NODE_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);

    /// Runs in a separate network namespace.
    #[test]
    fn uninstall_removes_only_the_agents_network() {
        if skip::unless(Need::Networks) {
            return;
        }
        if !sysctl::has_ipv6() {
            skip::because("IPv6");
        }
        let test = std::thread::spawn(|| {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(install_and_uninstall());
        });
        test.join().unwrap();
    }

    async fn install_and_uninstall() {
        let netlink = Netlink::open().unwrap();
        let loopback = set_up_host(&netlink).await;
        let others = unreachable_route([10, 99, 0, 0].into(), 16);
        netlink.set_route(others).await.unwrap();
        let has_rules = load("add table ip other\n").await.is_ok();
        let before = observe(&netlink).await.unwrap();
        let proxies = || std::fs::read_to_string(PROXY_NDP).ok();
        let proxies_before = proxies();

        set_up(&netlink, loopback).await;
        if has_rules {
            load("add table ip xebec\nadd table ip xebec-policy\nadd table ip6 xebec\n").await.unwrap();
        }
        assert_ne!(observe(&netlink).await.unwrap(), before);

        for _ in 0..2 {
            remove().await.unwrap();
            assert_eq!(observe(&netlink).await.unwrap(), before);
            assert_eq!(proxies(), proxies_before);
        }
        if proxies_before.is_some() {
            check_foreign_proxy_ndp_is_preserved(&netlink, loopback).await;
        }
    }

    /// Gives the machine its addresses, and returns the index of their interface.
    async fn set_up_host(netlink: &Netlink) -> u32 {
        let loopback = netlink.require_device(LOOPBACK).await.unwrap().index;
        netlink.set_up(loopback).await.unwrap();
        netlink.set_address(loopback, NODE.into()).await.unwrap();
        if sysctl::has_ipv6() {
            netlink.set_address(loopback, NODE_V6.into()).await.unwrap();
        }
        loopback
    }

    async fn check_foreign_proxy_ndp_is_preserved(netlink: &Netlink, loopback: u32) {
        std::fs::write(PROXY_NDP, "1").unwrap();
        set_up(netlink, loopback).await;
        remove().await.unwrap();
        assert_eq!(std::fs::read_to_string(PROXY_NDP).unwrap(), "1\n");
    }

    /// Creates what agents leave behind, except for their rules.
    async fn set_up(netlink: &Netlink, loopback: u32) {
        let subnet = "10.42.3.0/24".parse().unwrap();
        let ranges = RangesV6 { pods: "fd00:42::/56".parse().unwrap(), services: "fd00:43::/112".parse().unwrap() };
        let v6 = NodeV6 { ranges, subnet: "fd00:42:0:3::/64".parse().unwrap() };
        let v6 = Some(v6).filter(|_| sysctl::has_ipv6());
        let overlay =
            Overlay { node_address: NODE.into(), presence: AddressPresence::Present, subnet, services: &[], v6 };
        overlay::ensure(netlink, &Snapshot::default(), &overlay).await.unwrap();
        let node = Addresses { first: NODE.into(), v6: v6.map(|_| NODE_V6) };
        let announced = ["192.0.2.100", "2001:db8::100"].map(|address| address.parse::<IpAddr>().unwrap());
        let announced: BTreeSet<IpAddr> =
            announced.into_iter().filter(|address| address.is_ipv4() || v6.is_some()).collect();
        announce::reconcile(netlink, node, &announced).await.unwrap();
        assert_eq!(observe(netlink).await.unwrap().answers.len(), announced.len());
        netlink.set_host_scoped_address(loopback, LISTEN.address).await.unwrap();
        if v6.is_some() {
            netlink.set_host_scoped_address(loopback, LISTEN_V6.address).await.unwrap();
        }
    }
}
