//! Looks at the files from which this node has pods of its own, and does what follows from them (`plan/src/static_pods.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use tokio_util::sync::CancellationToken;
use xebec_api::{Status, decode};
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::static_pods::{Files, Stamp, Step, manifest, steps};
use xebec_proto::static_pod;
use xebec_proto::ticks::every;

use crate::node::{Node, now};
use crate::pods::Pods;

/// Between two looks; a file counts after two.
const PERIOD: Duration = Duration::from_secs(1);
/// No more is read of a file: what is longer is refused.
const LONGEST: u64 = decode::MAX_BYTES as u64 + 1;

/// See the module's documentation.
pub(crate) struct StaticPods {
    node: Arc<Node>,
    pods: Pods,
    files: Files,
    /// Pods that were told to begin anew, and may not have heard it.
    told: BTreeSet<String>,
    /// Why the last look saw nothing, if so.
    trouble: Option<String>,
    /// The file system on which manifests were last seen.
    device: Option<u64>,
}

impl StaticPods {
    /// Goes on with the pods that are there.
    pub(crate) fn new(node: Arc<Node>, pods: Pods) -> StaticPods {
        let present = present(&pods).into_iter().filter(|(desired, _)| !desired.is_leaving());
        let files = Files::of(present.filter_map(|(desired, observed)| Some((observed.file?, desired.pod.clone()))));
        StaticPods { node, pods, files, told: BTreeSet::new(), trouble: None, device: None }
    }

    /// Looks until the agent stops. Without a directory there is nothing to see: what was there before goes.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut tick = every(PERIOD);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            self.look();
            if self.node.config.pod_manifest_path.is_none() && present(&self.pods).is_empty() {
                return;
            }
        }
    }

    pub(crate) fn look(&mut self) {
        let path = self.node.config.pod_manifest_path.clone();
        let found = path.map_or_else(|| Ok(BTreeMap::new()), |path| self.list(&path));
        let trouble = found.as_ref().err().map(ToString::to_string);
        if let Some(error) = trouble.as_ref().filter(|_| trouble != self.trouble) {
            tracing::warn!(error, "the directory of static pods cannot be read: they stay as they are");
        }
        self.trouble = trouble;
        if let Ok(files) = found {
            let due = self.files.look(files);
            due.iter().for_each(|file| self.read(file));
        }
        self.act();
    }

    /// Only the removal of a file ends its pod. A directory that is missing, or empty because it was unmounted, says nothing.
    fn list(&mut self, path: &Path) -> io::Result<BTreeMap<PathBuf, Stamp>> {
        let has_pods_inside = self.files.pods().iter().any(|(file, _)| file.parent() == Some(path));
        let metadata = match std::fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !has_pods_inside => return Ok(BTreeMap::new()),
            metadata => metadata?,
        };
        let files = list(path, &metadata)?;
        if files.is_empty() && has_pods_inside && self.device.is_some_and(|device| device != metadata.dev()) {
            return Err(io::Error::other("it is empty, and on another file system than before"));
        }
        self.device = Some(metadata.dev());
        Ok(files)
    }

    fn read(&mut self, file: &Path) {
        let path = file.display();
        let pod = match read(file, &self.node.config.node_name) {
            Ok((pod, ignored)) => {
                ignored.iter().for_each(|field| tracing::warn!(%path, "static pod: {field}"));
                Some(pod)
            }
            Err(error) => {
                tracing::warn!(%path, %error, "a file of static pods cannot be used: what it said before counts on");
                None
            }
        };
        self.files.take(file, pod);
        if let Some(other) = self.files.rival(file) {
            let other = other.display();
            tracing::warn!(%path, %other, "two files have a pod of the same name: the first counts");
        }
    }

    fn act(&mut self) {
        let present = present(&self.pods);
        let steps = steps(&self.files.pods(), &present, *self.node.shutting_down.borrow());
        self.told.retain(|uid| steps.contains(&Step::StartAnew(uid)));
        for step in steps {
            match step {
                Step::Start(file, pod) => self.pods.start_static(file, pod.clone()),
                Step::StartAnew(uid) if !self.told.insert(uid.to_owned()) => {}
                Step::StartAnew(uid) => {
                    self.renew_mirror(uid);
                    self.pods.order(uid, Event::StartAnew);
                }
                Step::End(uid) => {
                    self.node.uplink.hide_pod(uid);
                    self.pods.change(uid, |desired| desired.pod.metadata.deletion_timestamp = Some(now().time()));
                }
                Step::Forget(uid) => self.pods.change(uid, |desired| desired.removed = true),
            }
        }
    }

    /// A pod that has ended stays so in the cluster. That it runs again, another has to show.
    fn renew_mirror(&self, uid: &str) {
        let Some(view) = self.pods.view(uid) else { return };
        let metadata = view.desired.borrow().pod.metadata.clone();
        let (namespace, name) = (metadata.namespace.unwrap_or_default(), metadata.name.unwrap_or_default());
        self.node.uplink.pod_terminated(&namespace, &name, uid);
    }
}

/// The pods from files that are there.
fn present(pods: &Pods) -> Vec<(Arc<Desired>, Observed)> {
    let all = pods.views().into_iter().filter(|view| view.observed.borrow().file.is_some());
    all.map(|view| (view.desired.borrow().clone(), view.observed.borrow().clone())).collect()
}

/// The files of a directory, or the one file.
fn list(path: &Path, metadata: &std::fs::Metadata) -> io::Result<BTreeMap<PathBuf, Stamp>> {
    if metadata.is_file() {
        return Ok(BTreeMap::from([(path.to_owned(), stamp(metadata))]));
    }
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(path)? {
        let path = entry?.path();
        // A link that leads nowhere, or a file that cannot be examined, has not been removed.
        let stamp =
            std::fs::metadata(&path).map_or(Some(Stamp::default()), |found| found.is_file().then(|| stamp(&found)));
        if let Some(stamp) = stamp.filter(|_| is_manifest(&path)) {
            files.insert(path, stamp);
        }
    }
    Ok(files)
}

/// Editors leave copies beside what they edit.
fn is_manifest(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !name.starts_with(['.', '#']) && !name.ends_with(['~', '#']) && !name.ends_with(".swp")
}

fn stamp(metadata: &std::fs::Metadata) -> Stamp {
    (metadata.ino(), metadata.size(), metadata.ctime(), metadata.ctime_nsec())
}

/// A comment, or another order of fields, does not make another pod.
fn read(file: &Path, node: &str) -> Result<(Pod, Vec<String>), Status> {
    let mut text = Vec::new();
    let read = File::open(file).and_then(|file| file.take(LONGEST).read_to_end(&mut text));
    read.map_err(|error| Status::bad_request(error.to_string()))?;
    let object = decode::json_or_yaml(&text)?;
    let hash = static_pod::hash(&object.to_string());
    let (mut pod, ignored) = manifest::read(object, node)?;
    manifest::identify(&mut pod, static_pod::uid(node, &hash), hash, now());
    Ok((pod, ignored))
}
