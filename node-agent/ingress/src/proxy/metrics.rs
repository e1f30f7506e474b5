//! What is counted, in the text format of Prometheus.
//!
//! Counts of an Ingress or a route go with it: those that solve a certificate's challenge live for a minute, and there would be thousands
//! of them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::StatusCode;
use xebec_proto::metrics::{Histogram, head};

use crate::table::{Name, Owner};

/// Up to so many milliseconds.
const BOUNDS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

/// Requests of one Ingress or route, or of none.
#[derive(Clone, Debug)]
struct Counts {
    by_status: BTreeMap<u16, u64>,
    times: Histogram,
}

impl Default for Counts {
    fn default() -> Counts {
        Counts { by_status: BTreeMap::new(), times: Histogram::new(&BOUNDS_MS) }
    }
}

impl Counts {
    fn add(&mut self, status: StatusCode, time: Duration) {
        *self.by_status.entry(status.as_u16()).or_default() += 1;
        self.times.add(time);
    }
}

/// All requests.
#[derive(Default)]
pub(super) struct Metrics(Mutex<BTreeMap<Owner, Counts>>);

impl Metrics {
    /// A request for the owner of a rule, if any, was answered after `time`.
    pub(super) fn count(&self, owner: Option<&Owner>, status: StatusCode, time: Duration) {
        let Some(owner) = owner else { return self.count(Some(&Owner::ingress(&Name::default())), status, time) };
        let mut all = self.all();
        match all.get_mut(owner) {
            Some(counts) => counts.add(status, time),
            None => all.entry(owner.clone()).or_default().add(status, time),
        }
    }

    /// Forgets those that are gone.
    pub(super) fn keep_only(&self, owners: &BTreeSet<&Owner>) {
        self.all().retain(|owner, _| owner.name.name.is_empty() || owners.contains(owner));
    }

    /// All of them, and these gauges: name, help and value.
    pub(super) fn text(&self, gauges: &[(&str, &str, usize)]) -> Result<String, std::fmt::Error> {
        let all = self.all().clone();
        let mut text = String::new();
        head(&mut text, "xebec_ingress_requests_total", "Requests by Ingress or route, and by status.", "counter")?;
        for (owner, counts) in &all {
            let labels = labels(owner);
            for (status, count) in &counts.by_status {
                writeln!(text, "xebec_ingress_requests_total{{{labels},code=\"{status}\"}} {count}")?;
            }
        }
        let seconds = "xebec_ingress_request_duration_seconds";
        head(&mut text, seconds, "From a request's head to that of its answer.", "histogram")?;
        for (owner, counts) in &all {
            counts.times.write(&mut text, seconds, &labels(owner))?;
        }
        for (name, help, value) in gauges {
            head(&mut text, name, help, "gauge")?;
            writeln!(text, "{name} {value}")?;
        }
        Ok(text)
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Owner, Counts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn labels(owner: &Owner) -> String {
    let Owner { kind, name: Name { namespace, name } } = owner;
    format!("namespace=\"{namespace}\",{}=\"{name}\"", kind.names().1.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use xebec_api::gateway::RouteKind;

    use super::*;
    use crate::table::Kind;

    #[test]
    fn prometheus_reads_what_was_counted() {
        let metrics = Metrics::default();
        let [web, gone] = ["web", "gone"].map(|name| Owner::ingress(&Name::new("shop", name)));
        let route = Owner { kind: Kind::Route(RouteKind::Http), name: Name::new("shop", "web") };
        metrics.count(Some(&web), StatusCode::OK, Duration::from_millis(5));
        metrics.count(Some(&web), StatusCode::OK, Duration::from_secs(60));
        metrics.count(Some(&gone), StatusCode::OK, Duration::ZERO);
        metrics.count(Some(&route), StatusCode::OK, Duration::ZERO);
        metrics.count(None, StatusCode::NOT_FOUND, Duration::ZERO);
        metrics.keep_only(&BTreeSet::from([&web, &route]));
        let text = metrics.text(&[("xebec_ingress_connections", "Connections of clients.", 3)]).unwrap();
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
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
        assert!(!text.contains("gone"), "{text}");
    }
}
