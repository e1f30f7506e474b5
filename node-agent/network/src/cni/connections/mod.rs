//! Records how each pod was connected by CNI plugins, so that DEL uses the same configuration even if the configuration
//! file has changed.
//!
//! The record is saved before the plugins run, so that a partial ADD can be rolled back, even by a restarted agent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_node_host::saved::Saved;
use xebec_node_plan::network::cni::{Attachment, CniCommand, PluginNetwork, PortMapping, parse_result};
use xebec_proto::causes::chain;

use super::plugin::Call;
use crate::{NetworkError, NewPod};

/// The file in which all connections are saved.
pub(super) const STATE_FILE: &str = "plugin-networks.json";

/// How a pod was connected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Connection {
    network: PluginNetwork,
    programs: PathBuf,
    netns: PathBuf,
    arguments: String,
    ports: Vec<PortMapping>,
    /// The result of the last plugin in the chain; `None` until ADD has completed.
    result: Option<Value>,
}

impl Connection {
    /// Creates the record for a pod that is not connected yet.
    pub(super) fn new(network: PluginNetwork, bin_dir: &Path, pod: NewPod<'_>, netns: &Path) -> Connection {
        let NewPod { uid, namespace, name, spec } = pod;
        let arguments = format!(
            "IgnoreUnknown=1;K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={name};K8S_POD_INFRA_CONTAINER_ID={uid};K8S_POD_UID={uid}"
        );
        let ports = if network.maps_ports() { PortMapping::of(spec) } else { Vec::new() };
        Connection { network, programs: bin_dir.to_owned(), netns: netns.to_owned(), arguments, ports, result: None }
    }

    async fn call(
        &self,
        uid: &str,
        command: CniCommand,
        plugin: (usize, &str),
        prev_result: Option<&Value>,
    ) -> Result<Vec<u8>, NetworkError> {
        let (index, program) = plugin;
        let netns = Some(self.netns.as_path()).filter(|netns| netns.exists());
        let call =
            Call { command, bin_dir: &self.programs, binary: program, pod_uid: uid, netns, arguments: &self.arguments };
        call.run(&self.network.input(index, &self.ports, prev_result)).await
    }

    /// Runs ADD on every plugin and returns the last result.
    async fn add(&self, uid: &str) -> Result<Value, NetworkError> {
        let mut result = None;
        for plugin in self.network.executables() {
            let output = self.call(uid, CniCommand::Add, plugin, result.as_ref()).await?;
            let parsed = serde_json::from_slice(&output).map_err(|error| NetworkError::Plugin {
                plugin: plugin.1.to_owned(),
                command: CniCommand::Add.as_str(),
                message: format!("invalid JSON in the result: {error}"),
            })?;
            result = Some(parsed);
        }
        Ok(result.unwrap_or_default())
    }

    /// Whether CHECK succeeds for every plugin.
    async fn passes_check(&self, uid: &str) -> bool {
        if self.result.is_none() || !self.network.checks {
            return false;
        }
        for plugin in self.network.executables() {
            if let Err(error) = self.call(uid, CniCommand::Check, plugin, self.result.as_ref()).await {
                tracing::info!(pod = uid, error = chain(&error), "CNI CHECK failed; reconnecting the pod");
                return false;
            }
        }
        true
    }

    async fn delete(&self, uid: &str) -> Result<(), NetworkError> {
        for plugin in self.network.executables().rev() {
            self.call(uid, CniCommand::Del, plugin, self.result.as_ref()).await?;
        }
        Ok(())
    }
}

/// The saved CNI connections of all pods.
pub(super) struct Connections {
    saved: Mutex<Saved<BTreeMap<String, Connection>>>,
    /// Pods that no longer exist but are still connected.
    orphans: Mutex<BTreeSet<String>>,
    locks: KeyedLocks,
}

impl Connections {
    pub(super) fn load(data_dir: &Path) -> Result<Connections, NetworkError> {
        let saved = Mutex::new(Saved::load(data_dir, STATE_FILE)?);
        Ok(Connections { saved, orphans: Mutex::default(), locks: KeyedLocks::default() })
    }

    /// Connects a pod, unless it is connected already.
    pub(super) async fn connect(&self, uid: &str, wanted: Connection) -> Result<Value, NetworkError> {
        let _lock = self.locks.lock(uid).await;
        self.orphans().remove(uid);
        if let Some(existing) = self.get(uid) {
            if existing.passes_check(uid).await {
                return Ok(existing.result.unwrap_or_default());
            }
            existing.delete(uid).await?;
        }
        self.put(uid, Some(wanted.clone()))?;
        let result = wanted.add(uid).await?;
        self.put(uid, Some(Connection { result: Some(result.clone()), ..wanted }))?;
        Ok(result)
    }

    /// Disconnects a pod. Its record is retained until every plugin has completed DEL.
    pub(super) async fn disconnect(&self, uid: &str) -> Result<(), NetworkError> {
        let _lock = self.locks.lock(uid).await;
        self.disconnect_locked(uid).await
    }

    async fn disconnect_locked(&self, uid: &str) -> Result<(), NetworkError> {
        if let Some(existing) = self.get(uid) {
            existing.delete(uid).await?;
            self.put(uid, None)?;
        }
        self.orphans().remove(uid);
        Ok(())
    }

    /// Marks all connected pods except `live` as orphans.
    pub(super) fn mark_orphans(&self, live: &BTreeSet<&str>) {
        *self.orphans() = self.uids().into_iter().filter(|uid| !live.contains(uid.as_str())).collect();
    }

    /// Disconnects orphans, including those whose earlier DEL failed. A pod that was reconnected in the meantime is
    /// skipped.
    pub(super) async fn disconnect_orphans(&self) {
        let orphans = self.orphans().clone();
        for uid in orphans {
            let _lock = self.locks.lock(&uid).await;
            if !self.orphans().contains(&uid) {
                continue;
            }
            if let Err(error) = self.disconnect_locked(&uid).await {
                tracing::warn!(pod = uid, error = chain(&error), "failed to disconnect a deleted pod; will retry");
            }
        }
    }

    pub(super) fn uids(&self) -> Vec<String> {
        self.saved().value().keys().cloned().collect()
    }

    /// Returns a pod's network result, if plugins have connected it.
    pub(super) fn connected(&self, uid: &str) -> Option<Attachment> {
        parse_result(self.get(uid)?.result.as_ref()?).ok()
    }

    /// Whether the plugins handle the pod's host ports.
    pub(super) fn maps_ports(&self, uid: &str) -> bool {
        self.get(uid).is_some_and(|existing| existing.network.maps_ports())
    }

    fn get(&self, uid: &str) -> Option<Connection> {
        self.saved().value().get(uid).cloned()
    }

    fn put(&self, uid: &str, connection: Option<Connection>) -> Result<(), NetworkError> {
        let change = |connections: &mut BTreeMap<String, Connection>| match connection {
            Some(connection) => drop(connections.insert(uid.to_owned(), connection)),
            None => drop(connections.remove(uid)),
        };
        Ok(self.saved().change(change)?)
    }

    fn saved(&self) -> MutexGuard<'_, Saved<BTreeMap<String, Connection>>> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn orphans(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.orphans.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
