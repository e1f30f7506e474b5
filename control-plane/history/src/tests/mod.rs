//! Tests of the history on a real registry and a real file.

mod entries;
mod failures;
mod past;
mod trust;

use std::sync::Arc;

use serde_json::{Value, json};
use tempfile::TempDir;
use xebec_apiserver::authz::{Attributes, Authorizer, Decision};
use xebec_apiserver::cache::{Cache, Limits, keys};
use xebec_apiserver::encryption::Key;
use xebec_apiserver::registry::{ListOptions, RequestContext, Stamp, Target};
use xebec_apiserver::testing::{Fixture, cx, cx_of, target};
use xebec_kv::{Body, Op, Txn};
use xebec_model::Status;
use xebec_proto::v1::read_at_request::Moment;
use xebec_proto::v1::{HistoryGap, JournalRecord, ListHistoryRequest};

use crate::{Feed, History, HistoryConfig, Location};

/// `tenant` may read the ConfigMaps of the namespace `shop`, and all others everything.
struct Tenancy;

impl Authorizer for Tenancy {
    fn authorize(&self, request: &Attributes<'_>) -> Decision {
        let is_own = request.namespace == Some("shop") && request.resource == "configmaps";
        if request.user.name != "tenant" || is_own { Decision::Allow } else { Decision::Deny { reason: String::new() } }
    }
}

struct Cluster {
    api: Fixture,
    history: History,
    directory: TempDir,
}

fn config() -> HistoryConfig {
    HistoryConfig { min_free_bytes: 0, ..HistoryConfig::default() }
}

impl Cluster {
    async fn new() -> Cluster {
        let cache = Cache::new(Limits::default());
        cache.keys().add(Key::new([7; 32]));
        let feed = Feed::new(cache.clone());
        let api = Fixture::observed(cache, feed.clone()).await;
        let directory = TempDir::new().unwrap();
        let location = Location::new(&directory.path().join("first"), "one", &[]);
        let history =
            History::new(location, config(), feed, api.store.clone(), api.registry.clone(), Arc::new(Tenancy));
        Cluster { api, history, directory }
    }

    /// A master without a feed: it misses what is compacted between its uses.
    fn master(&self, name: &str, config: HistoryConfig) -> History {
        self.master_at(Location::new(&self.directory.path().join(name), "one", &[]), config)
    }

    fn master_at(&self, location: Location, config: HistoryConfig) -> History {
        let feed = Feed::new(self.api.cache.clone());
        History::new(location, config, feed, self.api.store.clone(), self.api.registry.clone(), Arc::new(Tenancy))
    }

    fn file(&self, master: &str) -> std::path::PathBuf {
        self.directory.path().join(master).join("history/journal.redb")
    }

    fn compact(&self) {
        let revision = self.api.cache.revision();
        while self.history.journal.store.state().compact_revision() < revision {
            self.api.store.apply(Body::Compact { revision });
        }
    }

    async fn write(&self, user: &str, target: &Target, body: Value) -> u64 {
        self.api.registry.merge_or_create(&cx_of(user), target, body, "test").await.unwrap();
        self.api.cache.revision()
    }

    async fn set(&self, name: &str, text: &str) -> u64 {
        self.write("jane", &config_map(name), json!({"data": {"text": text}})).await
    }

    /// Writes a ConfigMap at a later time than that of the registry's fixed clock. Returns that time.
    fn set_after(&self, seconds: i64, name: &str, text: &str) -> i64 {
        let time = self.api.registry.now() + jiff::SignedDuration::from_secs(seconds);
        let value =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"text": text}});
        let key = keys::object(config_map(name).kind, Some("default"), name);
        let put = Op::Put { key, value: value.to_string().into(), lease: 0 };
        self.api.store.apply(Body::Txn(Txn { success: vec![put, Stamp::put(&cx(), time)], ..Txn::default() }));
        time.as_millisecond()
    }
}

fn config_map(name: &str) -> Target {
    target("configmaps", Some("default"), name)
}

fn pod() -> Value {
    json!({"spec": {"containers": [{"name": "app", "image": "app:1"}]}})
}

/// All pages, oldest first.
async fn list(
    history: &History,
    cx: &RequestContext,
    request: ListHistoryRequest,
) -> (Vec<JournalRecord>, Vec<HistoryGap>) {
    let mut request = ListHistoryRequest { limit: 3, ..request };
    let mut records = Vec::new();
    let mut gaps = Vec::new();
    loop {
        let page = history.list(&RequestContext::new(cx.user.clone(), deadline()), request.clone()).await.unwrap();
        records.extend(page.entries.into_iter().map(|entry| entry.record.unwrap()));
        gaps.extend(page.gaps);
        if page.next == 0 {
            records.reverse();
            return (records, gaps);
        }
        request.through = page.next;
    }
}

fn deadline() -> tokio::time::Instant {
    tokio::time::Instant::now() + std::time::Duration::from_secs(120)
}

fn jane() -> RequestContext {
    RequestContext::new(cx().user, deadline())
}

async fn everything(history: &History) -> (Vec<JournalRecord>, Vec<HistoryGap>) {
    list(history, &jane(), ListHistoryRequest { include_routine: true, ..ListHistoryRequest::default() }).await
}

async fn text_at(history: &History, target: &Target, moment: Moment) -> Result<String, u16> {
    let found = history.read_at(&jane(), target, &ListOptions::default(), moment).await;
    let found = found.map_err(|status: Status| status.code)?;
    Ok(found.items[0].to_value()["data"]["text"].as_str().unwrap().to_owned())
}

async fn fill(history: &History, from: &History) {
    while let Some(gap) = history.missing().await.unwrap().first() {
        assert!(history.fill(from.copy(*gap).await.unwrap()).await.unwrap());
    }
}

/// The records as they are in the file.
fn stored(history: &History) -> Vec<JournalRecord> {
    let range = xebec_proto::v1::RevisionRange { after: 0, through: u64::MAX };
    history.journal.record().unwrap();
    history.journal.read(&Default::default(), |reader| reader.chunk(range)).unwrap().records
}
