//! Runs this master's history: records the store's changes, and fills gaps from the other masters.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::cache::Cache;
use xebec_apiserver::registry::Registry;
use xebec_history::{Feed, History, HistoryConfig, Location};
use xebec_proto::v1::history_client::HistoryClient;
use xebec_store::{ApplyObserver, Store};

use crate::cluster::peers::{MasterClient, forwarded};
use crate::grpc::{HistoryService, to_grpc_status};
use crate::warnings::Warnings;

const GAP_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Some gaps are on all masters, such as the time before an upgrade, so the delay grows to this.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const COPY_TIMEOUT: Duration = Duration::from_secs(30);
/// A full page, and both sides of a change to the largest object.
const MAX_CHUNK_BYTES: usize = 16 << 20;

/// The part of the history that exists before the store.
pub(super) struct HistorySetup {
    config: HistoryConfig,
    feed: Arc<Feed>,
    pub(super) observer: Arc<dyn ApplyObserver>,
}

impl HistorySetup {
    pub(super) fn new(config: HistoryConfig, cache: &Arc<Cache>) -> Self {
        let feed = Feed::new(cache.clone());
        let observer: Arc<dyn ApplyObserver> = if config.is_on() { feed.clone() } else { cache.clone() };
        Self { config, feed, observer }
    }

    pub(super) fn service(
        &self,
        location: Location,
        store: &Store,
        registry: &Registry,
        authorizer: &Arc<dyn Authorizer>,
    ) -> HistoryService {
        let store = Arc::new(store.clone());
        let history =
            History::new(location, self.config, self.feed.clone(), store, registry.clone(), authorizer.clone());
        HistoryService { history, registry: registry.clone() }
    }

    pub(super) fn task(&self, service: &HistoryService, store: &Store, masters: &MasterClient) -> Option<HistoryTask> {
        self.config.is_on().then(|| HistoryTask {
            history: service.history.clone(),
            store: store.clone(),
            masters: masters.clone(),
        })
    }
}

pub(super) struct HistoryTask {
    history: History,
    store: Store,
    masters: MasterClient,
}

impl HistoryTask {
    pub(super) async fn run(self, name: String, warnings: Warnings, shutdown: CancellationToken) {
        let warn = |problem: &str| warnings.about_masters("HistoryNotRecorded", &format!("master {name}: {problem}"));
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = self.history.record(warn) => {}
            () = self.fill_gaps() => {}
        }
        if let Err(status) = self.history.close().await {
            tracing::warn!(error = status.message, "failed to close the history journal");
        }
    }

    async fn fill_gaps(&self) {
        let mut tried = Vec::new();
        let mut tried_at = Instant::now();
        let mut delay = GAP_CHECK_INTERVAL;
        loop {
            tokio::time::sleep(GAP_CHECK_INTERVAL).await;
            let gaps = self.history.missing().await.unwrap_or_default();
            if gaps.is_empty() || (gaps == tried && tried_at.elapsed() < delay) {
                continue;
            }
            delay = if gaps == tried {
                xebec_backoff::next(GAP_CHECK_INTERVAL, MAX_RETRY_DELAY, delay)
            } else {
                GAP_CHECK_INTERVAL
            };
            tried = gaps;
            tried_at = Instant::now();
            let status = self.store.status();
            for other in status.members.iter().map(|entry| &entry.member).filter(|member| member.id != status.node_id) {
                let result = self.copy_from(&other.api_address).await;
                tracing::debug!(master = other.name, ?result, "asked for missing history");
            }
        }
    }

    async fn copy_from(&self, address: &str) -> Result<(), tonic::Status> {
        let channel = self.masters.channel(address, CONNECT_TIMEOUT).await?;
        let mut client = HistoryClient::new(channel).max_decoding_message_size(MAX_CHUNK_BYTES);
        for mut gap in self.history.missing().await.map_err(to_grpc_status)? {
            let mut has_narrowed = true;
            while has_narrowed && gap.after < gap.through {
                let chunk = tokio::time::timeout(COPY_TIMEOUT, client.copy_journal(forwarded(gap, COPY_TIMEOUT))).await;
                let chunk = chunk.map_err(|_| tonic::Status::deadline_exceeded("the request timed out"))??.into_inner();
                gap.through = chunk.range.unwrap_or_default().after;
                has_narrowed = self.history.fill(chunk).await.map_err(to_grpc_status)?;
            }
        }
        Ok(())
    }
}
