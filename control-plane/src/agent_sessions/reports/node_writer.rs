//! Keeps the Node object in sync with its agent's reports.
//!
//! It compares with the current object, not with its own last write: when the leader marks the node Unknown and later
//! clears that, the object must be updated although nothing new was reported.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use xebec_apiserver::registry::{Target, WriteOptions};
use xebec_model::node::{EXTERNAL_IPS, WIREGUARD_KEYS};
use xebec_model::value::list;
use xebec_model::{Reason, Status, Subresource};
use xebec_proto::v1::NodeStorage;

use super::node::{HelloNode, ReportedNodeStatus};
use super::pod_writer::PodReports;
use super::retry::{retry_write, retry_write_checked};
use super::{FIELD_MANAGER, Reporter, kind};

/// Limits how fast the node's conditions can flap if another writer disagrees with the agent.
const RESYNC_DELAY: Duration = Duration::from_millis(100);
/// How long to wait for the conditions in the first heartbeat, so that a new node is registered with them. Saving a
/// write matters when thousands of nodes join.
const FIRST_HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn run(
    reporter: Reporter,
    hello: HelloNode,
    mut updates: watch::Receiver<ReportedNodeStatus>,
    mut storage: watch::Receiver<NodeStorage>,
    node_changed: Arc<Notify>,
    pods: Arc<PodReports>,
) {
    let writes = &reporter.shared.node_writes;
    retry_write(writes, "node registration", || register(&reporter, &hello, updates.clone())).await;
    let mut acknowledged = 0;
    loop {
        let reported = updates.borrow_and_update().clone();
        retry_write(writes, "node WireGuard keys", || write_keys(&reporter, &reported)).await;
        retry_write(writes, "node status", || write_status(&reporter, &hello, &reported)).await;
        if !reporter.is_marked_unknown() {
            pods.requeue_withheld();
        }
        retry_write(writes, "node external addresses", || clear_external_ips_annotation(&reporter, &hello)).await;
        let storage_report = storage.borrow_and_update().clone();
        let is_written = storage_report.generation > 0
            && retry_write_checked(writes, "node volumes in use", || {
                write_volumes_in_use(&reporter, &storage_report.volumes_in_use)
            })
            .await;
        if is_written && acknowledged != storage_report.generation {
            acknowledged = storage_report.generation;
            reporter.acknowledge_storage(acknowledged).await;
        }
        tokio::select! {
            changed = updates.changed() => if changed.is_err() { return },
            changed = storage.changed() => if changed.is_err() { return },
            () = node_changed.notified() => tokio::time::sleep(RESYNC_DELAY).await,
        }
    }
}

async fn register(
    reporter: &Reporter,
    hello: &HelloNode,
    mut updates: watch::Receiver<ReportedNodeStatus>,
) -> Result<(), Status> {
    let (cx, target) = (reporter.context(), Target::new(kind("Node"), None, &reporter.node));
    let (registry, options) = (&reporter.shared.registry, WriteOptions::by(FIELD_MANAGER));
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else {
        drop(tokio::time::timeout(FIRST_HEARTBEAT_TIMEOUT, updates.wait_for(ReportedNodeStatus::has_conditions)).await);
        // The Node may be missing because it was deleted after this session was authenticated.
        if let Some(certificate) = &reporter.certificate
            && registry.is_revoked(certificate, cx.deadline).await?
        {
            reporter.outbox.close();
            return Ok(());
        }
        let reported = updates.borrow().clone();
        let object = hello.object(&reported);
        let described = hello.with_status(&object, &reported, &reporter.now()).unwrap_or_else(|| object.clone());
        match registry.create(&cx, &target, described, &options).await {
            // The reported status may be rejected, for example for claiming another node's address. Register the node
            // without it.
            Err(status) if status.code < 500 => registry.create(&cx, &target, object, &options).await?,
            created => created?,
        };
        tracing::info!(node = reporter.node, "registered node");
        return Ok(());
    };
    match hello.with_metadata(&stored.to_value()) {
        Some(updated) => registry.update(&cx, &target, updated, &options).await.map(drop),
        None => Ok(()),
    }
}

async fn write_keys(reporter: &Reporter, reported: &ReportedNodeStatus) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else { return Ok(()) };
    let written = stored.object.meta().annotations.get(WIREGUARD_KEYS).map(String::as_str);
    let Some(keys) = reported.keys_to_write(written) else { return Ok(()) };
    let target = Target::new(kind("Node"), None, &reporter.node);
    reporter.patch(&target, json!({"metadata": {"annotations": {WIREGUARD_KEYS: keys}}})).await
}

/// A deleted Node is not recreated until its agent joins again.
async fn write_status(reporter: &Reporter, hello: &HelloNode, reported: &ReportedNodeStatus) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else { return Ok(()) };
    let Some(updated) = hello.with_status(&stored.to_value(), reported, &reporter.now()) else { return Ok(()) };
    let target = Target::new(kind("Node"), None, &reporter.node).subresource(Subresource::Status);
    let registry = &reporter.shared.registry;
    let written = registry.update(&reporter.context(), &target, updated, &WriteOptions::by(FIELD_MANAGER)).await;
    // Of the conflicts, only a concurrent change passes by itself.
    if let Err(status) = &written
        && matches!(status.reason, Reason::Conflict | Reason::Forbidden | Reason::Invalid)
        && status.message != Status::modified(target.kind, &target.name).message
    {
        reporter.shared.warnings.about_node(&reporter.node, "NodeStatusRejected", &status.message);
    }
    written.map(drop)
}

/// Removes the annotation of a previous agent's external IPs. They are no longer in the status, so any that others
/// write there from now on are preserved.
async fn clear_external_ips_annotation(reporter: &Reporter, hello: &HelloNode) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else { return Ok(()) };
    let annotations = &stored.object.meta().annotations;
    if hello.stale_external_ips(|key| annotations.get(key).map(String::as_str)).is_none() {
        return Ok(());
    }
    let target = Target::new(kind("Node"), None, &reporter.node);
    reporter.patch(&target, json!({"metadata": {"annotations": {EXTERNAL_IPS: null}}})).await
}

/// Writes the volumes that must stay attached.
async fn write_volumes_in_use(reporter: &Reporter, volumes: &[String]) -> Result<(), Status> {
    let node = kind("Node");
    let stored = reporter.cached(node, None, &reporter.node).ok_or_else(|| Status::not_found(node, &reporter.node))?;
    if list(&stored.to_value(), "/status/volumesInUse").iter().eq(volumes) {
        return Ok(());
    }
    // An empty list omits the field.
    let volumes = if volumes.is_empty() { Value::Null } else { json!(volumes) };
    let status = Target::new(node, None, &reporter.node).subresource(Subresource::Status);
    reporter.patch(&status, json!({"status": {"volumesInUse": volumes}})).await
}
