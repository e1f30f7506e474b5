//! Keeps a provider's public keys current. They stay in use for as long as the provider is down.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use sha2::{Digest, Sha256};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::provider::{Discovery, Provider, ProviderError};
use super::token::{PublicKey, UnverifiedToken};

/// How long a key that the provider has withdrawn may still be accepted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5 * 60);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Anyone can send tokens with unknown keys. These three limit what that costs the provider and this master.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_WAIT: Duration = Duration::from_secs(5);
const MAX_WAITING: usize = 256;
const MAX_REMEMBERED_TOKENS: usize = 4_096;

pub(super) struct KeyCache {
    pub(super) provider: Provider,
    fetched: watch::Sender<Fetched>,
    wanted: Arc<Notify>,
    waiting: Semaphore,
    task: OnceLock<AbortOnDropHandle<()>>,
}

#[derive(Clone, Default)]
struct Fetched {
    keys: Arc<KeySet>,
    /// When the last completed attempt began, and why it failed.
    began: Option<Instant>,
    error: Option<String>,
}

#[derive(Default)]
struct KeySet {
    keys: Vec<PublicKey>,
    /// The document that led to them.
    discovery: Option<Arc<Discovery>>,
    /// Hashes of the tokens that these keys have signed. A signature costs more to verify than most requests to serve.
    verified: Mutex<BTreeSet<[u8; 32]>>,
}

impl KeyCache {
    pub(super) fn new(provider: Provider) -> Self {
        let waiting = Semaphore::new(MAX_WAITING);
        Self { provider, fetched: watch::Sender::default(), wanted: Arc::default(), waiting, task: OnceLock::new() }
    }

    pub(super) fn start(&self) {
        let task = keep_current(self.provider.clone(), self.fetched.clone(), self.wanted.clone());
        self.task.get_or_init(|| AbortOnDropHandle::new(tokio::spawn(task)));
    }

    pub(super) fn discovery(&self) -> Result<Arc<Discovery>, ProviderError> {
        let fetched = self.fetched.borrow();
        fetched.keys.discovery.clone().ok_or_else(|| ProviderError::Request {
            url: self.provider.issuer.clone(),
            reason: fetched.error.clone().unwrap_or_else(|| "no response yet".to_owned()),
        })
    }

    pub(super) async fn verify(&self, token: &UnverifiedToken<'_>) -> Result<(), String> {
        let mut fetched = self.fetched.borrow().clone();
        if fetched.keys.has_signed(token) {
            return Ok(());
        }
        let asked = Instant::now();
        self.wanted.notify_one();
        if fetched.error.is_none() {
            fetched = self.fetched_since(asked).await.ok_or("the provider did not send its keys in time")?;
        }
        match fetched.error {
            Some(error) => Err(format!("the token's key is unknown, and the provider's are unavailable: {error}")),
            None if fetched.keys.has_signed(token) => Ok(()),
            None => Err("the token is not signed by a key of its issuer".to_owned()),
        }
    }

    async fn fetched_since(&self, time: Instant) -> Option<Fetched> {
        let _permit = self.waiting.try_acquire().ok()?;
        let mut updates = self.fetched.subscribe();
        let fetched = timeout(MAX_WAIT, updates.wait_for(|fetched| fetched.began >= Some(time))).await;
        Some(fetched.ok()?.ok()?.clone())
    }
}

impl KeySet {
    fn has_signed(&self, token: &UnverifiedToken<'_>) -> bool {
        let hash: [u8; 32] = Sha256::digest(token.text).into();
        let lock = || self.verified.lock().unwrap_or_else(PoisonError::into_inner);
        if lock().contains(&hash) {
            return true;
        }
        if !self.keys.iter().any(|key| token.is_signed_by(key)) {
            return false;
        }
        let mut verified = lock();
        if verified.len() < MAX_REMEMBERED_TOKENS {
            verified.insert(hash);
        }
        true
    }
}

async fn keep_current(provider: Provider, fetched: watch::Sender<Fetched>, wanted: Arc<Notify>) {
    loop {
        let began = Some(Instant::now());
        let previous = fetched.borrow().clone();
        let next = match fetch(&provider).await {
            Ok(keys) => Fetched { keys: Arc::new(keys), began, error: None },
            Err(error) => Fetched { keys: previous.keys, began, error: Some(error.to_string()) },
        };
        if previous.began.is_none() || previous.error != next.error {
            log(&provider.issuer, &next);
        }
        let interval = if next.error.is_some() { RETRY_INTERVAL } else { REFRESH_INTERVAL };
        fetched.send_replace(next);
        sleep(MIN_INTERVAL).await;
        timeout(interval, wanted.notified()).await.unwrap_or_default();
    }
}

fn log(issuer: &str, fetched: &Fetched) {
    match &fetched.error {
        Some(error) => tracing::warn!(issuer, error, "failed to fetch the keys of an OpenID Connect provider"),
        None => {
            tracing::info!(issuer, keys = fetched.keys.keys.len(), "fetched the keys of an OpenID Connect provider")
        }
    }
}

async fn fetch(provider: &Provider) -> Result<KeySet, ProviderError> {
    #[derive(Deserialize)]
    struct Published {
        keys: Vec<serde_json::Value>,
    }
    let discovery = provider.discover().await?;
    let published: Published = provider.get(&discovery.jwks_uri).await?;
    let keys = published.keys.iter().filter_map(PublicKey::read).collect();
    Ok(KeySet { keys, discovery: Some(Arc::new(discovery)), verified: Mutex::default() })
}
