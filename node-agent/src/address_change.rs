//! Detects a change of the machine's IP address, for example by DHCP, after which the agent must restart.
//!
//! The address is used in the Node object, the overlay network and the agent's serving certificate for the kubelet
//! port. A restart updates all of them while pods keep running. An address set with `--node-address` is never replaced.

use std::net::IpAddr;
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::sys::wait::waitpid;
use nix::unistd::Pid;
use xebec_model::names::non_special_ip;
use xebec_model::networking::family::Family;

/// Interval between checks of the machine's addresses. Two consecutive checks must agree.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Name prefix of the agent's own network interfaces. The kernel falls back to their addresses while the machine has no
/// other.
const OWN_INTERFACE_PREFIX: &str = "xebec-";

/// The node addresses that were auto-detected from the default routes.
pub struct DetectedAddresses(Vec<IpAddr>);

impl DetectedAddresses {
    pub fn new(addresses: impl IntoIterator<Item = IpAddr>) -> DetectedAddresses {
        DetectedAddresses(addresses.into_iter().collect())
    }

    /// Waits until one of the addresses has disappeared and the default route has a new one. `default_address`
    /// returns the source address of the default route.
    pub async fn replaced(&self, default_address: impl Fn(Family) -> Option<IpAddr>) {
        if self.0.is_empty() {
            return std::future::pending().await;
        }
        let mut last = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let local = local_addresses();
            let default = |old: IpAddr| default_address(Family::of(old));
            let found = self.0.iter().find_map(|old| Some((*old, replacement(*old, &local, default(*old))?)));
            if let Some((old, new)) = found.filter(|_| found == last) {
                return tracing::warn!(%old, %new, "the node's address has changed; restarting the agent");
            }
            last = found;
        }
    }
}

/// Reaps the child processes inherited when the agent re-executes itself, such as the standby processes, which
/// would otherwise become zombies. Call it before this process starts children of its own.
pub fn reap_inherited_children() {
    children().into_iter().for_each(reap);
}

fn children() -> Vec<Pid> {
    let own_pid = std::process::id().to_string();
    let child = |entry: std::fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
        let stat = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        // The command name in parentheses is followed by the state and the parent PID.
        (stat.rsplit_once(") ")?.1.split(' ').nth(1)? == own_pid).then_some(pid)
    };
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}

fn reap(child: Pid) {
    let wait = move || while waitpid(child, None) == Err(nix::Error::EINTR) {};
    if let Err(error) = std::thread::Builder::new().name("reaper".to_owned()).spawn(wait) {
        tracing::warn!(%child, %error, "cannot wait for a process that the previous agent started");
    }
}

/// Returns the address that replaces `old`, given the machine's addresses and the address of its default route.
fn replacement(old: IpAddr, local: &[IpAddr], default: Option<IpAddr>) -> Option<IpAddr> {
    let is_usable = |new: &IpAddr| Family::of(*new) == Family::of(old) && non_special_ip(&new.to_string()).is_ok();
    default.filter(is_usable).filter(|new| local.contains(new) && !local.contains(&old))
}

fn local_addresses() -> Vec<IpAddr> {
    let devices =
        getifaddrs().into_iter().flatten().filter(|device| !device.interface_name.starts_with(OWN_INTERFACE_PREFIX));
    let ip = |address: nix::sys::socket::SockaddrStorage| {
        let v4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
    };
    devices.filter_map(|device| ip(device.address?)).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use xebec_test_support::wait;

    use super::*;

    #[test]
    fn inherited_child_is_found_and_reaped() {
        let id = Command::new("true").spawn().map(|child| child.id()).unwrap();
        let child = Pid::from_raw(i32::try_from(id).unwrap());
        assert!(children().contains(&child));
        reap(child);
        assert!(
            wait::becomes_true(Duration::from_secs(60), || !children().contains(&child)),
            "the zombie was not reaped"
        );
    }

    #[test]
    fn an_address_is_replaced_only_when_it_is_gone_and_another_is_usable() {
        let check = |local: &[&str], default: Option<&str>, expect: Option<&str>| {
            let parse = |text: &str| text.parse::<IpAddr>().unwrap();
            let local: Vec<IpAddr> = local.iter().copied().map(parse).collect();
            assert_eq!(replacement(parse("192.0.2.1"), &local, default.map(parse)), expect.map(parse), "{local:?}");
        };
        check(&["192.0.2.7"], Some("192.0.2.7"), Some("192.0.2.7"));
        check(&["192.0.2.1", "198.51.100.1"], Some("198.51.100.1"), None);
        check(&[], None, None);
        check(&["169.254.3.4"], Some("169.254.3.4"), None);
        check(&["2001:db8::1"], Some("2001:db8::1"), None);
        // An overlay address does not count as an address of the machine.
        check(&[], Some("10.42.1.0"), None);
    }
}
