//! Manages the node's WireGuard devices, and routes the overlay's packets through them. Their peers, and which nodes
//! are reached through them, are decided in `xebec_node_plan::network::encryption`.

mod wireguard;

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use ipnetwork::{Ipv4Network, Ipv6Network};
use rtnetlink::LinkWireguard;
use wireguard::DeviceState;
use xebec_model::networking::family::Family;
use xebec_node_client::Uplink;
use xebec_node_host::clock::now;
use xebec_node_host::saved::Saved;
use xebec_node_plan::network::encryption::{
    DEVICES, EncryptionStatus, HandshakeTracker, Peer, PrivateKey, PublicKeys, Reachability, SavedKeys, WIREGUARD,
    device, epochs, format_public_keys, is_used, overhead, reachability, remotes, tunnel_address,
};
use xebec_node_plan::network::routes;
use xebec_node_plan::network::routes::{OVERLAY_DEVICE, overlay_overhead};
use xebec_proto::causes::chain;
use xebec_proto::task;

use super::overlay;
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{
    Netlink, destination, failed, host_prefix_len, in_main_table, is_errno, link_route, output_device,
};
use crate::state::NetworkState;
use crate::{NetworkError, sysctl};

/// Check intervals: short while a peer's first handshake is pending, and otherwise long, because keys rotate and an
/// unresponsive peer may recover.
const HANDSHAKE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// A device with a smaller MTU cannot have IPv6.
const MIN_IPV6_MTU: u32 = 1280;

const UNSUPPORTED: &str = "this node's kernel has no WireGuard support; its traffic with other nodes is not encrypted";

pub(crate) struct Encryption {
    saved: Saved<SavedKeys>,
    uplink: Uplink,
    handshakes: HandshakeTracker,
    next_check: Option<Instant>,
    /// Devices, peers, addresses and routes that the last call of `program` had to create although the keys and peers
    /// were unchanged.
    restored: Vec<String>,
}

impl Encryption {
    /// Loads the keys that the previous agent saved.
    pub(crate) fn load(data_dir: &Path, uplink: Uplink) -> Result<Encryption, NetworkError> {
        let saved = Saved::<SavedKeys>::load(data_dir, "wireguard.json")?;
        uplink.wireguard_keys(&saved.value().told);
        Ok(Encryption {
            saved,
            uplink,
            handshakes: HandshakeTracker::default(),
            next_check: None,
            restored: Vec::new(),
        })
    }

    /// Returns the time until the next periodic check.
    pub(crate) fn due_in(&self) -> Duration {
        self.next_check.map_or(Duration::MAX, |next_check| next_check.saturating_duration_since(Instant::now()))
    }

    /// Whether there are WireGuard devices to maintain.
    pub(crate) fn is_active(&self) -> bool {
        !self.saved.value().keys.is_empty()
    }

    pub(crate) fn take_restored(&mut self) -> Vec<String> {
        std::mem::take(&mut self.restored)
    }

    /// Applies the encryption mode `mode` on the node with the pod CIDRs `pod_cidrs`, and returns the overlay's
    /// destination for each peer. If no mode was received, as from masters of older releases, this node sends
    /// unencrypted traffic and accepts both kinds. On failure the previous state remains.
    pub(crate) async fn program(
        &mut self,
        shared: &NetworkState,
        snapshot: &Snapshot,
        mode: Option<&str>,
        pod_cidrs: (Ipv4Network, Option<Ipv6Network>),
        peers: &[Peer],
    ) -> Vec<routes::Peer> {
        let result = match mode {
            Some(WIREGUARD) => self.encrypt(shared, snapshot, pod_cidrs, peers).await,
            Some("" | "none") => self.disable(shared, peers, None).await,
            Some(other) => {
                let reason = format!("unknown encryption mode {other:?}: this node only supports {WIREGUARD}");
                self.disable(shared, peers, Some(EncryptionStatus::Refused(reason))).await
            }
            None => Ok(()),
        };
        let has_failed = result.is_err();
        if let Err(error) = result {
            tracing::warn!(error = chain(&error), "failed to program WireGuard; retrying");
            shared.report_encryption(Some(EncryptionStatus::Refused(chain(&error))));
        }
        let interval =
            if has_failed || self.handshakes.has_pending() { HANDSHAKE_CHECK_INTERVAL } else { CHECK_INTERVAL };
        let needs_check = has_failed || mode == Some(WIREGUARD) || !self.saved.value().keys.is_empty();
        self.next_check = needs_check.then(|| Instant::now() + interval);
        let encrypted_peers = &self.saved.value().sworn;
        let route_for = |peer: &Peer| {
            let is_encrypted = mode.is_some() && encrypted_peers.contains(&peer.name);
            let underlay = if is_encrypted { tunnel_of(peer) } else { peer.at.underlay };
            routes::Peer { underlay, ..peer.at }
        };
        peers.iter().map(route_for).collect()
    }

    async fn encrypt(
        &mut self,
        shared: &NetworkState,
        snapshot: &Snapshot,
        (subnet, subnet_v6): (Ipv4Network, Option<Ipv6Network>),
        peers: &[Peer],
    ) -> Result<(), NetworkError> {
        let (before, mut changed) = (self.saved.value().clone(), Vec::new());
        let Some(devices) = ensure_devices(shared, &mut changed).await? else {
            return self.disable(shared, peers, Some(EncryptionStatus::Refused(UNSUPPORTED.to_owned()))).await;
        };
        let (key_epochs, fresh) = (epochs(now(), subnet), [(); 2].map(|()| PrivateKey::new(rand::random())));
        self.saved.change(|saved| saved.rotate(key_epochs, fresh))?;
        let (state, missing) = self.configure_devices(key_epochs, peers).await?;
        changed.extend(missing);
        for name in DEVICES {
            changed.extend(snapshot.bring_up(&shared.netlink, name, tunnel_address(subnet, subnet_v6).into()).await?);
        }
        let keys = key_epochs.into_iter().filter_map(|epoch| Some((epoch, state[device(epoch)].public?)));
        let published_keys = format_public_keys(&keys.collect::<PublicKeys>());
        let Reachability { encrypted, unanswered } =
            reachability(peers, key_epochs, &state.map(|state| state.peers), &self.saved.value().sworn);
        let route_for = |peer: &Peer| Some((tunnel_of(peer), devices[*encrypted.get(&peer.name)?]));
        let family = Family::of(shared.config.node.first);
        changed.extend(ensure_routes(&shared.netlink, family, peers.iter().filter_map(route_for).collect()).await?);
        self.saved.change(|saved| (saved.told, saved.sworn) = (published_keys, encrypted.keys().cloned().collect()))?;
        if before == *self.saved.value() {
            self.restored = changed;
        }
        self.uplink.wireguard_keys(&self.saved.value().told);
        self.handshakes.update(unanswered, now()).into_iter().for_each(|state| shared.report_encryption(Some(state)));
        Ok(())
    }

    /// Sends unencrypted traffic from now on. The devices remain while other nodes use them, since those may learn of
    /// the change later.
    async fn disable(
        &mut self,
        shared: &NetworkState,
        peers: &[Peer],
        state: Option<EncryptionStatus>,
    ) -> Result<(), NetworkError> {
        self.saved.change(|saved| (saved.told, saved.sworn) = Default::default())?;
        self.handshakes = HandshakeTracker::default();
        self.uplink.wireguard_keys("");
        shared.report_encryption(state);
        let key_epochs: Vec<u64> = self.saved.value().keys.keys().copied().collect();
        if let Ok(key_epochs) = <[u64; 2]>::try_from(key_epochs)
            && shared.netlink.device(DEVICES[0]).await?.is_some()
            && is_used(&self.configure_devices(key_epochs, peers).await?.0.map(|state| state.peers), now())
        {
            return Ok(());
        }
        for name in DEVICES {
            shared.netlink.delete(name).await?;
        }
        Ok(self.saved.change(|saved| *saved = SavedKeys::default())?)
    }

    /// Sets the devices' keys and peers. Returns their resulting state, and the peers that were missing.
    async fn configure_devices(
        &self,
        key_epochs: [u64; 2],
        peers: &[Peer],
    ) -> Result<([DeviceState; 2], Vec<String>), NetworkError> {
        let (keys, remotes) = (self.saved.value().keys.clone(), remotes(peers, key_epochs));
        let result = task::spawn_blocking(move || wireguard::program(&keys, &remotes)).await;
        let result = result.map_err(io::Error::other).flatten();
        result.map_err(|source| NetworkError::Io { operation: "program", path: "WireGuard".into(), source })
    }
}

/// Returns the source address of a peer's encrypted traffic.
pub(crate) fn tunnel_of(peer: &Peer) -> IpAddr {
    tunnel_address(peer.at.subnet, peer.at.subnet_v6)
}

/// Returns the pod MTU on the node with this address, given the MTU `plain_mtu` without encryption.
pub(crate) async fn mtu(netlink: &Netlink, node: IpAddr, plain_mtu: u32) -> Result<u32, NetworkError> {
    let encrypts = netlink.device(DEVICES[0]).await?.is_some();
    Ok(if encrypts { plain_mtu.saturating_sub(overhead(node)) } else { plain_mtu })
}

/// Adjusts the overlay device's MTU. Over IPv6 the overlay's packets are not fragmented, so oversized ones are lost.
/// The device therefore gets the MTU of new pods, and existing pods with a larger MTU are notified of it. Returns a
/// description of the change, if any.
pub(crate) async fn fit_overlay(netlink: &Netlink, node: IpAddr) -> Result<Option<String>, NetworkError> {
    let plain_mtu = overlay::mtu(netlink, node).await?;
    let target_mtu = if node.is_ipv4() { plain_mtu } else { mtu(netlink, node, plain_mtu).await?.max(MIN_IPV6_MTU) };
    let device = netlink.require_device(OVERLAY_DEVICE).await?;
    if device.mtu() == Some(target_mtu) {
        return Ok(None);
    }
    netlink.set_mtu(device.index, target_mtu).await?;
    Ok(Some(format!("MTU of device {OVERLAY_DEVICE}")))
}

/// Creates the devices and returns their indexes, or `None` if the kernel lacks WireGuard.
async fn ensure_devices(shared: &NetworkState, changed: &mut Vec<String>) -> Result<Option<[u32; 2]>, NetworkError> {
    let (netlink, node, mut indexes) = (&shared.netlink, shared.config.node.first, [0; 2]);
    let link = overlay::mtu(netlink, node).await? + overlay_overhead(node);
    let min_mtu = MIN_IPV6_MTU + overlay_overhead(node) + overhead(node);
    if node.is_ipv6() && link < min_mtu {
        return Err(NetworkError::SmallPackets { mtu: link, least: min_mtu });
    }
    for (name, index) in DEVICES.into_iter().zip(&mut indexes) {
        if netlink.device(name).await?.is_none() {
            let message = LinkWireguard::new(name).mtu(link.saturating_sub(overhead(node))).build();
            match netlink.create(name, message).await {
                Err(error) if is_errno(&error, libc::EOPNOTSUPP) => return Ok(None),
                created => created.map_err(failed(format!("create device {name}")))?,
            }
            changed.push(format!("device {name}"));
        }
        // Packets from this device have source addresses that are routed through other devices.
        changed.extend(sysctl::forward_from(name)?);
        *index = netlink.require_device(name).await?.index;
    }
    Ok(Some(indexes))
}

/// Routes each of these addresses, all of one family, through its device. Returns the routes that were missing
/// altogether.
async fn ensure_routes(
    netlink: &Netlink,
    family: Family,
    desired: BTreeMap<IpAddr, u32>,
) -> Result<Vec<String>, NetworkError> {
    let routes = netlink.routes(family).await?;
    let routes = routes.iter().filter(|route| in_main_table(route));
    let present: BTreeMap<IpAddr, u32> =
        routes.filter_map(|route| Some((destination(route)?, output_device(route)?))).collect();
    let missing = desired.keys().filter(|address| !present.contains_key(address));
    let missing = missing.map(|address| format!("route to {address}")).collect();
    for (address, index) in desired.into_iter().filter(|(address, index)| present.get(address) != Some(index)) {
        netlink.set_route(link_route(address, host_prefix_len(address), index, None)).await?;
    }
    Ok(missing)
}
