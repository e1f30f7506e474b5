//! Where logs lie, and who is told when one grows.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use k8s_openapi::api::core::v1::Pod;
use tokio::sync::{broadcast, watch};
use xebec_node_plan::logline::Stream;

use super::var_log::VarLog;
use crate::removal::remove_tree;
use crate::shares::Turns;

/// Names the log of one instance of a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogKey {
    /// The pod's directory.
    pub pod: String,
    /// The container.
    pub container: String,
    /// Which instance.
    pub attempt: u32,
}

impl LogKey {
    /// The log of an instance of a container of `pod`.
    pub fn new(pod: &Pod, container: &str, attempt: u32) -> LogKey {
        LogKey { pod: pod_directory(pod), container: container.to_owned(), attempt }
    }

    /// Its newest file, below the directory of all logs.
    pub(super) fn path(&self) -> PathBuf {
        Path::new(&self.pod).join(&self.container).join(format!("{}.log", self.attempt))
    }
}

/// How a log grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Feed {
    /// Bytes written by this agent process.
    pub written: u64,
    /// Whether nothing more will come.
    pub ended: bool,
}

/// Chunks of output that wait for whoever is attached; who falls further behind is told that some were lost.
const ATTACHED: usize = 64;

/// A chunk of output as it came, not cut into lines.
pub type Chunk = (Stream, Bytes);

/// Where a container's output shows: how its log grows, and the output itself for those who are attached.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) feed: watch::Sender<Feed>,
    attached: broadcast::Sender<Chunk>,
}

impl Source {
    /// Shows a chunk to those who are attached.
    pub(super) fn show(&self, stream: Stream, bytes: &[u8]) {
        if self.attached.receiver_count() > 0 {
            // The last of them may have gone in this moment.
            self.attached.send((stream, Bytes::copy_from_slice(bytes))).ok();
        }
    }
}

/// All logs of the node.
pub struct LogStore {
    root: PathBuf,
    /// Where collectors find them, if they may.
    shown: Option<VarLog>,
    sources: Mutex<BTreeMap<LogKey, Source>>,
    pub(super) writers: Arc<Turns>,
    /// Apart from the writers: finding the tail of a long log takes a while, and no container should wait for that.
    pub(crate) readers: Turns,
}

impl LogStore {
    /// Logs under `root`. Collectors find them below `var_log`, if that is given and can be done.
    pub fn new(root: PathBuf, var_log: Option<&Path>) -> LogStore {
        let shown = var_log.and_then(|path| {
            let opened = VarLog::open(path, &root);
            let warn =
                |error: &io::Error| tracing::warn!(path = %path.display(), %error, "collectors find no logs here");
            opened.inspect_err(warn).ok()
        });
        LogStore { root, shown, sources: Mutex::default(), writers: Arc::default(), readers: Turns::default() }
    }

    /// Shows collectors a log that was begun; `id` is the container's.
    pub fn show(&self, key: &LogKey, id: &str) {
        if let Some(Err(error)) = self.shown.as_ref().map(|var_log| var_log.show(key, id)) {
            tracing::warn!(id, %error, "log collectors do not find the log of a container");
        }
    }

    /// Where the logs of a container lie.
    pub fn directory(&self, pod: &Pod, container: &str) -> PathBuf {
        self.root.join(pod_directory(pod)).join(container)
    }

    /// The newest file of a log.
    pub fn path(&self, key: &LogKey) -> PathBuf {
        self.root.join(key.path())
    }

    /// Starts to feed a log.
    pub(super) fn open_source(&self, key: &LogKey) -> Source {
        let source = Source { feed: watch::Sender::new(Feed::default()), attached: broadcast::Sender::new(ATTACHED) };
        self.lock().insert(key.clone(), source.clone());
        source
    }

    /// Ends the feed of a log, unless another has taken its place.
    pub(super) fn close_source(&self, key: &LogKey, source: &Source) {
        source.feed.send_modify(|feed| feed.ended = true);
        let mut sources = self.lock();
        if sources.get(key).is_some_and(|current| current.feed.same_channel(&source.feed)) {
            sources.remove(key);
        }
    }

    /// Tells when a log grows; absent if nothing more will come.
    pub fn feed(&self, key: &LogKey) -> Option<watch::Receiver<Feed>> {
        self.lock().get(key).map(|source| source.feed.subscribe())
    }

    /// The output from now on; absent if nothing more will come.
    pub fn attach(&self, key: &LogKey) -> Option<broadcast::Receiver<Chunk>> {
        self.lock().get(key).map(|source| source.attached.subscribe())
    }

    /// Removes the logs of instances that are older than the one before `newest`.
    pub fn forget_old(&self, pod: &Pod, container: &str, newest: u32) {
        let Some(oldest_kept) = newest.checked_sub(1) else { return };
        for attempt in 0..oldest_kept {
            let path = self.path(&LogKey::new(pod, container, attempt));
            super::file::remove_all(&path);
        }
        self.tidy();
    }

    /// Removes a pod's logs.
    pub fn forget_pod(&self, pod: &Pod) -> io::Result<()> {
        let removed = remove_tree(&self.root.join(pod_directory(pod)));
        self.tidy();
        removed
    }

    /// Removes the logs of pods whose uid `keep` does not know.
    pub fn sweep(&self, keep: impl Fn(&str) -> bool) {
        let Ok(entries) = std::fs::read_dir(&self.root) else { return };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let uid = name.rsplit('_').next().unwrap_or_default();
            if !keep(uid)
                && let Err(error) = remove_tree(&entry.path())
            {
                tracing::warn!(path = %entry.path().display(), %error, "logs of a pod that is gone could not be removed");
            }
        }
        self.tidy();
    }

    fn tidy(&self) {
        if let Some(var_log) = &self.shown {
            var_log.tidy();
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<LogKey, Source>> {
        self.sources.lock().expect("no holder of the sources can panic")
    }
}

fn pod_directory(pod: &Pod) -> String {
    let part = |part: &Option<String>| part.clone().unwrap_or_default();
    let metadata = &pod.metadata;
    format!("{}_{}_{}", part(&metadata.namespace), part(&metadata.name), part(&metadata.uid))
}
