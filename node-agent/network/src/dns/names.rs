//! The cluster DNS records received from the masters. They are saved to disk, so that an agent that starts while no
//! master is reachable answers like the previous one.

use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use xebec_node_host::saved::{SaveError, Saved};
use xebec_node_plan::network::dns::{Corefile, Host, Names, Service, Target};
use xebec_node_plan::network::service::Port;
use xebec_proto::task;
use xebec_proto::v1::{EndpointName, NameRules, NetworkService};

use crate::dns::Metrics;

/// Interval between checks for changes to save when there is a standby, which serves the saved records as soon as the
/// agent is killed.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval without a standby, after a failure, and in a cluster so large that saving is slow.
const MAX_SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after a save, as a multiple of the time that it took.
const PAUSE_FACTOR: u32 = 20;
/// How long a stopping agent waits for the disk.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The DNS records, shared between many readers and one writer.
#[derive(Clone, Debug, Default)]
pub struct KnownNames {
    names: Arc<RwLock<Names>>,
    /// Incremented whenever the records are locked for writing.
    changes: Arc<AtomicU64>,
    /// The value of `changes` that is on disk.
    saved: watch::Sender<u64>,
    save_requested: Arc<Notify>,
    has_standby: Arc<AtomicBool>,
    /// The DNS server's metrics.
    metrics: Arc<Metrics>,
}

impl KnownNames {
    /// Starts from the saved records.
    pub(crate) fn from_saved(saved: &Saved<Names>) -> KnownNames {
        KnownNames { names: Arc::new(RwLock::new(saved.value().clone())), ..KnownNames::default() }
    }

    /// Loads the records that an agent has saved in its data directory.
    pub(crate) fn load(data_dir: &Path) -> Result<KnownNames, SaveError> {
        Ok(KnownNames::from_saved(&Saved::load(data_dir, "names.json")?))
    }

    /// Saves the records whenever they have changed.
    pub(crate) async fn save_loop(self, mut saved: Saved<Names>) {
        let mut pause = self.save_interval();
        loop {
            timeout(pause, self.save_requested.notified()).await.ok();
            let (changes, names, started) = (self.changes(), self.clone(), Instant::now());
            if changes == *self.saved.borrow() {
                pause = self.save_interval();
                continue;
            }
            let work = task::spawn_blocking(move || {
                let current = names.read().clone();
                let result = saved.change(|stored| *stored = current);
                (saved, result)
            });
            let Ok((returned, result)) = work.await else { return };
            saved = returned;
            pause = (started.elapsed() * PAUSE_FACTOR).clamp(self.save_interval(), MAX_SAVE_INTERVAL);
            match result {
                Ok(()) => _ = self.saved.send_replace(changes),
                Err(error) => {
                    tracing::warn!(error = &error as &dyn std::error::Error, "failed to save the cluster DNS records");
                    pause = MAX_SAVE_INTERVAL;
                }
            }
        }
    }

    /// From now on changes are saved promptly.
    pub(crate) fn keep_fresh_for_standby(&self) {
        self.has_standby.store(true, Ordering::Release);
        self.save_requested.notify_one();
    }

    fn save_interval(&self) -> Duration {
        if self.has_standby.load(Ordering::Acquire) { SAVE_INTERVAL } else { MAX_SAVE_INTERVAL }
    }

    /// Waits until the current records are on disk, or until a timeout.
    pub(crate) async fn save_now(&self) {
        let (changes, mut saved) = (self.changes(), self.saved.subscribe());
        self.save_requested.notify_one();
        timeout(SAVE_TIMEOUT, saved.wait_for(|saved| *saved >= changes)).await.ok();
    }

    /// Locks the records for reading. Updates wait until the guard is dropped.
    pub fn read(&self) -> RwLockReadGuard<'_, Names> {
        self.names.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Applies the user's DNS configuration. The leader reports any unsupported parts to the user.
    pub(crate) fn set_rules(&self, rules: &NameRules) {
        let entries = rules.rules.iter().map(|rule| (rule.key.as_str(), rule.text.as_str()));
        let corefile = Corefile::parse(entries);
        self.write().set_corefile(corefile);
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Names> {
        let names = self.names.write().unwrap_or_else(PoisonError::into_inner);
        // Incremented under the lock, so that a reader that sees the new value also sees the change.
        self.changes.fetch_add(1, Ordering::Release);
        names
    }

    /// Returns the change counter. Records read after this call stay valid until it changes.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }
}

/// Extracts the DNS data of a Service whose ports are already parsed.
pub(crate) fn read_service(service: &NetworkService, ports: &[Port]) -> Service {
    let target = match (service.cluster_ip.parse(), service.cluster_ip_v6.parse()) {
        (Ok(v4), Ok(v6)) => Target::Both(v4, v6),
        (Ok(v4), Err(_)) => Target::Address(IpAddr::V4(v4)),
        (Err(_), Ok(v6)) => Target::Address(IpAddr::V6(v6)),
        (Err(_), Err(_)) if service.external_name.is_empty() => Target::Endpoints,
        (Err(_), Err(_)) => Target::Name(service.external_name.clone()),
    };
    Service::new(target, ports.to_vec(), read_hosts(&service.names))
}

/// Parses named endpoints, skipping invalid addresses.
pub(crate) fn read_hosts(names: &[EndpointName]) -> Vec<Host> {
    let host = |name: &EndpointName| {
        Some(Host { address: name.address.parse().ok()?, hostname: name.hostname.to_lowercase() })
    };
    names.iter().filter_map(host).collect()
}
