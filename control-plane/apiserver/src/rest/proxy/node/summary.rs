//! `stats/summary`: resource usage of a node and its pods, in the kubelet's Summary format. Values that the node has
//! not reported are omitted.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_kinds::kinds;
use xebec_model::quantity::Quantity;
use xebec_model::value::{drop_nulls, text};
use xebec_proto::v1::{CgroupUsage, ContainerUsage, FilesUsage, InterfaceUsage, NodeUsage, PodUsage, VolumeUsage};

use super::pods;
use crate::cache::Cache;
use crate::registry::rfc3339;

/// The interface whose statistics are reported at the top level, if it exists.
const DEFAULT_INTERFACE: &str = "eth0";

/// The inputs of a summary.
pub(super) struct Summary<'a> {
    pub(super) cache: &'a Cache,
    /// The Node object.
    pub(super) node: &'a Value,
    pub(super) usage: &'a NodeUsage,
    /// The time of measurement.
    pub(super) time: String,
}

impl Summary<'_> {
    pub(super) fn document(&self) -> Value {
        let pods: Vec<Value> = self.usage.pods.iter().map(|pod| self.pod(pod)).collect();
        let mut document = json!({"node": self.node_stats(), "pods": pods});
        drop_nulls(&mut document);
        document
    }

    fn node_stats(&self) -> Value {
        let (usage, details) = (self.usage, self.usage.details.as_deref());
        let total = details.and_then(|details| details.total.as_ref());
        let memory = text(self.node, "/status/capacity/memory").and_then(|text| Quantity::parse(text).ok());
        // The space used by images is not known.
        let images = self.file_system(None);
        json!({
            "nodeName": text(self.node, "/metadata/name"),
            "startTime": details.and_then(|details| time(details.started_at_ms)),
            "cpu": self.cpu(usage.cpu_nanocores, usage.cpu_time_ns),
            "memory": self.memory(usage.memory_bytes, total, memory),
            "swap": self.swap(usage.swap_bytes),
            "network": details.and_then(|details| self.network(&details.interfaces)),
            "fs": self.disk().map(|disk| self.fs_stats(disk)),
            "runtime": images.map(|images| json!({"imageFs": images, "containerFs": images})),
        })
    }

    fn pod(&self, pod: &PodUsage) -> Value {
        let stored = self.cache.get(&kinds::POD, Some(&pod.namespace), &pod.name);
        let pod_object = stored.map(|stored| stored.to_value()).unwrap_or_default();
        let details = pod.details.as_deref();
        let total = details.and_then(|details| details.total.as_ref());
        let claim_stats = pod.volumes.iter().map(|volume| self.claim_stats(&pod.namespace, volume));
        let ephemeral_volume_stats =
            details.into_iter().flat_map(|details| &details.volumes).map(|volume| self.ephemeral_volume_stats(volume));
        json!({
            "podRef": {"name": pod.name, "namespace": pod.namespace, "uid": text(&pod_object, "/metadata/uid")},
            "startTime": text(&pod_object, "/status/startTime"),
            "containers": pod.containers.iter().map(|item| self.container(item, &pod_object)).collect::<Vec<_>>(),
            "cpu": self.cpu(pod.cpu_nanocores, pod.cpu_time_ns),
            "memory": self.memory(pod.memory_bytes, total, None),
            "network": details.and_then(|details| self.network(&details.interfaces)),
            "volume": claim_stats.chain(ephemeral_volume_stats).collect::<Vec<_>>(),
            "ephemeral-storage": details.and_then(|details| self.file_system(Some(details.written.as_ref()?))),
        })
    }

    /// `pod` is the Pod object.
    fn container(&self, container: &ContainerUsage, pod: &Value) -> Value {
        let details = container.details.as_deref();
        let total = details.and_then(|details| details.total.as_ref());
        let limit = pods::resource(pod, &container.name, "limits/memory");
        json!({
            "name": container.name,
            "startTime": time(container.started_at_ms),
            "cpu": self.cpu(container.cpu_nanocores, container.cpu_time_ns),
            "memory": self.memory(container.memory_bytes, total, limit),
            "swap": self.swap(container.swap_bytes),
            "rootfs": details.and_then(|details| self.file_system(Some(details.changes.as_ref()?))),
            "logs": details.and_then(|details| self.file_system(Some(details.logs.as_ref()?))),
        })
    }

    fn cpu(&self, nanocores: u64, nanoseconds: u64) -> Value {
        json!({"time": self.time, "usageNanoCores": nanocores, "usageCoreNanoSeconds": nanoseconds})
    }

    /// `limit` is the memory limit or capacity, if known.
    fn memory(&self, working_set: u64, total: Option<&CgroupUsage>, limit: Option<Quantity>) -> Value {
        let limit = limit.and_then(|limit| u64::try_from(limit.value()).ok()).filter(|limit| *limit > 0);
        json!({
            "time": self.time,
            "availableBytes": limit.map(|limit| limit.saturating_sub(working_set)),
            "usageBytes": total.map(|total| total.memory_usage_bytes),
            "workingSetBytes": working_set,
            "rssBytes": total.map(|total| total.anonymous_bytes),
            "pageFaults": total.map(|total| total.page_faults),
            "majorPageFaults": total.map(|total| total.major_page_faults),
        })
    }

    fn swap(&self, bytes: Option<u64>) -> Option<Value> {
        bytes.map(|bytes| json!({"time": self.time, "swapUsageBytes": bytes}))
    }

    /// Reports all interfaces, and the default one at the top level.
    fn network(&self, interfaces: &[InterfaceUsage]) -> Option<Value> {
        let default = interfaces.iter().find(|item| item.name == DEFAULT_INTERFACE).or(interfaces.first())?;
        let mut network = interface(default);
        network["time"] = json!(self.time);
        network["interfaces"] = interfaces.iter().map(interface).collect();
        Some(network)
    }

    /// The filesystem that holds pods and images.
    fn disk(&self) -> Option<&VolumeUsage> {
        self.usage.details.as_ref()?.file_systems.first()?.room.as_ref()
    }

    /// Reports that filesystem with the usage of one consumer.
    fn file_system(&self, used: Option<&FilesUsage>) -> Option<Value> {
        let mut fs_stats = self.fs_stats(self.disk()?);
        fs_stats["usedBytes"] = json!(used.map(|used| used.bytes));
        fs_stats["inodesUsed"] = json!(used.map(|used| used.inodes));
        Some(fs_stats)
    }

    fn fs_stats(&self, volume: &VolumeUsage) -> Value {
        json!({
            "time": self.time,
            "capacityBytes": volume.capacity_bytes, "availableBytes": volume.available_bytes, "usedBytes": volume.used_bytes,
            "inodes": volume.inodes, "inodesFree": volume.free_inodes, "inodesUsed": volume.used_inodes,
        })
    }

    fn claim_stats(&self, namespace: &str, volume: &VolumeUsage) -> Value {
        let mut fs_stats = self.fs_stats(volume);
        fs_stats["name"] = json!(volume.name);
        fs_stats["pvcRef"] = json!({"namespace": namespace, "name": volume.claim});
        fs_stats
    }

    fn ephemeral_volume_stats(&self, volume: &FilesUsage) -> Value {
        let mut fs_stats = self.file_system(Some(volume)).unwrap_or_else(|| json!({"usedBytes": volume.bytes}));
        fs_stats["name"] = json!(volume.name);
        fs_stats
    }
}

fn interface(item: &InterfaceUsage) -> Value {
    json!({
        "name": item.name, "rxBytes": item.received_bytes, "rxErrors": item.receive_errors,
        "txBytes": item.sent_bytes, "txErrors": item.send_errors,
    })
}

/// Returns `None` for an unknown time.
fn time(milliseconds: u64) -> Option<String> {
    let milliseconds = i64::try_from(milliseconds).ok().filter(|milliseconds| *milliseconds > 0)?;
    Timestamp::from_millisecond(milliseconds).ok().map(rfc3339)
}
