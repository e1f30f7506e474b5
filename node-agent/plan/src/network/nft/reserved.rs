//! The cluster's own ports on the addresses of its machines, which a node's rules never translate.
//!
//! The control plane already rejects most such Services. This check applies regardless, and also covers machines or
//! encryption that are added later.

use std::collections::BTreeSet;
use std::net::IpAddr;

use xebec_model::networking::reserved_ports;

use super::HostPort;
use crate::network::service::{ExternalPort, PortKey, Protocol};

/// The reserved ports and the addresses on which they are reserved.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReservedPorts {
    /// The addresses of all nodes, including every address of this machine.
    nodes: BTreeSet<IpAddr>,
    node_ports: BTreeSet<PortKey>,
    /// The addresses of all masters, including every address of this machine if it is a master.
    masters: BTreeSet<IpAddr>,
    master_ports: BTreeSet<PortKey>,
    is_master: bool,
}

/// A node's view of the cluster's machines.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Machines {
    /// Every address of this machine.
    pub own: BTreeSet<IpAddr>,
    /// The addresses of all nodes.
    pub nodes: BTreeSet<IpAddr>,
    /// The address and API port of each master.
    pub masters: BTreeSet<(IpAddr, u16)>,
    /// The masters' Raft ports. Masters of older releases report none.
    pub raft_ports: BTreeSet<u16>,
    /// Whether traffic between nodes is encrypted.
    pub is_encrypted: bool,
}

impl ReservedPorts {
    pub fn of(machines: Machines) -> ReservedPorts {
        let Machines { own, mut nodes, masters, raft_ports, is_encrypted } = machines;
        let (mut masters, api_ports): (BTreeSet<IpAddr>, BTreeSet<u16>) = masters.into_iter().unzip();
        let is_master = !own.is_disjoint(&masters);
        masters.extend(own.iter().filter(|_| is_master));
        nodes.extend(own);
        let master_ports = api_ports.into_iter().chain(raft_ports).chain([reserved_ports::RAFT]);
        let node_ports = reserved_ports::on_nodes(is_encrypted);
        ReservedPorts {
            nodes,
            node_ports: node_ports.filter_map(|port| Some((Protocol::parse(port.protocol)?, port.number))).collect(),
            masters,
            master_ports: master_ports.map(|port| (Protocol::Tcp, port)).collect(),
            is_master,
        }
    }

    /// Whether this port is reserved on this address, so that no Service may use it.
    pub fn contains(&self, (address, protocol, port): &ExternalPort) -> bool {
        let key = (*protocol, *port);
        (self.node_ports.contains(&key) && self.nodes.contains(address))
            || (self.master_ports.contains(&key) && self.masters.contains(address))
    }

    /// Whether a pod's `hostPort` conflicts with a reserved port on this machine.
    pub fn conflicts_with(&self, host_port: &HostPort) -> bool {
        let key = (host_port.protocol, host_port.port);
        self.node_ports.contains(&key) || (self.is_master && self.master_ports.contains(&key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::service::Endpoint;

    fn address(host: u8) -> IpAddr {
        [192, 0, 2, host].into()
    }

    /// Host 1 is a master and a node, with 11 as its second address. Host 2 is a node, and host 3 is a master.
    fn seen_from(local_hosts: &[u8], is_encrypted: bool) -> ReservedPorts {
        ReservedPorts::of(Machines {
            own: local_hosts.iter().copied().map(address).collect(),
            nodes: [1, 2].map(address).into(),
            masters: [(address(1), 6443), (address(3), 6443)].into(),
            raft_ports: [7444].into(),
            is_encrypted,
        })
    }

    #[test]
    fn ports_are_reserved_only_on_the_machines_that_use_them() {
        let hosts = |reserved: &ReservedPorts, protocol, port| -> Vec<u8> {
            [1, 2, 3, 11, 100].into_iter().filter(|host| reserved.contains(&(address(*host), protocol, port))).collect()
        };
        let plain = seen_from(&[1, 11], false);
        for port in [6443, 6444, 7444] {
            assert_eq!(hosts(&plain, Protocol::Tcp, port), [1, 3, 11], "{port}");
        }
        for (protocol, port) in [(Protocol::Tcp, 10250), (Protocol::Tcp, 10256), (Protocol::Udp, 8472)] {
            assert_eq!(hosts(&plain, protocol, port), [1, 2, 11], "{port}");
        }
        assert!(hosts(&plain, Protocol::Udp, 6444).is_empty());
        assert!(hosts(&plain, Protocol::Udp, 51820).is_empty());
        assert_eq!(hosts(&seen_from(&[1, 11], true), Protocol::Udp, 51820), [1, 2, 11]);
    }

    #[test]
    fn host_port_may_use_a_master_port_only_on_a_worker() {
        let to = Endpoint { address: [10, 42, 0, 2].into(), port: 80 };
        let host_port = |protocol, port| HostPort { address: None, protocol, port, to };
        let (master, worker) = (seen_from(&[1], false), seen_from(&[2], false));
        assert!(
            master.conflicts_with(&host_port(Protocol::Tcp, 6444))
                && master.conflicts_with(&host_port(Protocol::Tcp, 6443))
        );
        assert!(!worker.conflicts_with(&host_port(Protocol::Tcp, 6444)));
        assert!(worker.conflicts_with(&host_port(Protocol::Udp, 8472)));
    }
}
