//! The registry of CSI drivers on this node.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::storage::v1::CSINodeDriver;
use tokio::time::Instant;
use xebec_node_plan::storage::csi::plugin::node_driver;

use super::CsiError;
use super::client::DriverClient;
use crate::plugins::{PluginChanges, PluginError, RegisteredPlugins, Sockets};

/// A driver's client and the information reported about it to the masters.
#[derive(Clone, Debug)]
struct RegisteredDriver {
    driver: DriverClient,
    listed: CSINodeDriver,
    topology: BTreeMap<String, String>,
    /// When its node info was last queried.
    queried_at: Instant,
}

/// The registered drivers. Cheap to clone; clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Drivers(RegisteredPlugins<RegisteredDriver>);

impl Drivers {
    /// Looks up a driver by name.
    pub(super) fn find(&self, name: &str) -> Result<DriverClient, CsiError> {
        let registered = self.0.find(has_name(name)).map(|registered| registered.driver);
        registered.ok_or_else(|| CsiError::Unregistered(name.to_owned()))
    }

    /// Returns the drivers as listed in the CSINode object, and the node's topology labels.
    pub(super) fn listed(&self) -> (Vec<CSINodeDriver>, BTreeMap<String, String>) {
        let by_name = self.0.all().into_iter().map(|registered| (registered.listed.name.clone(), registered));
        let registered: BTreeMap<String, RegisteredDriver> = by_name.collect();
        let topology = registered.values().flat_map(|registered| registered.topology.clone()).collect();
        (registered.into_values().map(|registered| registered.listed).collect(), topology)
    }

    /// Returns the driver if its volume limit was last queried at least `period` ago, and marks it as queried.
    pub(super) fn due(&self, name: &str, period: Duration) -> Option<DriverClient> {
        let mut due = None;
        self.0.change(has_name(name), |registered| {
            if registered.queried_at.elapsed() >= period {
                registered.queried_at = Instant::now();
                due = Some(registered.driver.clone());
            }
            // This change needs no notification.
            false
        });
        due
    }

    /// Queries the driver's volume limit. After a failure, it is queried again in the next period.
    pub(super) async fn refresh_volume_limit(self, name: String, driver: DriverClient) {
        let node_info = driver.node().await.map_err(PluginError::from);
        match node_info.and_then(|node| Ok(node_driver(&name, &node)?)) {
            Ok(CSINodeDriver { allocatable, .. }) => self.0.change(has_name(&name), |registered| {
                let has_changed = registered.listed.allocatable != allocatable;
                registered.listed.allocatable = allocatable;
                has_changed
            }),
            Err(error) => tracing::warn!(name, %error, "failed to query the volume limit of a CSI driver"),
        }
    }

    /// Notifies when a driver registers or unregisters, or its node info changes.
    pub(super) fn changes(&self) -> PluginChanges {
        self.0.changes()
    }

    /// Registers the driver whose endpoint is `endpoint` and whose registration socket is `socket`.
    pub(crate) async fn register(&self, name: &str, endpoint: &Path, socket: &Path) -> Result<(), PluginError> {
        let (driver, node) = DriverClient::connect(name, endpoint).await?;
        let listed = node_driver(name, &node)?;
        tracing::info!(driver = name, node_id = listed.node_id, "CSI driver registered");
        self.0.put(socket, RegisteredDriver { driver, listed, topology: node.topology, queried_at: Instant::now() });
        Ok(())
    }

    /// Retains only the drivers that registered through one of these sockets.
    pub(crate) fn retain(&self, sockets: &Sockets) {
        self.0.retain_sockets(sockets);
    }
}

fn has_name(name: &str) -> impl Fn(&RegisteredDriver) -> bool {
    move |registered| registered.listed.name == name
}
