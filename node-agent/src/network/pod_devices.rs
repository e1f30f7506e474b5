//! The pods that the agent has connected, so that their devices, routes and neighbours can be restored.
//!
//! A repair holds the list's lock, and a pod is not in the list while it is being connected or disconnected. So a repair never finds a
//! device half made, and never brings one back that was meant to go. What is inside a pod's namespace belongs to the pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use ipnetwork::Ipv6Network;
use tokio::sync::{Mutex, MutexGuard, Notify, watch};
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::numbers::{addresses, is_number};
use xebec_node_plan::routes::{host_device, pod_mac};
use xebec_proto::causes::chain;

use super::host::Shared;
use super::netlink::Device;
use super::snapshot::Snapshot;
use super::veth::{self, PodDevice};
use super::{NetworkError, encryption, overlay, sysctl};
use crate::config::Layout;
use crate::sandbox::OwnNamespaces;

/// Where a pod's namespaces are pinned, below the pod's directory.
const PINS: &str = "ns";
const NETWORK: OwnNamespaces = OwnNamespaces { network: true, ipc: false, users: false };

struct Pod {
    number: Ipv4Addr,
    netns: PathBuf,
    /// What its device was last made for; absent until an adopted pod's device has been seen.
    configured: Option<(Addresses, u32)>,
    /// An adopted pod is assumed to have an address of each family that the node has.
    is_adopted: bool,
    /// Whether the failure to connect it again has been reported.
    is_reported: bool,
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct PodDevices {
    /// By the names of their devices.
    pods: Mutex<BTreeMap<String, Pod>>,
    /// The indexes of those devices. Notifications about others, such as those of pods that start or end, cause no repair.
    indexes: watch::Sender<BTreeMap<String, u32>>,
    /// Pods of an earlier agent wait for their first repair.
    pub(super) adopted: Notify,
}

/// The list, while nobody else changes it.
pub(super) struct LockedPods<'a>(MutexGuard<'a, BTreeMap<String, Pod>>);

/// What a repair compares pods with.
pub(super) struct Surroundings<'a> {
    pub(super) shared: &'a Shared,
    /// Taken after the list was locked.
    pub(super) found: &'a Snapshot,
    pub(super) subnet_v6: Option<Ipv6Network>,
    /// Whether the masters have said which families the node has.
    pub(super) is_programmed: bool,
}

impl PodDevices {
    pub(super) async fn attach(
        &self,
        shared: &Shared,
        uid: &str,
        (number, addresses): (Ipv4Addr, Addresses),
        netns: &Path,
    ) -> Result<(), NetworkError> {
        self.forget(uid).await;
        let (node, mtu) = (shared.config.node.first, mtu(shared).await?);
        let is_local = node.is_loopback() || shared.netlink.device_with(node).await?.is_some();
        let device = PodDevice {
            host_name: host_device(uid),
            mac: pod_mac(number),
            addresses,
            mtu,
            node_address: is_local.then_some(node),
            refuses_v6: has_no_v6(shared),
        };
        let host_end = veth::attach(&shared.netlink, netns, &device).await?;
        let configured = Some((addresses, host_end.mtu().unwrap_or(mtu)));
        let pod = Pod { number, netns: netns.to_owned(), configured, is_adopted: false, is_reported: false };
        self.pods.lock().await.insert(device.host_name, pod);
        self.track(&host_end);
        Ok(())
    }

    /// The pod's device is not restored any more.
    pub(super) async fn forget(&self, uid: &str) {
        let name = host_device(uid);
        self.pods.lock().await.remove(&name);
        self.indexes.send_modify(|indexes| _ = indexes.remove(&name));
    }

    fn track(&self, host_end: &Device) {
        self.indexes.send_modify(|indexes| _ = indexes.insert(host_end.name.clone(), host_end.index));
    }

    /// Whether this is the device of a connected pod.
    pub(super) fn has_index(&self, index: u32) -> bool {
        self.indexes.borrow().values().any(|known| *known == index)
    }

    /// Exactly these pods were connected by an earlier agent. After a reboot they have neither device nor namespace, and are connected
    /// again when they start.
    pub(super) async fn adopt(&self, shared: &Shared, live: &[(String, Ipv4Addr)]) -> Result<(), NetworkError> {
        let devices: BTreeSet<String> = shared.netlink.devices().await?.into_iter().map(|device| device.name).collect();
        let pod = |(uid, number): &(String, Ipv4Addr)| {
            let (name, pins) = (host_device(uid), Layout::new(&shared.config.data_dir).pod(uid).join(PINS));
            let netns = NETWORK.paths(&pins).net.filter(|_| devices.contains(&name) || NETWORK.are_pinned(&pins))?;
            Some((name, Pod { number: *number, netns, configured: None, is_adopted: true, is_reported: false }))
        };
        let pods: BTreeMap<String, Pod> = live.iter().filter_map(pod).collect();
        *self.pods.lock().await = pods;
        self.adopted.notify_one();
        Ok(())
    }

    /// The first address of the pod behind this device.
    pub(super) async fn address(&self, device: &str) -> Option<IpAddr> {
        Some(self.pods.lock().await.get(device)?.configured?.0.first)
    }

    pub(super) async fn lock(&self) -> LockedPods<'_> {
        LockedPods(self.pods.lock().await)
    }
}

impl LockedPods<'_> {
    /// Restores and reports what pods lack. One that fails does not hold up the others.
    pub(super) async fn repair(&mut self, around: &Surroundings<'_>, devices: &[Device]) -> Result<(), NetworkError> {
        let shared = around.shared;
        let devices: BTreeMap<&str, &Device> = devices.iter().map(|device| (device.name.as_str(), device)).collect();
        let (behind_loopback, mut outcome) = (shared.published.behind_loopback(), Ok(()));
        for (name, pod) in self.0.iter_mut() {
            let Some(host_end) = devices.get(name.as_str()) else {
                pod.reconnect(name, around).await?;
                continue;
            };
            shared.pod_devices.track(host_end);
            let repaired = pod.repair(host_end, around, &behind_loopback).await;
            // A pod that may delete its own device must not be able to make its node fail.
            if repaired.is_err() && shared.netlink.device_at(host_end.index).await?.is_some() {
                outcome = repaired;
            }
        }
        outcome
    }
}

impl Pod {
    /// Absent while its address cannot be known.
    fn device(&self, name: &str, around: &Surroundings<'_>, mtu: u32) -> Option<PodDevice> {
        let known = self.configured.filter(|_| !self.is_adopted).map(|(addresses, _)| addresses);
        let can_derive = around.subnet_v6.is_some() || !is_number(self.number);
        let node = around.shared.config.node.first;
        Some(PodDevice {
            host_name: name.to_owned(),
            mac: pod_mac(self.number),
            addresses: known.or_else(|| can_derive.then(|| addresses(self.number, around.subnet_v6)))?,
            mtu: self.configured.map_or(mtu, |(_, mtu)| mtu),
            node_address: Some(node).filter(|node| around.found.is_local(*node)),
            refuses_v6: around.is_programmed && has_no_v6(around.shared),
        })
    }

    async fn repair(
        &mut self,
        host_end: &Device,
        around: &Surroundings<'_>,
        behind_loopback: &BTreeSet<IpAddr>,
    ) -> Result<(), NetworkError> {
        let Some(device) = self.device(&host_end.name, around, host_end.mtu().unwrap_or_default()) else {
            return Ok(());
        };
        let mut changed = veth::configure_host(&around.shared.netlink, around.found, host_end, &device).await?;
        if behind_loopback.contains(&device.addresses.first) {
            changed.extend(sysctl::let_loopback_through(&host_end.name)?);
        }
        // What an older agent did not make, or a family that is new, is no damage.
        let was_complete = self.configured.is_some_and(|(addresses, _)| addresses == device.addresses);
        if was_complete || !around.found.routes_to(device.addresses.first) {
            around.shared.warnings.restored(changed);
        }
        if around.is_programmed {
            self.configured = Some((device.addresses, device.mtu));
        }
        Ok(())
    }

    /// A failure is the pod's alone: its namespace may be gone, or the pod may have made it unusable.
    async fn reconnect(&mut self, name: &str, around: &Surroundings<'_>) -> Result<(), NetworkError> {
        let shared = around.shared;
        let Some(device) = self.device(name, around, mtu(shared).await?).filter(|_| around.is_programmed) else {
            return Ok(());
        };
        let address = device.addresses.first;
        match veth::reattach(&shared.netlink, &self.netns, &device).await {
            Ok(host_end) => {
                shared.pod_devices.track(&host_end);
                (self.configured, self.is_reported) = (Some((device.addresses, device.mtu)), false);
                shared.warnings.restored([format!("device {name} of pod {address}")]);
            }
            Err(error) if !self.is_reported => {
                self.is_reported = true;
                let message = format!("pod {address} has lost its device {name}; delete the pod: {}", chain(&error));
                shared.warnings.warn("NetworkRepairFailed", &message);
            }
            Err(error) => tracing::debug!(error = chain(&error), device = name, "cannot restore a pod's device"),
        }
        Ok(())
    }
}

/// The MTU of a new pod.
async fn mtu(shared: &Shared) -> Result<u32, NetworkError> {
    let node = shared.config.node.first;
    encryption::mtu(&shared.netlink, node, overlay::mtu(&shared.netlink, node).await?).await
}

fn has_no_v6(shared: &Shared) -> bool {
    shared.names.read().ranges_v6().is_none()
}
