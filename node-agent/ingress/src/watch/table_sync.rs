//! Builds the proxy's routing table from watch updates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::client::Connector;
use super::events;
use super::sessions::SessionPool;
use super::watcher::{WatchTarget, WatchUpdate, Watcher};
use crate::proxy::Proxy;
use crate::table::{IngressState, Table, WatchedKind};

/// Capacity of the update channel; watchers block when it is full.
const CHANNEL_CAPACITY: usize = 1024;
/// Minimum delay that batches updates: a Service's pods often change together.
const MIN_DEBOUNCE: Duration = Duration::from_millis(20);
/// The next rebuild waits this multiple of the last build time. Thousands of routes take a while to build, and requests
/// need the CPU too.
const DEBOUNCE_FACTOR: u32 = 4;
/// Upper bound on that delay.
const MAX_DEBOUNCE: Duration = Duration::from_secs(2);
/// Always watched; no table is built until all of them are synced.
const ALWAYS_WATCHED: [WatchTarget; 9] = [
    WatchTarget::All(WatchedKind::IngressClass),
    WatchTarget::All(WatchedKind::Ingress),
    WatchTarget::All(WatchedKind::Service),
    WatchTarget::All(WatchedKind::EndpointSlice),
    WatchTarget::Gateways,
    WatchTarget::AcmeChallenges,
    WatchTarget::Settings,
    WatchTarget::Security,
    WatchTarget::Hosts,
];

/// Keeps the proxy's table up to date for as long as the future is polled. Needs a multi-threaded runtime.
pub async fn run(connector: Box<dyn Connector>, proxy: Arc<Proxy>) {
    let (sender, mut updates) = mpsc::channel(CHANNEL_CAPACITY);
    let sessions = Arc::new(SessionPool::new(connector));
    let (problems, problems_receiver) = watch::channel(Vec::new());
    tokio::spawn(events::run(sessions.clone(), problems_receiver));
    let start = |subject: WatchTarget, number: usize| {
        let watcher = Watcher { subject, number, sessions: sessions.clone(), updates: sender.clone() };
        tokio::spawn(watcher.run()).abort_handle()
    };
    let (mut builder, mut pause) = (TableBuilder::default(), MIN_DEBOUNCE);
    let _always = ALWAYS_WATCHED.map(|subject| WatcherHandle(start(subject, 0)));
    while let Some((subject, first)) = updates.recv().await {
        builder.apply_update(&subject, first);
        tokio::time::sleep(pause).await;
        while let Ok((subject, next)) = updates.try_recv() {
            builder.apply_update(&subject, next);
        }
        if !builder.has_synced() {
            continue;
        }
        let started = Instant::now();
        // `block_in_place` moves this thread's other tasks to another thread.
        let table = tokio::task::block_in_place(|| {
            builder.sync_watchers(|subject, number| WatcherHandle(start(subject, number)));
            builder.next_table()
        });
        if let Some(table) = table {
            problems.send_replace(table.problems().to_vec());
            proxy.publish(table);
        }
        if builder.has_table {
            proxy.set_endpoints_revision(builder.endpoints_revision);
        }
        pause = (started.elapsed() * DEBOUNCE_FACTOR).clamp(MIN_DEBOUNCE, MAX_DEBOUNCE);
    }
}

/// Aborts the watcher task on drop.
struct WatcherHandle(AbortHandle);

impl Drop for WatcherHandle {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The observed state and the dynamically started watchers.
struct TableBuilder<F> {
    state: IngressState,
    /// The targets whose initial list is complete.
    synced: BTreeSet<WatchTarget>,
    /// Whether the Gateway API CRDs are installed.
    has_gateways: bool,
    /// Watchers in addition to `ALWAYS_WATCHED`: the Gateway API kinds, and each Secret that an Ingress or Gateway
    /// references.
    watched: BTreeMap<WatchTarget, F>,
    /// Whether the first table has been built.
    has_table: bool,
    /// The revision up to which EndpointSlices have been observed.
    endpoints_revision: u64,
}

impl<F> Default for TableBuilder<F> {
    fn default() -> Self {
        let (state, synced, watched) = (IngressState::default(), BTreeSet::new(), BTreeMap::new());
        TableBuilder { state, synced, has_gateways: false, watched, has_table: false, endpoints_revision: 0 }
    }
}

impl<F> TableBuilder<F> {
    fn apply_update(&mut self, subject: &WatchTarget, update: WatchUpdate) {
        // An update from a stopped watcher may still have been in the channel.
        if !ALWAYS_WATCHED.contains(subject) && !self.watched.contains_key(subject) {
            return;
        }
        match (update, subject.source()) {
            (WatchUpdate::Upserted(name, json), Some(source)) => {
                if !self.state.set(source, &name, json) {
                    tracing::warn!(kind = ?source, %name, "cannot parse object");
                }
            }
            (WatchUpdate::Deleted(name), Some(source)) => self.state.remove(source, &name),
            (WatchUpdate::Upserted(..), None) => self.has_gateways = true,
            (WatchUpdate::Deleted(_), None) => self.remove_gateway_kinds(),
            (WatchUpdate::Synced, _) => {
                self.synced.insert(subject.clone());
            }
            (WatchUpdate::Progress(revision), _) => self.endpoints_revision = revision,
        }
    }

    fn remove_gateway_kinds(&mut self) {
        let is_gateway_kind = |subject: &WatchTarget| matches!(subject, WatchTarget::All(source) if WatchedKind::GATEWAYS.contains(source));
        self.has_gateways = false;
        self.watched.retain(|subject, _| !is_gateway_kind(subject));
        self.synced.retain(|subject| !is_gateway_kind(subject));
        self.state.clear_gateways();
    }

    fn has_synced(&self) -> bool {
        ALWAYS_WATCHED.iter().all(|subject| self.synced.contains(subject))
    }

    /// Starts and stops watchers so that exactly the installed kinds and the referenced Secrets are watched.
    fn sync_watchers(&mut self, start: impl Fn(WatchTarget, usize) -> F) {
        let kinds = WatchedKind::GATEWAYS.into_iter().filter(|_| self.has_gateways).map(WatchTarget::All);
        let desired_targets: BTreeSet<WatchTarget> =
            kinds.chain(self.state.secrets().into_iter().map(WatchTarget::Secret)).collect();
        let (retained, removed): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.watched).into_iter().partition(|(subject, _)| desired_targets.contains(subject));
        self.watched = retained;
        for subject in removed.into_keys() {
            self.synced.remove(&subject);
            if let WatchTarget::Secret(name) = subject {
                self.state.remove(WatchedKind::Secret, &name);
            }
        }
        for subject in desired_targets {
            let number = ALWAYS_WATCHED.len() + self.watched.len();
            self.watched.entry(subject.clone()).or_insert_with(|| start(subject, number));
        }
    }

    /// Builds the routing table. The first table waits until all watchers are synced, including certificates; no
    /// traffic is routed to this proxy before then.
    fn table(&mut self) -> Option<Table> {
        self.has_table |= self.watched.keys().all(|subject| self.synced.contains(subject));
        self.has_table.then(|| self.state.table())
    }

    /// Like `table`, but returns `None` if nothing has changed since the last table.
    fn next_table(&mut self) -> Option<Table> {
        if self.has_table && !self.state.has_changed() { None } else { self.table() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::table::Name;

    fn ingress(secret: &str) -> WatchUpdate {
        let spec = json!({
            "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}, "tls": [{"secretName": secret}],
            "ingressClassName": "xebec",
        });
        let object = json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": spec});
        WatchUpdate::Upserted(Name::new("shop", "web"), object.to_string().into())
    }

    /// Asserts which Secrets are watched and whether a table is available.
    fn check(builder: &mut TableBuilder<()>, watched: &[&str], has_table: bool) {
        assert!(builder.has_synced());
        builder.sync_watchers(|_, _| ());
        let secret = |subject: &WatchTarget| match subject {
            WatchTarget::Secret(name) => Some(name.name.clone()),
            _ => None,
        };
        assert_eq!(builder.watched.keys().filter_map(secret).collect::<Vec<_>>(), watched);
        assert_eq!(builder.table().is_some(), has_table);
    }

    #[test]
    fn first_table_waits_for_all_watchers_to_sync() {
        let mut builder = TableBuilder::default();
        let class = json!({"metadata": {"name": "xebec"}, "spec": {"controller": "xebec.io/ingress"}});
        let class = WatchUpdate::Upserted(Name::new("", "xebec"), class.to_string().into());
        builder.apply_update(&WatchTarget::All(WatchedKind::IngressClass), class);
        builder.apply_update(&WatchTarget::All(WatchedKind::Ingress), ingress("one"));
        assert!(!builder.has_synced());
        ALWAYS_WATCHED.iter().for_each(|subject| builder.apply_update(subject, WatchUpdate::Synced));
        check(&mut builder, &["one"], false);
        builder.apply_update(&WatchTarget::Secret(Name::new("shop", "one")), WatchUpdate::Synced);
        check(&mut builder, &["one"], true);
        builder.apply_update(&WatchTarget::All(WatchedKind::Ingress), ingress("two"));
        check(&mut builder, &["two"], true);
        assert!(!builder.synced.contains(&WatchTarget::Secret(Name::new("shop", "one"))));
    }

    #[test]
    fn gateway_api_kinds_are_watched_while_their_crds_exist() {
        let mut builder = TableBuilder::default();
        ALWAYS_WATCHED.iter().for_each(|subject| builder.apply_update(subject, WatchUpdate::Synced));
        let definition = Name::new("", "gatewayclasses.gateway.networking.k8s.io");
        builder.apply_update(&WatchTarget::Gateways, WatchUpdate::Upserted(definition.clone(), "{}".into()));
        check(&mut builder, &[], false);
        let kinds = WatchedKind::GATEWAYS.map(WatchTarget::All);
        assert!(builder.watched.keys().eq(&BTreeSet::from(kinds.clone())));
        kinds.iter().for_each(|kind| builder.apply_update(kind, WatchUpdate::Synced));
        check(&mut builder, &[], true);
        builder.apply_update(&WatchTarget::Gateways, WatchUpdate::Deleted(definition));
        check(&mut builder, &[], true);
        assert!(builder.watched.is_empty());
    }
}
