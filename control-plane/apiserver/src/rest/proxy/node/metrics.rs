//! Renders resource usage and agent metrics in the Prometheus text format, with the kubelet's names and labels.
//! Autoscalers read `/metrics/resource`.

use std::collections::BTreeMap;

use serde_json::Value;
use xebec_kinds::kinds;
use xebec_model::value::{list, text};
use xebec_proto::v1::{ContainerUsage, ImageTraffic, NodeUsage, PodUsage, ProbeKind, ProbeResults, VolumeUsage};

use super::text_format::{MetricsText, cpu, labels, seconds};
use crate::cache::Cache;
use crate::outbound::NodeReport;
use crate::registry::Stored;

pub(super) const CONTAINER_CPU: (&str, &str) = ("container_cpu_usage_seconds_total", "counter");
pub(super) const CONTAINER_MEMORY: (&str, &str) = ("container_memory_working_set_bytes", "gauge");
pub(super) const CPU_HELP: &str = "Cumulative CPU time consumed in core-seconds";
pub(super) const MEMORY_HELP: &str = "Current working set in bytes";
const SWAP_HELP: &str = "Current swap usage in bytes";

/// `/metrics/resource`: the node, its pods and their containers. `measured` is in Unix milliseconds.
pub(super) fn resource(usage: &NodeUsage, measured: i64) -> String {
    let mut page = MetricsText::new(Some(measured));
    let containers = || usage.pods.iter().flat_map(|pod| pod.containers.iter().map(move |item| (pod, item)));
    let of_container = |pod: &PodUsage, item: &ContainerUsage| {
        labels(&[("container", &item.name), ("namespace", &pod.namespace), ("pod", &pod.name)])
    };
    let of_pod = |pod: &PodUsage| labels(&[("namespace", &pod.namespace), ("pod", &pod.name)]);
    let used = containers().map(|(pod, item)| (of_container(pod, item), cpu(item.cpu_time_ns)));
    page.family(CONTAINER_CPU, CPU_HELP, used);
    let memory = containers().map(|(pod, item)| (of_container(pod, item), item.memory_bytes.to_string()));
    page.family(CONTAINER_MEMORY, MEMORY_HELP, memory);
    let swapped = containers().filter_map(|(pod, item)| Some((of_container(pod, item), item.swap_bytes?.to_string())));
    page.family(("container_swap_usage_bytes", "gauge"), SWAP_HELP, swapped);
    let started = containers().map(|(pod, item)| (of_container(pod, item), seconds(item.started_at_ms, 1000)));
    page.family(
        ("container_start_time_seconds", "gauge"),
        "Start time of the container since the Unix epoch in seconds",
        started,
    );
    page.family(("node_cpu_usage_seconds_total", "counter"), CPU_HELP, [(String::new(), cpu(usage.cpu_time_ns))]);
    page.family(
        ("node_memory_working_set_bytes", "gauge"),
        MEMORY_HELP,
        [(String::new(), usage.memory_bytes.to_string())],
    );
    let swapped = usage.swap_bytes.map(|bytes| (String::new(), bytes.to_string()));
    page.family(("node_swap_usage_bytes", "gauge"), SWAP_HELP, swapped);
    let used = usage.pods.iter().map(|pod| (of_pod(pod), cpu(pod.cpu_time_ns)));
    page.family(("pod_cpu_usage_seconds_total", "counter"), CPU_HELP, used);
    let memory = usage.pods.iter().map(|pod| (of_pod(pod), pod.memory_bytes.to_string()));
    page.family(("pod_memory_working_set_bytes", "gauge"), MEMORY_HELP, memory);
    page.into_text()
}

/// `/metrics`: the agent's own metrics, and the usage of PersistentVolumeClaims.
pub(super) fn agent(name: &str, pods: &[Stored], usage: &NodeUsage) -> String {
    let mut page = MetricsText::new(None);
    let pods: Vec<Value> = pods.iter().map(Stored::to_value).collect();
    let running = |pod: &&Value| text(pod, "/status/phase") == Some("Running");
    let containers = pods.iter().flat_map(|pod| list(pod, "/status/containerStatuses"));
    let states = ["running", "waiting", "terminated"].map(|state| {
        let is_in = containers.clone().filter(|item| item.pointer(&format!("/state/{state}")).is_some());
        (state, is_in.count())
    });
    page.family(("kubelet_node_name", "gauge"), "The node's name", [(labels(&[("node", name)]), "1".to_owned())]);
    let all = pods.iter().filter(running).count();
    page.family(("kubelet_running_pods", "gauge"), "Number of running pods", [(String::new(), all.to_string())]);
    let states = states.map(|(state, count)| (labels(&[("container_state", state)]), count.to_string()));
    page.family(("kubelet_running_containers", "gauge"), "Number of containers by state", states);
    volumes(&mut page, usage);
    usage.images.iter().for_each(|traffic| images(&mut page, traffic));
    page.into_text()
}

/// Adds the metrics of peer-to-peer image sharing.
fn images(page: &mut MetricsText, traffic: &ImageTraffic) {
    let sources = [("registry", traffic.from_registries), ("node", traffic.from_nodes)];
    let pulled = sources.map(|(source, bytes)| (labels(&[("source", source)]), bytes.to_string()));
    let help = "Bytes of image layers that the node has pulled, by source";
    page.family(("xebec_image_pulled_bytes_total", "counter"), help, pulled);
    let served = [(String::new(), traffic.to_nodes.to_string())];
    page.family(
        ("xebec_image_given_bytes_total", "counter"),
        "Bytes of images that the node has served to other nodes",
        served,
    );
}

/// Name, help text and getter.
type VolumeMetric = (&'static str, &'static str, fn(&VolumeUsage) -> u64);

/// Reports each claim once, however many pods use it.
fn volumes(page: &mut MetricsText, usage: &NodeUsage) {
    let all =
        usage.pods.iter().flat_map(|pod| pod.volumes.iter().map(move |item| ((&pod.namespace, &item.claim), item)));
    let all: BTreeMap<_, &VolumeUsage> = all.collect();
    let amounts: [VolumeMetric; 6] = [
        ("kubelet_volume_stats_available_bytes", "Number of available bytes in the volume", |item| {
            item.available_bytes
        }),
        ("kubelet_volume_stats_capacity_bytes", "Capacity in bytes of the volume", |item| item.capacity_bytes),
        ("kubelet_volume_stats_inodes", "Maximum number of inodes in the volume", |item| item.inodes),
        ("kubelet_volume_stats_inodes_free", "Number of free inodes in the volume", |item| item.free_inodes),
        ("kubelet_volume_stats_inodes_used", "Number of used inodes in the volume", |item| item.used_inodes),
        ("kubelet_volume_stats_used_bytes", "Number of used bytes in the volume", |item| item.used_bytes),
    ];
    for (name, help, amount) in amounts {
        let samples = all.iter().map(|((namespace, claim), item)| {
            (labels(&[("namespace", namespace), ("persistentvolumeclaim", claim)]), amount(item).to_string())
        });
        page.family((name, "gauge"), help, samples);
    }
}

/// `/metrics/probes`: probe results per container. Agents of older releases do not report them.
pub(super) fn probes(cache: &Cache, usage: &NodeUsage) -> String {
    let mut samples = Vec::new();
    for pod in usage.pods.iter().filter(|pod| !pod.probes.is_empty()) {
        let stored = cache.get(&kinds::POD, Some(&pod.namespace), &pod.name);
        let uid = stored.map(|stored| stored.object.meta().uid.clone()).unwrap_or_default();
        let of_pod = [("pod", pod.name.as_str()), ("namespace", pod.namespace.as_str()), ("pod_uid", uid.as_str())];
        for probe in &pod.probes {
            for (result, count) in [("successful", probe.successful), ("failed", probe.failed)] {
                let own =
                    [("probe_type", probe_type(probe)), ("result", result), ("container", probe.container.as_str())];
                samples.push((labels(&[own, of_pod].concat()), count.to_string()));
            }
        }
    }
    let mut page = MetricsText::new(None);
    page.family(("prober_probe_total", "counter"), "Cumulative number of container probes by result", samples);
    page.into_text()
}

fn probe_type(probe: &ProbeResults) -> &'static str {
    match probe.kind() {
        ProbeKind::Startup => "Startup",
        ProbeKind::Readiness => "Readiness",
        ProbeKind::Liveness => "Liveness",
        ProbeKind::Unspecified => "UNKNOWN",
    }
}

/// `/metrics/slis`: whether the node has a session with this master and keeps reporting usage.
pub(super) fn slis(report: Option<&NodeReport>) -> String {
    let checks = [
        ("ping", report.is_some_and(|report| report.connected)),
        ("syncloop", report.is_some_and(|report| report.usage.is_some())),
    ];
    let passes =
        checks.map(|(name, passes)| (labels(&[("name", name), ("type", "healthz")]), u8::from(passes).to_string()));
    let mut page = MetricsText::new(None);
    page.family(("kubernetes_healthcheck", "gauge"), "Whether a health check passes", passes);
    page.into_text()
}
