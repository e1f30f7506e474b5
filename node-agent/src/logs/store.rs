//! Manages the location of container logs, and notifies readers when a log grows.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use k8s_openapi::api::core::v1::Pod;
use tokio::sync::{broadcast, watch};
use xebec_node_host::shares::FairScheduler;
use xebec_node_plan::container::logline::Stream;

use super::var_log::VarLog;
use crate::linux::removal::remove_tree;

/// Identifies the log of one container instance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogKey {
    /// The name of the pod's log directory.
    pub pod: String,
    pub container: String,
    /// The number of the container instance.
    pub attempt: u32,
}

impl LogKey {
    /// Returns the key for an instance of a container of `pod`.
    pub fn new(pod: &Pod, container: &str, attempt: u32) -> LogKey {
        LogKey { pod: pod_directory(pod), container: container.to_owned(), attempt }
    }

    /// Returns the path of the current file, relative to the log root.
    pub(super) fn path(&self) -> PathBuf {
        Path::new(&self.pod).join(&self.container).join(format!("{}.log", self.attempt))
    }
}

/// The write progress of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogProgress {
    /// Bytes written by this agent process.
    pub written: u64,
    /// Whether the log is complete.
    pub ended: bool,
}

/// Chunks buffered for attached clients. A client that falls further behind is notified that output was lost.
const ATTACH_BUFFER_CHUNKS: usize = 64;

/// A chunk of raw output, not split into lines.
pub type Chunk = (Stream, Bytes);

/// Publishes a container's output: the log's progress to followers, and the output itself to attached clients.
#[derive(Clone)]
pub(super) struct LogSource {
    pub(super) progress: watch::Sender<LogProgress>,
    attached: broadcast::Sender<Chunk>,
}

impl LogSource {
    /// Sends a chunk to the attached clients.
    pub(super) fn publish(&self, stream: Stream, bytes: &[u8]) {
        if self.attached.receiver_count() > 0 {
            // The last client may have just detached.
            self.attached.send((stream, Bytes::copy_from_slice(bytes))).ok();
        }
    }
}

/// All container logs on the node. Clones share their state.
#[derive(Clone)]
pub struct LogStore {
    root: PathBuf,
    /// The links for log collectors, if enabled.
    collector_links: Option<VarLog>,
    sources: Arc<Mutex<BTreeMap<LogKey, LogSource>>>,
    pub(super) writers: Arc<FairScheduler>,
    /// Separate from the writers: finding the tail of a long log is slow, and must not block any container.
    pub(crate) readers: Arc<FairScheduler>,
}

impl LogStore {
    /// Stores logs under `root`. If `var_log` is given, also tries to expose them there for log collectors.
    pub fn new(root: PathBuf, var_log: Option<&Path>) -> LogStore {
        let collector_links = var_log.and_then(|path| {
            let opened = VarLog::open(path, &root);
            let warn =
                |error: &io::Error| tracing::warn!(path = %path.display(), %error, "failed to expose container logs to log collectors");
            opened.inspect_err(warn).ok()
        });
        LogStore { root, collector_links, sources: Arc::default(), writers: Arc::default(), readers: Arc::default() }
    }

    /// Exposes a newly started log to log collectors. `id` is the container ID.
    pub fn publish(&self, key: &LogKey, id: &str) {
        if let Some(Err(error)) = self.collector_links.as_ref().map(|var_log| var_log.link_log(key, id)) {
            tracing::warn!(id, %error, "failed to link container log for log collectors");
        }
    }

    /// Returns the directory with a container's logs.
    pub fn directory(&self, pod: &Pod, container: &str) -> PathBuf {
        self.root.join(pod_directory(pod)).join(container)
    }

    /// Returns the path of a log's current file.
    pub fn path(&self, key: &LogKey) -> PathBuf {
        self.root.join(key.path())
    }

    /// Registers the writer of a log.
    pub(super) fn open_source(&self, key: &LogKey) -> LogSource {
        let source = LogSource {
            progress: watch::Sender::new(LogProgress::default()),
            attached: broadcast::Sender::new(ATTACH_BUFFER_CHUNKS),
        };
        self.lock().insert(key.clone(), source.clone());
        source
    }

    /// Marks a log's progress as ended, and unregisters it unless another has replaced it.
    pub(super) fn close_source(&self, key: &LogKey, source: &LogSource) {
        source.progress.send_modify(|progress| progress.ended = true);
        let mut sources = self.lock();
        if sources.get(key).is_some_and(|current| current.progress.same_channel(&source.progress)) {
            sources.remove(key);
        }
    }

    /// Watches a log's growth. Returns `None` if the log is complete.
    pub fn feed(&self, key: &LogKey) -> Option<watch::Receiver<LogProgress>> {
        self.lock().get(key).map(|source| source.progress.subscribe())
    }

    /// Subscribes to the output from now on. Returns `None` if the log is complete.
    pub fn attach(&self, key: &LogKey) -> Option<broadcast::Receiver<Chunk>> {
        self.lock().get(key).map(|source| source.attached.subscribe())
    }

    /// Removes the logs of all instances except `newest` and the one before it.
    pub fn remove_old_instances(&self, pod: &Pod, container: &str, newest: u32) {
        let Some(oldest_retained) = newest.checked_sub(1) else { return };
        for attempt in 0..oldest_retained {
            let path = self.path(&LogKey::new(pod, container, attempt));
            super::file::remove_all(&path);
        }
        self.remove_dead_links();
    }

    /// Removes a pod's logs.
    pub fn remove_pod(&self, pod: &Pod) -> io::Result<()> {
        let removed = remove_tree(&self.root.join(pod_directory(pod)));
        self.remove_dead_links();
        removed
    }

    /// Removes the logs of pods for whose UID `keep` returns false.
    pub fn sweep(&self, keep: impl Fn(&str) -> bool) {
        let Ok(entries) = std::fs::read_dir(&self.root) else { return };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let uid = name.rsplit('_').next().unwrap_or_default();
            if !keep(uid)
                && let Err(error) = remove_tree(&entry.path())
            {
                tracing::warn!(path = %entry.path().display(), %error, "failed to remove the logs of a deleted pod");
            }
        }
        self.remove_dead_links();
    }

    fn remove_dead_links(&self) {
        if let Some(var_log) = &self.collector_links {
            var_log.remove_dead_links();
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<LogKey, LogSource>> {
        self.sources.lock().expect("the sources lock is not poisoned")
    }
}

fn pod_directory(pod: &Pod) -> String {
    let part = |part: &Option<String>| part.clone().unwrap_or_default();
    let metadata = &pod.metadata;
    format!("{}_{}_{}", part(&metadata.namespace), part(&metadata.name), part(&metadata.uid))
}
