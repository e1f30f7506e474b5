//! Tracks pulls in progress. Pods that need the same image with the same credentials share one pull, and a bounded
//! number of pulls download at a time.
//!
//! Each pull is a separate task, which is cancelled when no pod waits for it any more.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_node_plan::images::{BUILTIN_REGISTRY, ImageName, with_digest};
use xebec_proto::causes::chain;
use xebec_proto::task;

use super::PullRetryPolicy;
use super::authorization::PullCredentials;
use super::error::PullError;
use super::files::RegistryFiles;
use super::peers::Peers;
use super::providers::CredentialProviders;
use super::repository::{Repository, ResolvedImage};
use super::server::RegistryServer;
use super::slots::PullSlots;
use crate::containerd::{Image, Runtime, RuntimeError};
use crate::image_format::{ArchivedImage, ImageArchive};
use crate::images::{BuiltinImage, Traffic};

/// How long a pull waits behind those of other namespaces or registries.
const SLOT_WAIT: Duration = Duration::from_secs(10);

/// The result of a successful pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pulled {
    /// Total size of the layers in bytes.
    pub size: u64,
    /// Duration of the pull.
    pub took: Duration,
    /// Duration including the time spent waiting for other pulls.
    pub with_waiting: Duration,
}

/// The bytes of an image to download, and the bytes received so far.
#[derive(Debug, Default)]
pub(super) struct Progress {
    total: AtomicU64,
    received: AtomicU64,
}

impl Progress {
    /// Sets the total and resets the received count, since any earlier attempt delivered bad content.
    pub(super) fn reset(&self, bytes: u64) {
        self.received.store(0, Ordering::Relaxed);
        self.total.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn add_received(&self, bytes: u64) {
        self.received.fetch_add(bytes, Ordering::Relaxed);
    }
}

type PullResult = Result<Pulled, Arc<PullError>>;
/// An image's full name, and the credentials that it is pulled with.
type PullKey = (String, Keyring);

/// All pulls of a node. Cheap to clone.
#[derive(Clone)]
pub struct Pulls {
    puller: Arc<Puller>,
    peers: Peers,
    pulls: Arc<Mutex<BTreeMap<PullKey, Weak<SharedPull>>>>,
}

/// A pull in progress. It is cancelled when the last reference is dropped.
struct SharedPull {
    outcome: watch::Receiver<Option<PullResult>>,
    progress: Arc<Progress>,
    _stop: DropGuard,
}

struct Puller {
    runtime: Arc<dyn Runtime>,
    files: RegistryFiles,
    providers: CredentialProviders,
    builtin: BuiltinImage,
    retry_policy: PullRetryPolicy,
    slots: PullSlots,
    traffic: Arc<Traffic>,
    /// Incremented for each downloaded image.
    fetched: watch::Sender<u64>,
}

impl Pulls {
    /// `parallel` limits concurrent downloads. It is exceeded only if they block other namespaces or registries.
    pub fn new(
        runtime: Arc<dyn Runtime>,
        files: RegistryFiles,
        builtin: BuiltinImage,
        parallel: usize,
        retry_policy: PullRetryPolicy,
    ) -> Pulls {
        let slots = PullSlots::new(parallel, SLOT_WAIT);
        let (providers, traffic, fetched) = (CredentialProviders::default(), Arc::default(), watch::Sender::new(0));
        let puller = Arc::new(Puller { runtime, files, providers, builtin, retry_policy, slots, traffic, fetched });
        Pulls { puller, peers: Peers::default(), pulls: Arc::default() }
    }

    /// Adds other nodes as image sources.
    #[must_use]
    pub fn with_peers(self, peers: Peers) -> Pulls {
        Pulls { peers, ..self }
    }

    /// Returns the counters of bytes received, by source. Bytes served to other nodes are counted there too.
    pub fn traffic(&self) -> Arc<Traffic> {
        self.puller.traffic.clone()
    }

    /// Returns a watch that changes whenever an image has been downloaded.
    pub fn fetched(&self) -> watch::Receiver<u64> {
        self.puller.fetched.subscribe()
    }

    /// Pulls an image, unless the latest version is already present. If the pod's credentials were needed, that is
    /// recorded with the image.
    pub async fn pull(&self, name: &ImageName, pod: &Keyring) -> PullResult {
        self.pull_for("", name, pod).await
    }

    /// Like `pull`, but counted against the share of the pod's namespace.
    pub async fn pull_for(&self, namespace: &str, name: &ImageName, pod: &Keyring) -> PullResult {
        let shared_pull = self.shared_pull(namespace, name, pod);
        let mut outcome = shared_pull.outcome.clone();
        let done = outcome.wait_for(Option::is_some).await.map(|done| done.clone());
        done.ok().flatten().unwrap_or_else(|| Err(Arc::new(PullError::CutShort)))
    }

    /// Returns the received and the maximum total bytes of a pull that is downloading layers.
    pub fn progress(&self, name: &ImageName, pod: &Keyring) -> Option<(u64, u64)> {
        let pulls = self.pulls.lock().expect("the pulls lock is not poisoned");
        let shared_pull = pulls.get(&key(name, pod))?.upgrade()?;
        let Progress { total, received } = &*shared_pull.progress;
        Some((received.load(Ordering::Relaxed), total.load(Ordering::Relaxed))).filter(|(_, total)| *total > 0)
    }

    fn shared_pull(&self, namespace: &str, name: &ImageName, pod: &Keyring) -> Arc<SharedPull> {
        let key = key(name, pod);
        let mut pulls = self.pulls.lock().expect("the pulls lock is not poisoned");
        pulls.retain(|_, shared_pull| shared_pull.strong_count() > 0);
        if let Some(shared_pull) = pulls.get(&key).and_then(Weak::upgrade) {
            return shared_pull;
        }
        let shared_pull = Arc::new(self.start(namespace.to_owned(), name.clone(), pod.clone()));
        pulls.insert(key, Arc::downgrade(&shared_pull));
        shared_pull
    }

    fn start(&self, namespace: String, name: ImageName, pod: Keyring) -> SharedPull {
        let (sender, outcome) = watch::channel(None);
        let (stop, progress) = (CancellationToken::new(), Arc::<Progress>::default());
        let (puller, peers) = (self.puller.clone(), self.peers.clone());
        let (stopped, task_progress) = (stop.clone(), progress.clone());
        task::spawn(async move {
            let pull = puller.pull(&namespace, &name, &pod, &peers, task_progress);
            if let Some(outcome) = stopped.run_until_cancelled(pull).await {
                sender.send_replace(Some(outcome.map_err(Arc::new)));
            }
        });
        SharedPull { outcome, progress, _stop: stop.drop_guard() }
    }
}

impl Puller {
    /// Runs a pull. Only a download takes a slot; checking that an image is up to date is quick.
    async fn pull(
        &self,
        namespace: &str,
        name: &ImageName,
        pod: &Keyring,
        peers: &Peers,
        progress: Arc<Progress>,
    ) -> Result<Pulled, PullError> {
        let requested_at = Instant::now();
        if name.registry == BUILTIN_REGISTRY {
            let size = self.store_builtin(name).await?;
            return Ok(Pulled { size, took: requested_at.elapsed(), with_waiting: requested_at.elapsed() });
        }
        let mut node = self.files.keyring()?;
        node.join(self.providers.keyring(self.files.providers()?, name).await);
        let (credentials, traffic) = (PullCredentials { pod: pod.clone(), node }, self.traffic.clone());
        let repository = Repository::open(name, &self.files, &credentials, self.retry_policy, traffic, progress)?;
        let resolved = repository.resolve().await?;
        let present = self.runtime.image(&name.full()).await?;
        if let Some(image) = present.filter(|image| is_up_to_date(image, &resolved)) {
            return Ok(Pulled { size: image.size, took: requested_at.elapsed(), with_waiting: requested_at.elapsed() });
        }
        let peers = peers.with_image(&with_digest(&name.full(), &resolved.digest)).await;
        let _slot = self.slots.acquire(namespace, &name.registry).await;
        let started = Instant::now();
        let size = self.fetch(&repository, peers, &resolved).await?;
        self.fetched.send_modify(|fetched| *fetched += 1);
        Ok(Pulled { size, took: started.elapsed(), with_waiting: requested_at.elapsed() })
    }

    /// Downloads an image and returns its size. If it cannot be stored, a peer may have sent bad content, so the
    /// download is retried from the registry alone.
    async fn fetch(
        &self,
        repository: &Repository,
        peers: Vec<RegistryServer>,
        resolved: &ResolvedImage,
    ) -> Result<u64, PullError> {
        if peers.is_empty() {
            return self.store(repository.clone(), resolved).await;
        }
        match self.store(repository.with_peers(peers), resolved).await {
            Err(PullError::Runtime(error)) if !matches!(error, RuntimeError::Fetch { .. }) => {
                tracing::warn!(
                    error = chain(&error),
                    "failed to store an image from peer nodes; falling back to the registry"
                );
                self.store(repository.clone(), resolved).await
            }
            stored => stored,
        }
    }

    async fn store(&self, repository: Repository, resolved: &ResolvedImage) -> Result<u64, PullError> {
        let repository = Arc::new(repository);
        let image = repository.image(resolved).await?;
        let size = size(&image);
        repository.set_total_size(size);
        self.runtime.import(&ImageArchive { images: vec![image] }).await?;
        Ok(size)
    }

    /// Stores the built-in image unless it is already present, and returns its size.
    async fn store_builtin(&self, name: &ImageName) -> Result<u64, PullError> {
        let image = self.builtin.resolve(name).await?;
        let size = size(&image);
        let present = self.runtime.image(&name.full()).await?;
        if present.is_some_and(|present| present.origin == image.origin) {
            return Ok(size);
        }
        if let Err(error) = self.runtime.import(&ImageArchive { images: vec![image] }).await {
            self.builtin.invalidate().await;
            return Err(error.into());
        }
        Ok(size)
    }
}

fn key(name: &ImageName, pod: &Keyring) -> PullKey {
    (name.full(), pod.without_secret_uids())
}

fn size(image: &ArchivedImage) -> u64 {
    image.layers.iter().fold(0, |sum, layer| sum.saturating_add(layer.size))
}

/// Whether the stored image has the resolved digest, and already grants the same access.
fn is_up_to_date(image: &Image, resolved: &ResolvedImage) -> bool {
    let origin = image.origin.as_ref();
    origin.is_some_and(|origin| origin.digest == resolved.digest && origin.access.covers(&resolved.access))
}
