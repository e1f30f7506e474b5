//! The names that the masters have told, for whoever answers from them. They are kept on disk, so that an agent that starts while no
//! master can be reached answers as the one before it did.

use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use xebec_node_plan::dns::{Corefile, Host, Names, Service, Target};
use xebec_node_plan::nft::Port;
use xebec_proto::v1::{EndpointName, NameRules, NetworkService};

use crate::dns::Metrics;
use crate::saved::{SaveError, Saved};

/// Between two checks for changes to save, where a standby answers from the saved records as soon as the agent is killed.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The same without a standby, after a failure, and in a cluster so large that saving takes long.
const LONGEST_SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after saving is so many times as long as saving took.
const PAUSE_FACTOR: u32 = 20;
/// How long an agent that stops waits for the disk.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Many read while one writes.
#[derive(Clone, Debug, Default)]
pub struct KnownNames {
    names: Arc<RwLock<Names>>,
    /// How often somebody has had them to change.
    changes: Arc<AtomicU64>,
    /// The value of `changes` that is on disk.
    saved: watch::Sender<u64>,
    save_wanted: Arc<Notify>,
    has_standby: Arc<AtomicBool>,
    /// How those who ask for names fare.
    metrics: Arc<Metrics>,
}

impl KnownNames {
    /// What was known when they were saved.
    pub(super) fn of(saved: &Saved<Names>) -> KnownNames {
        KnownNames { names: Arc::new(RwLock::new(saved.value().clone())), ..KnownNames::default() }
    }

    /// The records that an agent has saved in its data directory.
    pub(crate) fn load(data_dir: &Path) -> Result<KnownNames, SaveError> {
        Ok(KnownNames::of(&Saved::load(data_dir, "names.json")?))
    }

    /// Saves them when they have changed, again and again.
    pub(super) async fn keep(self, mut saved: Saved<Names>) {
        let mut pause = self.save_interval();
        loop {
            timeout(pause, self.save_wanted.notified()).await.ok();
            let (changes, names, started) = (self.changes(), self.clone(), Instant::now());
            if changes == *self.saved.borrow() {
                pause = self.save_interval();
                continue;
            }
            let work = tokio::task::spawn_blocking(move || {
                let current = names.read().clone();
                let result = saved.change(|known| *known = current);
                (saved, result)
            });
            let Ok((back, result)) = work.await else { return };
            saved = back;
            pause = (started.elapsed() * PAUSE_FACTOR).clamp(self.save_interval(), LONGEST_SAVE_INTERVAL);
            match result {
                Ok(()) => _ = self.saved.send_replace(changes),
                Err(error) => {
                    tracing::warn!(error = &error as &dyn std::error::Error, "the names of the cluster were not saved");
                    pause = LONGEST_SAVE_INTERVAL;
                }
            }
        }
    }

    /// From now on changes are saved promptly.
    pub(crate) fn keep_fresh_for_standby(&self) {
        self.has_standby.store(true, Ordering::Release);
        self.save_wanted.notify_one();
    }

    fn save_interval(&self) -> Duration {
        if self.has_standby.load(Ordering::Acquire) { SAVE_INTERVAL } else { LONGEST_SAVE_INTERVAL }
    }

    /// Waits until the present records are on disk, or gives up.
    pub(crate) async fn save_now(&self) {
        let (changes, mut saved) = (self.changes(), self.saved.subscribe());
        self.save_wanted.notify_one();
        timeout(SAVE_TIMEOUT, saved.wait_for(|saved| *saved >= changes)).await.ok();
    }

    /// As they are. A change waits for it to be dropped.
    pub fn read(&self) -> RwLockReadGuard<'_, Names> {
        self.names.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// What people have set for names. What of it is not done here, the leader tells them.
    pub(super) fn set_rules(&self, rules: &NameRules) {
        let entries = rules.rules.iter().map(|rule| (rule.key.as_str(), rule.text.as_str()));
        let corefile = Corefile::parse(entries);
        self.write().set_corefile(corefile);
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Names> {
        let names = self.names.write().unwrap_or_else(PoisonError::into_inner);
        // With the lock: who sees the new number and then reads, reads what has changed.
        self.changes.fetch_add(1, Ordering::Release);
        names
    }

    /// What was read after this number was given holds until there is another.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }
}

/// What names need to know of a Service, whose ports are read already.
pub(super) fn read_service(service: &NetworkService, ports: &[Port]) -> Service {
    let target = match (service.cluster_ip.parse(), service.cluster_ip_v6.parse()) {
        (Ok(v4), Ok(v6)) => Target::Both(v4, v6),
        (Ok(v4), Err(_)) => Target::Address(IpAddr::V4(v4)),
        (Err(_), Ok(v6)) => Target::Address(IpAddr::V6(v6)),
        (Err(_), Err(_)) if service.external_name.is_empty() => Target::Endpoints,
        (Err(_), Err(_)) => Target::Name(service.external_name.clone()),
    };
    Service::new(target, ports.to_vec(), read_hosts(&service.names))
}

/// Endpoints by name; an impossible address is left out.
pub(super) fn read_hosts(names: &[EndpointName]) -> Vec<Host> {
    let host = |name: &EndpointName| {
        Some(Host { address: name.address.parse().ok()?, hostname: name.hostname.to_lowercase() })
    };
    names.iter().filter_map(host).collect()
}
