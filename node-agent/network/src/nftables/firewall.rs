//! Makes host firewalls accept pod traffic, and reports when that is not possible.
//!
//! Firewalls can be loaded, reloaded or started after the agent, so their rules are checked on every change and
//! periodically. The rules to add are decided in `xebec_node_plan::network::firewall`.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnetwork::IpNetwork;
use serde_json::Value;
use tokio::process::Command;
use xebec_node_plan::network::firewall::{
    FilterChain, Traffic, accept_script, blocked_traffic_warning, chains, inline_drop_chains, iptables, mentions_nodes,
    mentions_source, missing_rule, traversed,
};
use xebec_node_plan::network::routes::OVERLAY_PORT;
use xebec_proto::task;

use super::foreign_rules;
use super::generation::generation;
use super::ruleset::{load, nft_output};
use crate::NetworkError;
use crate::netlink::raw_socket::blocking;
use crate::state::NetworkState;

/// Interval between checks without a notification; iptables-legacy sends none.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of changes for one base chain in a check. The next check continues.
const MAX_CHANGES: usize = 100;
/// A change fails if the firewall is being reloaded, so it is retried before it is reported.
const MAX_RETRIES: usize = 2;
const WAS_OPEN: &str = "repaired the iptables rule with the comment \"xebec: node\", which had lost its match and accepted \
                        all packets; remove that line from your saved rules, such as /etc/iptables/rules.v4 and rules.v6";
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
        let generation = task::spawn_blocking(generation).await.ok().and_then(Result::ok);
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
    let mut failures = 0;
    let listed = blocking(foreign_rules::base_chains).await;
    let listed =
        listed.map_err(|source| NetworkError::Io { operation: "list the chains of", path: "nftables".into(), source });
    for first in chains(&listed?, traffic) {
        for _ in 0..MAX_CHANGES {
            match change_one_chain(shared, &first, traffic, inserted).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) if failures < MAX_RETRIES => failures += 1,
                Err(_) if has_rules_for(shared, &list_table(&first).await?, traffic).await => break,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// Makes the next change that `first` or a chain behind it needs. Returns whether the rules must be read again.
async fn change_one_chain(
    shared: &NetworkState,
    first: &FilterChain,
    traffic: Traffic,
    inserted: &mut Vec<String>,
) -> Result<bool, NetworkError> {
    let device = if matches!(traffic, Traffic::Node(_)) { node_device(shared).await } else { None };
    let read = move |chain: &FilterChain| Ok((generation()?, foreign_rules::read(chain, device.as_deref())?));
    let (generation, mut table) = in_kernel(first, read).await?;
    let uses_extension = matches!(traffic, Traffic::Node(_)) && iptables::manages(first, &table, has_iptables());
    if uses_extension && let Some(rule) = iptables::unsafe_rules(&table).pop() {
        let was_open = rule.accepts_everything;
        let is_replaced =
            in_kernel(first, move |base| committed(foreign_rules::replace(generation, base, &rule))).await?;
        if is_replaced && was_open {
            shared.warnings.warn("FirewallWasOpen", WAS_OPEN);
        }
        return Ok(true);
    }
    inline_drop_chains(&mut table);
    for (chain, rules) in traversed(first, &table) {
        let Some(position) = missing_rule(&chain, &rules, traffic) else { continue };
        let add =
            move |chain: &FilterChain| committed(foreign_rules::add_mark_rule(generation, chain, position.before));
        if !uses_extension {
            load(&accept_script(&chain, &rules, traffic).unwrap_or_default()).await?;
        } else if !in_kernel(&chain, add).await? {
            return Ok(true);
        }
        inserted.push(format!("rules for pods in chain {} of table {}", chain.name, chain.table));
        tracing::info!(
            table = chain.table,
            chain = chain.name,
            pods = %traffic.pods(),
            "added rules to a host firewall to accept pod traffic"
        );
        return Ok(true);
    }
    Ok(false)
}

/// Returns false if another transaction came first.
fn committed(result: io::Result<()>) -> io::Result<bool> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::ERESTART) => Ok(false),
        result => result.map(|()| true),
    }
}

/// Runs a netlink request about this chain on a thread that may block.
pub(crate) async fn in_kernel<T: Send + 'static>(
    chain: &FilterChain,
    request: impl FnOnce(&FilterChain) -> io::Result<T> + Send + 'static,
) -> Result<T, NetworkError> {
    let path = format!("{} {}", chain.family, chain.table).into();
    let chain = chain.clone();
    let result = blocking(move || request(&chain)).await;
    result.map_err(|source| NetworkError::Io { operation: "access the nftables table", path, source })
}

fn has_iptables() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).chain(["/usr/sbin".into()]).any(|directory| directory.join("iptables-save").exists())
}

async fn list_table(chain: &FilterChain) -> Result<Value, NetworkError> {
    list(&["--terse", "-j", "-a", "list", "table", &chain.family, &chain.table]).await
}

/// Whether the table's owner has already added rules for this traffic.
async fn has_rules_for(shared: &NetworkState, table: &Value, traffic: Traffic) -> bool {
    let has_pods = mentions_source(table, traffic.pods());
    if !has_pods || matches!(traffic, Traffic::Pods(_)) {
        return has_pods;
    }
    let device = node_device(shared).await;
    mentions_nodes(table, &shared.node_sources.borrow(), device.as_deref())
}

async fn node_device(shared: &NetworkState) -> Option<String> {
    Some(shared.netlink.device_with(shared.config.node.first).await.ok()??.name)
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
