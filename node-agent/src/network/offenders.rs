//! Finds and reports pods that harm others: those that fill the connection tracking table, which the programmer then limits, and those
//! that send from addresses that are not theirs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use xebec_api::family::Family;
use xebec_api::security_settings::Protection;
use xebec_node_plan::nft::TABLE;
use xebec_node_plan::nft::guard::FORGERS;

use super::generation::device_names;
use super::host::{Makes, Shared};
use super::kernel::blocking;
use super::{conntrack, sysctl};

/// Between two looks at how full the table is. A pod can open some ten thousand connections in that time.
const USAGE: Duration = Duration::from_secs(1);
/// Between two counts of a nearly full table, and between two looks for forged sources.
const COUNT: Duration = Duration::from_secs(5);

/// Runs for as long as the network.
pub(super) async fn watch(shared: Arc<Shared>) {
    tokio::join!(limit_connections(&shared), report_forgers(&shared));
}

async fn limit_connections(shared: &Shared) {
    loop {
        tokio::time::sleep(USAGE).await;
        let Some(usage) = sysctl::conntrack_usage().filter(|usage| usage.is_nearly_full()) else {
            shared.over_share.send_if_modified(|limited| !std::mem::take(limited).is_empty());
            continue;
        };
        let ranges = shared.pod_ranges();
        let counted = blocking(move || conntrack::count_by_client(&ranges)).await;
        let Ok(counts) = counted.inspect_err(|error| tracing::warn!(%error, "cannot count connections of pods")) else {
            continue;
        };
        let limited = usage.over_share(&counts);
        for pod in limited.difference(&shared.over_share.send_replace(limited.clone())) {
            let (count, size) = (counts.get(pod).copied().unwrap_or_default(), usage.size);
            let message = format!(
                "pod {pod} has {count} of the node's {size} tracked connections, and its new ones are dropped while the \
                 table is nearly full; sysctl net.netfilter.nf_conntrack_max sets its size"
            );
            shared.warnings.warn("PodConnectionsLimited", &message);
        }
        tokio::time::sleep(COUNT).await;
    }
}

/// A device stays in the kernel's set for a minute after its last forged packet, and is reported once in that time.
async fn report_forgers(shared: &Shared) {
    if shared.config.makes != Makes::All {
        return;
    }
    let mut reported = BTreeSet::new();
    loop {
        tokio::time::sleep(COUNT).await;
        // There may be no table of IPv6.
        let read = || [Family::V4, Family::V6].map(|family| device_names(family, TABLE, FORGERS).unwrap_or_default());
        let devices = tokio::task::spawn_blocking(read).await.unwrap_or_default();
        let devices: BTreeSet<String> = devices.into_iter().flatten().collect();
        for device in devices.difference(&reported) {
            let Some(pod) = shared.pod_devices.address(device).await else { continue };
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
