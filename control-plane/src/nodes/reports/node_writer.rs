//! Keeps the Node object what its agent says.
//!
//! It compares with the object as it is, not with what it wrote last: when the leader has marked the node as unknown and
//! takes that back, nothing new is reported, and yet the object must change.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use xebec_api::node::{EXTERNAL_IPS, WIREGUARD_KEYS};
use xebec_api::value::list;
use xebec_api::{Status, Subresource};
use xebec_proto::v1::NodeStorage;

use super::node::{HelloNode, ReportedNodeStatus};
use super::pod_writer::PodReports;
use super::retry::{is_done, until_done};
use super::{FIELD_MANAGER, Reporter, kind};
use crate::registry::{Target, WriteOptions};

/// Whoever disagrees with the agent about its node, its conditions change no faster than this.
const PAUSE: Duration = Duration::from_millis(100);
/// An agent says its conditions with its first heartbeat. A new node is registered with them: each write less counts where thousands join.
const FIRST_WORDS: Duration = Duration::from_millis(500);

pub(super) async fn run(
    reporter: Reporter,
    hello: HelloNode,
    mut news: watch::Receiver<ReportedNodeStatus>,
    mut storage: watch::Receiver<NodeStorage>,
    node_changed: Arc<Notify>,
    pods: Arc<PodReports>,
) {
    let writes = &reporter.shared.node_writes;
    until_done(writes, "a node's registration", || register(&reporter, &hello, news.clone())).await;
    let mut noted = 0;
    loop {
        let reported = news.borrow_and_update().clone();
        until_done(writes, "a node's keys", || write_keys(&reporter, &reported)).await;
        until_done(writes, "a node's status", || write_status(&reporter, &hello, &reported)).await;
        if !reporter.is_doubted() {
            pods.say_ready();
        }
        until_done(writes, "a node's external addresses", || forget_external(&reporter, &hello)).await;
        let said = storage.borrow_and_update().clone();
        let is_said = said.generation > 0
            && is_done(writes, "a node's volumes in use", || write_in_use(&reporter, &said.volumes_in_use)).await;
        if is_said && noted != said.generation {
            noted = said.generation;
            reporter.note_storage(noted).await;
        }
        tokio::select! {
            changed = news.changed() => if changed.is_err() { return },
            changed = storage.changed() => if changed.is_err() { return },
            () = node_changed.notified() => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn register(
    reporter: &Reporter,
    hello: &HelloNode,
    mut news: watch::Receiver<ReportedNodeStatus>,
) -> Result<(), Status> {
    let (cx, target) = (reporter.context(), Target::new(kind("Node"), None, &reporter.node));
    let (registry, options) = (&reporter.shared.registry, WriteOptions::by(FIELD_MANAGER));
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else {
        drop(tokio::time::timeout(FIRST_WORDS, news.wait_for(ReportedNodeStatus::has_conditions)).await);
        let reported = news.borrow().clone();
        let object = hello.object(&reported);
        let described = hello.with_status(&object, &reported, &reporter.now()).unwrap_or_else(|| object.clone());
        match registry.create(&cx, &target, described, &options).await {
            // What it says of itself may be refused, such as the address of another node. It is shown all the same.
            Err(status) if status.code < 500 => registry.create(&cx, &target, object, &options).await?,
            created => created?,
        };
        tracing::info!(node = reporter.node, "a node has been registered");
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

/// A Node that somebody has deleted stays deleted until its agent connects again.
async fn write_status(reporter: &Reporter, hello: &HelloNode, reported: &ReportedNodeStatus) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else { return Ok(()) };
    let Some(updated) = hello.with_status(&stored.to_value(), reported, &reporter.now()) else { return Ok(()) };
    let target = Target::new(kind("Node"), None, &reporter.node).subresource(Subresource::Status);
    let registry = &reporter.shared.registry;
    registry.update(&reporter.context(), &target, updated, &WriteOptions::by(FIELD_MANAGER)).await.map(drop)
}

/// The status has them no more, so from now on whoever writes one there is heeded.
async fn forget_external(reporter: &Reporter, hello: &HelloNode) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("Node"), None, &reporter.node) else { return Ok(()) };
    let annotations = &stored.object.meta().annotations;
    if hello.forgotten(|key| annotations.get(key).map(String::as_str)).is_none() {
        return Ok(());
    }
    let target = Target::new(kind("Node"), None, &reporter.node);
    reporter.patch(&target, json!({"metadata": {"annotations": {EXTERNAL_IPS: null}}})).await
}

/// The volumes that must stay attached.
async fn write_in_use(reporter: &Reporter, volumes: &[String]) -> Result<(), Status> {
    let node = kind("Node");
    let known = reporter.cached(node, None, &reporter.node).ok_or_else(|| Status::not_found(node, &reporter.node))?;
    if list(&known.to_value(), "/status/volumesInUse").iter().eq(volumes) {
        return Ok(());
    }
    // An empty list is no field.
    let volumes = if volumes.is_empty() { Value::Null } else { json!(volumes) };
    let status = Target::new(node, None, &reporter.node).subresource(Subresource::Status);
    reporter.patch(&status, json!({"status": {"volumesInUse": volumes}})).await
}
