//! Acts when this master is cut off from the others, or when the masters' states differ.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use xebec_apiserver::registry::Registry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::{log_retry, task};
use xebec_store::{Side, Store, StoreError};

use crate::cluster::divergence::{SNAPSHOT_FILE, describe};
use crate::warnings::Warnings;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// For a client to learn that it needs a new connection, before it resumes its watch.
const RECONNECT_NOTICE: Duration = Duration::from_millis(250);

pub(super) struct IsolationMonitor {
    pub(super) store: Store,
    pub(super) registry: Registry,
    pub(super) warnings: Warnings,
    pub(super) name: String,
    pub(super) data_dir: PathBuf,
    /// Makes clients open new connections, which may reach another master.
    pub(super) reconnect: Arc<Notify>,
}

impl IsolationMonitor {
    pub(super) async fn run(self) {
        tokio::join!(self.move_watchers_on(), self.report_divergence());
    }

    /// A client takes a silent watch to mean that nothing has changed. One failed read may be just an election.
    async fn move_watchers_on(&self) {
        let mut was_cut_off = false;
        loop {
            sleep(CHECK_INTERVAL).await;
            let read = self.store.read_barrier(Instant::now() + READ_TIMEOUT).await;
            let is_cut_off = matches!(read, Err(StoreError::NoQuorum));
            if std::mem::replace(&mut was_cut_off, is_cut_off) && is_cut_off {
                self.reconnect.notify_waiters();
                sleep(RECONNECT_NOTICE).await;
                self.registry.end_watches();
            }
        }
    }

    async fn report_divergence(&self) {
        let mut previous = None;
        let mut is_saved = false;
        let mut failures = FailureStreak::default();
        loop {
            sleep(CHECK_INTERVAL).await;
            let found = self.store.divergence();
            let has_lasted = std::mem::replace(&mut previous, found.clone()) == found;
            let Some(found) = found.filter(|found| has_lasted || found.side != Side::Undecided) else { continue };
            if found.side == Side::Minority && !is_saved {
                let store = self.store.clone();
                let path = self.data_dir.join(SNAPSHOT_FILE);
                match task::spawn_blocking(move || save_state(&store, &path)).await {
                    Ok(Ok(())) => is_saved = true,
                    error => log_retry!(failures, ?error, "cannot export this master's state; its store still has it"),
                }
            }
            if self.store.leadership().borrow().is_leader || found.side != Side::Majority {
                self.warnings.about_masters("MasterDiverged", &describe(&self.name, &found).message);
            }
        }
    }
}

/// Blocking.
fn save_state(store: &Store, path: &Path) -> io::Result<()> {
    let partial = path.with_added_extension("part");
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&partial)?;
    let mut chunks = store.export_whole_log().map_err(io::Error::other)?;
    while let Some(chunk) = chunks.blocking_recv() {
        file.write_all(&chunk?)?;
    }
    file.sync_all()?;
    std::fs::rename(partial, path)
}
