//! Reloads the fair queuing configuration when FlowSchemas or priority levels change.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio_util::sync::CancellationToken;
use xebec_kinds::{Kind, find};

use super::defaults::GROUP;
use super::{Config, Fairness};
use crate::cache::Cache;

/// Maximum interval between gauge updates.
const GAUGE_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps `fairness` configured from the objects in the cache, until shutdown.
pub async fn watch_config(fairness: Fairness, cache: Arc<Cache>, shutdown: CancellationToken) {
    let work = async {
        let mut revisions = cache.revisions();
        let mut seen = None;
        loop {
            let current = kinds().map(|kind| kind.map_or(0, |kind| cache.kind_revision(kind)));
            if seen.replace(current) != Some(current) {
                fairness.configure(config(&cache));
            }
            fairness.update_gauges();
            // Changes to any other object also wake this loop, so limit its rate.
            tokio::time::sleep(Duration::from_millis(200)).await;
            if let Ok(Err(_)) = tokio::time::timeout(GAUGE_INTERVAL, revisions.changed()).await {
                return;
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}

fn kinds() -> [Option<&'static Kind>; 2] {
    ["flowschemas", "prioritylevelconfigurations"].map(|plural| find(GROUP, "v1", plural))
}

/// Builds the configuration from the cached objects, or uses the defaults until they exist.
fn config(cache: &Cache) -> Config {
    let objects = |kind: Option<&Kind>| -> Vec<Value> {
        kind.map(|kind| cache.list(kind, None))
            .unwrap_or_default()
            .iter()
            .map(|stored| stored.object.to_value())
            .collect()
    };
    let [schemas, levels] = kinds().map(objects);
    if schemas.is_empty() || levels.is_empty() { Config::suggested() } else { Config::new(&schemas, &levels) }
}
