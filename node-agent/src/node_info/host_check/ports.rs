//! Checks that a daemon's ports are free. A port that the same daemon already holds counts as free, so that the check
//! passes on a running machine.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};

use xebec_node_host::processes::{describe, is_daemon, socket_owner};
use xebec_node_network::NetworkScope;
use xebec_node_plan::network::routes::{OVERLAY_DEVICE, OVERLAY_PORT};

use super::{Finding, network_scope};
use crate::config::AgentConfig;

const CHECK: &str = "ports";
/// States in the kernel's socket tables: a TCP listener, and a UDP socket that is not connected.
const LISTENING: [&str; 2] = ["0A", "07"];

/// Checks the ports of a node whose agent runs as `xebec COMMAND`. Pods can run without the kubelet port, so a conflict
/// there is only a warning.
pub fn node_ports(config: &AgentConfig, command: &str) -> Vec<Finding> {
    let kubelet = SocketAddr::new(config.node_address, config.kubelet_port);
    let kubelet = (kubelet.port() != 0).then(|| tcp_port(kubelet, "--kubelet-port", command).into_warning());
    overlay_port(config).into_iter().chain(kubelet).collect()
}

/// Checks that `xebec COMMAND` can listen on the address that `flag` sets.
pub fn tcp_port(address: SocketAddr, flag: &str, command: &str) -> Finding {
    let port = address.port();
    match TcpListener::bind(address) {
        Ok(_) => Finding::passed(CHECK, format!("TCP {port} is free")),
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            let owners: Vec<u32> = sockets("tcp", port).into_iter().filter_map(socket_owner).collect();
            if owners.iter().any(|pid| is_daemon(*pid, command)) {
                return Finding::passed(CHECK, format!("TCP {port} is used by the running xebec {command}"));
            }
            let owner = owners.first().map_or_else(|| "another process".to_owned(), |pid| describe(*pid));
            let remedy = format!("stop that process (`ss -lntp` shows it), or choose another port with {flag}");
            Finding::failed(CHECK, format!("TCP {port} is used by {owner}"), remedy)
        }
        Err(error) => Finding::failed(
            CHECK,
            format!("cannot listen on {address}: {error}"),
            format!("use an address of this machine, and a port that this user may open ({flag})"),
        ),
    }
}

/// Checks the overlay port in the kernel's socket table. A test bind could hold the port just when the agent needs it.
pub(super) fn overlay_port(config: &AgentConfig) -> Option<Finding> {
    (network_scope(config) == NetworkScope::All).then(|| udp_port(OVERLAY_PORT))
}

fn udp_port(port: u16) -> Finding {
    let sockets = sockets("udp", port);
    if sockets.is_empty() {
        return Finding::passed(CHECK, format!("UDP {port} is free"));
    }
    let has_overlay = nix::net::if_::if_nametoindex(OVERLAY_DEVICE).is_ok();
    match sockets.into_iter().find_map(socket_owner) {
        // The process may hold the port in the other address family, next to a working overlay.
        Some(pid) => {
            let message = format!("UDP {port}, the port of the pod network, is used by {}", describe(pid));
            let finding = Finding::failed(CHECK, message, "stop that process");
            if has_overlay && is_overlay_up() { finding.into_warning() } else { finding }
        }
        None if has_overlay => Finding::passed(CHECK, format!("UDP {port} is used by {OVERLAY_DEVICE}")),
        // VXLAN devices with the same options can share a port.
        None => {
            let remedy = "`ip -d link show type vxlan` shows it; delete it if it is left over from another cluster, \
                 such as flannel.1";
            Finding::failed(CHECK, format!("UDP {port} is used by another VXLAN device"), remedy).into_warning()
        }
    }
}

fn is_overlay_up() -> bool {
    let mut devices = nix::ifaddrs::getifaddrs().into_iter().flatten();
    devices.any(|device| {
        device.interface_name == OVERLAY_DEVICE && device.flags.contains(nix::net::if_::InterfaceFlags::IFF_UP)
    })
}

/// Returns the inodes of the sockets that listen on a port, in both address families.
fn sockets(protocol: &str, port: u16) -> Vec<u64> {
    let table =
        |suffix| std::fs::read_to_string(format!("/proc/thread-self/net/{protocol}{suffix}")).unwrap_or_default();
    let inode = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let local = u16::from_str_radix(columns.get(1)?.rsplit_once(':')?.1, 16).ok()?;
        columns.get(9)?.parse().ok().filter(|_| local == port && LISTENING.contains(&columns[3]))
    };
    [table(""), table("6")].iter().flat_map(|table| table.lines()).filter_map(inode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_conflict_names_the_owning_process() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = tcp.local_addr().unwrap();
        for finding in [tcp_port(address, "--listen", "server"), udp_port(udp.local_addr().unwrap().port())] {
            assert!(finding.is_failure() && finding.message.contains("(process "), "{finding:?}");
        }
        assert!(!tcp_port(SocketAddr::new(address.ip(), 0), "--listen", "server").is_failure());
    }
}
