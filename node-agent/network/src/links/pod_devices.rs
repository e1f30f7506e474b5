//! Tracks the pods that the agent has attached, so that their devices, routes and neighbor entries can be restored.
//!
//! A repair holds the list's lock, and a pod is not in the list while it is being attached or detached. So a repair
//! never sees a half-created device, and never restores one that is being removed. Anything inside a pod's namespace
//! belongs to the pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use ipnetwork::Ipv6Network;
use tokio::sync::{Mutex, MutexGuard, Notify, watch};
use xebec_node_host::layout::Layout;
use xebec_node_host::namespace_pins::{NET, UTS, is_pinned};
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::pseudo_ipv4::{addresses, is_pseudo_address};
use xebec_node_plan::network::routes::{host_device, pod_mac};
use xebec_proto::causes::chain;

use super::veth::{self, PodDevice};
use super::{encryption, overlay};
use crate::netlink::Device;
use crate::netlink::snapshot::Snapshot;
use crate::state::NetworkState;
use crate::{NetworkError, sysctl};

/// The subdirectory of a pod's directory in which its namespaces are pinned.
const NAMESPACE_PINS_DIR: &str = "ns";

struct Pod {
    ipam_key: Ipv4Addr,
    netns: PathBuf,
    /// The addresses and MTU that its device was last configured with; `None` until an adopted pod's device has been
    /// seen.
    configured: Option<(Addresses, u32)>,
    /// An adopted pod is assumed to have an address of each family that the node has.
    is_adopted: bool,
    /// Whether a failure to reattach it has been reported.
    is_reported: bool,
}

#[derive(Default)]
pub(crate) struct PodDevices {
    /// Keyed by the name of the host device.
    pods: Mutex<BTreeMap<String, Pod>>,
    /// The indexes of those devices. Notifications about other devices, such as those of starting or terminating pods,
    /// trigger no repair.
    indexes: watch::Sender<BTreeMap<String, u32>>,
    /// Signals that pods adopted from an earlier agent need their first repair.
    pub(crate) adopted: Notify,
}

/// The locked list of pods.
pub(crate) struct LockedPods<'a>(MutexGuard<'a, BTreeMap<String, Pod>>);

/// The state that a repair compares pods with.
pub(crate) struct RepairContext<'a> {
    pub(crate) shared: &'a NetworkState,
    pub(crate) pod_devices: &'a PodDevices,
    /// Taken after the list was locked.
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) subnet_v6: Option<Ipv6Network>,
    /// Whether the node's IP families have been received from the masters.
    pub(crate) is_programmed: bool,
}

impl PodDevices {
    pub(crate) async fn attach(
        &self,
        shared: &NetworkState,
        uid: &str,
        (ipam_key, addresses): (Ipv4Addr, Addresses),
        netns: &Path,
    ) -> Result<(), NetworkError> {
        self.forget(uid).await;
        let (node, mtu) = (shared.config.node.first, mtu(shared).await?);
        let is_local = node.is_loopback() || shared.netlink.device_with(node).await?.is_some();
        let device = PodDevice {
            host_name: host_device(uid),
            mac: pod_mac(ipam_key),
            addresses,
            mtu,
            node_address: is_local.then_some(node),
            disables_v6: has_no_v6(shared),
        };
        let host_end = veth::attach(&shared.netlink, netns, &device).await?;
        let configured = Some((addresses, host_end.mtu().unwrap_or(mtu)));
        let pod = Pod { ipam_key, netns: netns.to_owned(), configured, is_adopted: false, is_reported: false };
        self.pods.lock().await.insert(device.host_name, pod);
        self.track(&host_end);
        Ok(())
    }

    /// Stops restoring the pod's device.
    pub(crate) async fn forget(&self, uid: &str) {
        let name = host_device(uid);
        self.pods.lock().await.remove(&name);
        self.indexes.send_modify(|indexes| _ = indexes.remove(&name));
    }

    fn track(&self, host_end: &Device) {
        self.indexes.send_modify(|indexes| _ = indexes.insert(host_end.name.clone(), host_end.index));
    }

    /// Whether this is the index of an attached pod's device.
    pub(crate) fn has_index(&self, index: u32) -> bool {
        self.indexes.borrow().values().any(|known| *known == index)
    }

    /// Replaces the list with these pods, which an earlier agent attached. After a reboot they have neither device nor
    /// namespace, and are attached again when they start.
    pub(crate) async fn adopt(&self, shared: &NetworkState, live: &[(String, Ipv4Addr)]) -> Result<(), NetworkError> {
        let devices: BTreeSet<String> = shared.netlink.devices().await?.into_iter().map(|device| device.name).collect();
        let pod = |(uid, ipam_key): &(String, Ipv4Addr)| {
            let (name, pins) =
                (host_device(uid), Layout::new(&shared.config.data_dir).pod(uid).join(NAMESPACE_PINS_DIR));
            let are_pinned = || [NET, UTS].iter().all(|kind| is_pinned(&pins.join(kind)));
            let netns = (devices.contains(&name) || are_pinned()).then(|| pins.join(NET))?;
            Some((name, Pod { ipam_key: *ipam_key, netns, configured: None, is_adopted: true, is_reported: false }))
        };
        let pods: BTreeMap<String, Pod> = live.iter().filter_map(pod).collect();
        *self.pods.lock().await = pods;
        self.adopted.notify_one();
        Ok(())
    }

    /// Returns the primary address of the pod behind this device.
    pub(crate) async fn address(&self, device: &str) -> Option<IpAddr> {
        Some(self.pods.lock().await.get(device)?.configured?.0.first)
    }

    pub(crate) async fn lock(&self) -> LockedPods<'_> {
        LockedPods(self.pods.lock().await)
    }
}

impl LockedPods<'_> {
    /// Restores and reports anything missing for the pods. A failure for one does not block the others.
    pub(crate) async fn repair(&mut self, context: &RepairContext<'_>, devices: &[Device]) -> Result<(), NetworkError> {
        let shared = context.shared;
        let devices: BTreeMap<&str, &Device> = devices.iter().map(|device| (device.name.as_str(), device)).collect();
        let (behind_loopback, mut outcome) = (shared.published.behind_loopback(), Ok(()));
        for (name, pod) in self.0.iter_mut() {
            let Some(host_end) = devices.get(name.as_str()) else {
                pod.reconnect(name, context).await?;
                continue;
            };
            context.pod_devices.track(host_end);
            let repaired = pod.repair(host_end, context, &behind_loopback).await;
            // A pod that may delete its own device must not be able to make its node fail.
            if repaired.is_err() && shared.netlink.device_at(host_end.index).await?.is_some() {
                outcome = repaired;
            }
        }
        outcome
    }
}

impl Pod {
    /// Returns the desired device, or `None` while the pod's address is unknown.
    fn device(&self, name: &str, context: &RepairContext<'_>, mtu: u32) -> Option<PodDevice> {
        let known = self.configured.filter(|_| !self.is_adopted).map(|(addresses, _)| addresses);
        let can_derive = context.subnet_v6.is_some() || !is_pseudo_address(self.ipam_key);
        let node = context.shared.config.node.first;
        Some(PodDevice {
            host_name: name.to_owned(),
            mac: pod_mac(self.ipam_key),
            addresses: known.or_else(|| can_derive.then(|| addresses(self.ipam_key, context.subnet_v6)))?,
            mtu: self.configured.map_or(mtu, |(_, mtu)| mtu),
            node_address: Some(node).filter(|node| context.snapshot.is_local(*node)),
            disables_v6: context.is_programmed && has_no_v6(context.shared),
        })
    }

    async fn repair(
        &mut self,
        host_end: &Device,
        context: &RepairContext<'_>,
        behind_loopback: &BTreeSet<IpAddr>,
    ) -> Result<(), NetworkError> {
        let Some(device) = self.device(&host_end.name, context, host_end.mtu().unwrap_or_default()) else {
            return Ok(());
        };
        let mut changed = veth::configure_host(&context.shared.netlink, context.snapshot, host_end, &device).await?;
        if behind_loopback.contains(&device.addresses.first) {
            changed.extend(sysctl::enable_route_localnet(&host_end.name)?);
        }
        // Settings that an older agent did not create, or a new IP family, are not reported as drift.
        let was_complete = self.configured.is_some_and(|(addresses, _)| addresses == device.addresses);
        if was_complete || !context.snapshot.routes_to(device.addresses.first) {
            context.shared.warnings.restored(changed);
        }
        if context.is_programmed {
            self.configured = Some((device.addresses, device.mtu));
        }
        Ok(())
    }

    /// Recreates the pod's device. A failure affects only the pod: its namespace may be gone, or the pod may have made
    /// it unusable.
    async fn reconnect(&mut self, name: &str, context: &RepairContext<'_>) -> Result<(), NetworkError> {
        let shared = context.shared;
        let Some(device) = self.device(name, context, mtu(shared).await?).filter(|_| context.is_programmed) else {
            return Ok(());
        };
        let address = device.addresses.first;
        match veth::reattach(&shared.netlink, &self.netns, &device).await {
            Ok(host_end) => {
                context.pod_devices.track(&host_end);
                (self.configured, self.is_reported) = (Some((device.addresses, device.mtu)), false);
                shared.warnings.restored([format!("device {name} of pod {address}")]);
            }
            Err(error) if !self.is_reported => {
                self.is_reported = true;
                let message = format!("pod {address} has lost its device {name}; delete the pod: {}", chain(&error));
                shared.warnings.warn("NetworkRepairFailed", &message);
            }
            Err(error) => tracing::debug!(error = chain(&error), device = name, "failed to restore a pod's device"),
        }
        Ok(())
    }
}

/// Returns the MTU for a new pod.
async fn mtu(shared: &NetworkState) -> Result<u32, NetworkError> {
    let node = shared.config.node.first;
    encryption::mtu(&shared.netlink, node, overlay::mtu(&shared.netlink, node).await?).await
}

fn has_no_v6(shared: &NetworkState) -> bool {
    shared.names.read().ranges_v6().is_none()
}
