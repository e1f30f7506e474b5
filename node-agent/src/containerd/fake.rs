//! An in-memory runtime: the only fake of containerd.
//!
//! It upholds the contract of [`Runtime`]: IDs are unique, only created containers can start, `wait` blocks until exit,
//! content matches its digest, SIGKILL always terminates, SIGTERM terminates unless it is set to be ignored, and
//! deleting a missing object succeeds. It can be made unavailable, like a restarting containerd; then every call fails
//! as it would with the real one, and waits are interrupted.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use sha2::{Digest, Sha256};
use tokio::sync::{mpsc, watch};
use xebec_node_plan::container::process::ImageConfig;
use xebec_node_plan::container::security::User;
use xebec_node_plan::images::PullRecord;
use xebec_node_plan::images::gc::StoredImage;
use xebec_node_plan::resources::CgroupLimits;
use xebec_node_plan::sandbox::runtimes::{ContainerRunner, Runtimes};
use xebec_node_plan::unix_millis::UnixMillis;

use super::runtime::{
    ContainerInfo, ContainerOwner, ContainerSpec, Created, DiskUsage, ExecOutput, ExecSession, ExecSpec, Image,
    PodUserNamespace, Runtime, RuntimeError, StoredContent, TaskExit, TaskState,
};
use crate::image_format::{Blob, BlobLocation, ImageArchive};

const SIGKILL: u32 = 9;
/// Approximate maximum number of bytes stored per blob.
const MAX_STORED_BYTES: usize = 1 << 20;
/// Name of the marker file in a mounted image.
const MOUNT_MARKER: &str = "image";

struct Container {
    spec: ContainerSpec,
    pid: u32,
    started: bool,
    end: watch::Sender<Option<TaskExit>>,
}

#[derive(Default)]
struct FakeState {
    images: BTreeMap<String, Option<PullRecord>>,
    /// Blobs by image name and digest.
    content: BTreeMap<(String, String), Vec<u8>>,
    containers: BTreeMap<String, Container>,
    last_pid: u32,
    ignores_sigterm: bool,
    fails_starts: bool,
    exec_code: i32,
    log: Vec<String>,
    written: BTreeMap<String, u64>,
}

/// An in-memory [`Runtime`] for tests.
pub struct FakeRuntime {
    fake_state: Mutex<FakeState>,
    is_down: watch::Sender<bool>,
    handlers: Runtimes,
}

impl FakeRuntime {
    /// Creates a runtime that has these images.
    pub fn new(images: &[&str]) -> FakeRuntime {
        let images = images.iter().map(|name| (xebec_node_plan::images::normalize(name), None)).collect();
        let fake_state = FakeState { images, last_pid: 100, ..FakeState::default() };
        FakeRuntime {
            fake_state: Mutex::new(fake_state),
            is_down: watch::Sender::new(false),
            handlers: Runtimes::default(),
        }
    }

    /// Sets the runtime handlers.
    pub fn with_handlers(self, handlers: Runtimes) -> FakeRuntime {
        FakeRuntime { handlers, ..self }
    }

    pub fn add_image(&self, name: &str) {
        self.lock().images.insert(xebec_node_plan::images::normalize(name), None);
    }

    /// Makes the runtime unavailable, or available again.
    pub fn set_unavailable(&self, is_down: bool) {
        self.is_down.send_replace(is_down);
    }

    /// Makes containers ignore SIGTERM from now on.
    pub fn ignore_sigterm(&self) {
        self.lock().ignores_sigterm = true;
    }

    /// Makes all container starts fail from now on, as if the executable were missing.
    pub fn fail_starts(&self) {
        self.lock().fails_starts = true;
    }

    /// Sets the exit code of later exec commands.
    pub fn set_exec_code(&self, code: i32) {
        self.lock().exec_code = code;
    }

    /// Sets the disk usage of containers with this name.
    pub fn set_written(&self, container: &str, bytes: u64) {
        self.lock().written.insert(container.to_owned(), bytes);
    }

    /// Simulates a container process exiting on its own.
    pub fn exit(&self, pid: u32, code: i32) {
        let fake_state = self.lock();
        let container =
            fake_state.containers.values().find(|container| container.pid == pid).expect("the container exists");
        container.end.send_replace(Some(TaskExit { code, at: Timestamp::now() }));
    }

    /// Replaces all image content with other bytes of the same length.
    pub fn corrupt_images(&self) {
        self.lock().content.values_mut().for_each(|bytes| bytes.fill(b'x'));
    }

    /// Returns the spec from which a container was created.
    pub fn spec(&self, owner: &ContainerOwner) -> ContainerSpec {
        let fake_state = self.lock();
        let container = fake_state
            .containers
            .values()
            .find(|container| container.spec.owner == *owner)
            .expect("the container exists");
        container.spec.clone()
    }

    /// Returns the runtime that runs a container.
    pub fn runner(&self, owner: &ContainerOwner) -> ContainerRunner {
        self.spec(owner).runner
    }

    /// The environment of a container.
    pub fn env(&self, owner: &ContainerOwner) -> BTreeMap<String, String> {
        self.spec(owner).process.env.into_iter().collect()
    }

    /// Returns the operations in order: `create main 0`, `signal 15 main`, `delete main 0` …
    pub fn log(&self) -> Vec<String> {
        self.lock().log.clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, FakeState> {
        self.fake_state.lock().unwrap()
    }

    fn lock_if_available(&self, operation: &'static str) -> Result<std::sync::MutexGuard<'_, FakeState>, RuntimeError> {
        if *self.is_down.borrow() { Err(unavailable(operation)) } else { Ok(self.lock()) }
    }
}

fn unavailable(operation: &'static str) -> RuntimeError {
    RuntimeError::Unavailable { operation, source: Box::new(tonic::Status::unavailable("it is away")) }
}

fn not_found(operation: &'static str, id: &str) -> RuntimeError {
    RuntimeError::NotFound { operation, object: id.to_owned() }
}

/// Fetches a remote blob and verifies its digest. Local files are not read.
async fn store(blob: &Blob) -> Result<Vec<u8>, RuntimeError> {
    let source = match &blob.location {
        BlobLocation::Remote(source) => source,
        BlobLocation::Bytes(bytes) => return Ok(bytes.clone()),
        BlobLocation::File(..) => return Ok(Vec::new()),
    };
    let fetched =
        source.0.fetch(&blob.digest, blob.size).try_fold((Sha256::new(), Vec::new()), |(hash, bytes), piece| {
            let hash = hash.chain_update(&piece);
            std::future::ready(Ok((hash, if bytes.len() < MAX_STORED_BYTES { [bytes, piece].concat() } else { bytes })))
        });
    let fetched = fetched.await.map_err(|source| RuntimeError::Fetch { digest: blob.digest.clone(), source });
    let (hash, bytes) = fetched?;
    let found = crate::image_format::digest(hash);
    let mismatch = || RuntimeError::Invalid(format!("unexpected commit digest {found}, expected {}", blob.digest));
    if found == blob.digest { Ok(bytes) } else { Err(mismatch()) }
}

#[async_trait]
impl Runtime for FakeRuntime {
    async fn version(&self) -> Result<String, RuntimeError> {
        self.lock_if_available("get the version of").map(|_| "fake://1".to_owned())
    }

    fn handlers(&self) -> &Runtimes {
        &self.handlers
    }

    async fn image(&self, name: &str) -> Result<Option<Image>, RuntimeError> {
        let fake_state = self.lock_if_available("find image")?;
        Ok(fake_state.images.get(name).map(|origin| Image {
            origin: origin.clone(),
            name: name.to_owned(),
            id: origin.as_ref().map_or_else(|| format!("id of {name}"), |origin| format!("id of {}", origin.digest)),
            config: ImageConfig { cmd: vec!["run".to_owned()], ..ImageConfig::default() },
            ..Image::default()
        }))
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        let stored = |(name, origin): (&String, &Option<PullRecord>)| StoredImage {
            name: name.clone(),
            digest: origin.as_ref().map(|origin| origin.digest.clone()).unwrap_or_default(),
            size: 1,
            is_pulled: origin.is_some(),
            came: UnixMillis::default(),
        };
        Ok(self.lock_if_available("list")?.images.iter().map(stored).collect())
    }

    async fn import(&self, archive: &ImageArchive) -> Result<Vec<String>, RuntimeError> {
        let mut names = Vec::new();
        for image in &archive.images {
            let mut content = Vec::new();
            for blob in image.layers.iter().chain(&image.indexes).chain([&image.config, &image.manifest]) {
                content.push((blob.digest.clone(), store(blob).await?));
            }
            let mut fake_state = self.lock_if_available("import")?;
            for name in &image.names {
                let named = content.iter().map(|(digest, bytes)| ((name.clone(), digest.clone()), bytes.clone()));
                fake_state.content.extend(named);
                let known = fake_state.images.get(name).cloned().flatten();
                let origin = match (image.origin.clone(), known) {
                    (Some(new), Some(known)) if known.digest == new.digest => Some(new.merged_with(known)),
                    (new, _) => new,
                };
                fake_state.images.insert(name.clone(), origin);
            }
            names.extend(image.names.iter().cloned());
        }
        Ok(names)
    }

    /// The fake never holds partial imports.
    async fn abandon_imports(&self) -> Result<(), RuntimeError> {
        self.lock_if_available("abandon imports").map(drop)
    }

    async fn pulled_content(
        &self,
        image: &str,
        digest: &str,
        offset: u64,
    ) -> Result<Option<StoredContent>, RuntimeError> {
        let fake_state = self.lock_if_available("read content")?;
        let is_pulled = fake_state.images.get(image).is_some_and(Option::is_some);
        let bytes = fake_state.content.get(&(image.to_owned(), digest.to_owned())).filter(|_| is_pulled);
        Ok(bytes.map(|bytes| {
            let rest = bytes[usize::try_from(offset).expect("the offset fits in usize").min(bytes.len())..].to_vec();
            StoredContent { size: bytes.len() as u64, pieces: stream::iter([Ok(rest)]).boxed() }
        }))
    }

    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError> {
        self.lock_if_available("remove image")?.images.remove(name);
        Ok(())
    }

    /// Writes a marker file that contains the image name.
    async fn mount_image(
        &self,
        id: &str,
        owner: &ContainerOwner,
        image: &Image,
        mount_point: &Path,
        _users: Option<&PodUserNamespace>,
    ) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("mount an image")?;
        if !mount_point.join(MOUNT_MARKER).exists() {
            std::fs::write(mount_point.join(MOUNT_MARKER), &image.name).expect("the directory exists");
            let spec = ContainerSpec { id: id.to_owned(), owner: owner.clone(), ..ContainerSpec::default() };
            let container = Container { spec, pid: 0, started: false, end: watch::Sender::new(None) };
            assert!(fake_state.containers.insert(id.to_owned(), container).is_none(), "IDs are unique");
            fake_state.log.push(format!("mount {}", image.name));
        }
        Ok(())
    }

    fn has_mounted(&self, mount_point: &Path) -> bool {
        mount_point.join(MOUNT_MARKER).exists()
    }

    async fn create(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
        let mut fake_state = self.lock_if_available("create container")?;
        assert!(!fake_state.containers.contains_key(&spec.id), "IDs are unique");
        fake_state.last_pid += 1;
        let pid = fake_state.last_pid;
        fake_state.log.push(format!("create {} {}", spec.owner.container, spec.owner.attempt));
        let container = Container { spec: spec.clone(), pid, started: false, end: watch::Sender::new(None) };
        fake_state.containers.insert(spec.id.clone(), container);
        let (uid, gid) = (spec.user.uid.unwrap_or(0), spec.user.gid.unwrap_or(0));
        Ok(Created { pid, user: User { uid, gid, additional: vec![gid] } })
    }

    async fn start(&self, id: &str) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("start container")?;
        if fake_state.fails_starts {
            let source = Box::new(tonic::Status::unknown("no such program"));
            return Err(RuntimeError::Refused { operation: "start", object: id.to_owned(), source });
        }
        let container = fake_state.containers.get_mut(id).ok_or_else(|| not_found("start container", id))?;
        container.started = true;
        Ok(())
    }

    async fn wait(&self, id: &str) -> Result<TaskExit, RuntimeError> {
        let mut end = {
            let fake_state = self.lock_if_available("wait for")?;
            fake_state.containers.get(id).ok_or_else(|| not_found("wait for", id))?.end.subscribe()
        };
        let mut is_down = self.is_down.subscribe();
        tokio::select! {
            ended = end.wait_for(Option::is_some) => match ended {
                Ok(ended) => Ok(ended.expect("the task has exited")),
                Err(_) => Err(not_found("wait for", id)),
            },
            _ = is_down.wait_for(|is_down| *is_down) => Err(unavailable("wait for")),
        }
    }

    async fn kill(&self, id: &str, signal: u32) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("signal")?;
        let Some(container) = fake_state.containers.get(id) else { return Ok(()) };
        let name = container.spec.owner.container.clone();
        if signal == SIGKILL || !fake_state.ignores_sigterm {
            let code = 128 + i32::try_from(signal).expect("signal numbers fit in i32");
            container.end.send_replace(Some(TaskExit { code, at: Timestamp::now() }));
        }
        fake_state.log.push(format!("signal {signal} {name}"));
        Ok(())
    }

    async fn delete(&self, id: &str) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("delete container")?;
        if let Some(container) = fake_state.containers.remove(id) {
            fake_state.log.push(format!("delete {} {}", container.spec.owner.container, container.spec.owner.attempt));
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        let fake_state = self.lock_if_available("list")?;
        let state = |container: &Container| match (container.started, *container.end.borrow()) {
            (_, Some(_)) => TaskState::Stopped,
            (true, None) => TaskState::Running { pid: container.pid },
            (false, None) => TaskState::Created,
        };
        let info = |(id, container): (&String, &Container)| ContainerInfo {
            id: id.clone(),
            owner: Some(container.spec.owner.clone()),
            hardware: container.spec.hardware.clone(),
            state: state(container),
        };
        Ok(fake_state.containers.iter().map(info).collect())
    }

    async fn exec(&self, id: &str, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        let code = {
            let mut fake_state = self.lock_if_available("exec in")?;
            let container = fake_state.containers.get(id).ok_or_else(|| not_found("exec in", id))?;
            let line = format!("exec {}: {}", container.spec.owner.container, spec.command.join(" "));
            fake_state.log.push(line);
            fake_state.exec_code
        };
        let (input, _inputs) = mpsc::channel(1);
        let (outputs, output) = mpsc::channel(1);
        outputs.try_send(ExecOutput::Exited(code)).expect("the channel has capacity for one message");
        Ok(ExecSession { input, output })
    }

    async fn close_input(&self, id: &str) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("close input of")?;
        let container = fake_state.containers.get(id).ok_or_else(|| not_found("close input of", id))?;
        let line = format!("close input of {}", container.spec.owner.container);
        fake_state.log.push(line);
        Ok(())
    }

    async fn update(&self, id: &str, limits: &CgroupLimits) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("update")?;
        let container = fake_state.containers.get_mut(id).ok_or_else(|| not_found("update", id))?;
        container.spec.limits = *limits;
        let line = format!("update {} to {} shares", container.spec.owner.container, limits.cpu_shares);
        fake_state.log.push(line);
        Ok(())
    }

    async fn disk_use(&self, id: &str) -> Result<DiskUsage, RuntimeError> {
        let fake_state = self.lock_if_available("measure")?;
        let container = fake_state.containers.get(id).ok_or_else(|| not_found("measure", id))?;
        let bytes = fake_state.written.get(&container.spec.owner.container).copied().unwrap_or(0);
        Ok(DiskUsage { bytes, files: 1 })
    }

    async fn resize(&self, id: &str, width: u32, height: u32) -> Result<(), RuntimeError> {
        let mut fake_state = self.lock_if_available("resize terminal of")?;
        let container = fake_state.containers.get(id).ok_or_else(|| not_found("resize terminal of", id))?;
        let line = format!("resize {} to {width}x{height}", container.spec.owner.container);
        fake_state.log.push(line);
        Ok(())
    }
}
