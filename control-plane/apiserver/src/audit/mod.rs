//! The audit log: one line of JSON per request, in `audit.k8s.io/v1` format.
//!
//! All requests are logged at the `Metadata` level. Request and response bodies are never logged, so Secrets cannot
//! leak. Health, version and metrics requests are not logged. A request is logged when its response is sent; a stream
//! is logged when it starts and when it ends.
//!
//! Requests never wait for the disk: lines are queued for a writer thread. If it falls `QUEUE_CAPACITY` lines behind,
//! further lines are dropped. Drops are counted in `apiserver_audit_error_total` and logged as a warning.

mod event;
mod file;
mod record;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
pub use record::{AuditRecord, AuditTarget};

/// The maximum number of lines waiting to be written, about 8 MiB.
const QUEUE_CAPACITY: usize = 8_192;

/// The destination and retention of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditConfig {
    pub destination: AuditDestination,
    /// The file is rotated when it would exceed this size.
    pub max_bytes: u64,
    /// The maximum number of rotated files. The oldest are deleted first.
    pub max_backups: usize,
    /// Rotated files older than this are deleted.
    pub max_age: Duration,
}

/// Where the audit log is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditDestination {
    /// `audit/audit.log` in the data directory.
    DataDir,
    File(PathBuf),
    /// Audit logging is disabled.
    Off,
}

impl Default for AuditConfig {
    fn default() -> Self {
        let max_age = Duration::from_secs(30 * 24 * 60 * 60);
        AuditConfig { destination: AuditDestination::DataDir, max_bytes: 100 << 20, max_backups: 10, max_age }
    }
}

/// Writes audit events. Clones share one file, which is complete once the last clone is dropped.
#[derive(Clone)]
pub struct Auditor {
    inner: Option<Arc<Inner>>,
}

struct Inner {
    lines: SyncSender<String>,
    written: Counter,
    lost: Counter,
}

impl Auditor {
    /// Returns an auditor that logs nothing.
    pub fn off() -> Auditor {
        Auditor { inner: None }
    }

    /// Opens the log and starts the writer thread. `data_dir` is the master's data directory.
    pub fn start(config: &AuditConfig, data_dir: &std::path::Path) -> std::io::Result<Auditor> {
        let path = match &config.destination {
            AuditDestination::Off => return Ok(Auditor::off()),
            AuditDestination::DataDir => data_dir.join("audit").join("audit.log"),
            AuditDestination::File(path) => path.clone(),
        };
        let mut file = file::RotatingFile::open(path, config.clone())?;
        let (lines, queue) = sync_channel::<String>(QUEUE_CAPACITY);
        let write = move || {
            while let Ok(line) = queue.recv() {
                file.write(&line);
                // Batch the lines that are already queued into the same write.
                queue.try_iter().for_each(|line| file.write(&line));
                file.flush();
            }
        };
        std::thread::Builder::new().name("audit".into()).spawn(write)?;
        let inner = Inner { lines, written: Counter::default(), lost: Counter::default() };
        Ok(Auditor { inner: Some(Arc::new(inner)) })
    }

    /// Registers the audit metrics.
    pub fn register(&self, registry: &mut Registry) {
        let Some(inner) = &self.inner else { return };
        registry.register("apiserver_audit_event", "Number of audit events queued for writing", inner.written.clone());
        registry.register("apiserver_audit_error", "Number of audit events dropped", inner.lost.clone());
    }

    fn is_enabled(&self) -> bool {
        self.inner.is_some()
    }

    fn send(&self, line: String) {
        let Some(inner) = &self.inner else { return };
        match inner.lines.try_send(line) {
            Ok(()) => drop(inner.written.inc()),
            Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {
                let dropped_before = inner.lost.inc();
                if dropped_before.is_multiple_of(1_000) {
                    tracing::warn!(lost = dropped_before + 1, "dropping audit events because the disk is too slow");
                }
            }
        }
    }
}
