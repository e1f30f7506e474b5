//! Polls the custom and external metrics APIs for the autoscalers, in background rounds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::aggregation::Aggregator;
use xebec_apiserver::authn::User;
use xebec_controllers::state::{MetricQuery, MetricResult, read_metrics};
use xebec_controllers::{ClockReading, ClusterState, metric_queries};
use xebec_proto::causes::chain;
use xebec_proto::percent::encode;

/// The interval between the starts of two rounds. Autoscalers reconcile less often than this.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of concurrent queries.
const CONCURRENCY: usize = 16;
/// The versions of both metrics APIs, newest first.
const VERSIONS: [&str; 2] = ["v1beta2", "v1beta1"];

type MetricResults = BTreeMap<MetricQuery, MetricResult>;

/// Runs the polling rounds.
pub(super) struct MetricsPoller {
    aggregator: Aggregator,
    started: Option<Instant>,
    /// Holds at most one round.
    in_flight: JoinSet<MetricResults>,
}

impl MetricsPoller {
    pub(super) fn new(aggregator: Aggregator) -> Self {
        Self { aggregator, started: None, in_flight: JoinSet::new() }
    }

    /// Starts a round if one is due and none is running. A round without queries yields no results, which replaces the
    /// stale ones.
    pub(super) fn start_round(&mut self, state: &ClusterState, now: ClockReading) {
        if !self.in_flight.is_empty() || self.started.is_some_and(|started| started.elapsed() < POLL_INTERVAL) {
            return;
        }
        self.started = Some(Instant::now());
        self.in_flight.spawn(query_all(self.aggregator.clone(), metric_queries(state, now)));
    }

    /// Waits for the running round to finish. Returns `None` if there is none.
    pub(super) async fn finish_round(&mut self) -> Option<MetricResults> {
        self.in_flight.join_next().await?.ok()
    }
}

async fn query_all(aggregator: Aggregator, queries: BTreeSet<MetricQuery>) -> MetricResults {
    let run_query = |query: MetricQuery| {
        let aggregator = aggregator.clone();
        async move {
            let result = query_metric(&aggregator, &query).await;
            (query, result)
        }
    };
    stream::iter(queries).map(run_query).buffer_unordered(CONCURRENCY).collect().await
}

async fn query_metric(aggregator: &Aggregator, query: &MetricQuery) -> MetricResult {
    let remote = VERSIONS.iter().find_map(|version| aggregator.find(query.group, version));
    let remote = remote.ok_or_else(|| format!("no server of {} is installed", query.group))?;
    let result = remote.read(&path(&remote.version, query), &User::autoscaler()).await;
    read_metrics(&result.map_err(|error| chain(&error))?)
}

fn path(version: &str, query: &MetricQuery) -> String {
    let segments: Vec<String> = query.path.iter().map(|segment| encode(segment)).collect();
    let selectors = query.selectors.iter().map(|(name, selector)| format!("{name}={}", encode(selector)));
    let selectors: Vec<String> = selectors.collect();
    format!("/apis/{}/{version}/{}?{}", query.group, segments.join("/"), selectors.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query() -> MetricQuery {
        let path = ["namespaces", "shop", "pods", "*", "hits"].map(str::to_owned).to_vec();
        let selectors = vec![("labelSelector", "app in (till,door)".to_owned())];
        MetricQuery { group: "custom.metrics.k8s.io", path, selectors }
    }

    #[test]
    fn path_segments_and_selectors_are_escaped() {
        let expect = "/apis/custom.metrics.k8s.io/v1beta2/namespaces/shop/pods/%2A/hits?labelSelector=app%20in%20%28till%2Cdoor%29";
        assert_eq!(path("v1beta2", &query()), expect);
        let odd = MetricQuery { path: vec!["a/../b?c".to_owned()], selectors: Vec::new(), ..query() };
        assert_eq!(path("v1beta1", &odd), "/apis/custom.metrics.k8s.io/v1beta1/a%2F..%2Fb%3Fc?");
    }

    #[tokio::test]
    async fn missing_metrics_server_is_reported() {
        let results = query_all(Aggregator::default(), BTreeSet::from([query()])).await;
        assert_eq!(results[&query()], Err("no server of custom.metrics.k8s.io is installed".to_owned()));
    }
}
