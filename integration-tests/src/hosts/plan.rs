//! Defines the hosts of a test cluster, with their names and addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;

/// The last address byte of the machine, the API, the first master and the first worker.
const MACHINE: u8 = 1;
const API_ADDRESS: u8 = 10;
const FIRST_MASTER: u8 = 11;
const FIRST_WORKER: u8 = 101;

/// The IP families of host, pod and Service addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamilies {
    Ipv4,
    /// Dual-stack, with IPv4 as the primary family.
    Both,
    Ipv6,
}

/// The layout of a test cluster on one machine: a name prefix, a /24 subnet, and the number of masters and workers.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    /// The prefix of every namespace, interface, cgroup and directory name. At most 10 characters, because interface
    /// names are limited in length.
    pub prefix: String,
    /// The first three bytes of the /24.
    pub subnet: [u8; 3],
    /// The number of masters, named m1, m2, ...
    pub masters: u8,
    /// The number of workers, named w1, w2, ...
    pub workers: u8,
    pub families: IpFamilies,
}

#[derive(Clone, Debug)]
pub struct Host {
    /// The host name, such as `m1` or `w2`. Also the name of its bridge port.
    pub name: String,
    pub namespace: String,
    /// The host's primary address on the bridge.
    pub address: IpAddr,
    /// The additional IPv6 address, if the plan is dual-stack.
    pub address_v6: Option<Ipv6Addr>,
}

impl Host {
    /// Returns all addresses of the host, the primary one first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        std::iter::once(self.address).chain(self.address_v6.map(IpAddr::V6))
    }

    /// Returns the path of the namespace file, for use with `nsenter --net=`.
    pub fn namespace_path(&self) -> PathBuf {
        PathBuf::from("/run/netns").join(&self.namespace)
    }
}

impl ClusterPlan {
    /// Returns the directory that holds all files of the plan. The path is short because it contains sockets, whose
    /// paths are limited to 107 bytes. Only root can create it, so no other user can substitute it.
    pub fn directory(&self) -> PathBuf {
        PathBuf::from("/var/lib").join(&self.prefix)
    }

    /// Returns the name of the bridge's network namespace.
    pub fn bridge_namespace(&self) -> String {
        format!("{}-net", self.prefix)
    }

    /// Returns the name of the machine's interface to the bridge.
    pub fn machine_interface(&self) -> String {
        format!("{}0", self.prefix)
    }

    /// Returns the machine's addresses, which are the default gateways of all hosts.
    pub fn machine_addresses(&self) -> impl Iterator<Item = IpAddr> {
        std::iter::once(self.address(MACHINE)).chain(self.address_v6(MACHINE).map(IpAddr::V6))
    }

    /// Returns a free address for `--api-address`.
    pub fn api_address(&self) -> IpAddr {
        self.address(API_ADDRESS)
    }

    /// Returns the `index`-th master, counting from 1.
    pub fn master(&self, index: u8) -> Host {
        self.host(format!("m{index}"), FIRST_MASTER + index - 1)
    }

    /// Returns the `index`-th worker, counting from 1.
    pub fn worker(&self, index: u8) -> Host {
        self.host(format!("w{index}"), FIRST_WORKER + index - 1)
    }

    /// Returns all hosts, masters first.
    pub fn hosts(&self) -> Vec<Host> {
        let masters = (1..=self.masters).map(|index| self.master(index));
        masters.chain((1..=self.workers).map(|index| self.worker(index))).collect()
    }

    /// Whether the namespace belongs to this plan.
    pub fn owns(&self, namespace: &str) -> bool {
        namespace.strip_prefix(self.prefix.as_str()).is_some_and(|rest| rest.starts_with('-'))
    }

    fn host(&self, name: String, last_byte: u8) -> Host {
        let (address, address_v6) = (self.address(last_byte), self.address_v6(last_byte));
        Host { namespace: format!("{}-{name}", self.prefix), name, address, address_v6 }
    }

    fn address(&self, last_byte: u8) -> IpAddr {
        let [a, b, c] = self.subnet;
        if self.families == IpFamilies::Ipv6 {
            self.ipv6_address(last_byte).into()
        } else {
            Ipv4Addr::new(a, b, c, last_byte).into()
        }
    }

    fn address_v6(&self, last_byte: u8) -> Option<Ipv6Addr> {
        (self.families == IpFamilies::Both).then(|| self.ipv6_address(last_byte))
    }

    fn ipv6_address(&self, last_byte: u8) -> Ipv6Addr {
        let [a, b, c] = self.subnet.map(u16::from);
        Ipv6Addr::new(0xfd00, a, b, c, 0, 0, 0, last_byte.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> ClusterPlan {
        ClusterPlan { prefix: "xb".to_owned(), subnet: [10, 89, 0], masters: 3, workers: 2, families: IpFamilies::Ipv4 }
    }

    #[test]
    fn hosts_have_unique_names_and_addresses() {
        let named: Vec<_> = plan().hosts().iter().map(|host| format!("{} {}", host.namespace, host.address)).collect();
        assert_eq!(
            named,
            ["xb-m1 10.89.0.11", "xb-m2 10.89.0.12", "xb-m3 10.89.0.13", "xb-w1 10.89.0.101", "xb-w2 10.89.0.102"]
        );
    }

    #[test]
    fn hosts_have_addresses_of_the_plans_families() {
        let check = |families, expect: &str| {
            let addresses: Vec<String> =
                ClusterPlan { families, ..plan() }.master(1).addresses().map(|address| address.to_string()).collect();
            assert_eq!(addresses.join(" "), expect);
        };
        check(IpFamilies::Ipv4, "10.89.0.11");
        check(IpFamilies::Both, "10.89.0.11 fd00:a:59::b");
        check(IpFamilies::Ipv6, "fd00:a:59::b");
    }

    #[test]
    fn plan_owns_only_what_starts_with_its_prefix_and_a_dash() {
        assert!(plan().owns("xb-net"));
        assert!(!plan().owns("xbtest-net"));
        assert!(!plan().owns("other"));
    }
}
