//! The host ports that are forwarded to this node's pods. They are saved to disk, so that they survive an agent
//! restart, and published to the programmer.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use tokio::sync::watch;
use xebec_node_host::saved::Saved;
use xebec_node_plan::network::nft::{HostPort, HostPorts};

use super::NetworkError;

pub(crate) struct PublishedPorts {
    saved: Mutex<Saved<HostPorts>>,
    current: watch::Sender<HostPorts>,
}

impl PublishedPorts {
    pub(crate) fn load(data_dir: &Path) -> Result<PublishedPorts, NetworkError> {
        let saved = Saved::<HostPorts>::load(data_dir, "host-ports.json")?;
        let current = watch::Sender::new(saved.value().clone());
        Ok(PublishedPorts { saved: Mutex::new(saved), current })
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<HostPorts> {
        self.current.subscribe()
    }

    /// Returns the addresses of pods that have a host port on loopback.
    pub(crate) fn behind_loopback(&self) -> BTreeSet<IpAddr> {
        self.current.borrow().all().iter().filter(|port| port.is_at_loopback()).map(|port| port.to.address).collect()
    }

    /// Replaces a pod's host ports.
    pub(crate) fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        let published = self.change(|host_ports| host_ports.publish(pod_uid, ports))?;
        published.map_err(|port| NetworkError::PortTaken { port: port.to_string() })
    }

    pub(crate) fn retain_pods(&self, live: &BTreeSet<&str>) -> Result<(), NetworkError> {
        self.change(|host_ports| host_ports.retain(live))
    }

    fn change<T>(&self, change: impl FnOnce(&mut HostPorts) -> T) -> Result<T, NetworkError> {
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let result = saved.change(change)?;
        self.current.send_if_modified(|current| {
            let is_new = current != saved.value();
            current.clone_from(saved.value());
            is_new
        });
        Ok(result)
    }
}
