//! `/metrics/cadvisor`: resource usage of the node, pods and containers, with cAdvisor's names and labels.
//!
//! Dashboards recognize containers by their `image` label, pods by its absence, and the node by `id="/"`. Nodes report
//! most of these values only on demand, so they are missing from the first scrape after a pause.

use serde_json::Value;
use xebec_kinds::kinds;
use xebec_model::quantity::Quantity;
use xebec_model::value::{number, text};
use xebec_proto::v1::{
    CgroupUsage, ContainerUsage, DeviceUsage, FileSystemUsage, InterfaceUsage, NodeUsage, PodUsage, VolumeUsage,
};

use super::metrics::{CONTAINER_CPU, CONTAINER_MEMORY, CPU_HELP, MEMORY_HELP};
use super::pods;
use super::text_format::{MetricsText, Sample, cpu, labels, seconds};
use crate::cache::Cache;

const COUNTER: &str = "counter";
const GAUGE: &str = "gauge";

/// The CFS period in microseconds.
const CPU_PERIOD: i64 = 100_000;
/// The kernel's minimum CFS quota.
const MIN_QUOTA: i64 = 1000;
/// The kernel's minimum and maximum CPU shares.
const SHARES: [i64; 2] = [2, 262_144];

/// Name, type, help text, and a getter that returns `None` where the metric does not apply.
type CgroupMetric = (&'static str, &'static str, &'static str, fn(&CgroupUsage) -> Option<String>);

const CGROUP_METRICS: [CgroupMetric; 11] = [
    ("container_cpu_user_seconds_total", COUNTER, "Cumulative user CPU time consumed in seconds", |item| {
        Some(cpu(item.cpu_user_ns))
    }),
    ("container_cpu_system_seconds_total", COUNTER, "Cumulative system CPU time consumed in seconds", |item| {
        Some(cpu(item.cpu_system_ns))
    }),
    ("container_cpu_cfs_periods_total", COUNTER, "Number of elapsed enforcement period intervals", |item| {
        limited(item, item.cpu_periods.to_string())
    }),
    ("container_cpu_cfs_throttled_periods_total", COUNTER, "Number of throttled period intervals", |item| {
        limited(item, item.throttled_periods.to_string())
    }),
    (
        "container_cpu_cfs_throttled_seconds_total",
        COUNTER,
        "Total time the container has been throttled in seconds",
        |item| limited(item, cpu(item.throttled_ns)),
    ),
    ("container_memory_usage_bytes", GAUGE, "Current memory usage in bytes", |item| {
        Some(item.memory_usage_bytes.to_string())
    }),
    ("container_memory_rss", GAUGE, "Size of anonymous memory (RSS) in bytes", |item| {
        Some(item.anonymous_bytes.to_string())
    }),
    ("container_memory_cache", GAUGE, "Size of the page cache in bytes", |item| Some(item.cache_bytes.to_string())),
    ("container_memory_mapped_file", GAUGE, "Size of memory mapped files in bytes", |item| {
        Some(item.mapped_bytes.to_string())
    }),
    ("container_memory_failcnt", COUNTER, "Number of times memory usage hit the limit", |item| {
        Some(item.memory_limit_hits.to_string())
    }),
    ("container_oom_events_total", COUNTER, "Number of processes killed by the OOM killer", |item| {
        Some(item.oom_kills.to_string())
    }),
];

/// Name, help text and getter.
type CounterMetric<T> = (&'static str, &'static str, fn(&T) -> u64);

const DISK_METRICS: [CounterMetric<DeviceUsage>; 4] = [
    ("container_fs_reads_total", "Cumulative count of reads completed", |item| item.reads),
    ("container_fs_writes_total", "Cumulative count of writes completed", |item| item.writes),
    ("container_fs_reads_bytes_total", "Cumulative count of bytes read", |item| item.read_bytes),
    ("container_fs_writes_bytes_total", "Cumulative count of bytes written", |item| item.written_bytes),
];

const NETWORK_METRICS: [CounterMetric<InterfaceUsage>; 8] = [
    ("container_network_receive_bytes_total", "Cumulative count of bytes received", |item| item.received_bytes),
    ("container_network_receive_packets_total", "Cumulative count of packets received", |item| item.received_packets),
    ("container_network_receive_errors_total", "Cumulative count of errors encountered while receiving", |item| {
        item.receive_errors
    }),
    (
        "container_network_receive_packets_dropped_total",
        "Cumulative count of packets dropped while receiving",
        |item| item.receive_drops,
    ),
    ("container_network_transmit_bytes_total", "Cumulative count of bytes transmitted", |item| item.sent_bytes),
    ("container_network_transmit_packets_total", "Cumulative count of packets transmitted", |item| item.sent_packets),
    ("container_network_transmit_errors_total", "Cumulative count of errors encountered while transmitting", |item| {
        item.send_errors
    }),
    (
        "container_network_transmit_packets_dropped_total",
        "Cumulative count of packets dropped while transmitting",
        |item| item.send_drops,
    ),
];

const FILESYSTEM_METRICS: [CounterMetric<VolumeUsage>; 4] = [
    ("container_fs_limit_bytes", "Capacity of the filesystem in bytes", |item| item.capacity_bytes),
    ("container_fs_usage_bytes", "Number of bytes used on the filesystem", |item| item.used_bytes),
    ("container_fs_inodes_total", "Number of inodes of the filesystem", |item| item.inodes),
    ("container_fs_inodes_free", "Number of available inodes", |item| item.free_inodes),
];

/// Name, help text, and a getter that returns `None` if there is no limit.
type SpecMetric = (&'static str, &'static str, fn(&Limits) -> Option<i64>);

const SPEC_METRICS: [SpecMetric; 4] = [
    ("container_spec_cpu_period", "CPU period of the container in microseconds", |_| Some(CPU_PERIOD)),
    ("container_spec_cpu_quota", "CPU quota of the container in microseconds per period", |item| item.cpu_quota),
    ("container_spec_cpu_shares", "CPU shares of the container, 1024 per core", |item| Some(item.cpu_shares)),
    ("container_spec_memory_limit_bytes", "Memory limit of the container in bytes, or 0 if unlimited", |item| {
        Some(item.memory_bytes)
    }),
];

/// CFS metrics exist only for a cgroup with a CPU limit.
fn limited(usage: &CgroupUsage, value: String) -> Option<String> {
    (usage.cpu_periods > 0).then_some(value)
}

/// The node, a pod or a container.
struct Subject<'a> {
    labels: String,
    cpu_time_ns: u64,
    memory_bytes: u64,
    swap_bytes: Option<u64>,
    started_at_ms: u64,
    total: Option<&'a CgroupUsage>,
    interfaces: &'a [InterfaceUsage],
}

impl<'a> Subject<'a> {
    fn node(usage: &'a NodeUsage) -> Subject<'a> {
        let details = usage.details.as_deref();
        Subject {
            labels: labels(&[("id", "/")]),
            cpu_time_ns: usage.cpu_time_ns,
            memory_bytes: usage.memory_bytes,
            swap_bytes: usage.swap_bytes,
            started_at_ms: details.map_or(0, |details| details.started_at_ms),
            total: details.and_then(|details| details.total.as_ref()),
            interfaces: details.map_or(&[], |details| details.interfaces.as_slice()),
        }
    }

    fn pod(pod: &'a PodUsage) -> Subject<'a> {
        let details = pod.details.as_deref();
        Subject {
            labels: labels(&[("namespace", &pod.namespace), ("pod", &pod.name)]),
            cpu_time_ns: pod.cpu_time_ns,
            memory_bytes: pod.memory_bytes,
            swap_bytes: None,
            started_at_ms: 0,
            total: details.and_then(|details| details.total.as_ref()),
            interfaces: details.map_or(&[], |details| details.interfaces.as_slice()),
        }
    }

    /// `pod_object` is the Pod object.
    fn container(pod: &PodUsage, item: &'a ContainerUsage, pod_object: &Value) -> Subject<'a> {
        let status = pods::status(pod_object, &item.name);
        let field = |at: &str| status.and_then(|status| text(status, at)).unwrap_or_default();
        let id = field("/containerID").rsplit('/').next().unwrap_or_default();
        let of_pod = [("namespace", pod.namespace.as_str()), ("pod", pod.name.as_str())];
        let container_labels = [("container", item.name.as_str()), ("image", field("/image")), ("name", id)];
        Subject {
            labels: labels(&[container_labels.as_slice(), &of_pod].concat()),
            cpu_time_ns: item.cpu_time_ns,
            memory_bytes: item.memory_bytes,
            swap_bytes: item.swap_bytes,
            started_at_ms: item.started_at_ms,
            total: item.details.as_deref().and_then(|details| details.total.as_ref()),
            interfaces: &[],
        }
    }

    /// Returns the subject's labels with one more prepended.
    fn with(&self, name: &str, value: &str) -> String {
        format!("{},{}", labels(&[(name, value)]), self.labels)
    }
}

/// Renders the metrics of a node. `measured` is the time of measurement in Unix milliseconds.
pub(super) fn page(cache: &Cache, node: &Value, usage: &NodeUsage, measured: i64) -> String {
    let (mut subjects, mut limits) = (vec![Subject::node(usage)], Vec::new());
    for pod in &usage.pods {
        let pod_object = cache.get(&kinds::POD, Some(&pod.namespace), &pod.name);
        let pod_object = pod_object.map(|stored| stored.to_value()).unwrap_or_default();
        subjects.push(Subject::pod(pod));
        for item in &pod.containers {
            let subject = Subject::container(pod, item, &pod_object);
            limits.push((subject.labels.clone(), Limits::of(&pod_object, &item.name)));
            subjects.push(subject);
        }
    }
    let mut page = MetricsText::new(Some(measured));
    totals(&mut page, &subjects, measured);
    details(&mut page, &subjects);
    file_systems(&mut page, usage.details.iter().flat_map(|details| &details.file_systems));
    spec_metrics(&mut page, &limits);
    machine_metrics(&mut page, node);
    page.into_text()
}

/// Adds the metrics that nodes always report.
fn totals(page: &mut MetricsText, subjects: &[Subject<'_>], measured: i64) {
    page.family(
        CONTAINER_CPU,
        CPU_HELP,
        subjects.iter().map(|item| (item.with("cpu", "total"), cpu(item.cpu_time_ns))),
    );
    let memory = subjects.iter().map(|item| (item.labels.clone(), item.memory_bytes.to_string()));
    page.family(CONTAINER_MEMORY, MEMORY_HELP, memory);
    let swapped = subjects.iter().filter_map(|item| Some((item.labels.clone(), item.swap_bytes?.to_string())));
    page.family(("container_memory_swap", GAUGE), "Swap usage in bytes", swapped);
    let started = subjects.iter().filter(|item| item.started_at_ms > 0);
    let started = started.map(|item| (item.labels.clone(), seconds(item.started_at_ms, 1000)));
    page.family(("container_start_time_seconds", GAUGE), "Start time since the Unix epoch in seconds", started);
    let seen = subjects.iter().map(|item| (item.labels.clone(), (measured / 1000).to_string()));
    page.family(("container_last_seen", GAUGE), "Time of the last measurement since the Unix epoch in seconds", seen);
}

fn details(page: &mut MetricsText, subjects: &[Subject<'_>]) {
    let with_details = || subjects.iter().filter_map(|item| Some((item, item.total?)));
    for (name, kind, help, amount) in CGROUP_METRICS {
        let samples = with_details().filter_map(|(item, total)| Some((item.labels.clone(), amount(total)?)));
        page.family((name, kind), help, samples);
    }
    let faults = with_details().flat_map(|(item, total)| {
        let kinds = [("pgfault", total.page_faults), ("pgmajfault", total.major_page_faults)];
        kinds.map(|(kind, count)| {
            let container_scope = labels(&[("failure_type", kind), ("scope", "container")]);
            (format!("{container_scope},{}", item.labels), count.to_string())
        })
    });
    page.family(
        ("container_memory_failures_total", COUNTER),
        "Cumulative count of page faults; major faults read from disk",
        faults,
    );
    for (name, help, count) in DISK_METRICS {
        let used = with_details().flat_map(|(item, total)| total.devices.iter().map(move |device| (item, device)));
        let samples = used.map(|(item, device)| (item.with("device", &device.device), count(device).to_string()));
        page.family((name, COUNTER), help, samples);
    }
    for (name, help, count) in NETWORK_METRICS {
        let used = subjects.iter().flat_map(|item| item.interfaces.iter().map(move |interface| (item, interface)));
        let samples = used.map(|(item, interface_usage)| {
            (item.with("interface", &interface_usage.name), count(interface_usage).to_string())
        });
        page.family((name, COUNTER), help, samples);
    }
}

/// Adds the metrics of the node's filesystems.
fn file_systems<'a>(page: &mut MetricsText, usages: impl Iterator<Item = &'a FileSystemUsage> + Clone) {
    for (name, help, amount) in FILESYSTEM_METRICS {
        let samples = usages.clone().filter_map(|item| {
            Some((labels(&[("device", &item.device), ("id", "/")]), amount(item.room.as_ref()?).to_string()))
        });
        page.family((name, GAUGE), help, samples);
    }
}

/// A container's limits, as cAdvisor would read them from its cgroup.
struct Limits {
    cpu_shares: i64,
    /// Microseconds per period.
    cpu_quota: Option<i64>,
    /// 0 means unlimited.
    memory_bytes: i64,
}

impl Limits {
    fn of(pod: &Value, container: &str) -> Limits {
        let amount = |resource_path: &str| pods::resource(pod, container, resource_path);
        let limit = amount("limits/cpu").filter(|limit| !limit.is_zero());
        let requested = amount("requests/cpu").or(limit).map_or(0, |request| request.milli_value());
        let [min, max] = SHARES;
        Limits {
            cpu_shares: (requested.saturating_mul(1024) / 1000).clamp(min, max),
            cpu_quota: limit.map(|limit| limit.milli_value().saturating_mul(CPU_PERIOD / 1000).max(MIN_QUOTA)),
            memory_bytes: amount("limits/memory").map_or(0, |limit| limit.value()),
        }
    }
}

fn spec_metrics(page: &mut MetricsText, container_limits: &[(String, Limits)]) {
    for (name, help, amount) in SPEC_METRICS {
        let samples =
            container_limits.iter().filter_map(|(labels, limits)| Some((labels.clone(), amount(limits)?.to_string())));
        page.family((name, GAUGE), help, samples);
    }
}

fn machine_metrics(page: &mut MetricsText, node: &Value) {
    let field = |at: &str| text(node, &format!("/status/nodeInfo/{at}")).unwrap_or_default();
    let named =
        [("boot_id", field("bootID")), ("machine_id", field("machineID")), ("system_uuid", field("systemUUID"))];
    let sample = |amount: i64| -> Sample { (labels(&named), amount.to_string()) };
    let capacity = |resource: &str| {
        let amount = text(node, &format!("/status/capacity/{resource}")).and_then(|text| Quantity::parse(text).ok());
        amount.map(|amount| sample(amount.value()))
    };
    page.family(("machine_cpu_cores", GAUGE), "Number of CPU cores of the machine", capacity("cpu"));
    page.family(("machine_memory_bytes", GAUGE), "Memory of the machine in bytes", capacity("memory"));
    let swap = number(node, "/status/nodeInfo/swap/capacity").unwrap_or(0);
    page.family(("machine_swap_bytes", GAUGE), "Swap space of the machine in bytes", [sample(swap)]);
}
