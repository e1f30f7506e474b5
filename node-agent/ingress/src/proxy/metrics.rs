//! Request metrics in the Prometheus text format.
//!
//! The series of an Ingress or route are deleted with it. ACME challenge solvers exist for only a minute, and thousands
//! of their series would otherwise accumulate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::StatusCode;
use xebec_proto::metrics::{Histogram, write_header};

use crate::table::{Name, Owner};

/// Upper bounds of the histogram buckets, in milliseconds.
const BOUNDS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

/// Request metrics of one Ingress or route, or of requests that matched none.
#[derive(Clone, Debug)]
struct Counts {
    by_status: BTreeMap<u16, u64>,
    durations: Histogram,
}

impl Default for Counts {
    fn default() -> Counts {
        Counts { by_status: BTreeMap::new(), durations: Histogram::new(&BOUNDS_MS) }
    }
}

impl Counts {
    fn add(&mut self, status: StatusCode, time: Duration) {
        *self.by_status.entry(status.as_u16()).or_default() += 1;
        self.durations.observe(time);
    }
}

/// Request metrics by Ingress or route.
#[derive(Default)]
pub(super) struct Metrics(Mutex<BTreeMap<Owner, Counts>>);

impl Metrics {
    /// Records a request that took `time`. `owner` is the object whose rule matched, if any.
    pub(super) fn count(&self, owner: Option<&Owner>, status: StatusCode, time: Duration) {
        let Some(owner) = owner else { return self.count(Some(&Owner::ingress(&Name::default())), status, time) };
        let mut by_owner = self.lock();
        match by_owner.get_mut(owner) {
            Some(counts) => counts.add(status, time),
            None => by_owner.entry(owner.clone()).or_default().add(status, time),
        }
    }

    /// Drops the series of deleted objects.
    pub(super) fn retain_owners(&self, owners: &BTreeSet<&Owner>) {
        self.lock().retain(|owner, _| owner.name.name.is_empty() || owners.contains(owner));
    }

    /// Renders all metrics, followed by `gauges` (name, help, value).
    pub(super) fn render(&self, gauges: &[(&str, &str, usize)]) -> Result<String, std::fmt::Error> {
        let by_owner = self.lock().clone();
        let mut output = String::new();
        write_header(
            &mut output,
            "xebec_ingress_requests_total",
            "Number of requests by Ingress or route and status code.",
            "counter",
        )?;
        for (owner, counts) in &by_owner {
            let labels = labels(owner);
            for (status, count) in &counts.by_status {
                writeln!(output, "xebec_ingress_requests_total{{{labels},code=\"{status}\"}} {count}")?;
            }
        }
        let seconds = "xebec_ingress_request_duration_seconds";
        write_header(
            &mut output,
            seconds,
            "Time from receiving the request headers to the response headers.",
            "histogram",
        )?;
        for (owner, counts) in &by_owner {
            counts.durations.write(&mut output, seconds, &labels(owner))?;
        }
        for (name, help, value) in gauges {
            write_header(&mut output, name, help, "gauge")?;
            writeln!(output, "{name} {value}")?;
        }
        Ok(output)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Owner, Counts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn labels(owner: &Owner) -> String {
    let Owner { kind, name: Name { namespace, name } } = owner;
    format!("namespace=\"{namespace}\",{}=\"{name}\"", kind.names().1.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use xebec_gateway::RouteKind;

    use super::*;
    use crate::table::OwnerKind;

    #[test]
    fn metrics_are_rendered_in_prometheus_text_format() {
        let metrics = Metrics::default();
        let [web, deleted] = ["web", "gone"].map(|name| Owner::ingress(&Name::new("shop", name)));
        let route = Owner { kind: OwnerKind::Route(RouteKind::Http), name: Name::new("shop", "web") };
        metrics.count(Some(&web), StatusCode::OK, Duration::from_millis(5));
        metrics.count(Some(&web), StatusCode::OK, Duration::from_secs(60));
        metrics.count(Some(&deleted), StatusCode::OK, Duration::ZERO);
        metrics.count(Some(&route), StatusCode::OK, Duration::ZERO);
        metrics.count(None, StatusCode::NOT_FOUND, Duration::ZERO);
        metrics.retain_owners(&BTreeSet::from([&web, &route]));
        let output = metrics.render(&[("xebec_ingress_connections", "Connections of clients.", 3)]).unwrap();
        for line in [
            "# TYPE xebec_ingress_requests_total counter",
            "xebec_ingress_requests_total{namespace=\"shop\",ingress=\"web\",code=\"200\"} 2",
            "xebec_ingress_requests_total{namespace=\"shop\",httproute=\"web\",code=\"200\"} 1",
            "xebec_ingress_requests_total{namespace=\"\",ingress=\"\",code=\"404\"} 1",
            "xebec_ingress_request_duration_seconds_bucket{namespace=\"shop\",ingress=\"web\",le=\"0.005\"} 1",
            "xebec_ingress_request_duration_seconds_bucket{namespace=\"shop\",ingress=\"web\",le=\"10\"} 1",
            "xebec_ingress_request_duration_seconds_bucket{namespace=\"shop\",ingress=\"web\",le=\"+Inf\"} 2",
            "xebec_ingress_request_duration_seconds_sum{namespace=\"shop\",ingress=\"web\"} 60.005",
            "xebec_ingress_request_duration_seconds_count{namespace=\"shop\",ingress=\"web\"} 2",
            "xebec_ingress_connections 3",
        ] {
            assert!(output.lines().any(|found| found == line), "{line} in {output}");
        }
        assert!(!output.contains("gone"), "{output}");
    }
}
