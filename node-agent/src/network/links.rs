//! Reconciles everything of the node's network but its rules: devices, addresses, routes, neighbours and sysctls.
//!
//! One procedure compares the kernel with what is wanted and makes up the difference. If what is wanted has not changed since it last
//! succeeded, any difference is another program's doing, and is reported.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::{IpNetwork, Ipv4Network};
use nix::sys::socket::SockProtocol;
use xebec_node_plan::addresses::NodeV6;
use xebec_node_plan::dns::{LISTEN, LISTEN_V6};
use xebec_node_plan::encryption::{DEVICES, Peer};
use xebec_node_plan::nft::Endpoint;
use xebec_node_plan::routes::{self, OVERLAY_DEVICE};

use super::encryption::{self, Encryption};
use super::host::{Makes, Shared};
use super::notifications::Subscription;
use super::overlay::{self, AddressPresence, Overlay};
use super::pod_devices::Surroundings;
use super::snapshot::Snapshot;
use super::wire::{after_header, attribute, part, text};
use super::{NetworkError, announce, sysctl};
use crate::link::Uplink;

/// Devices, neighbours, and of both families addresses, routes and per-device sysctls.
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

/// What the masters ask for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) v6: Option<NodeV6>,
    /// Absent where plugins connect nodes, and until the node has a range of pods.
    pub(super) routing: Option<Routing>,
}

/// The routes to other nodes' pods and to Services, and the addresses that this node answers for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Routing {
    pub(super) subnet: Ipv4Network,
    pub(super) services: Vec<IpNetwork>,
    pub(super) peers: Vec<Peer>,
    pub(super) encryption: Option<String>,
    pub(super) announced: BTreeSet<IpAddr>,
}

/// See the module's documentation.
pub(super) struct Links {
    shared: Arc<Shared>,
    encryption: Encryption,
    /// What was last programmed; absent at the start and while the programming of a change fails.
    programmed: Option<Wanted>,
    /// Where the overlay's packets for each node go.
    tunnels: Vec<routes::Peer>,
    presence: AddressPresence,
    subscription: Option<Subscription>,
    /// The overlay's and WireGuard's devices, by index.
    devices: BTreeSet<u32>,
    has_changed: bool,
}

impl Links {
    pub(super) fn new(shared: Arc<Shared>, uplink: Uplink) -> Result<Links, NetworkError> {
        let subscription = Subscription::open(SockProtocol::NetlinkRoute, &GROUPS)
            .inspect_err(|error| tracing::warn!(%error, "changes of routes are only found by the regular check"));
        Ok(Links {
            encryption: Encryption::load(&shared.config.data_dir, uplink)?,
            shared,
            programmed: None,
            tunnels: Vec::new(),
            presence: AddressPresence::NeverSeen,
            subscription: subscription.ok(),
            devices: BTreeSet::new(),
            has_changed: false,
        })
    }

    /// When [`Links::program`] is due even if nothing changes.
    pub(super) fn encryption_due_in(&self) -> Duration {
        self.encryption.due_in()
    }

    /// Waits until something may have changed. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        while !self.has_changed {
            tokio::select! {
                () = Subscription::wait(self.subscription.as_ref()) => self.read_notifications(),
                () = self.shared.pod_devices.adopted.notified() => self.has_changed = true,
            }
        }
    }

    /// Whether something may have changed since the last call.
    pub(super) fn take_changed(&mut self) -> bool {
        self.read_notifications();
        std::mem::take(&mut self.has_changed)
    }

    fn read_notifications(&mut self) {
        let Some(subscription) = &mut self.subscription else { return };
        let is_ours = |index: u32| self.devices.contains(&index) || self.shared.pod_devices.has_index(index);
        let is_complete = subscription.drain(|kind, body| self.has_changed |= is_relevant(kind, body, &is_ours));
        self.has_changed |= !is_complete;
    }

    /// Makes the kernel have what the masters ask for.
    pub(super) async fn program(&mut self, wanted: Wanted) -> Result<(), NetworkError> {
        let is_repair = self.programmed.as_ref() == Some(&wanted);
        if !is_repair {
            // Adopted pods may have waited for this.
            self.has_changed |= self.programmed.take().is_none_or(|before| before.v6 != wanted.v6);
        }
        let found = self.observe(wanted.v6.is_some()).await?;
        self.reconcile(&found, &wanted, is_repair).await?;
        self.programmed = Some(wanted);
        Ok(())
    }

    /// Restores and reports what other programs have removed or changed. A part that fails does not hold up the others.
    pub(super) async fn repair(&mut self) -> Result<(), NetworkError> {
        let shared = self.shared.clone();
        let mut pods = shared.pod_devices.lock().await;
        // It waits for a change that is under way, such as the removal of an address with its routes.
        let devices = shared.netlink.devices().await?;
        let ours = devices.iter().filter(|one| is_tunnel(&one.name));
        self.devices = ours.map(|device| device.index).collect();
        let v6 = shared.v6.borrow().filter(|_| sysctl::has_ipv6());
        let found = self.observe(v6.is_some()).await?;
        let (subnet_v6, is_programmed) = (v6.map(|v6| v6.subnet), self.programmed.is_some());
        let around = Surroundings { shared: &shared, found: &found, subnet_v6, is_programmed };
        let of_pods = pods.repair(&around, &devices).await;
        drop(pods);
        let of_node = self.repair_node(&found).await;
        if let Some(wanted) = self.programmed.clone() {
            self.reconcile(&found, &wanted, true).await?;
        }
        if self.presence == AddressPresence::Lost && shared.config.makes == Makes::All {
            return Err(NetworkError::AddressGone(shared.config.node.first));
        }
        of_pods.and(of_node)
    }

    async fn observe(&mut self, with_v6: bool) -> Result<Snapshot, NetworkError> {
        let found = Snapshot::take(&self.shared.netlink, with_v6).await?;
        self.presence = match (found.is_local(self.shared.config.node.first), self.presence) {
            (true, _) => AddressPresence::Present,
            (false, AddressPresence::NeverSeen) => AddressPresence::NeverSeen,
            (false, AddressPresence::Present | AddressPresence::Lost) => AddressPresence::Lost,
        };
        Ok(found)
    }

    /// What does not depend on the masters.
    async fn repair_node(&self, found: &Snapshot) -> Result<(), NetworkError> {
        let Shared { warnings, config, pod_addresses, .. } = &*self.shared;
        // Where these cannot be set, the agent has said so at its start.
        let conntrack = [sysctl::set_conntrack_timeouts(), sysctl::enlarge_conntrack_table()];
        warnings.restored(conntrack.into_iter().flatten().flatten());
        warnings.restored(self.listen(found, LISTEN).await?);
        warnings.restored(sysctl::forward_packets()?);
        if config.makes == Makes::Rules && !pod_addresses.subscribe().borrow().pods.is_empty() {
            warnings.restored(sysctl::filter_bridged()?);
        }
        Ok(())
    }

    async fn listen(&self, found: &Snapshot, at: Endpoint) -> Result<Option<String>, NetworkError> {
        if found.is_local(at.address) {
            return Ok(None);
        }
        self.shared.listen_inside(at).await?;
        Ok(Some(format!("address {} of the name server", at.address)))
    }

    async fn reconcile(&mut self, found: &Snapshot, wanted: &Wanted, is_repair: bool) -> Result<(), NetworkError> {
        let mut changed = Vec::new();
        if wanted.v6.is_some() {
            changed.extend(sysctl::forward_packets_v6()?);
            changed.extend(self.listen(found, LISTEN_V6).await?);
        }
        if let Some(routing) = &wanted.routing {
            changed.extend(self.route(found, routing, wanted.v6, is_repair).await?);
        }
        if is_repair {
            self.shared.warnings.restored(changed);
        }
        Ok(())
    }

    /// Returns what it has changed, but for what follows from the progress of encryption.
    async fn route(
        &mut self,
        found: &Snapshot,
        routing: &Routing,
        v6: Option<NodeV6>,
        is_repair: bool,
    ) -> Result<Vec<String>, NetworkError> {
        let Shared { netlink, config, .. } = &*self.shared;
        let Routing { subnet, services, peers, announced, .. } = routing;
        let (own, node_address) = ((*subnet, v6.map(|v6| v6.subnet)), config.node.first);
        self.shared.set_subnet(own)?;
        let overlay = Overlay { node_address, presence: self.presence, subnet: *subnet, services, v6 };
        let mut changed = overlay::ensure(netlink, found, &overlay).await?;
        let (before, was_active) = (self.tunnels.clone(), self.encryption.is_active());
        if !is_repair || was_active || self.encryption.due_in().is_zero() {
            self.tunnels =
                self.encryption.program(&self.shared, found, routing.encryption.as_deref(), own, peers).await;
        }
        let mut entries = self.encryption.take_restored();
        // Without the address, the MTU of its device is not known.
        if self.presence != AddressPresence::Lost {
            entries.extend(encryption::fit_overlay(netlink, node_address).await?);
        }
        entries.extend(overlay::reconcile(netlink, &overlay, &self.tunnels).await?);
        if before == self.tunnels && was_active == self.encryption.is_active() {
            changed.extend(entries);
        }
        changed.extend(announce::reconcile(netlink, config.node, announced).await?);
        Ok(changed)
    }
}

fn is_tunnel(device: &str) -> bool {
    device == OVERLAY_DEVICE || DEVICES.contains(&device)
}

/// Whether a notification may be about damage. Other devices, with their neighbours and routes, change all the time on some machines.
fn is_relevant(kind: u16, body: &[u8], is_ours: &dyn Fn(u32) -> bool) -> bool {
    // Offsets in the messages' headers, and their lengths; see `linux/rtnetlink.h`.
    const DEVICE: usize = 4;
    const ADDRESS_SCOPE: usize = 3;
    const ROUTE_TYPE: usize = 7;
    const ROUTE_HEADER: usize = 12;
    const LINK_HEADER: usize = 16;
    // The attribute that names the device of a sysctl, and its value for those of all devices.
    const SYSCTL_DEVICE: u16 = 1;
    const ALL: u32 = u32::MAX;
    let number = |bytes: Option<&[u8]>| part(bytes?, 0).map(u32::from_ne_bytes);
    let after = |header: usize, kind: u16| attribute(body.get(header..)?, kind);
    let is_about_ours = || number(body.get(DEVICE..)).is_some_and(is_ours);
    match kind {
        libc::RTM_NEWLINK | libc::RTM_DELLINK => {
            is_about_ours() || after(LINK_HEADER, libc::IFLA_IFNAME).is_some_and(|name| is_tunnel(text(name)))
        }
        libc::RTM_NEWADDR | libc::RTM_DELADDR => body.get(ADDRESS_SCOPE) != Some(&libc::RT_SCOPE_LINK),
        libc::RTM_NEWNEIGH | libc::RTM_DELNEIGH => is_about_ours(),
        libc::RTM_NEWROUTE | libc::RTM_DELROUTE => {
            body.get(ROUTE_TYPE) == Some(&libc::RTN_UNREACHABLE)
                || number(after(ROUTE_HEADER, libc::RTA_OIF)).is_some_and(is_ours)
        }
        libc::RTM_NEWNETCONF => {
            number(attribute(after_header(body), SYSCTL_DEVICE)).is_some_and(|index| index == ALL || is_ours(index))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use nix::sched::{CloneFlags, unshare};

    use super::*;

    /// With the kernel's own notifications, in a network namespace of its own. The agent's device has the index 70.
    #[test]
    fn only_changes_of_the_agents_devices_and_of_addresses_start_a_repair() {
        let test = std::thread::spawn(|| {
            unshare(CloneFlags::CLONE_NEWNET).expect("network namespaces need root");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let _entered = runtime.enter();
            let mut subscription = Subscription::open(SockProtocol::NetlinkRoute, &GROUPS).unwrap();
            let mut starts_repair = |command: &str| {
                assert!(Command::new("sh").args(["-ec", command]).status().unwrap().success(), "{command}");
                let mut found = false;
                assert!(subscription.drain(|kind, body| found |= is_relevant(kind, body, &|index| index == 70)));
                found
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
}
