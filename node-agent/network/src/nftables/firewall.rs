//! Makes host firewalls accept pod traffic, and reports when that is not possible.
//!
//! Firewalls can be loaded, reloaded or started after the agent, so their rules are checked on every change and
//! periodically. The rules to add are decided in `xebec_node_plan::network::firewall`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnetwork::IpNetwork;
use serde_json::Value;
use tokio::process::Command;
use xebec_node_plan::network::firewall::{
    Traffic, accept_script, blocked_traffic_warning, chains, mentions_nodes, mentions_source, traversed,
};
use xebec_node_plan::network::routes::OVERLAY_PORT;

use super::generation::generation;
use super::ruleset::{load, nft_output};
use crate::NetworkError;
use crate::state::NetworkState;

/// Interval between checks without a notification; iptables-legacy sends none.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// For IPv4 and IPv6: the file that lists the iptables-legacy tables, which nft cannot see, and the command that can.
const LEGACY: [(&str, &str); 2] =
    [("/proc/net/ip_tables_names", "iptables-legacy"), ("/proc/net/ip6_tables_names", "ip6tables-legacy")];

/// Runs for the lifetime of the network, and publishes what blocks pod traffic.
pub(crate) async fn watch(shared: Arc<NetworkState>) {
    let (pods, mut last_allowed) = (shared.config.cluster_cidr.map(IpNetwork::V4), None);
    loop {
        let (start, mut inserted) = (Instant::now(), Vec::new());
        let pods_v6 = shared.v6.borrow().map(|v6| IpNetwork::V6(v6.ranges.pods));
        let nodes = shared.node_sources.borrow().clone();
        // Read the generation before the rules, so that a concurrent change is checked in the next round.
        let generation = tokio::task::spawn_blocking(generation).await.ok().and_then(Result::ok);
        let state = generation.map(|generation| (generation, pods_v6, nodes));
        let is_allowed = state.is_some() && state == last_allowed;
        let mut blocker = None;
        let ranges = pods.into_iter().chain(pods_v6);
        for traffic in ranges.flat_map(|pods| [Traffic::Pods(pods), Traffic::Node(pods)]) {
            if blocker.is_none() {
                blocker = find_blocker(&shared, traffic, is_allowed, &mut inserted).await;
            }
        }
        if last_allowed.as_ref().is_some_and(|(_, known_v6, _)| *known_v6 == pods_v6) {
            shared.warnings.restored(inserted);
        }
        last_allowed = state.filter(|_| blocker.is_none());
        if let Some(reason) = blocker.as_ref().filter(|reason| shared.blocked.borrow().as_ref() != Some(*reason)) {
            tracing::warn!(why = reason, "a host firewall may be blocking pods");
        }
        shared.blocked.send_if_modified(|current| {
            let is_new = *current != blocker;
            *current = blocker;
            is_new
        });
        // Limits this task to half of the time when another process changes its rules constantly.
        tokio::time::sleep(start.elapsed().min(CHECK_INTERVAL / 4)).await;
        tokio::select! {
            () = shared.firewall_changed.notified() => {}
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}

/// Returns what blocks this traffic, if anything. `is_allowed` means that the nftables rules accepted it and are
/// unchanged.
async fn find_blocker(
    shared: &NetworkState,
    traffic: Traffic,
    is_allowed: bool,
    inserted: &mut Vec<String>,
) -> Option<String> {
    let allowed = if is_allowed { Ok(()) } else { allow_traffic(shared, traffic, inserted).await };
    match (allowed, traffic) {
        (Ok(()), _) => legacy_blocker(traffic).await,
        (Err(error), Traffic::Pods(pods)) => Some(format!("a host firewall may drop pod traffic ({pods}): {error}")),
        (Err(error), Traffic::Node(pods)) => Some(format!(
            "a host firewall may drop DNS queries from pods ({pods}) to this node, or traffic from other \
             nodes to UDP {OVERLAY_PORT}: {error}"
        )),
    }
}

async fn allow_traffic(
    shared: &NetworkState,
    traffic: Traffic,
    inserted: &mut Vec<String>,
) -> Result<(), NetworkError> {
    for first in chains(&list(&["-j", "list", "chains"]).await?, traffic) {
        let table = list(&["-j", "-a", "list", "table", &first.family, &first.table]).await?;
        for (chain, rules) in traversed(&first, &table) {
            let Some(script) = accept_script(&chain, &rules, traffic) else { continue };
            let loaded = load(&script).await;
            if loaded.is_err() && has_rules_for(shared, &table, traffic).await {
                continue;
            }
            loaded?;
            inserted.push(format!("rules for pods in chain {} of table {}", chain.name, chain.table));
            tracing::info!(
                table = chain.table,
                chain = chain.name,
                pods = %traffic.pods(),
                "added rules to a host firewall to accept pod traffic"
            );
        }
    }
    Ok(())
}

/// Whether the table's owner has already added rules for this traffic.
async fn has_rules_for(shared: &NetworkState, table: &Value, traffic: Traffic) -> bool {
    let has_pods = mentions_source(table, traffic.pods());
    if !has_pods || matches!(traffic, Traffic::Pods(_)) {
        return has_pods;
    }
    let device = shared.netlink.device_with(shared.config.node.first).await.ok().flatten();
    mentions_nodes(table, &shared.node_sources.borrow(), device.as_ref().map(|device| device.name.as_str()))
}

/// Runs an nft list command and parses its JSON output.
pub(crate) async fn list(arguments: &[&str]) -> Result<Value, NetworkError> {
    Ok(serde_json::from_str(&nft_output(arguments).await?).unwrap_or_default())
}

/// Checks the iptables-legacy rules, which only that binary can list. If it is not installed, there are none.
async fn legacy_blocker(traffic: Traffic) -> Option<String> {
    let (names, binary) = LEGACY[usize::from(traffic.pods().is_ipv6())];
    let tables = tokio::fs::read_to_string(names).await.unwrap_or_default();
    if !tables.lines().any(|table| table == "filter") {
        return None;
    }
    let listed = Command::new(binary).args(["-w", "5", "-S"]).kill_on_drop(true).output();
    let listed = tokio::time::timeout(CHECK_INTERVAL, listed).await.ok()?.ok()?;
    blocked_traffic_warning(binary, &String::from_utf8_lossy(&listed.stdout), traffic)
}
