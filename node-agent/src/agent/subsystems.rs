//! Builds each subsystem from the parts of the [`Node`] that it needs.

use tokio_util::sync::CancellationToken;

use crate::eviction::image_gc::ImageGc;
use crate::eviction::{Evictor, SignalMeter};
use crate::kubelet_api::pod_resources::Lister;
use crate::node::Node;
use crate::plugin_watcher;
use crate::pods::Pods;
use crate::pods::static_pods::StaticPods;
use crate::shutdown::{Shutdown, ShutdownDelays};
use crate::stats::disk_usage::DiskMeter;
use crate::stats::{UsageMeter, VolumeMeter};

pub(crate) fn image_gc(node: &Node, pods: Pods) -> ImageGc {
    ImageGc::new(node.config.image_rules, node.config.data_dir.clone(), node.runtime.clone(), pods)
}

pub(crate) fn evictor(node: &Node, pods: Pods, images: ImageGc) -> Evictor {
    let meter =
        SignalMeter { data_dir: node.config.data_dir.clone(), cgroups: node.cgroups.clone(), disk: disk_meter(node) };
    Evictor::new(node.config.eviction.clone(), meter, pods, images)
}

pub(crate) fn shutdown(node: &Node, pods: Pods, delays: ShutdownDelays) -> Shutdown {
    Shutdown::new(node.config.shutdown_periods.clone(), node.shutting_down.clone(), pods, delays)
}

pub(crate) fn static_pods(node: &Node, pods: Pods) -> StaticPods {
    StaticPods::new(&node.config, node.shutting_down.subscribe(), node.uplink.clone(), pods)
}

pub(crate) fn pod_resources_lister(node: &Node, pods: Pods) -> Lister {
    let (devices, device_claims) = (node.devices.clone(), node.device_claims.clone());
    Lister { cpus: node.cpus.clone(), numa: node.numa.clone(), devices, device_claims, pods }
}

pub(crate) fn usage_meter(node: &Node, volumes: VolumeMeter) -> UsageMeter {
    UsageMeter::from_parts(node.cgroups.clone(), node.uplink.clone(), node.config.data_dir.clone(), volumes)
}

pub(crate) fn measure_volumes(
    node: &Node,
    meter: VolumeMeter,
    pods: Pods,
    stop: CancellationToken,
) -> impl Future<Output = ()> + use<> {
    meter.run_with(node.csi.clone(), disk_meter(node), node.uplink.clone(), pods, stop)
}

pub(crate) fn watch_plugins(node: &Node) -> impl Future<Output = ()> + use<> {
    plugin_watcher::watch(node.csi.clone(), node.device_claims.clone(), node.devices.clone(), node.uplink.clone())
}

pub(crate) fn disk_meter(node: &Node) -> DiskMeter {
    DiskMeter { layout: node.layout.clone(), runtime: node.runtime.clone(), logs: node.logs.clone() }
}
