//! Sees to it that a firewall of the host lets pods' packets through, and says so where it cannot.
//!
//! Firewalls are loaded, reloaded and started after us, so it looks whenever their rules change, and regularly. What is to be added is decided in
//! `xebec_node_plan::firewall`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnetwork::IpNetwork;
use serde_json::Value;
use tokio::process::Command;
use xebec_node_plan::firewall::{Traffic, chains, hindrance, names, names_nodes, passage, passed};
use xebec_node_plan::routes::OVERLAY_PORT;

use super::NetworkError;
use super::generation::generation;
use super::host::Shared;
use super::ruleset::{ask, load};

/// Between two looks without a notification, which the older iptables does not send.
const LOOK: Duration = Duration::from_secs(10);
/// Where the kernel names the tables of the older iptables, which nft does not see, and the command that does; for IPv4 and for IPv6.
const LEGACY: [(&str, &str); 2] =
    [("/proc/net/ip_tables_names", "iptables-legacy"), ("/proc/net/ip6_tables_names", "ip6tables-legacy")];

/// Runs for as long as the network, and says there what keeps pods' packets from passing.
pub(super) async fn watch(shared: Arc<Shared>) {
    let (pods, mut passed) = (shared.config.cluster_cidr.map(IpNetwork::V4), None);
    loop {
        let (start, mut inserted) = (Instant::now(), Vec::new());
        let pods_v6 = shared.v6.borrow().map(|v6| IpNetwork::V6(v6.ranges.pods));
        let nodes = shared.senders.borrow().clone();
        // Asked before the rules are looked at: what changes meanwhile is looked at the next time.
        let generation = tokio::task::spawn_blocking(generation).await.ok().and_then(Result::ok);
        let state = generation.map(|generation| (generation, pods_v6, nodes));
        let is_passed = state.is_some() && state == passed;
        let mut found = None;
        let ranges = pods.into_iter().chain(pods_v6);
        for traffic in ranges.flat_map(|pods| [Traffic::Pods(pods), Traffic::Node(pods)]) {
            if found.is_none() {
                found = stopped(&shared, traffic, is_passed, &mut inserted).await;
            }
        }
        if passed.as_ref().is_some_and(|(_, known_v6, _)| *known_v6 == pods_v6) {
            shared.warnings.restored(inserted);
        }
        passed = state.filter(|_| found.is_none());
        if let Some(why) = found.as_ref().filter(|why| shared.blocked.borrow().as_ref() != Some(*why)) {
            tracing::warn!(why, "pods may be cut off");
        }
        shared.blocked.send_if_modified(|known| {
            let is_new = *known != found;
            *known = found;
            is_new
        });
        // A program that changes its rules all the time keeps this task busy for half of the time at most.
        tokio::time::sleep(start.elapsed().min(LOOK / 4)).await;
        tokio::select! {
            () = shared.firewall_changed.notified() => {}
            () = tokio::time::sleep(LOOK) => {}
        }
    }
}

/// What stops it. `is_passed`: the kernel's rules have let it through, and are the same.
async fn stopped(shared: &Shared, traffic: Traffic, is_passed: bool, inserted: &mut Vec<String>) -> Option<String> {
    let passing = if is_passed { Ok(()) } else { let_through(shared, traffic, inserted).await };
    match (passing, traffic) {
        (Ok(()), _) => legacy(traffic).await,
        (Err(error), Traffic::Pods(pods)) => {
            Some(format!("a firewall of the host may drop packets of pods ({pods}): {error}"))
        }
        (Err(error), Traffic::Node(pods)) => Some(format!(
            "a firewall of the host may drop what pods ({pods}) ask this node's name server, or what other nodes send to UDP \
             {OVERLAY_PORT}: {error}"
        )),
    }
}

async fn let_through(shared: &Shared, traffic: Traffic, inserted: &mut Vec<String>) -> Result<(), NetworkError> {
    for first in chains(&list(&["-j", "list", "chains"]).await?, traffic) {
        let table = list(&["-j", "-a", "list", "table", &first.family, &first.table]).await?;
        for (chain, rules) in passed(&first, &table) {
            let Some(script) = passage(&chain, &rules, traffic) else { continue };
            let loaded = load(&script).await;
            if loaded.is_err() && is_named(shared, &table, traffic).await {
                continue;
            }
            loaded?;
            inserted.push(format!("rules for pods in chain {} of table {}", chain.name, chain.table));
            tracing::info!(
                table = chain.table,
                chain = chain.name,
                pods = %traffic.pods(),
                "a firewall of the host lets pods through"
            );
        }
    }
    Ok(())
}

/// Whether the owner of a table has seen to it.
async fn is_named(shared: &Shared, table: &Value, traffic: Traffic) -> bool {
    let has_pods = names(table, traffic.pods());
    if !has_pods || matches!(traffic, Traffic::Pods(_)) {
        return has_pods;
    }
    let device = shared.netlink.device_with(shared.config.node.first).await.ok().flatten();
    names_nodes(table, &shared.senders.borrow(), device.as_ref().map(|device| device.name.as_str()))
}

/// What a command that lists something prints as JSON.
pub(super) async fn list(arguments: &[&str]) -> Result<Value, NetworkError> {
    Ok(serde_json::from_str(&ask(arguments).await?).unwrap_or_default())
}

/// The older iptables has tables that only its own program knows. Where that is missing, nobody has made any.
async fn legacy(traffic: Traffic) -> Option<String> {
    let (names, program) = LEGACY[usize::from(traffic.pods().is_ipv6())];
    let tables = tokio::fs::read_to_string(names).await.unwrap_or_default();
    if !tables.lines().any(|table| table == "filter") {
        return None;
    }
    let listed = Command::new(program).args(["-w", "5", "-S"]).kill_on_drop(true).output();
    let listed = tokio::time::timeout(LOOK, listed).await.ok()?.ok()?;
    hindrance(program, &String::from_utf8_lossy(&listed.stdout), traffic)
}
