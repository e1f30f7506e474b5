//! Writes an agent's report on its CSI drivers: the topology into the Node's labels, and the drivers into its CSINode
//! object.

use serde_json::{Value, json};
use tokio::sync::watch;
use xebec_apiserver::registry::{Stored, Target, WriteOptions};
use xebec_kinds::Kind;
use xebec_kinds::kinds::{CSI_NODE, NODE};
use xebec_model::Status;
use xebec_model::value::{list, text};
use xebec_proto::v1::NodeStorage;

use super::retry::retry_write;
use super::{FIELD_MANAGER, Reporter};

pub(super) async fn run(reporter: Reporter, mut updates: watch::Receiver<NodeStorage>) {
    let writes = &reporter.shared.node_writes;
    while updates.changed().await.is_ok() {
        let storage = updates.borrow_and_update().clone();
        if storage.drivers_json.is_empty() {
            continue;
        }
        for (key, value) in &storage.topology {
            retry_write(writes, "node topology label", || write_label(&reporter, key, value)).await;
        }
        match serde_json::from_slice::<Vec<Value>>(&storage.drivers_json) {
            Ok(drivers) => retry_write(writes, "node CSI drivers", || write_drivers(&reporter, &drivers)).await,
            Err(error) => tracing::warn!(node = reporter.node, %error, "cannot parse the node's CSI drivers"),
        }
    }
}

/// Returns the Node object, or a retryable error if it does not exist yet.
fn node(reporter: &Reporter) -> Result<Stored, Status> {
    let found = reporter.cached(&NODE, None, &reporter.node);
    found.ok_or_else(|| Status::service_unavailable(format!("node {} is not registered", reporter.node)))
}

/// Sets a CSI topology label. It stays after the driver is removed, because volumes may refer to it. An existing label
/// with a different value is not overwritten, since others use it too.
async fn write_label(reporter: &Reporter, key: &str, value: &str) -> Result<(), Status> {
    match node(reporter)?.object.meta().labels.get(key) {
        Some(existing) if existing == value => Ok(()),
        Some(existing) => {
            let reason = format!("the label {key} is {existing:?}, but a CSI driver reports {value:?}");
            Err(Status::forbidden(&NODE, &reporter.node, reason))
        }
        None => reporter.patch(&target(reporter, &NODE), json!({"metadata": {"labels": {key: value}}})).await,
    }
}

/// The CSINode is owned by its Node, and deleted with it.
async fn write_drivers(reporter: &Reporter, drivers: &[Value]) -> Result<(), Status> {
    let uid = node(reporter)?.object.meta().uid.clone();
    let owner = json!([{"apiVersion": "v1", "kind": "Node", "name": reporter.node, "uid": uid}]);
    let desired = |drivers: &[Value]| {
        let metadata = json!({"name": reporter.node, "ownerReferences": owner});
        json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": metadata, "spec": {"drivers": drivers}})
    };
    let (csi_node, existing) = (target(reporter, &CSI_NODE), reporter.cached(&CSI_NODE, None, &reporter.node));
    let Some(existing) = existing.map(|stored| stored.to_value()) else {
        if drivers.is_empty() {
            return Ok(());
        }
        let (registry, options) = (&reporter.shared.registry, WriteOptions::by(FIELD_MANAGER));
        return registry.create(&reporter.context(), &csi_node, desired(drivers), &options).await.map(drop);
    };
    let listed = list(&existing, "/spec/drivers");
    let compatible_drivers = compatible_drivers(listed, drivers);
    let is_listed = |driver: &Value| listed.iter().any(|existing| is_same(existing, driver));
    if listed.len() == drivers.len()
        && drivers.iter().all(is_listed)
        && existing["metadata"]["ownerReferences"] == owner
    {
        return Ok(());
    }
    if compatible_drivers.len() < drivers.len() {
        reporter.patch(&csi_node, desired(&compatible_drivers)).await?;
    }
    reporter.patch(&csi_node, desired(drivers)).await
}

/// Returns the drivers that can be written directly. A driver entry is immutable except for its volume limit, so one
/// that has otherwise changed must be removed first.
fn compatible_drivers(listed: &[Value], drivers: &[Value]) -> Vec<Value> {
    let has_changed = |driver: &Value| {
        let before = listed.iter().find(|before| text(before, "/name") == text(driver, "/name"));
        before.is_some_and(|before| !same_immutable_fields(before, driver))
    };
    drivers.iter().filter(|driver| !has_changed(driver)).cloned().collect()
}

fn is_same(left: &Value, right: &Value) -> bool {
    same_immutable_fields(left, right) && left.pointer("/allocatable/count") == right.pointer("/allocatable/count")
}

/// Whether the immutable fields are equal.
fn same_immutable_fields(left: &Value, right: &Value) -> bool {
    let same = |pointer: &str| left.pointer(pointer) == right.pointer(pointer);
    // An empty list of keys equals a missing one.
    let same_keys = list(left, "/topologyKeys") == list(right, "/topologyKeys");
    same_keys && ["/name", "/nodeID"].into_iter().all(same)
}

fn target(reporter: &Reporter, kind: &'static Kind) -> Target {
    Target::new(kind, None, &reporter.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn driver_with_changed_immutable_fields_is_removed_first() {
        let driver = |name: &str, id: &str| json!({"name": name, "nodeID": id});
        let listed = [driver("a", "1"), driver("b", "1"), driver("gone", "1")];
        let mut with_limit = driver("a", "1");
        with_limit["allocatable"] = json!({"count": 3});
        let drivers = [with_limit.clone(), driver("b", "2"), driver("new", "1")];
        assert_eq!(compatible_drivers(&listed, &drivers), [with_limit, driver("new", "1")]);
    }
}
