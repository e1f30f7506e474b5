//! Writes what an agent says of its storage drivers: where the node is into the Node's labels, and the drivers into its CSINode object.

use serde_json::{Value, json};
use tokio::sync::watch;
use xebec_api::kinds::{CSI_NODE, NODE};
use xebec_api::value::{list, text};
use xebec_api::{Kind, Status};
use xebec_proto::v1::NodeStorage;

use super::retry::until_done;
use super::{FIELD_MANAGER, Reporter};
use crate::registry::{Stored, Target, WriteOptions};

pub(super) async fn run(reporter: Reporter, mut news: watch::Receiver<NodeStorage>) {
    let writes = &reporter.shared.node_writes;
    while news.changed().await.is_ok() {
        let storage = news.borrow_and_update().clone();
        if storage.drivers_json.is_empty() {
            continue;
        }
        for (key, value) in &storage.topology {
            until_done(writes, "where a node is", || write_label(&reporter, key, value)).await;
        }
        match serde_json::from_slice::<Vec<Value>>(&storage.drivers_json) {
            Ok(drivers) => until_done(writes, "a node's storage drivers", || write_drivers(&reporter, &drivers)).await,
            Err(error) => tracing::warn!(node = reporter.node, %error, "a node's storage drivers cannot be read"),
        }
    }
}

/// The Node object. One that is not there yet is waited for.
fn node(reporter: &Reporter) -> Result<Stored, Status> {
    let found = reporter.cached(&NODE, None, &reporter.node);
    found.ok_or_else(|| Status::service_unavailable(format!("node {} is not registered", reporter.node)))
}

/// A label by which a driver tells where volumes can be had from. It stays when the driver has gone, for volumes may name it. One that says
/// something else already is others' too.
async fn write_label(reporter: &Reporter, key: &str, value: &str) -> Result<(), Status> {
    match node(reporter)?.object.meta().labels.get(key) {
        Some(known) if known == value => Ok(()),
        Some(known) => {
            let why = format!("the label {key} is {known:?}, and a storage driver says that it is {value:?}");
            Err(Status::forbidden(&NODE, &reporter.node, why))
        }
        None => reporter.patch(&target(reporter, &NODE), json!({"metadata": {"labels": {key: value}}})).await,
    }
}

/// The object goes with its Node.
async fn write_drivers(reporter: &Reporter, drivers: &[Value]) -> Result<(), Status> {
    let uid = node(reporter)?.object.meta().uid.clone();
    let owner = json!([{"apiVersion": "v1", "kind": "Node", "name": reporter.node, "uid": uid}]);
    let wanted = |drivers: &[Value]| {
        let metadata = json!({"name": reporter.node, "ownerReferences": owner});
        json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": metadata, "spec": {"drivers": drivers}})
    };
    let (own, known) = (target(reporter, &CSI_NODE), reporter.cached(&CSI_NODE, None, &reporter.node));
    let Some(known) = known.map(|stored| stored.to_value()) else {
        if drivers.is_empty() {
            return Ok(());
        }
        let (registry, options) = (&reporter.shared.registry, WriteOptions::by(FIELD_MANAGER));
        return registry.create(&reporter.context(), &own, wanted(drivers), &options).await.map(drop);
    };
    let listed = list(&known, "/spec/drivers");
    let at_once = at_once(listed, drivers);
    let is_listed = |driver: &Value| listed.iter().any(|known| is_same(known, driver));
    if listed.len() == drivers.len() && drivers.iter().all(is_listed) && known["metadata"]["ownerReferences"] == owner {
        return Ok(());
    }
    if at_once.len() < drivers.len() {
        reporter.patch(&own, wanted(&at_once)).await?;
    }
    reporter.patch(&own, wanted(drivers)).await
}

/// The drivers that may be listed at once. What a node has said of a driver never changes, but for how many volumes it can have; one of
/// which it says something else goes first.
fn at_once(listed: &[Value], drivers: &[Value]) -> Vec<Value> {
    let is_other = |driver: &Value| {
        let before = listed.iter().find(|before| text(before, "/name") == text(driver, "/name"));
        before.is_some_and(|before| !stays(before, driver))
    };
    drivers.iter().filter(|driver| !is_other(driver)).cloned().collect()
}

fn is_same(one: &Value, other: &Value) -> bool {
    stays(one, other) && one.pointer("/allocatable/count") == other.pointer("/allocatable/count")
}

/// Whether what never changes is the same.
fn stays(one: &Value, other: &Value) -> bool {
    let same = |pointer: &str| one.pointer(pointer) == other.pointer(pointer);
    // No keys are an empty list, or none.
    let same_keys = list(one, "/topologyKeys") == list(other, "/topologyKeys");
    same_keys && ["/name", "/nodeID"].into_iter().all(same)
}

fn target(reporter: &Reporter, kind: &'static Kind) -> Target {
    Target::new(kind, None, &reporter.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_driver_of_which_something_else_is_said_goes_first() {
        let driver = |name: &str, id: &str| json!({"name": name, "nodeID": id});
        let listed = [driver("a", "1"), driver("b", "1"), driver("gone", "1")];
        let mut fuller = driver("a", "1");
        fuller["allocatable"] = json!({"count": 3});
        let drivers = [fuller.clone(), driver("b", "2"), driver("new", "1")];
        assert_eq!(at_once(&listed, &drivers), [fuller, driver("new", "1")]);
    }
}
