//! The sysctls of this network namespace. Setters write only values that differ, and return what they changed, for
//! events.

use std::fs;
use std::path::{Path, PathBuf};

use xebec_model::networking::family::Family;
use xebec_node_plan::network::nft::conntrack::{TableUsage, table_size};

use super::NetworkError;

const ROOT: &str = "/proc/sys/net";
/// Conntrack timeout for half-closed connections, in seconds. The kernel's default is a minute.
const CLOSE_WAIT_TIMEOUT: u64 = 3600;
/// Conntrack timeouts for established connections, in seconds: the kernel's five days, and kube-proxy's one day.
const KERNEL_ESTABLISHED_TIMEOUT: u64 = 432_000;
const ESTABLISHED_TIMEOUT: u64 = 86_400;
const CONNTRACK_SIZE: &str = "netfilter/nf_conntrack_max";
/// Whether the node answers neighbor discovery for proxied IPv6 addresses.
const PROXY_NDP: &str = "ipv6/conf/all/proxy_ndp";
/// The kernel treats this like 1. Other software writes 1, so uninstalling can detect that the agent enabled the
/// setting.
const ENABLED_BY_AGENT: &str = "2";

/// The settings that were changed.
type ChangedSettings = Result<Vec<String>, NetworkError>;

/// Enables IPv4 forwarding: the node routes between pods, overlay and underlay.
pub(crate) fn forward_packets() -> ChangedSettings {
    set("ipv4/ip_forward", "1")
}

/// Forwards what arrives on one of the host's own devices. Network managers reset this independently of the global
/// setting. For IPv6 it only decides whether the device answers for load balancer addresses.
pub(crate) fn forward_on_uplink(device: &str, family: Family) -> ChangedSettings {
    let setting = |name: &str| format!("{}/conf/{device}/{name}", family.name().to_lowercase());
    if number(&setting("forwarding")) != Some(0) {
        return Ok(Vec::new());
    }
    if number(&setting("accept_ra")) == Some(1) {
        set(&setting("accept_ra"), "2")?;
    }
    set(&setting("forwarding"), "1")
}

/// Makes traffic between pods on one bridge pass the node's rules too. Without the `br_netfilter` module the settings
/// do not exist, and are skipped.
pub(crate) fn filter_bridged() -> ChangedSettings {
    let settings = ["bridge/bridge-nf-call-iptables", "bridge/bridge-nf-call-ip6tables"];
    merge_changes(settings.iter().filter(|setting| get(setting).is_some()).map(|setting| set(setting, "1")))
}

/// Whether the node has IPv6; its kernel may lack it or have it disabled.
pub(crate) fn has_ipv6() -> bool {
    get("ipv6/conf/all/disable_ipv6").is_some_and(|disabled| disabled == "0")
}

/// Enables IPv6 forwarding. That makes the kernel ignore router advertisements, which may provide the node's address
/// and default route, so devices that accepted them are set to continue.
pub(crate) fn forward_packets_v6() -> ChangedSettings {
    const FORWARDING: &str = "ipv6/conf/all/forwarding";
    if get(FORWARDING).is_some_and(|forwarding| forwarding == "1") {
        return Ok(Vec::new());
    }
    let path = Path::new(ROOT).join("ipv6/conf");
    let devices = fs::read_dir(&path).map_err(|source| NetworkError::Io { operation: "list", path, source })?;
    for device in devices.flatten().map(|device| device.file_name().to_string_lossy().into_owned()) {
        let accept_ra = format!("ipv6/conf/{device}/accept_ra");
        if !matches!(device.as_str(), "all" | "default") && get(&accept_ra).is_some_and(|accept_ra| accept_ra == "1") {
            set(&accept_ra, "2")?;
        }
    }
    set(FORWARDING, "1")
}

/// Enables IPv6 on one of the agent's devices. Its addresses are unique, so duplicate address detection is off, and
/// router advertisements from pods are ignored.
pub(crate) fn enable_ipv6(device: &str) -> ChangedSettings {
    let settings = ["accept_ra", "accept_dad", "disable_ipv6"];
    merge_changes(settings.iter().map(|setting| set(&format!("ipv6/conf/{device}/{setting}"), "0")))
}

/// Disables IPv6 on a device. In a cluster without IPv6 no rules check such packets, so the node accepts none from
/// pods.
pub(crate) fn disable_ipv6(device: &str) -> ChangedSettings {
    let name = format!("ipv6/conf/{device}/disable_ipv6");
    if get(&name).is_some() { set(&name, "1") } else { Ok(Vec::new()) }
}

/// Forwards packets that arrive on this device. Replies on translated connections may take a different device than the
/// request did; loose reverse path filtering allows that, even if the machine is set to strict.
pub(crate) fn forward_from(device: &str) -> ChangedSettings {
    merge_changes(
        [("rp_filter", "2"), ("forwarding", "1")]
            .map(|(name, value)| set(&format!("ipv4/conf/{device}/{name}"), value)),
    )
}

/// Allows connections from the node's loopback to leave through this device, and their replies to return. The rules
/// ensure that nothing else reaches loopback this way.
pub(crate) fn enable_route_localnet(device: &str) -> ChangedSettings {
    set(&format!("ipv4/conf/{device}/route_localnet"), "1")
}

/// Sets kube-proxy's conntrack timeouts. A half-closed connection may be idle for an hour: once the kernel has dropped
/// its translation, the other side can no longer send. An administrator's own timeout for established connections is
/// left unchanged.
pub(crate) fn set_conntrack_timeouts() -> ChangedSettings {
    let established = "netfilter/nf_conntrack_tcp_timeout_established";
    let is_default = number(established) == Some(KERNEL_ESTABLISHED_TIMEOUT);
    let shortened = is_default.then(|| set(established, &ESTABLISHED_TIMEOUT.to_string()));
    merge_changes(
        shortened.into_iter().chain([raise("netfilter/nf_conntrack_tcp_timeout_close_wait", CLOSE_WAIT_TIMEOUT)]),
    )
}

/// Makes the conntrack table at least as large as kube-proxy would. The kernel allows that only in the initial network
/// namespace.
pub(crate) fn enlarge_conntrack_table() -> ChangedSettings {
    let size = table_size(std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64));
    if number(CONNTRACK_SIZE).is_some_and(|current| current == 0 || current >= size) {
        return Ok(Vec::new());
    }
    merge_changes([set(CONNTRACK_SIZE, &size.to_string()), raise("netfilter/nf_conntrack_buckets", size / 4)])
}

/// Returns the conntrack table's usage, or `None` while connection tracking is inactive.
pub(crate) fn conntrack_usage() -> Option<TableUsage> {
    Some(TableUsage { used: number("netfilter/nf_conntrack_count")?, size: number(CONNTRACK_SIZE)? })
}

/// Makes the kernel answer for proxied addresses on this device without its default delay of up to 0.8 seconds. For
/// IPv6 it answers only if `proxy_ndp` is on, and answers reachability probes only if that is on for all devices. This
/// has no effect without a proxy neighbor entry.
pub(crate) fn enable_immediate_proxying(device: &str, family: Family) -> ChangedSettings {
    let is_off = family == Family::V6 && get(PROXY_NDP).is_none_or(|current| current == "0");
    merge_changes(
        is_off.then(|| set(PROXY_NDP, ENABLED_BY_AGENT)).into_iter().chain([set(&proxy_delay(device, family), "0")]),
    )
}

/// Restores the kernel's default proxy delay.
pub(crate) fn restore_proxy_delay(device: &str, family: Family) -> Result<(), NetworkError> {
    set(&proxy_delay(device, family), "80").map(drop)
}

/// Turns the global `proxy_ndp` off if `enable_immediate_proxying` turned it on.
pub(crate) fn disable_proxy_ndp() -> Result<(), NetworkError> {
    if get(PROXY_NDP).is_some_and(|current| current == ENABLED_BY_AGENT) {
        set(PROXY_NDP, "0").map(drop)
    } else {
        Ok(())
    }
}

fn proxy_delay(device: &str, family: Family) -> String {
    format!("{}/neigh/{device}/proxy_delay", family.name().to_lowercase())
}

/// Reads a setting; `None` if it does not exist.
fn get(name: &str) -> Option<String> {
    fs::read_to_string(Path::new(ROOT).join(name)).ok().map(|value| value.trim().to_owned())
}

fn number(name: &str) -> Option<u64> {
    get(name)?.parse().ok()
}

fn raise(name: &str, minimum: u64) -> ChangedSettings {
    if number(name).is_some_and(|current| current >= minimum) {
        Ok(Vec::new())
    } else {
        set(name, &minimum.to_string())
    }
}

fn merge_changes(changes: impl IntoIterator<Item = ChangedSettings>) -> ChangedSettings {
    Ok(changes.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

/// Writes a setting only if it differs, so that read-only settings with the right value are no error.
fn set(name: &str, value: &str) -> ChangedSettings {
    if get(name).is_some_and(|current| current == value) {
        return Ok(Vec::new());
    }
    let path: PathBuf = Path::new(ROOT).join(name);
    fs::write(&path, value).map_err(|source| NetworkError::Io { operation: "set", path, source })?;
    Ok(vec![format!("sysctl net.{}", name.replace('/', "."))])
}
