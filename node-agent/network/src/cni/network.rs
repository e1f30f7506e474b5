//! The [`PodNetwork`] implementation that uses CNI plugins.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::cni::{CniCommand, PluginNetwork, parse_result, select_config_file};
use xebec_node_plan::network::encryption::EncryptionStatus;
use xebec_node_plan::network::nft::HostPort;
use xebec_proto::causes::chain;
use xebec_proto::task;

use super::CniConfig;
use super::connections::{Connection, Connections};
use crate::{Network, NetworkError, NewPod, PodNetwork, bring_up_loopback};

/// Interval for rereading the configuration directory and for retrying the disconnection of deleted pods.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A pod network in which CNI plugins connect the pods.
pub struct PluginNetworks {
    /// Provides rules, DNS, and the host ports that no plugin maps.
    built_in: Arc<Network>,
    config: CniConfig,
    connections: Arc<Connections>,
    ready: watch::Sender<bool>,
    background_task: JoinHandle<()>,
}

impl PluginNetworks {
    /// Starts on top of the built-in network, which then creates no devices.
    pub fn start(
        built_in: Arc<Network>,
        config: CniConfig,
        data_dir: &Path,
    ) -> Result<Arc<PluginNetworks>, NetworkError> {
        let (connections, ready) = (Arc::new(Connections::load(data_dir)?), watch::Sender::new(false));
        let watching = watch_config(built_in.ready(), config.clone(), ready.clone());
        let cleaning = clean_up_orphans(connections.clone());
        let background_task = task::spawn(async move {
            tokio::join!(watching, cleaning);
        });
        Ok(Arc::new(PluginNetworks { built_in, config, connections, ready, background_task }))
    }
}

impl Drop for PluginNetworks {
    fn drop(&mut self) {
        self.background_task.abort();
    }
}

/// Reads the current network configuration from the directory.
fn configured(config: &CniConfig) -> Result<PluginNetwork, NetworkError> {
    let entries = std::fs::read_dir(&config.networks).into_iter().flatten().flatten();
    let name = select_config_file(entries.filter_map(|entry| entry.file_name().into_string().ok()));
    let path =
        config.networks.join(name.ok_or_else(|| NetworkError::NoNetwork { directory: config.networks.clone() })?);
    let text = std::fs::read_to_string(&path).map_err(|source| NetworkError::Io {
        operation: "read",
        path: path.clone(),
        source,
    })?;
    PluginNetwork::read(&text).map_err(|source| NetworkError::BadNetwork { path, source })
}

/// Reports the network as ready while a valid CNI configuration exists.
async fn watch_config(mut built_in: watch::Receiver<bool>, config: CniConfig, ready: watch::Sender<bool>) {
    let mut logged = None;
    loop {
        let network = configured(&config).map(drop).map_err(|error| chain(&error));
        if logged.as_ref() != Some(&network) {
            match &network {
                Ok(()) => tracing::info!("CNI network is ready"),
                Err(error) => tracing::warn!(error, "CNI network is not ready"),
            }
        }
        let is_ready = network.is_ok() && *built_in.borrow_and_update();
        logged = Some(network);
        ready.send_if_modified(|current| std::mem::replace(current, is_ready) != is_ready);
        if let Ok(Err(_)) = timeout(POLL_INTERVAL, built_in.changed()).await {
            return;
        }
    }
}

async fn clean_up_orphans(connections: Arc<Connections>) {
    loop {
        sleep(POLL_INTERVAL).await;
        connections.disconnect_orphans().await;
    }
}

#[async_trait]
impl PodNetwork for PluginNetworks {
    async fn attach(&self, pod: NewPod<'_>, netns: &Path) -> Result<Addresses, NetworkError> {
        if !self.is_told() {
            return Err(NetworkError::NotReady);
        }
        let wanted = Connection::new(configured(&self.config)?, &self.config.programs, pod, netns);
        bring_up_loopback(netns).await?;
        let result = self.connections.connect(pod.uid, wanted).await?;
        let attachment = parse_result(&result).map_err(|error| NetworkError::Plugin {
            plugin: "of the pod's network".to_owned(),
            command: CniCommand::Add.as_str(),
            message: error.to_string(),
        })?;
        self.built_in.set_pod_addresses(pod.uid, Some(attachment.addresses)).await?;
        Ok(attachment.addresses)
    }

    fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        if ports.is_empty() || self.connections.maps_ports(pod_uid) {
            return self.built_in.publish_for_cni_pod(pod_uid, Vec::new());
        }
        // Host ports on loopback would require changing a setting on a device that the agent does not own.
        if self.config.leaves_rules || ports.iter().any(HostPort::is_at_loopback) {
            return Err(NetworkError::NoPortMapping);
        }
        self.built_in.publish_for_cni_pod(pod_uid, ports)
    }

    async fn detach(&self, pod_uid: &str) -> Result<(), NetworkError> {
        self.connections.disconnect(pod_uid).await?;
        self.built_in.set_pod_addresses(pod_uid, None).await?;
        // The pod may have been attached before plugins were enabled.
        self.built_in.detach(pod_uid).await
    }

    fn ready(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
    }

    fn is_told(&self) -> bool {
        self.built_in.is_told()
    }

    fn resolv_conf(&self, pod_uid: &str) -> Option<String> {
        self.connections.connected(pod_uid)?.resolv_conf
    }

    fn blocked(&self) -> watch::Receiver<Option<String>> {
        self.built_in.blocked()
    }

    fn encryption(&self) -> watch::Receiver<Option<EncryptionStatus>> {
        self.built_in.encryption()
    }

    fn has_ipv6(&self) -> bool {
        self.built_in.has_ipv6()
    }

    fn missing_v6(&self) -> watch::Receiver<Option<&'static str>> {
        self.built_in.missing_v6()
    }

    async fn adopt(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        self.connections.mark_orphans(&live.iter().map(|(uid, _)| uid.as_str()).collect::<BTreeSet<&str>>());
        let (mut plugin_pods, mut built_in_pods) = (Vec::new(), Vec::new());
        for (uid, address) in live {
            match self.connections.connected(uid) {
                Some(attachment) => plugin_pods.push((uid.clone(), attachment.addresses)),
                None => built_in_pods.push((uid.clone(), *address)),
            }
        }
        self.built_in.adopt_with_cni(&plugin_pods, &built_in_pods).await
    }

    fn service_env(&self, namespace: &str, links: bool) -> Vec<(String, String)> {
        self.built_in.service_env(namespace, links)
    }

    fn name_server(&self) -> Option<IpAddr> {
        self.built_in.name_server()
    }
}
