//! Pulls under way: pods that want one image with the same credentials wait for one pull, and a bounded number fetch content at a time.
//!
//! A pull is a task of its own. It ends early when nobody waits for it any more.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use xebec_node_plan::image::{ImageName, OWN_REGISTRY, with_digest};
use xebec_node_plan::registry::keyring::Keyring;
use xebec_proto::causes::chain;

use super::Patience;
use super::authorization::Keys;
use super::error::PullError;
use super::files::RegistryFiles;
use super::neighbours::Neighbours;
use super::providers::Providers;
use super::repository::{Repository, ResolvedImage};
use super::server::Server;
use super::slots::PullSlots;
use crate::containerd::{Image, Runtime, RuntimeError};
use crate::images::{ArchivedImage, ImageArchive, OwnImage, Traffic};

/// How long a pull waits behind those of other namespaces or registries.
const SLOT_WAIT: Duration = Duration::from_secs(10);

/// An image that is here now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pulled {
    /// Bytes of its layers.
    pub size: u64,
    /// How long it took.
    pub took: Duration,
    /// The same, with the time in which others were fetched first.
    pub with_waiting: Duration,
}

/// How much of an image is on its way, and how much of that has come.
#[derive(Debug, Default)]
pub(super) struct Progress {
    all: AtomicU64,
    come: AtomicU64,
}

impl Progress {
    /// So much is to come, from the beginning: what came before was not what it should be.
    pub(super) fn expect(&self, bytes: u64) {
        self.come.store(0, Ordering::Relaxed);
        self.all.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn came(&self, bytes: u64) {
        self.come.fetch_add(bytes, Ordering::Relaxed);
    }
}

type Outcome = Result<Pulled, Arc<PullError>>;
/// An image's full name, and whose credentials open it.
type Key = (String, Keyring);

/// All pulls of a node. Cheap to clone.
#[derive(Clone)]
pub struct Pulls {
    puller: Arc<Puller>,
    neighbours: Neighbours,
    pulls: Arc<Mutex<BTreeMap<Key, Weak<SharedPull>>>>,
}

/// A pull under way, for as long as somebody holds it.
struct SharedPull {
    outcome: watch::Receiver<Option<Outcome>>,
    progress: Arc<Progress>,
    _stop: DropGuard,
}

struct Puller {
    runtime: Arc<dyn Runtime>,
    files: RegistryFiles,
    providers: Providers,
    own: OwnImage,
    patience: Patience,
    slots: PullSlots,
    traffic: Arc<Traffic>,
    /// Rises with each image that was fetched.
    fetched: watch::Sender<u64>,
}

impl Pulls {
    /// No pulls yet; `parallel` will fetch content at a time, and more only if these block other namespaces or registries.
    pub fn new(
        runtime: Arc<dyn Runtime>,
        files: RegistryFiles,
        own: OwnImage,
        parallel: usize,
        patience: Patience,
    ) -> Pulls {
        let slots = PullSlots::new(parallel, SLOT_WAIT);
        let (providers, traffic, fetched) = (Providers::default(), Arc::default(), watch::Sender::new(0));
        let puller = Arc::new(Puller { runtime, files, providers, own, patience, slots, traffic, fetched });
        Pulls { puller, neighbours: Neighbours::default(), pulls: Arc::default() }
    }

    /// The same, with other nodes to take images from.
    #[must_use]
    pub fn beside(self, neighbours: Neighbours) -> Pulls {
        Pulls { neighbours, ..self }
    }

    /// How much has come, and from whom. Who gives images to other nodes counts here what goes.
    pub fn traffic(&self) -> Arc<Traffic> {
        self.puller.traffic.clone()
    }

    /// Changes whenever an image has been fetched.
    pub fn fetched(&self) -> watch::Receiver<u64> {
        self.puller.fetched.subscribe()
    }

    /// Fetches an image, unless the newest is here. What it opened with the pod's credentials is noted with it.
    pub async fn pull(&self, name: &ImageName, pod: &Keyring) -> Outcome {
        self.pull_for("", name, pod).await
    }

    /// The same, counted against the share of a pod's namespace.
    pub async fn pull_for(&self, namespace: &str, name: &ImageName, pod: &Keyring) -> Outcome {
        let shared_pull = self.shared_pull(namespace, name, pod);
        let mut outcome = shared_pull.outcome.clone();
        let done = outcome.wait_for(Option::is_some).await.map(|done| done.clone());
        done.ok().flatten().unwrap_or_else(|| Err(Arc::new(PullError::CutShort)))
    }

    /// Of a pull whose layers are on their way: the bytes that have come, and all that may have to.
    pub fn progress(&self, name: &ImageName, pod: &Keyring) -> Option<(u64, u64)> {
        let pulls = self.pulls.lock().expect("no holder of the pulls can panic");
        let shared_pull = pulls.get(&key(name, pod))?.upgrade()?;
        let Progress { all, come } = &*shared_pull.progress;
        Some((come.load(Ordering::Relaxed), all.load(Ordering::Relaxed))).filter(|(_, all)| *all > 0)
    }

    fn shared_pull(&self, namespace: &str, name: &ImageName, pod: &Keyring) -> Arc<SharedPull> {
        let key = key(name, pod);
        let mut pulls = self.pulls.lock().expect("no holder of the pulls can panic");
        pulls.retain(|_, shared_pull| shared_pull.strong_count() > 0);
        if let Some(shared_pull) = pulls.get(&key).and_then(Weak::upgrade) {
            return shared_pull;
        }
        let shared_pull = Arc::new(self.begin(namespace.to_owned(), name.clone(), pod.clone()));
        pulls.insert(key, Arc::downgrade(&shared_pull));
        shared_pull
    }

    fn begin(&self, namespace: String, name: ImageName, pod: Keyring) -> SharedPull {
        let (sender, outcome) = watch::channel(None);
        let (stop, progress) = (CancellationToken::new(), Arc::<Progress>::default());
        let (puller, neighbours) = (self.puller.clone(), self.neighbours.clone());
        let (stopped, counted) = (stop.clone(), progress.clone());
        tokio::spawn(async move {
            let pull = puller.pull(&namespace, &name, &pod, &neighbours, counted);
            if let Some(outcome) = stopped.run_until_cancelled(pull).await {
                sender.send_replace(Some(outcome.map_err(Arc::new)));
            }
        });
        SharedPull { outcome, progress, _stop: stop.drop_guard() }
    }
}

impl Puller {
    /// Only who fetches content takes a slot: to be told that an image is the newest takes a moment.
    async fn pull(
        &self,
        namespace: &str,
        name: &ImageName,
        pod: &Keyring,
        neighbours: &Neighbours,
        progress: Arc<Progress>,
    ) -> Result<Pulled, PullError> {
        let began = Instant::now();
        if name.registry == OWN_REGISTRY {
            let size = self.make(name).await?;
            return Ok(Pulled { size, took: began.elapsed(), with_waiting: began.elapsed() });
        }
        let mut node = self.files.keyring()?;
        node.join(self.providers.keyring(self.files.providers()?, name).await);
        let (keys, traffic) = (Keys { pod: pod.clone(), node }, self.traffic.clone());
        let repository = Repository::open(name, &self.files, &keys, self.patience, traffic, progress)?;
        let found = repository.resolve().await?;
        let present = self.runtime.image(&name.full()).await?;
        if let Some(image) = present.filter(|image| is_known(image, &found)) {
            return Ok(Pulled { size: image.size, took: began.elapsed(), with_waiting: began.elapsed() });
        }
        let neighbours = neighbours.having(&with_digest(&name.full(), &found.digest)).await;
        let _slot = self.slots.acquire(namespace, &name.registry).await;
        let started = Instant::now();
        let size = self.fetch(&repository, neighbours, &found).await?;
        self.fetched.send_modify(|fetched| *fetched += 1);
        Ok(Pulled { size, took: started.elapsed(), with_waiting: began.elapsed() })
    }

    /// Fetches an image; gives its size. If what is stored is not what it should be, a node may have lied, and only the registry is asked again.
    async fn fetch(&self, repository: &Repository, from: Vec<Server>, found: &ResolvedImage) -> Result<u64, PullError> {
        if from.is_empty() {
            return self.store(repository.clone(), found).await;
        }
        match self.store(repository.beside(from), found).await {
            Err(PullError::Runtime(error)) if !matches!(error, RuntimeError::Fetch { .. }) => {
                tracing::warn!(
                    error = chain(&error),
                    "an image from other nodes cannot be stored; the registry is asked"
                );
                self.store(repository.clone(), found).await
            }
            stored => stored,
        }
    }

    async fn store(&self, repository: Repository, found: &ResolvedImage) -> Result<u64, PullError> {
        let repository = Arc::new(repository);
        let image = repository.image(found).await?;
        let size = size(&image);
        repository.expect(size);
        self.runtime.import(&ImageArchive { images: vec![image] }).await?;
        Ok(size)
    }

    /// Stores this program's own image, unless it is here; gives its size.
    async fn make(&self, name: &ImageName) -> Result<u64, PullError> {
        let image = self.own.named(name).await?;
        let size = size(&image);
        let present = self.runtime.image(&name.full()).await?;
        if present.is_some_and(|present| present.origin == image.origin) {
            return Ok(size);
        }
        if let Err(error) = self.runtime.import(&ImageArchive { images: vec![image] }).await {
            self.own.forget().await;
            return Err(error.into());
        }
        Ok(size)
    }
}

fn key(name: &ImageName, pod: &Keyring) -> Key {
    (name.full(), pod.without_secrets())
}

fn size(image: &ArchivedImage) -> u64 {
    image.layers.iter().fold(0, |sum, layer| sum.saturating_add(layer.size))
}

/// Whether nothing is new: neither the image nor who may have it.
fn is_known(image: &Image, found: &ResolvedImage) -> bool {
    let origin = image.origin.as_ref();
    origin.is_some_and(|origin| origin.digest == found.digest && origin.access.covers(&found.access))
}
