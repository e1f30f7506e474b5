//! Runs the steps of backups, restores and moves that the leader requests. Each step is one stream, and ends with it.

mod backup;
mod inspect;
mod stream;
mod users;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_proto::v1::volume_task::{Discard, Maintenance, Publish, Stage, Step};
use xebec_proto::v1::{VolumeDirectory, VolumeTask, VolumeTaskReport};

use crate::node::Node;
use crate::pods::Pods;
use crate::volumes::quota;
use crate::volumes::transfer::restic::Restic;
use crate::volumes::transfer::{SizeCache, Storage, Tunnel, Workspace, blocking, rsync};

/// How long a step waits for a cancelled one to end, and for deleted pods to release the volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub(crate) struct VolumeTasks {
    node: Arc<Node>,
    storage: Storage,
    sizes: SizeCache,
    /// By pod UID: the backups of a pod's volumes take turns.
    quiescing: Arc<KeyedLocks>,
    relief: Arc<Mutex<inspect::Relief>>,
}

impl VolumeTasks {
    pub(super) fn new(node: Arc<Node>) -> VolumeTasks {
        let storage = Storage::new(node.layout.local_volumes(), node.config.eviction.clone());
        VolumeTasks { node, storage, sizes: SizeCache::default(), quiescing: Arc::default(), relief: Arc::default() }
    }

    async fn run(&self, pods: &Pods, task: VolumeTask, tunnel: Tunnel) -> io::Result<VolumeTaskReport> {
        let unknown = || io::Error::other("the agent does not know this step: upgrade it");
        let step = match task.step.ok_or_else(unknown)? {
            Step::Inspect(request) => return self.inspect(request).await,
            step => step,
        };
        let (workspace, found) = self.lock(task.volume.unwrap_or_default()).await?;
        let data = found.clone().ok_or_else(|| io::Error::other("the volume's directory is missing"));
        match step {
            Step::Inspect(_) => {}
            Step::Maintenance(what) => {
                let what = Maintenance::try_from(what).map_err(|_| unknown())?;
                Restic::new(&workspace, &task.password).await?.maintain(what, tunnel).await?;
            }
            Step::Backup(pass) => {
                let restic = Restic::new(&workspace, &task.password).await?;
                return self.back_up(pods, restic, data?, pass, tunnel).await;
            }
            Step::Stage(source) => {
                return self.while_there_is_room(stage(workspace, source, &task.password, tunnel)).await;
            }
            Step::Transmit(pass) => {
                self.wait_until_unused(pods, found.as_deref().filter(|_| pass.is_final)).await?;
                return rsync::transmit(&workspace, data?, pass, tunnel).await;
            }
            Step::Publish(request) => return self.publish(pods, workspace, found, request).await,
            Step::Discard(what) => match Discard::try_from(what).map_err(|_| unknown())? {
                Discard::Leftovers => blocking(move || workspace.discard_leftovers()).await?,
                when => {
                    self.wait_until_unused(pods, found.as_deref()).await?;
                    return blocking(move || workspace.discard_volume(when == Discard::VolumeLater)).await.map(kept_at);
                }
            },
        }
        Ok(VolumeTaskReport::default())
    }

    /// Also returns the volume's directory, if the node has it.
    async fn lock(&self, volume: VolumeDirectory) -> io::Result<(Arc<Workspace>, Option<PathBuf>)> {
        let busy = || io::Error::other("an earlier operation on the volume has not ended yet; try again");
        let workspace = retry(|| self.storage.try_lock(volume.clone()).ok_or_else(busy)).await?;
        let storage = self.storage.clone();
        Ok((Arc::new(workspace), blocking(move || storage.find(&volume)).await?))
    }

    async fn wait_until_unused(&self, pods: &Pods, data: Option<&Path>) -> io::Result<()> {
        let Some(data) = data else { return Ok(()) };
        retry(|| match users::of(&self.node, pods, data).first() {
            Some(user) => Err(io::Error::other(format!("pod {} still has the volume", user.name()))),
            None => Ok(()),
        })
        .await
    }

    async fn publish(
        &self,
        pods: &Pods,
        workspace: Arc<Workspace>,
        current: Option<PathBuf>,
        request: Publish,
    ) -> io::Result<VolumeTaskReport> {
        let verifying = workspace.clone();
        blocking(move || verifying.verify_staged(&request.digest)).await?;
        self.wait_until_unused(pods, current.as_deref()).await?;
        blocking(move || workspace.publish(request.overwrite)).await.map(kept_at)
    }

    /// Sizes are estimates, and a copy must cost no pod and no kept volume its place.
    async fn while_there_is_room<T>(&self, copying: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        tokio::pin!(copying);
        loop {
            if let Ok(result) = tokio::time::timeout(SPACE_CHECK_INTERVAL, &mut copying).await {
                return result;
            }
            if self.storage.space()?.1 {
                return Err(io::Error::other("the disk ran short of space during the copy"));
            }
        }
    }
}

fn kept_at(place: Option<PathBuf>) -> VolumeTaskReport {
    VolumeTaskReport { previous_path: place.unwrap_or_default().display().to_string(), ..VolumeTaskReport::default() }
}

async fn stage(
    workspace: Arc<Workspace>,
    source: Stage,
    password: &str,
    tunnel: Tunnel,
) -> io::Result<VolumeTaskReport> {
    let is_move = source.snapshot.is_empty();
    let preparing = workspace.clone();
    blocking(move || preparing.prepare_staging(source.needed_bytes, is_move)).await?;
    if workspace.volume.limit_bytes > 0 {
        // The next inspection reports a failure.
        quota::set_limit(&workspace.staged(), 0).await.ok();
    }
    if is_move {
        return rsync::receive(&workspace, tunnel).await.map(|()| VolumeTaskReport::default());
    }
    let restored = Restic::new(&workspace, password).await?.restore(&source.snapshot, tunnel).await;
    if restored.is_err() {
        // On a full disk this fails too, and the clean-up removes it.
        workspace.discard_staged().ok();
    }
    Ok(VolumeTaskReport { digest: restored?.digest().into(), ..VolumeTaskReport::default() })
}

async fn retry<T>(attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let started = Instant::now();
    loop {
        match attempt() {
            Err(_) if started.elapsed() < RELEASE_TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
