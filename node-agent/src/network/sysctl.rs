//! Kernel settings of this network namespace. Setters write only what differs, and return what that was, for events.

use std::fs;
use std::path::{Path, PathBuf};

use xebec_api::family::Family;
use xebec_node_plan::nft::connections::{TableUsage, table_size};

use super::NetworkError;

const ROOT: &str = "/proc/sys/net";
/// In seconds. The kernel's own is a minute.
const HALF_CLOSED: u64 = 3600;
/// In seconds, for established connections: the kernel's five days, and kube-proxy's one.
const ESTABLISHED_DEFAULT: u64 = 432_000;
const ESTABLISHED: u64 = 86_400;
const CONNTRACK_SIZE: &str = "netfilter/nf_conntrack_max";
/// Whether the node answers for addresses of IPv6 by proxy.
const PROXIES: &str = "ipv6/conf/all/proxy_ndp";
/// To the kernel this is as good as 1. Others write 1, so whoever uninstalls knows who has switched it on.
const ON_BY_US: &str = "2";

/// The settings that were changed.
type Changed = Result<Vec<String>, NetworkError>;

/// The node routes between pods, overlay and underlay.
pub(super) fn forward_packets() -> Changed {
    set("ipv4/ip_forward", "1")
}

/// Packets between pods on one bridge pass the node's rules too. Without the kernel's module for that, the setting is not there; then nothing
/// can be said of them.
pub(super) fn filter_bridged() -> Changed {
    let settings = ["bridge/bridge-nf-call-iptables", "bridge/bridge-nf-call-ip6tables"];
    all(settings.iter().filter(|setting| get(setting).is_some()).map(|setting| set(setting, "1")))
}

/// Whether the node has IPv6: its kernel may lack it, or be told to do without.
pub(super) fn has_ipv6() -> bool {
    get("ipv6/conf/all/disable_ipv6").is_some_and(|disabled| disabled == "0")
}

/// The same for IPv6. Who forwards does not listen to routers any more, from whom the node may have its address and its way out; so devices
/// that did are told to go on.
pub(super) fn forward_packets_v6() -> Changed {
    const FORWARDING: &str = "ipv6/conf/all/forwarding";
    if get(FORWARDING).is_some_and(|forwarding| forwarding == "1") {
        return Ok(Vec::new());
    }
    let path = Path::new(ROOT).join("ipv6/conf");
    let devices = fs::read_dir(&path).map_err(|source| NetworkError::Io { operation: "list", path, source })?;
    for device in devices.flatten().map(|device| device.file_name().to_string_lossy().into_owned()) {
        let listens = format!("ipv6/conf/{device}/accept_ra");
        if !matches!(device.as_str(), "all" | "default") && get(&listens).is_some_and(|listens| listens == "1") {
            set(&listens, "2")?;
        }
    }
    set(FORWARDING, "1")
}

/// Switches IPv6 on for a device of ours. Nobody else has its addresses, and there is no router but those that we name, whatever pods
/// advertise.
pub(super) fn enable_ipv6(device: &str) -> Changed {
    let settings = ["accept_ra", "accept_dad", "disable_ipv6"];
    all(settings.iter().map(|setting| set(&format!("ipv6/conf/{device}/{setting}"), "0")))
}

/// In a cluster without IPv6 no rules check such packets, so the node accepts none from pods.
pub(super) fn disable_ipv6(device: &str) -> Changed {
    let name = format!("ipv6/conf/{device}/disable_ipv6");
    if get(&name).is_some() { set(&name, "1") } else { Ok(Vec::new()) }
}

/// What comes by this device is forwarded. Answers to translated connections may leave by another device than the one they came by; loose
/// checking of sources allows it, even where the whole machine is set to strict.
pub(super) fn forward_from(device: &str) -> Changed {
    all([("rp_filter", "2"), ("forwarding", "1")]
        .map(|(name, value)| set(&format!("ipv4/conf/{device}/{name}"), value)))
}

/// Connections from the node's loopback may leave by this device, and answers come back by it. The rules see to it that nothing else
/// reaches loopback this way.
pub(super) fn let_loopback_through(device: &str) -> Changed {
    set(&format!("ipv4/conf/{device}/route_localnet"), "1")
}

/// Gives tracked connections kube-proxy's timeouts. One that one side has closed may rest for an hour: once the kernel has forgotten where
/// it was led, the other side can send no more. An administrator's own timeout for established ones stays.
pub(super) fn set_conntrack_timeouts() -> Changed {
    let established = "netfilter/nf_conntrack_tcp_timeout_established";
    let is_default = number(established) == Some(ESTABLISHED_DEFAULT);
    let shortened = is_default.then(|| set(established, &ESTABLISHED.to_string()));
    all(shortened.into_iter().chain([raise("netfilter/nf_conntrack_tcp_timeout_close_wait", HALF_CLOSED)]))
}

/// Makes the connection tracking table at least as large as kube-proxy does. The kernel allows that only in the machine's first network
/// namespace.
pub(super) fn enlarge_conntrack_table() -> Changed {
    let size = table_size(std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64));
    if number(CONNTRACK_SIZE).is_some_and(|present| present == 0 || present >= size) {
        return Ok(Vec::new());
    }
    all([set(CONNTRACK_SIZE, &size.to_string()), raise("netfilter/nf_conntrack_buckets", size / 4)])
}

/// Absent while the kernel tracks no connections.
pub(super) fn conntrack_usage() -> Option<TableUsage> {
    Some(TableUsage { used: number("netfilter/nf_conntrack_count")?, size: number(CONNTRACK_SIZE)? })
}

/// Who asks at this device for an address that the node answers for by proxy need not wait: else the kernel lets up to 0.8 seconds pass.
/// For addresses of IPv6 it answers only if told to, and only if told for all devices it also answers who makes sure that the address is
/// still there. Without a proxied neighbour that has no effect.
pub(super) fn answer_at_once(device: &str, family: Family) -> Changed {
    let is_off = family == Family::V6 && get(PROXIES).is_none_or(|present| present == "0");
    all(is_off.then(|| set(PROXIES, ON_BY_US)).into_iter().chain([set(&proxy_delay(device, family), "0")]))
}

/// As the kernel has it for devices that nobody has set.
pub(super) fn answer_as_usual(device: &str, family: Family) -> Result<(), NetworkError> {
    set(&proxy_delay(device, family), "80").map(drop)
}

/// Switches off for all devices what `answer_at_once` has switched on.
pub(super) fn answer_no_more() -> Result<(), NetworkError> {
    if get(PROXIES).is_some_and(|present| present == ON_BY_US) { set(PROXIES, "0").map(drop) } else { Ok(()) }
}

fn proxy_delay(device: &str, family: Family) -> String {
    format!("{}/neigh/{device}/proxy_delay", family.name().to_lowercase())
}

/// As it is; nothing where there is no such setting.
fn get(name: &str) -> Option<String> {
    fs::read_to_string(Path::new(ROOT).join(name)).ok().map(|value| value.trim().to_owned())
}

fn number(name: &str) -> Option<u64> {
    get(name)?.parse().ok()
}

fn raise(name: &str, least: u64) -> Changed {
    if number(name).is_some_and(|present| present >= least) { Ok(Vec::new()) } else { set(name, &least.to_string()) }
}

fn all(changes: impl IntoIterator<Item = Changed>) -> Changed {
    Ok(changes.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

/// Writes only what differs: where settings are read-only and right already, all is well.
fn set(name: &str, value: &str) -> Changed {
    if get(name).is_some_and(|present| present == value) {
        return Ok(Vec::new());
    }
    let path: PathBuf = Path::new(ROOT).join(name);
    fs::write(&path, value).map_err(|source| NetworkError::Io { operation: "set", path, source })?;
    Ok(vec![format!("sysctl net.{}", name.replace('/', "."))])
}
