//! Reports the node's conditions, usage, devices and images to the masters.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{NodeCondition, ObjectReference};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_node_host::clock::now;
use xebec_node_plan::images::gc::StoredImage;
use xebec_node_plan::resources::eviction::pressure::PressureConditions;
use xebec_proto::causes::chain;
use xebec_proto::ticks::every;
use xebec_proto::v1::{NodeUsage, SharedImages};

use crate::containerd::RuntimeError;
use crate::node::Node;
use crate::node_info::host_check::HostMonitor;
use crate::node_info::node_ref;
use crate::node_info::{
    Health, RestartGrace, RuntimeHealth, apply_unrepaired_limits, conditions, encryption_condition, network_condition,
    node_images, shared_images,
};
use crate::pods::Pods;
use crate::stats::UsageMeter;

/// Interval between node health checks.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// Number of health checks between usage measurements, as the masters expect.
const USAGE_EVERY_N_CHECKS: u32 = 10;
/// Interval between listings of the node's images.
const IMAGE_LIST_INTERVAL: Duration = Duration::from_secs(30);

/// Reports node conditions and usage to the masters until the agent stops.
pub(super) async fn watch_health(
    node: Arc<Node>,
    pods: Pods,
    mut meter: UsageMeter,
    pressures: watch::Receiver<PressureConditions>,
    (host, mut restart): (HostMonitor, RestartGrace),
    stop: CancellationToken,
) {
    let (mut last, mut round): (Vec<NodeCondition>, u32) = (Vec::new(), 0);
    let mut runtime = RuntimeHealth::default();
    let (mut blocked, encryption) = (node.network.blocked(), node.network.encryption());
    let mut missing_v6 = node.network.missing_v6();
    let node_ref = node_ref(&node.config.node_name);
    // Also report problems that were found before this task subscribed.
    blocked.mark_changed();
    missing_v6.mark_changed();
    let mut tick = every(HEALTH_INTERVAL);
    while stop.run_until_cancelled(tick.tick()).await.is_some() {
        report_devices(&node, &pods);
        let response = node.runtime.version().await;
        if let Err(error) = &response {
            tracing::warn!(error = chain(error), "the container runtime is not responding");
        }
        let network = *node.network.ready().borrow();
        let shutting_down = *node.shutting_down.borrow();
        let has_runtime = runtime.record(response.is_ok(), Instant::now());
        let health = Health { shutting_down, ..Health::new(has_runtime, network, &pressures.borrow()) };
        let mut current = conditions(health, &last, now());
        if let Some(reason) = pods.unrepaired_limits() {
            apply_unrepaired_limits(&mut current, &reason, &last, now());
        }
        host.apply(&mut current, &last, now());
        if blocked.has_changed().unwrap_or(false)
            && let Some(reason) = &*blocked.borrow_and_update()
        {
            node.uplink.event(&node_ref, "Warning", "FirewallBlocksPods", reason);
        }
        report_missing_v6(&node, &node_ref, &mut missing_v6);
        current.push(network_condition(blocked.borrow().as_deref(), &last, now()));
        current.extend(encryption.borrow().iter().map(|state| encryption_condition(state, &last, now())));
        restart.apply(&mut current, node.uplink.has_reached_master(), Instant::now());
        last = current;
        node.uplink.conditions(&last);
        let measured = (round.is_multiple_of(USAGE_EVERY_N_CHECKS) || meter.are_details_pending())
            .then(|| meter.measure(&pods, now()));
        if let Some(usage) = measured.flatten() {
            node.uplink.usage(NodeUsage { images: Some(node.images.traffic().report()), ..usage });
        }
        round = round.wrapping_add(1);
    }
}

/// Emits the MissingIPv6 event once. New pods are still scheduled here if the cluster also gives them IPv4 addresses.
fn report_missing_v6(node: &Node, node_ref: &ObjectReference, missing: &mut watch::Receiver<Option<&'static str>>) {
    if missing.has_changed().unwrap_or(false)
        && let Some(missing_part) = *missing.borrow_and_update()
    {
        node.uplink.event(node_ref, "Warning", "MissingIPv6", missing_part);
    }
}

/// Reports the node's images to the masters until the agent stops, new ones immediately. `shared_at` is the address at
/// which peers can pull them.
pub(super) async fn list_images(
    node: Arc<Node>,
    mut imported: watch::Receiver<u64>,
    shared_at: Option<SocketAddr>,
    stop: CancellationToken,
) {
    let (mut tick, mut fetched, mut reported) = (every(IMAGE_LIST_INTERVAL), node.images.fetched(), None);
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            Ok(()) = imported.changed() => {}
            Ok(()) = fetched.changed() => {}
            () = stop.cancelled() => return,
        }
        if let Err(error) = report_images(&node, shared_at, &mut reported).await {
            tracing::debug!(error = chain(&error), "failed to list images");
        }
    }
}

/// `reported` is the previously reported list.
async fn report_images(
    node: &Node,
    shared_at: Option<SocketAddr>,
    reported: &mut Option<Vec<StoredImage>>,
) -> Result<(), RuntimeError> {
    let images = node.runtime.images().await?;
    if reported.as_ref() == Some(&images) {
        return Ok(());
    }
    if let Some(address) = shared_at {
        let names = shared_images(&images);
        node.uplink.shared_images(SharedImages { address: address.to_string(), names });
    }
    node.uplink.images(&node_images(&images));
    *reported = Some(images);
    Ok(())
}

/// Reports device counts to the masters, and evicts pods that have waited too long for devices.
fn report_devices(node: &Node, pods: &Pods) {
    let now = now();
    node.uplink.devices(&node.devices.amounts(now));
    node.devices.timed_out(now).iter().for_each(|(uid, message)| pods.evict(uid, message, Duration::ZERO));
}
