//! Auto-deploys the manifests in the `manifests` directory of each master's data directory. They are applied when they
//! appear or change, and their objects are kept in place.
//!
//! The directory is scanned every second ([`DirListing`]). [`ManifestReconciler`] compares the scan with the records,
//! and [`ManifestWriter`] applies objects to the registry as `system:manifests`.
//!
//! Every master does this for its own directory. Records stored in the cluster list the objects that each file of each
//! master declares, and an annotation on each object names the one file that owns it. No master therefore deletes or
//! changes an object that another file declares.

mod claims;
mod incomplete;
mod name;
mod reconciler;
mod record;
mod scan;
#[cfg(test)]
mod tests;
mod write;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::cache::Cache;
use xebec_apiserver::registry::Registry;
use xebec_apiserver::request::User;
use xebec_apiserver::request::user::MANIFESTS;
use xebec_kinds::kinds::{CLUSTER_ROLE_BINDING, NAMESPACE};
use xebec_model::Status;
use xebec_proto::task;
use xebec_proto::ticks::every;

pub(crate) use self::reconciler::Members;
use self::reconciler::{ManifestReconciler, ScanState};
pub(crate) use self::record::manifest_errors;
use self::scan::DirListing;
use self::write::{FIELD_MANAGER, ManifestWriter};
use crate::controller_manager::{Author, Recorder, recorder};

/// Interval between scans of the directory.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// The directory counts as stable after this many identical scans.
const STABLE_SCANS: u32 = 3;
/// How often a stable directory is reconciled, which bounds the time to notice a deleted object.
const RESYNC_INTERVAL: Duration = Duration::from_secs(5);
/// A scan that takes this long indicates a hung disk.
const SCAN_HANG_TIMEOUT: Duration = Duration::from_secs(30);

/// Dependencies of the manifest loop.
pub(crate) struct ManifestsContext {
    pub(crate) registry: Registry,
    /// The manifest directory.
    pub(crate) dir: PathBuf,
    pub(crate) master: String,
    /// The masters of the cluster, each of which has its own directory.
    pub(crate) members: Members,
}

/// Reconciles the manifest directory until shutdown.
pub(crate) async fn run(context: ManifestsContext, shutdown: CancellationToken) {
    if let Err(error) = create_dir(&context.dir) {
        tracing::warn!(folder = %context.dir.display(), %error, "failed to create the manifest directory");
    }
    let author = Author { user: |_| User::manifests(), field_manager: FIELD_MANAGER };
    let (recorder, event_writer) = recorder(context.registry.clone(), author);
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = reconcile_loop(context, recorder) => {}
        () = event_writer => {}
    }
}

/// Creates the directory, accessible only to root because manifests contain Secrets. An existing entry, even a dangling
/// symlink, is left as it is.
fn create_dir(dir: &Path) -> io::Result<()> {
    match std::fs::DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

async fn reconcile_loop(context: ManifestsContext, recorder: Recorder) {
    let ManifestsContext { registry, dir, master, members } = context;
    let mut reconciler = ManifestReconciler {
        writer: ManifestWriter::new(registry.clone()),
        recorder,
        members,
        master,
        root: dir.clone(),
        pending: BTreeMap::new(),
    };
    let (mut previous, mut identical_scans, mut last_resync): (Option<DirListing>, u32, Option<Instant>) =
        (None, 0, None);
    let mut last_error = String::new();
    let mut tick = every(SCAN_INTERVAL);
    loop {
        tick.tick().await;
        if !prerequisites_exist(registry.cache()) {
            continue;
        }
        let (scan, now) = (scan(&dir).await, Instant::now());
        let has_changed = previous.as_ref().is_some_and(|previous| *previous != scan);
        identical_scans = if has_changed { 0 } else { identical_scans.saturating_add(1) };
        let is_resync_due = last_resync.is_none_or(|last_resync| now >= last_resync + RESYNC_INTERVAL);
        if identical_scans <= STABLE_SCANS || is_resync_due || reconciler.is_due(now) {
            let state = ScanState {
                listing: &scan,
                previous: previous.as_ref(),
                is_stable: identical_scans >= STABLE_SCANS,
                now,
            };
            let result = reconciler.reconcile(&state).await;
            last_resync = if result.is_ok() { Some(now) } else { last_resync };
            log_if_changed(result, &mut last_error);
        }
        previous = Some(scan);
    }
}

/// Logs an error that blocks all manifests, once for as long as it persists.
fn log_if_changed(result: Result<(), Status>, last_error: &mut String) {
    let previous = std::mem::replace(last_error, result.err().map(|status| status.message).unwrap_or_default());
    if !last_error.is_empty() && *last_error != previous {
        tracing::warn!(reason = last_error.as_str(), "cannot apply manifests yet");
    }
}

/// Whether the namespace and the ClusterRoleBinding needed for applying exist. The leader creates them in a new
/// cluster, or when it is the first leader of a newer release.
fn prerequisites_exist(cache: &Cache) -> bool {
    cache.get(&NAMESPACE, None, record::NAMESPACE).is_some()
        && cache.get(&CLUSTER_ROLE_BINDING, None, MANIFESTS).is_some()
}

async fn scan(dir: &Path) -> DirListing {
    let root = dir.to_owned();
    let mut scanning = task::spawn_blocking(move || DirListing::scan(&root));
    let scanned = match tokio::time::timeout(SCAN_HANG_TIMEOUT, &mut scanning).await {
        Ok(scanned) => scanned,
        Err(_) => {
            tracing::warn!(folder = %dir.display(), "the manifest directory is not responding; its objects are left in place");
            scanning.await
        }
    };
    scanned.expect("a scan does not panic and is not cancelled")
}
