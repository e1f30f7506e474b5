//! Detects and reports pods that harm others: those that fill the conntrack table, which the programmer then limits,
//! and those that spoof their source address.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use xebec_model::networking::family::Family;
use xebec_model::settings::security_settings::Protection;
use xebec_node_plan::network::nft::conntrack::TableUsage;
use xebec_node_plan::network::nft::packet_checks::SPOOFING_INTERFACES;
use xebec_node_plan::network::table::TABLE;
use xebec_proto::task;

use super::sysctl;
use crate::config::NetworkScope;
use crate::links::pod_devices::PodDevices;
use crate::netlink::conntrack::{self, Census};
use crate::netlink::raw_socket::blocking;
use crate::nftables::generation::device_names;
use crate::state::NetworkState;

/// Interval between checks of the conntrack table's usage. A pod can open some ten thousand connections in that time.
const USAGE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between per-pod counts of a nearly full table, and between checks for spoofed sources.
const SCAN_INTERVAL: Duration = Duration::from_secs(5);

/// Runs for the lifetime of the network.
pub(crate) async fn watch(shared: Arc<NetworkState>, pod_devices: Arc<PodDevices>) {
    tokio::join!(limit_connections(&shared), report_spoofing(&shared, &pod_devices));
}

async fn limit_connections(shared: &NetworkState) {
    loop {
        tokio::time::sleep(USAGE_CHECK_INTERVAL).await;
        let Some(usage) = sysctl::conntrack_usage().filter(|usage| usage.is_nearly_full()) else {
            shared.over_share.send_if_modified(|limited| !std::mem::take(limited).is_empty());
            continue;
        };
        let ranges = shared.pod_ranges();
        let counted = blocking(move || conntrack::count_and_make_room(&ranges)).await;
        let Ok(Census { open: counts, finished }) =
            counted.inspect_err(|error| tracing::warn!(%error, "failed to count pod connections"))
        else {
            continue;
        };
        let limited = TableUsage { used: usage.used.saturating_sub(finished), ..usage }.over_share(&counts);
        for pod in limited.difference(&shared.over_share.send_replace(limited.clone())) {
            let (count, size) = (counts.get(pod).copied().unwrap_or_default(), usage.size);
            let message = format!(
                "pod {pod} has {count} of the node's {size} tracked connections, and its new ones are dropped while the \
                 table is nearly full; sysctl net.netfilter.nf_conntrack_max sets its size"
            );
            shared.warnings.warn("PodConnectionsLimited", &message);
        }
        tokio::time::sleep(SCAN_INTERVAL).await;
    }
}

/// A device stays in the kernel's set for a minute after its last spoofed packet, and is reported once in that time.
async fn report_spoofing(shared: &NetworkState, pod_devices: &PodDevices) {
    if shared.config.makes != NetworkScope::All {
        return;
    }
    let mut reported = BTreeSet::new();
    loop {
        tokio::time::sleep(SCAN_INTERVAL).await;
        // The IPv6 table may not exist.
        let read = || {
            [Family::V4, Family::V6].map(|family| device_names(family, TABLE, SPOOFING_INTERFACES).unwrap_or_default())
        };
        let devices = task::spawn_blocking(read).await.unwrap_or_default();
        let devices: BTreeSet<String> = devices.into_iter().flatten().collect();
        for device in devices.difference(&reported) {
            let Some(pod) = pod_devices.address(device).await else { continue };
            let outcome = match *shared.enforces_sources.borrow() {
                true => "they are dropped".to_owned(),
                false => Protection::PodSourceAddresses.hint(),
            };
            let message = format!("pod {pod} sends packets from an address that is not its own; {outcome}");
            shared.warnings.warn("ForgedSourceAddress", &message);
        }
        reported = devices;
    }
}
