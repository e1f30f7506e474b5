//! Certificates from an authority that speaks ACME (RFC 8555), whose directory a ConfigMap names.
//!
//! ```text
//!  Ingresses, Gateways ─wanted─▶ ┐                       ┌─▶ Secrets, which the proxy shows
//!  Secrets ────────────issued──▶ ├─ due? ─▶ order ◀─ web ┤
//!  ConfigMap ─────────settings─▶ ┘   ▲         │         └─▶ events
//!                                 account      └─ answers ─▶ ConfigMap ─▶ the proxy of each node, which the authority asks
//! ```
//!
//! The leader looks at everything again and again, and remembers what has failed and what was issued lately: an authority refuses who asks too often.

mod account;
mod answers;
mod claims;
mod desired;
mod error;
mod issued;
mod order;
mod recent;
mod renewal_info;
mod settings;
#[cfg(test)]
mod tests;
mod web;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use instant_acme::Account;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use xebec_controllers::{EventType, ObjectEvent};
use xebec_proto::causes::chain;
use xebec_proto::ticks::every;
use xebec_store::Leadership;

use self::desired::{DesiredCertificate, SecretName};
use self::error::AcmeError;
use self::issued::{Certificate, Content};
use self::recent::Recent;
use self::renewal_info::RenewalInfo;
use self::settings::Settings;
use crate::registry::Registry;
use crate::runtime::{AUTHOR, Recorder, recorder};

/// Who owns what is written here.
const FIELD_MANAGER: &str = "xebec-acme";
/// Between two looks at what is wanted.
const LOOK: Duration = Duration::from_secs(10);
/// Until the proxies of all nodes have heard of an answer.
const SPREAD: Duration = Duration::from_secs(5);
/// For a master to hear what was committed before.
const BARRIER: Duration = Duration::from_secs(5);
/// For one certificate, with everything that the authority does for it.
const PATIENCE: Duration = Duration::from_secs(300);
/// Certificates that are ordered at once.
const CONCURRENCY: usize = 8;
/// After a first failure; each further one doubles it. Let's Encrypt takes five failures of a host in an hour.
const PAUSE: Duration = Duration::from_secs(120);
const LONGEST_PAUSE: Duration = Duration::from_secs(6 * 3600);
/// Between two events about a Secret that is not ours; events expire after an hour.
const REMINDER: Duration = Duration::from_secs(1800);

/// Whenever this master leads, until shutdown.
pub(crate) async fn run(registry: Registry, leadership: watch::Receiver<Leadership>, shutdown: CancellationToken) {
    let (recorder, telling) = recorder(registry.clone(), AUTHOR);
    let keeper = Keeper::new(registry, recorder, SPREAD);
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = keep(keeper, leadership) => {}
        () = telling => {}
    }
}

async fn keep(mut keeper: Keeper, mut leadership: watch::Receiver<Leadership>) {
    let mut looks = every(LOOK);
    while leadership.wait_for(|now| now.is_leader).await.is_ok() {
        looks.tick().await;
        tokio::select! {
            () = keeper.turn() => {}
            () = lost(leadership.clone()) => {}
        }
    }
}

/// Ends when this master does not lead any more.
async fn lost(mut leadership: watch::Receiver<Leadership>) {
    drop(leadership.wait_for(|now| !now.is_leader).await);
}

/// What has failed, how often, and when it is tried again.
struct FailedOrder {
    wanted: DesiredCertificate,
    settings: Settings,
    times: u32,
    until: Instant,
}

/// A certificate that its Secret lacks, or that is to be renewed.
struct Due {
    secret: SecretName,
    wanted: DesiredCertificate,
    /// The identifier of the one that is there.
    replaces: Option<String>,
}

struct Keeper {
    registry: Registry,
    recorder: Recorder,
    spread: Duration,
    failed: BTreeMap<SecretName, FailedOrder>,
    recent: Recent,
    renewal_info: RenewalInfo,
    /// When each Secret that is not ours was last reported.
    foreign: BTreeMap<SecretName, Instant>,
}

impl Keeper {
    fn new(registry: Registry, recorder: Recorder, spread: Duration) -> Keeper {
        let (failed, recent, renewal_info, foreign) = Default::default();
        Keeper { registry, recorder, spread, failed, recent, renewal_info, foreign }
    }

    /// Gets every certificate that is due.
    async fn turn(&mut self) {
        let Some(settings) = Settings::read(self.registry.cache()) else { return };
        // Who has just begun to lead may not know the newest certificates yet.
        if self.registry.read_barrier(Instant::now() + BARRIER).await.is_err() {
            return;
        }
        let due = self.due(&settings).await;
        if !due.is_empty() {
            self.get(due, &settings).await;
        }
        // There may be some of a leader that did not come to this.
        if let Err(status) = answers::clear(&self.registry).await {
            tracing::debug!(%status, "answers to certificate authorities stay a while longer");
        }
    }

    async fn due(&mut self, settings: &Settings) -> Vec<Due> {
        let cache = self.registry.cache().clone();
        let wanted = desired::all(&cache);
        self.failed.retain(|secret, _| wanted.contains_key(secret));
        self.foreign.retain(|_, reported| reported.elapsed() < REMINDER);
        self.recent.forget_old(Instant::now());
        let (mut due, mut current) = (Vec::new(), Vec::new());
        for (secret, wanted) in wanted {
            match issued::content(&cache, &secret, &wanted, &settings.directory) {
                Content::Missing => due.push(Due { secret, wanted, replaces: None }),
                Content::Foreign => self.report_foreign(secret, &wanted),
                Content::Current(leaf) => current.push((secret, wanted, leaf)),
            }
        }
        let ids: BTreeSet<&str> = current.iter().filter_map(|(.., leaf)| leaf.id.as_deref()).collect();
        self.renewal_info.refresh(settings, &ids).await;
        let now = self.registry.now().as_second();
        current.retain(|(.., leaf)| self.renewal_info.due(leaf) <= now);
        due.extend(current.into_iter().map(|(secret, wanted, leaf)| Due { secret, wanted, replaces: leaf.id }));
        due.retain(|one| self.may_try(&one.secret, &one.wanted, settings) || self.reusable(one, settings).is_some());
        due
    }

    fn report_foreign(&mut self, secret: SecretName, wanted: &DesiredCertificate) {
        if self.foreign.contains_key(&secret) {
            return;
        }
        let ((namespace, name), mark) = (&secret, issued::DIRECTORY);
        let message = format!(
            "Secret {name} was made by somebody else, such as cert-manager, so the cluster does not renew its certificate. \
             To hand it over: kubectl annotate secret -n {namespace} {name} {mark}=adopt"
        );
        self.tell(wanted, EventType::Warning, "CertificateNotManaged", message);
        self.foreign.insert(secret, Instant::now());
    }

    fn reusable(&self, due: &Due, settings: &Settings) -> Option<&Certificate> {
        self.recent.reusable(&due.secret, (&due.wanted.hosts, &settings.directory), Instant::now())
    }

    async fn get(&mut self, due: Vec<Due>, settings: &Settings) {
        let (owners, mut to_order) = (claims::owners(self.registry.cache()), Vec::new());
        for one in due {
            match (claims::refusal(&owners, &one.wanted), self.reusable(&one, settings).cloned()) {
                (Some(error), _) => self.fail(one, settings, &error),
                // It is due although it has just been issued; the next one waits.
                (None, Some(kept)) if self.is_in_place(&one, settings, &kept) => {}
                (None, Some(kept)) => {
                    let stored = store(&self.registry, &one, &settings.directory, kept).await;
                    self.finish(one, settings, stored);
                }
                (None, None) => to_order.push(one),
            }
        }
        if to_order.is_empty() {
            return;
        }
        match account::open(&self.registry, settings).await {
            Ok(account) => self.order(&account, settings, to_order).await,
            Err(error) => to_order.into_iter().for_each(|one| self.fail(one, settings, &error)),
        }
    }

    /// What has changed since it failed is tried at once.
    fn may_try(&self, secret: &SecretName, wanted: &DesiredCertificate, settings: &Settings) -> bool {
        self.failed.get(secret).is_none_or(|failed| {
            failed.until <= Instant::now() || failed.wanted != *wanted || failed.settings != *settings
        })
    }

    fn is_in_place(&self, due: &Due, settings: &Settings, certificate: &Certificate) -> bool {
        let cache = self.registry.cache();
        matches!(issued::content(cache, &due.secret, &due.wanted, &settings.directory), Content::Current(_))
            && issued::holds(cache, &due.secret, certificate)
    }

    async fn order(&mut self, account: &Account, settings: &Settings, due: Vec<Due>) {
        let mut ordering = JoinSet::new();
        let mut waiting = due.into_iter();
        loop {
            while ordering.len() < CONCURRENCY
                && let Some(due) = waiting.next()
            {
                let (registry, directory) = (self.registry.clone(), settings.directory.clone());
                ordering.spawn(Job { registry, account: account.clone(), directory, spread: self.spread, due }.run());
            }
            match ordering.join_next().await {
                None => return,
                Some(Ok((due, Ok((certificate, stored))))) => {
                    let wanted = (&due.wanted.hosts, settings.directory.as_str());
                    self.recent.add(&due.secret, wanted, certificate, Instant::now());
                    self.finish(due, settings, stored);
                }
                Some(Ok((due, Err(error)))) => self.fail(due, settings, &error),
                Some(Err(error)) => tracing::error!(%error, "an order of a certificate ended by a fault"),
            }
        }
    }

    fn finish(&mut self, due: Due, settings: &Settings, stored: StoreResult) {
        if let Err(error) = stored {
            return self.fail(due, settings, &error);
        }
        let (namespace, name) = &due.secret;
        tracing::info!(namespace, name, "a Secret has a new certificate");
        self.tell(&due.wanted, EventType::Normal, "CertificateIssued", format!("Secret {name} has a new certificate"));
        self.recent.mark_stored(&due.secret);
        self.failed.remove(&due.secret);
    }

    fn fail(&mut self, Due { secret, wanted, .. }: Due, settings: &Settings, error: &AcmeError) {
        // Writing a kept certificate is retried at every turn, but reported no more often than an order would be.
        if !self.may_try(&secret, &wanted, settings) {
            return;
        }
        let message = format!("no certificate for Secret {}: {}", secret.1, chain(error));
        tracing::warn!(namespace = secret.0, reason = message, "a certificate is not issued");
        self.tell(&wanted, EventType::Warning, "CertificateFailed", message);
        let is_same = |before: &FailedOrder| before.wanted == wanted && before.settings == *settings;
        let times = self.failed.get(&secret).filter(|before| is_same(before)).map_or(0, |before| before.times);
        let pause = PAUSE.saturating_mul(2_u32.saturating_pow(times)).min(LONGEST_PAUSE);
        let until = Instant::now() + pause.max(error.retry_after().unwrap_or_default());
        let failed = FailedOrder { wanted, settings: settings.clone(), times: times.saturating_add(1), until };
        self.failed.insert(secret, failed);
    }

    fn tell(&self, wanted: &DesiredCertificate, kind: EventType, reason: &'static str, message: String) {
        let (regarding, uid) = wanted.by.clone();
        self.recorder.record(ObjectEvent { regarding, uid, kind, reason, message, component: FIELD_MANAGER });
    }
}

/// Whether a certificate has reached its Secret.
type StoreResult = Result<(), AcmeError>;

/// One certificate on its way.
struct Job {
    registry: Registry,
    account: Account,
    directory: String,
    spread: Duration,
    due: Due,
}

impl Job {
    async fn run(self) -> (Due, Result<(Certificate, StoreResult), AcmeError>) {
        let done = self.work().await;
        (self.due, done)
    }

    async fn work(&self) -> Result<(Certificate, StoreResult), AcmeError> {
        let (hosts, replaces) = (&self.due.wanted.hosts, self.due.replaces.as_deref());
        let ordering = order::place(&self.account, hosts, replaces, &self.registry, self.spread);
        let certificate = timeout(PATIENCE, ordering).await.unwrap_or(Err(AcmeError::Late))?;
        let stored = store(&self.registry, &self.due, &self.directory, certificate.clone()).await;
        Ok((certificate, stored))
    }
}

async fn store(registry: &Registry, due: &Due, directory: &str, certificate: Certificate) -> StoreResult {
    let writing = issued::keep(registry, &due.secret, &due.wanted, directory, certificate);
    timeout(PATIENCE, writing).await.unwrap_or(Err(AcmeError::Late))
}
