//! Reconciles all of the node's network except its rules: devices, addresses, routes, neighbors and sysctls.
//!
//! One procedure compares the kernel with the desired state and fixes the differences. If the desired state has not
//! changed since the last success, any difference was caused by another process, and is reported.

pub(crate) mod announce;
pub(crate) mod encryption;
pub(crate) mod overlay;
pub(crate) mod pod_devices;
pub(crate) mod probe;
pub(crate) mod veth;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use encryption::Encryption;
use ipnetwork::{IpNetwork, Ipv4Network};
use nix::sys::socket::SockProtocol;
use overlay::{AddressPresence, Overlay};
use pod_devices::{PodDevices, RepairContext};
use xebec_model::networking::family::Family;
use xebec_node_client::Uplink;
use xebec_node_plan::network::addresses::{Addresses, NodeV6};
use xebec_node_plan::network::dns::{LISTEN, LISTEN_V6};
use xebec_node_plan::network::encryption::{DEVICES, Peer};
use xebec_node_plan::network::pseudo_ipv4::ranges;
use xebec_node_plan::network::routes;
use xebec_node_plan::network::routes::OVERLAY_DEVICE;
use xebec_node_plan::network::service::Endpoint;

use super::{NetworkError, sysctl};
use crate::config::NetworkScope;
use crate::netlink::Device;
use crate::netlink::notifications::Subscription;
use crate::netlink::snapshot::Snapshot;
use crate::netlink::wire::{after_header, attribute, bytes_at, text};
use crate::state::NetworkState;

/// Notification groups: devices, neighbors, and the addresses, routes and per-device sysctls of both IP families.
const GROUPS: [u32; 8] = [
    libc::RTNLGRP_LINK,
    libc::RTNLGRP_NEIGH,
    libc::RTNLGRP_IPV4_IFADDR,
    libc::RTNLGRP_IPV6_IFADDR,
    libc::RTNLGRP_IPV4_ROUTE,
    libc::RTNLGRP_IPV6_ROUTE,
    libc::RTNLGRP_IPV4_NETCONF,
    libc::RTNLGRP_IPV6_NETCONF,
];

/// The desired state from the masters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DesiredLinks {
    pub(crate) v6: Option<NodeV6>,
    /// `None` if CNI plugins connect the nodes, and until the node has a pod CIDR.
    pub(crate) routing: Option<Routing>,
}

/// The routes to other nodes' pods and to Services, and the addresses that this node announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Routing {
    pub(crate) subnet: Ipv4Network,
    pub(crate) services: Vec<IpNetwork>,
    pub(crate) peers: Vec<Peer>,
    pub(crate) encryption: Option<String>,
    pub(crate) announced: BTreeSet<IpAddr>,
}

pub(crate) struct Links {
    shared: Arc<NetworkState>,
    pod_devices: Arc<PodDevices>,
    encryption: Encryption,
    /// The last programmed state; `None` at startup and while programming a change fails.
    programmed: Option<DesiredLinks>,
    /// The overlay's destination for each node.
    tunnels: Vec<routes::Peer>,
    presence: AddressPresence,
    subscription: Option<Subscription>,
    /// The indexes of the overlay and WireGuard devices.
    devices: BTreeSet<u32>,
    has_changed: bool,
}

impl Links {
    pub(crate) fn new(
        shared: Arc<NetworkState>,
        pod_devices: Arc<PodDevices>,
        uplink: Uplink,
    ) -> Result<Links, NetworkError> {
        let subscription = Subscription::open(SockProtocol::NetlinkRoute, &GROUPS)
            .inspect_err(|error| tracing::warn!(%error, "failed to subscribe to route changes; they are only detected by the periodic check"));
        Ok(Links {
            encryption: Encryption::load(&shared.config.data_dir, uplink)?,
            shared,
            pod_devices,
            programmed: None,
            tunnels: Vec::new(),
            presence: AddressPresence::NeverSeen,
            subscription: subscription.ok(),
            devices: BTreeSet::new(),
            has_changed: false,
        })
    }

    /// Returns the time until [`Links::program`] is due even without a change.
    pub(crate) fn encryption_due_in(&self) -> Duration {
        self.encryption.due_in()
    }

    /// Waits until something may have changed. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        while !self.has_changed {
            tokio::select! {
                () = Subscription::wait(self.subscription.as_ref()) => self.read_notifications(),
                () = self.pod_devices.adopted.notified() => self.has_changed = true,
            }
        }
    }

    /// Whether something may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> bool {
        self.read_notifications();
        std::mem::take(&mut self.has_changed)
    }

    fn read_notifications(&mut self) {
        let Some(subscription) = &mut self.subscription else { return };
        let is_managed = |index: u32| self.devices.contains(&index) || self.pod_devices.has_index(index);
        let is_complete = subscription.drain(|kind, body| self.has_changed |= is_relevant(kind, body, &is_managed));
        self.has_changed |= !is_complete;
    }

    /// Applies the desired state to the kernel.
    pub(crate) async fn program(&mut self, desired: DesiredLinks) -> Result<(), NetworkError> {
        let is_repair = self.programmed.as_ref() == Some(&desired);
        if !is_repair {
            // Adopted pods may have waited for this.
            self.has_changed |= self.programmed.take().is_none_or(|before| before.v6 != desired.v6);
        }
        let snapshot = self.observe(desired.v6.is_some()).await?;
        self.reconcile(&snapshot, &desired, is_repair).await?;
        self.programmed = Some(desired);
        Ok(())
    }

    /// Restores and reports what other processes have removed or changed. A failure in one part does not block the
    /// others.
    pub(crate) async fn repair(&mut self) -> Result<(), NetworkError> {
        let shared = self.shared.clone();
        let pod_devices = self.pod_devices.clone();
        let mut pods = pod_devices.lock().await;
        // This call waits for a change in progress, such as the removal of an address with its routes.
        let devices = shared.netlink.devices().await?;
        let tunnel_devices = devices.iter().filter(|device| is_tunnel(&device.name));
        self.devices = tunnel_devices.map(|device| device.index).collect();
        let v6 = shared.v6.borrow().filter(|_| sysctl::has_ipv6());
        let snapshot = self.observe(v6.is_some()).await?;
        let (subnet_v6, is_programmed) = (v6.map(|v6| v6.subnet), self.programmed.is_some());
        let context =
            RepairContext { pod_devices: &pod_devices, shared: &shared, snapshot: &snapshot, subnet_v6, is_programmed };
        let pods_result = pods.repair(&context, &devices).await;
        drop(pods);
        let node_result = self.repair_node(&snapshot, &devices).await;
        if let Some(desired) = self.programmed.clone() {
            self.reconcile(&snapshot, &desired, true).await?;
        }
        if self.presence == AddressPresence::Lost && shared.config.makes == NetworkScope::All {
            return Err(NetworkError::AddressGone(shared.config.node.first));
        }
        pods_result.and(node_result)
    }

    async fn observe(&mut self, with_v6: bool) -> Result<Snapshot, NetworkError> {
        let snapshot = Snapshot::take(&self.shared.netlink, with_v6).await?;
        self.presence = match (snapshot.is_local(self.shared.config.node.first), self.presence) {
            (true, _) => AddressPresence::Present,
            (false, AddressPresence::NeverSeen) => AddressPresence::NeverSeen,
            (false, AddressPresence::Present | AddressPresence::Lost) => AddressPresence::Lost,
        };
        Ok(snapshot)
    }

    /// Repairs the settings that do not depend on the masters.
    async fn repair_node(&self, snapshot: &Snapshot, devices: &[Device]) -> Result<(), NetworkError> {
        let NetworkState { warnings, config, pod_addresses, .. } = &*self.shared;
        // If these cannot be set, the agent has already logged that at startup.
        let conntrack = [sysctl::set_conntrack_timeouts(), sysctl::enlarge_conntrack_table()];
        warnings.restored(conntrack.into_iter().flatten().flatten());
        warnings.restored(self.ensure_dns_address(snapshot, LISTEN).await?);
        warnings.restored(sysctl::forward_packets()?);
        for device in devices.iter().filter(|device| snapshot.is_uplink(device.index, config.node.first)) {
            warnings.restored(sysctl::forward_on_uplink(&device.name, Family::V4)?);
        }
        if config.makes == NetworkScope::Rules && !pod_addresses.subscribe().borrow().pods.is_empty() {
            warnings.restored(sysctl::filter_bridged()?);
        }
        Ok(())
    }

    async fn ensure_dns_address(
        &self,
        snapshot: &Snapshot,
        endpoint: Endpoint,
    ) -> Result<Option<String>, NetworkError> {
        if snapshot.is_local(endpoint.address) {
            return Ok(None);
        }
        self.shared.add_local_address(endpoint).await?;
        Ok(Some(format!("address {} of the name server", endpoint.address)))
    }

    async fn reconcile(
        &mut self,
        snapshot: &Snapshot,
        desired: &DesiredLinks,
        is_repair: bool,
    ) -> Result<(), NetworkError> {
        let mut changed = Vec::new();
        if desired.v6.is_some() {
            changed.extend(sysctl::forward_packets_v6()?);
            changed.extend(self.ensure_dns_address(snapshot, LISTEN_V6).await?);
        }
        if let Some(routing) = &desired.routing {
            changed.extend(self.route(snapshot, routing, desired.v6, is_repair).await?);
        }
        if is_repair {
            self.shared.warnings.restored(changed);
        }
        Ok(())
    }

    /// Reconciles routing. Returns what it changed, except for changes caused by the progress of encryption.
    async fn route(
        &mut self,
        snapshot: &Snapshot,
        routing: &Routing,
        v6: Option<NodeV6>,
        is_repair: bool,
    ) -> Result<Vec<String>, NetworkError> {
        let NetworkState { netlink, config, .. } = &*self.shared;
        let Routing { subnet, services, peers, announced, .. } = routing;
        let (pod_cidrs, node_address) = ((*subnet, v6.map(|v6| v6.subnet)), config.node.first);
        let own_networks: Vec<IpNetwork> = netlink.networks().await?.into_iter().map(|(_, network)| network).collect();
        let conflict = |range: IpNetwork| cut_off(range, &own_networks, config.node);
        let own_ranges = ranges(*subnet, pod_cidrs.1).map(|range| ("--cluster-cidr", range));
        for (flag, range) in own_ranges.chain(services.iter().map(|range| ("--service-cidr", *range))) {
            if let Some(network) = conflict(range) {
                let source = std::io::Error::other(format!(
                    "it overlaps this node's {network}; create the cluster with another {flag}"
                ));
                return Err(NetworkError::Io { operation: "route", path: range.to_string().into(), source });
            }
        }
        self.shared.set_subnet(pod_cidrs)?;
        let overlay = Overlay { node_address, presence: self.presence, subnet: *subnet, services, v6 };
        let mut changed = overlay::ensure(netlink, snapshot, &overlay).await?;
        let (before, was_active) = (self.tunnels.clone(), self.encryption.is_active());
        if !is_repair || was_active || self.encryption.due_in().is_zero() {
            self.tunnels =
                self.encryption.program(&self.shared, snapshot, routing.encryption.as_deref(), pod_cidrs, peers).await;
        }
        let mut entries = self.encryption.take_restored();
        // Without the address, the MTU of its device is unknown.
        if self.presence != AddressPresence::Lost {
            entries.extend(encryption::fit_overlay(netlink, node_address).await?);
        }
        let is_harmless =
            |peer: &routes::Peer| ranges(peer.subnet, peer.subnet_v6).all(|range| conflict(range).is_none());
        let (routed, skipped): (Vec<routes::Peer>, Vec<routes::Peer>) =
            self.tunnels.iter().copied().partition(is_harmless);
        if !skipped.is_empty() && !is_repair {
            let message = "the pods of another node are unreachable, because their range overlaps this node's network; \
                           create the cluster with another --cluster-cidr";
            self.shared.warnings.warn("RangeConflict", message);
        }
        entries.extend(overlay::reconcile(netlink, &overlay, &routed).await?);
        if before == self.tunnels && was_active == self.encryption.is_active() {
            changed.extend(entries);
        }
        changed.extend(announce::reconcile(netlink, config.node, announced).await?);
        Ok(changed)
    }
}

/// Returns the network of one of the node's addresses, if a route to `range` would replace or override the route to it.
fn cut_off(range: IpNetwork, networks: &[IpNetwork], node: Addresses) -> Option<IpNetwork> {
    let is_hidden = |network: &IpNetwork| range.contains(network.ip()) && range.prefix() >= network.prefix();
    networks.iter().copied().filter(is_hidden).find(|network| node.all().any(|address| address == network.ip()))
}

pub(crate) fn is_tunnel(device: &str) -> bool {
    device == OVERLAY_DEVICE || DEVICES.contains(&device)
}

/// Whether a notification may indicate drift. Other devices, with their neighbors and routes, change constantly on some
/// machines.
fn is_relevant(kind: u16, body: &[u8], is_managed: &dyn Fn(u32) -> bool) -> bool {
    // Offsets in the message headers, and header lengths; see `linux/rtnetlink.h`.
    const DEVICE: usize = 4;
    const ADDRESS_FLAGS: usize = 2;
    const ADDRESS_SCOPE: usize = 3;
    const ROUTE_TYPE: usize = 7;
    const ROUTE_HEADER: usize = 12;
    const LINK_HEADER: usize = 16;
    // The attribute with the device of a sysctl, and its value for the `all` settings.
    const SYSCTL_DEVICE: u16 = 1;
    const ALL: u32 = u32::MAX;
    let number = |bytes: Option<&[u8]>| bytes_at(bytes?, 0).map(u32::from_ne_bytes);
    let after = |header: usize, kind: u16| attribute(body.get(header..)?, kind);
    let is_about_managed_device = || number(body.get(DEVICE..)).is_some_and(is_managed);
    match kind {
        libc::RTM_NEWLINK | libc::RTM_DELLINK => {
            is_about_managed_device() || after(LINK_HEADER, libc::IFLA_IFNAME).is_some_and(|name| is_tunnel(text(name)))
        }
        // A master renews its virtual address twice a second.
        libc::RTM_NEWADDR
            if body.get(ADDRESS_FLAGS).is_some_and(|flags| u32::from(*flags) & libc::IFA_F_DEPRECATED != 0) =>
        {
            false
        }
        libc::RTM_NEWADDR | libc::RTM_DELADDR => body.get(ADDRESS_SCOPE) != Some(&libc::RT_SCOPE_LINK),
        libc::RTM_NEWNEIGH | libc::RTM_DELNEIGH => is_about_managed_device(),
        libc::RTM_NEWROUTE | libc::RTM_DELROUTE => {
            body.get(ROUTE_TYPE) == Some(&libc::RTN_UNREACHABLE)
                || number(after(ROUTE_HEADER, libc::RTA_OIF)).is_some_and(is_managed)
        }
        libc::RTM_NEWNETCONF => {
            number(attribute(after_header(body), SYSCTL_DEVICE)).is_some_and(|index| index == ALL || is_managed(index))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    /// Uses real kernel notifications, in a separate network namespace. The agent's device has index 70.
    #[test]
    fn only_changes_of_the_agents_devices_and_of_addresses_start_a_repair() {
        if skip::unless(Need::Networks) {
            return;
        }
        let test = std::thread::spawn(|| {
            unshare(CloneFlags::CLONE_NEWNET).expect("network namespaces need root");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let _entered = runtime.enter();
            let mut subscription = Subscription::open(SockProtocol::NetlinkRoute, &GROUPS).unwrap();
            let mut starts_repair = |command: &str| {
                assert!(Command::new("sh").args(["-ec", command]).status().unwrap().success(), "{command}");
                let mut is_triggered = false;
                assert!(subscription.drain(|kind, body| is_triggered |= is_relevant(kind, body, &|index| index == 70)));
                is_triggered
            };
            assert!(!starts_repair("ip link add other type veth peer name peer; ip link set other up"));
            assert!(!starts_repair(
                "ip route add 10.1.0.0/24 dev other; echo 1 > /proc/sys/net/ipv4/conf/other/forwarding"
            ));
            for command in [
                "ip link add ours index 70 type veth peer name pod; ip link set ours up",
                "ip route add 10.2.0.0/24 dev ours",
                "ip neighbour add 10.2.0.1 lladdr 02:00:00:00:00:01 dev ours",
                "cd /proc/sys/net/ipv4/conf/ours; echo 2 > rp_filter; echo 1 > rp_filter",
                "ip route add unreachable 10.3.0.0/24",
                "ip address add 192.0.2.1/24 dev other",
                "ip link add xebec-vx type vxlan id 1 dstport 8472",
            ] {
                assert!(starts_repair(command), "{command}");
            }
        });
        test.join().unwrap();
    }

    #[test]
    fn range_cuts_the_node_off_if_its_route_would_win_over_the_local_one() {
        let lan: IpNetwork = "10.42.0.7/24".parse().unwrap();
        let cuts_off = |range: &str| cut_off(range.parse().unwrap(), &[lan], lan.ip().into()).is_some();
        assert_eq!(
            ["10.42.0.0/24", "10.42.0.0/25", "10.42.0.0/16", "10.42.1.0/24"].map(cuts_off),
            [true, true, false, false]
        );
    }
}
