//! The ports of this node that lead to its pods: kept on disk, so that they lead there while agents change, and told to the
//! programmer.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use tokio::sync::watch;
use xebec_node_plan::nft::{HostPort, HostPorts};

use super::NetworkError;
use crate::saved::Saved;

pub(super) struct PublishedPorts {
    saved: Mutex<Saved<HostPorts>>,
    current: watch::Sender<HostPorts>,
}

impl PublishedPorts {
    pub(super) fn load(data_dir: &Path) -> Result<PublishedPorts, NetworkError> {
        let saved = Saved::<HostPorts>::load(data_dir, "host-ports.json")?;
        let current = watch::Sender::new(saved.value().clone());
        Ok(PublishedPorts { saved: Mutex::new(saved), current })
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<HostPorts> {
        self.current.subscribe()
    }

    /// The pods, by address, that a port at loopback leads to.
    pub(super) fn behind_loopback(&self) -> BTreeSet<IpAddr> {
        self.current.borrow().all().iter().filter(|port| port.is_at_loopback()).map(|port| port.to.address).collect()
    }

    /// Gives a pod these ports and no others.
    pub(super) fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        let published = self.change(|all| all.publish(pod_uid, ports))?;
        published.map_err(|port| NetworkError::PortTaken { port: port.to_string() })
    }

    pub(super) fn keep(&self, live: &BTreeSet<&str>) -> Result<(), NetworkError> {
        self.change(|all| all.keep(live))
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
