//! Serves kube-proxy's local endpoints for the rules that this agent writes: `/healthz`, `/metrics` and `/proxyMode`.
//!
//! The rules of both IP families are written together, so the metrics do not distinguish them. The metrics of the
//! node's DNS server are included.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use xebec_proto::metrics::{Histogram, write_header};

use super::server::{StatusServer, response};
use crate::dns::Metrics;
use crate::dns::names::KnownNames;

/// kube-proxy's metrics port, on loopback.
const PORT: u16 = 10249;
/// kube-proxy's name for its nftables mode.
const MODE: &str = "nftables";
/// kube-proxy's histogram buckets.
const BOUNDS_MS: [u64; 15] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 2_048, 4_096, 8_192, 16_384];
const HEADERS: &str = "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n";

/// Metrics about rule syncs.
#[derive(Debug)]
struct SyncMetrics {
    /// Durations of syncs for changed Services and nodes.
    durations: Histogram,
    last: Timestamp,
    failures: u64,
}

impl Default for SyncMetrics {
    fn default() -> SyncMetrics {
        SyncMetrics { durations: Histogram::new(&BOUNDS_MS), last: Timestamp::default(), failures: 0 }
    }
}

/// Writes the Prometheus text format.
impl fmt::Display for SyncMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = "kubeproxy_sync_proxy_rules_duration_seconds";
        write_header(
            f,
            time,
            "Time taken to sync the rules after Services or nodes changed, in seconds.",
            "histogram",
        )?;
        self.durations.write(f, time, "")?;
        let last = "kubeproxy_sync_proxy_rules_last_timestamp_seconds";
        write_header(f, last, "The last time the rules were successfully synced.", "gauge")?;
        writeln!(f, "{last} {}", self.last.as_duration().as_secs_f64())?;
        let failures = "kubeproxy_sync_proxy_rules_nftables_sync_failures_total";
        write_header(f, failures, "Cumulative number of failed rule syncs.", "counter")?;
        writeln!(f, "{failures} {}", self.failures)
    }
}

/// Records the metrics and serves them.
pub(crate) struct ProxyStatus {
    counts: Arc<Mutex<SyncMetrics>>,
    _server: StatusServer,
}

impl ProxyStatus {
    pub(crate) fn open(names: KnownNames) -> ProxyStatus {
        let counts = Arc::<Mutex<SyncMetrics>>::default();
        let (address, served) = (SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT), counts.clone());
        let server = StatusServer::open("proxy metrics".to_owned(), address, move |path| {
            respond(path, &lock(&served), names.metrics())
        });
        ProxyStatus { counts, _server: server }
    }

    /// Records a successful sync, with its duration if Services or nodes had changed.
    pub(crate) fn record_sync(&self, time: Option<Duration>) {
        let mut counts = lock(&self.counts);
        if let Some(time) = time {
            counts.durations.observe(time);
        }
        counts.last = Timestamp::now();
    }

    /// Records a failed sync.
    pub(crate) fn record_failure(&self) {
        lock(&self.counts).failures += 1;
    }
}

fn lock(counts: &Mutex<SyncMetrics>) -> MutexGuard<'_, SyncMetrics> {
    counts.lock().unwrap_or_else(PoisonError::into_inner)
}

fn respond(path: &str, counts: &SyncMetrics, dns_metrics: &Metrics) -> String {
    match path {
        "/healthz" => response("200 OK", HEADERS, "ok"),
        "/metrics" => response("200 OK", HEADERS, &format!("{counts}{dns_metrics}")),
        "/proxyMode" => response("200 OK", HEADERS, MODE),
        _ => response("404 Not Found", HEADERS, "the available paths are /healthz, /metrics and /proxyMode\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_match_those_of_kube_proxy() {
        let last = "2030-01-01T00:00:00.5Z".parse().unwrap();
        let mut counts = SyncMetrics { last, failures: 2, ..SyncMetrics::default() };
        [1, 3, 60_000].into_iter().for_each(|time| counts.durations.observe(Duration::from_millis(time)));
        let get = |path| respond(path, &counts, &Metrics::default());
        let metrics = get("/metrics");
        for line in [
            "kubeproxy_sync_proxy_rules_duration_seconds_bucket{le=\"0.001\"} 1",
            "kubeproxy_sync_proxy_rules_duration_seconds_bucket{le=\"0.002\"} 1",
            "kubeproxy_sync_proxy_rules_duration_seconds_bucket{le=\"16.384\"} 2",
            "kubeproxy_sync_proxy_rules_duration_seconds_bucket{le=\"+Inf\"} 3",
            "kubeproxy_sync_proxy_rules_duration_seconds_sum 60.004",
            "kubeproxy_sync_proxy_rules_duration_seconds_count 3",
            "kubeproxy_sync_proxy_rules_last_timestamp_seconds 1893456000.5",
            "kubeproxy_sync_proxy_rules_nftables_sync_failures_total 2",
            "coredns_forward_max_concurrent_rejects_total 0",
        ] {
            assert!(metrics.lines().any(|found| found == line), "{line} in {metrics}");
        }
        assert!(get("/proxyMode").ends_with("\r\n\r\nnftables"));
        assert!(get("/configz").starts_with("HTTP/1.1 404 "));
    }
}
