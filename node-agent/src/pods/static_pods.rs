//! Polls the static pod manifests, and applies the steps that `xebec_node_plan::node::static_pods` derives from
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_kinds::ApiPodValidator;
use xebec_model::Status;
use xebec_model::encoding::decode;
use xebec_model::pod::PodValidator;
use xebec_node_client::Uplink;
use xebec_node_host::clock::now;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::node::static_pods::{FileStamp, ManifestFiles, StaticPodAction, manifest, steps};
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::Observed;
use xebec_proto::static_pod;
use xebec_proto::ticks::every;

use crate::config::AgentConfig;
use crate::pods::Pods;

/// Poll interval. A file is read once it is unchanged for two polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum bytes read from a file; a longer one is rejected.
const MAX_MANIFEST_BYTES: u64 = decode::MAX_BYTES as u64 + 1;

pub(crate) struct StaticPods {
    node_name: String,
    validator: &'static dyn PodValidator,
    manifest_path: Option<PathBuf>,
    shutting_down: watch::Receiver<bool>,
    uplink: Uplink,
    pods: Pods,
    files: ManifestFiles,
    /// Pods that were sent a restart event, and may not have handled it yet.
    restarting: BTreeSet<String>,
    /// The error of the last poll, if it failed.
    last_error: Option<String>,
    /// The file system on which manifests were last seen.
    device: Option<u64>,
}

impl StaticPods {
    /// Starts from the static pods that already exist.
    pub(crate) fn new(
        config: &AgentConfig,
        shutting_down: watch::Receiver<bool>,
        uplink: Uplink,
        pods: Pods,
    ) -> StaticPods {
        let present = present(&pods).into_iter().filter(|(desired, _)| !desired.is_terminating());
        let files =
            ManifestFiles::of(present.filter_map(|(desired, observed)| Some((observed.file?, desired.pod.clone()))));
        StaticPods {
            node_name: config.node_name.clone(),
            validator: config.pod_validator.unwrap_or(&ApiPodValidator),
            manifest_path: config.pod_manifest_path.clone(),
            shutting_down,
            uplink,
            pods,
            files,
            restarting: BTreeSet::new(),
            last_error: None,
            device: None,
        }
    }

    /// Polls until the agent stops. If no manifest path is configured, existing static pods are removed.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut tick = every(POLL_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            self.poll();
            if self.manifest_path.is_none() && present(&self.pods).is_empty() {
                return;
            }
        }
    }

    pub(crate) fn poll(&mut self) {
        let path = self.manifest_path.clone();
        let found = path.map_or_else(|| Ok(BTreeMap::new()), |path| self.list(&path));
        let last_error = found.as_ref().err().map(ToString::to_string);
        if let Some(error) = last_error.as_ref().filter(|_| last_error != self.last_error) {
            tracing::warn!(error, "failed to read the static pod directory; static pods are left unchanged");
        }
        self.last_error = last_error;
        if let Ok(files) = found {
            let due = self.files.scan(files);
            due.iter().for_each(|file| self.read(file));
        }
        self.act();
    }

    /// Lists the manifests. Only the removal of a file stops its pod; a directory that is missing, or empty because it
    /// was unmounted, is an error instead.
    fn list(&mut self, path: &Path) -> io::Result<BTreeMap<PathBuf, FileStamp>> {
        let has_pods_inside = self.files.pods().iter().any(|(file, _)| file.parent() == Some(path));
        let metadata = match std::fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !has_pods_inside => return Ok(BTreeMap::new()),
            metadata => metadata?,
        };
        let files = list(path, &metadata)?;
        if files.is_empty() && has_pods_inside && self.device.is_some_and(|device| device != metadata.dev()) {
            return Err(io::Error::other("the directory is empty, and on a different file system than before"));
        }
        self.device = Some(metadata.dev());
        Ok(files)
    }

    fn read(&mut self, file: &Path) {
        let path = file.display();
        let pod = match read(file, &self.node_name, self.validator) {
            Ok((pod, ignored)) => {
                ignored.iter().for_each(|field| tracing::warn!(%path, "static pod: {field}"));
                Some(pod)
            }
            Err(error) => {
                tracing::warn!(%path, %error, "invalid static pod manifest; its previous version stays in effect");
                None
            }
        };
        self.files.record(file, pod);
        if let Some(other) = self.files.conflicting_file(file) {
            let other = other.display();
            tracing::warn!(%path, %other, "two manifests define a static pod with the same name; using the first");
        }
    }

    fn act(&mut self) {
        let present = present(&self.pods);
        let steps = steps(&self.files.pods(), &present, *self.shutting_down.borrow());
        self.restarting.retain(|uid| steps.contains(&StaticPodAction::StartAnew(uid)));
        for step in steps {
            match step {
                StaticPodAction::Start(file, pod) => self.pods.start_static(file, pod.clone()),
                StaticPodAction::StartAnew(uid) if !self.restarting.insert(uid.to_owned()) => {}
                StaticPodAction::StartAnew(uid) => {
                    self.recreate_mirror_pod(uid);
                    self.pods.send_node_event(uid, PodEvent::StartAnew);
                }
                StaticPodAction::End(uid) => {
                    self.uplink.remove_static_pod(uid);
                    self.pods.change(uid, |desired| desired.pod.metadata.deletion_timestamp = Some(now().time()));
                }
                StaticPodAction::Forget(uid) => self.pods.change(uid, |desired| desired.removed = true),
            }
        }
    }

    /// Has the mirror pod recreated. A terminated pod stays terminated in the API, so a restarted static pod needs a
    /// new mirror pod.
    fn recreate_mirror_pod(&self, uid: &str) {
        let Some(view) = self.pods.view(uid) else { return };
        let metadata = view.desired.borrow().pod.metadata.clone();
        let (namespace, name) = (metadata.namespace.unwrap_or_default(), metadata.name.unwrap_or_default());
        self.uplink.pod_terminated(&namespace, &name, uid);
    }
}

/// Returns the existing static pods.
fn present(pods: &Pods) -> Vec<(Arc<Desired>, Observed)> {
    let static_views = pods.views().into_iter().filter(|view| view.observed.borrow().file.is_some());
    static_views.map(|view| (view.desired.borrow().clone(), view.observed.borrow().clone())).collect()
}

/// Lists the files of a directory, or the single file at `path`.
fn list(path: &Path, metadata: &std::fs::Metadata) -> io::Result<BTreeMap<PathBuf, FileStamp>> {
    if metadata.is_file() {
        return Ok(BTreeMap::from([(path.to_owned(), stamp(metadata))]));
    }
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(path)? {
        let path = entry?.path();
        // A dangling symlink, or a file that cannot be examined, does not count as removed.
        let stamp =
            std::fs::metadata(&path).map_or(Some(FileStamp::default()), |found| found.is_file().then(|| stamp(&found)));
        if let Some(stamp) = stamp.filter(|_| is_manifest(&path)) {
            files.insert(path, stamp);
        }
    }
    Ok(files)
}

/// Whether the file is not a backup or swap file left by an editor.
fn is_manifest(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !name.starts_with(['.', '#']) && !name.ends_with(['~', '#']) && !name.ends_with(".swp")
}

fn stamp(metadata: &std::fs::Metadata) -> FileStamp {
    (metadata.ino(), metadata.size(), metadata.ctime(), metadata.ctime_nsec())
}

/// Parses a manifest. Comments and the order of fields do not affect the pod's identity.
fn read(file: &Path, node: &str, validator: &dyn PodValidator) -> Result<(Pod, Vec<String>), Status> {
    let mut text = Vec::new();
    let read = File::open(file).and_then(|file| file.take(MAX_MANIFEST_BYTES).read_to_end(&mut text));
    read.map_err(|error| Status::bad_request(error.to_string()))?;
    let object = decode::json_or_yaml(&text)?;
    let hash = static_pod::hash(&object.to_string());
    let (mut pod, ignored) = manifest::read(object, node, validator)?;
    manifest::identify(&mut pod, static_pod::uid(node, &hash), hash, now());
    Ok((pod, ignored))
}
