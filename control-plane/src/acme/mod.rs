//! Obtains certificates from an ACME CA (RFC 8555), whose directory URL is set in a ConfigMap.
//!
//! ```text
//!  Ingresses, Gateways ─desired─▶ ┐                        ┌─▶ Secrets, which the proxy serves
//!  Secrets ─────────────issued──▶ ├─ due? ─▶ order ◀─ HTTP ┤
//!  ConfigMap ──────────settings─▶ ┘   ▲         │          └─▶ events
//!                                  account      └─ challenge responses ─▶ ConfigMap ─▶ each node's proxy, which the CA queries
//! ```
//!
//! The leader reconciles all certificates periodically. It remembers recent failures and issuances, because CAs rate
//! limit their clients.

mod account;
mod challenges;
mod desired;
mod error;
mod host_ownership;
mod http_client;
mod issued;
mod order;
mod recent;
mod renewal_info;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use instant_acme::Account;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::registry::Registry;
use xebec_controllers::{EventType, ObjectEvent};
use xebec_proto::causes::chain;
use xebec_proto::ticks::every;
use xebec_store::Leadership;

use self::desired::{DesiredCertificate, SecretName};
use self::error::AcmeError;
use self::issued::{Certificate, SecretState};
use self::recent::RecentCertificates;
use self::renewal_info::RenewalInfo;
use self::settings::AcmeSettings;
use crate::controller_manager::{AUTHOR, Recorder, recorder};

/// The field manager of the objects written here.
const FIELD_MANAGER: &str = "xebec-acme";
/// The interval between two reconciles.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(10);
/// The time for a challenge response to reach the proxies on all nodes.
const PROPAGATION_DELAY: Duration = Duration::from_secs(5);
/// The timeout for this master to catch up with previously committed writes.
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for one certificate order, including all processing by the CA.
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum number of concurrent orders.
const CONCURRENCY: usize = 8;
/// The backoff after a first failure; each further failure doubles it. Let's Encrypt allows five failures per host and
/// hour.
const INITIAL_BACKOFF: Duration = Duration::from_secs(120);
const MAX_BACKOFF: Duration = Duration::from_secs(6 * 3600);
/// The interval between events about a Secret that is managed by someone else; events expire after an hour.
const EVENT_REPEAT_INTERVAL: Duration = Duration::from_secs(1800);

/// Manages certificates whenever this master is the leader, until shutdown.
pub(crate) async fn run(registry: Registry, leadership: watch::Receiver<Leadership>, shutdown: CancellationToken) {
    let (recorder, event_writer) = recorder(registry.clone(), AUTHOR);
    let manager = CertificateManager::new(registry, recorder, PROPAGATION_DELAY);
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = reconcile_while_leader(manager, leadership) => {}
        () = event_writer => {}
    }
}

async fn reconcile_while_leader(mut manager: CertificateManager, mut leadership: watch::Receiver<Leadership>) {
    let mut ticks = every(RECONCILE_INTERVAL);
    while leadership.wait_for(|now| now.is_leader).await.is_ok() {
        ticks.tick().await;
        tokio::select! {
            () = manager.reconcile() => {}
            () = leadership_lost(leadership.clone()) => {}
        }
    }
}

/// Completes when this master is no longer the leader.
async fn leadership_lost(mut leadership: watch::Receiver<Leadership>) {
    drop(leadership.wait_for(|now| !now.is_leader).await);
}

/// A failed order: its inputs, the number of failures, and the time of the next attempt.
struct FailedOrder {
    desired: DesiredCertificate,
    settings: AcmeSettings,
    failures: u32,
    retry_at: Instant,
}

/// A certificate that is missing from its Secret or due for renewal.
struct DueCertificate {
    secret: SecretName,
    desired: DesiredCertificate,
    /// The identifier of the certificate being renewed.
    replaces: Option<String>,
}

struct CertificateManager {
    registry: Registry,
    recorder: Recorder,
    propagation_delay: Duration,
    failed: BTreeMap<SecretName, FailedOrder>,
    recent: RecentCertificates,
    renewal_info: RenewalInfo,
    /// When each Secret that is managed by someone else was last reported.
    foreign: BTreeMap<SecretName, Instant>,
}

impl CertificateManager {
    fn new(registry: Registry, recorder: Recorder, propagation_delay: Duration) -> CertificateManager {
        let (failed, recent, renewal_info, foreign) = Default::default();
        CertificateManager { registry, recorder, propagation_delay, failed, recent, renewal_info, foreign }
    }

    /// Obtains every certificate that is due.
    async fn reconcile(&mut self) {
        let Some(settings) = AcmeSettings::read(self.registry.cache()) else { return };
        // A new leader may not have observed the latest certificates yet.
        if self.registry.read_barrier(Instant::now() + READ_BARRIER_TIMEOUT).await.is_err() {
            return;
        }
        let due = self.due(&settings).await;
        if !due.is_empty() {
            self.obtain(due, &settings).await;
        }
        // Also removes responses that a previous leader left behind.
        if let Err(status) = challenges::clear(&self.registry).await {
            tracing::warn!(%status, "failed to remove ACME challenge responses; will retry");
        }
    }

    async fn due(&mut self, settings: &AcmeSettings) -> Vec<DueCertificate> {
        let cache = self.registry.cache().clone();
        let desired = desired::all(&cache);
        self.failed.retain(|secret, _| desired.contains_key(secret));
        self.foreign.retain(|_, reported| reported.elapsed() < EVENT_REPEAT_INTERVAL);
        self.recent.forget_old(Instant::now());
        let (mut due, mut current) = (Vec::new(), Vec::new());
        for (secret, desired) in desired {
            match issued::secret_state(&cache, &secret, &desired, &settings.directory) {
                SecretState::Missing => due.push(DueCertificate { secret, desired, replaces: None }),
                SecretState::Foreign => self.report_foreign(secret, &desired),
                SecretState::Current(leaf) => current.push((secret, desired, leaf)),
            }
        }
        let ids: BTreeSet<&str> = current.iter().filter_map(|(.., leaf)| leaf.id.as_deref()).collect();
        self.renewal_info.refresh(settings, &ids).await;
        let now = self.registry.now().as_second();
        current.retain(|(.., leaf)| self.renewal_info.due(leaf) <= now);
        due.extend(current.into_iter().map(|(secret, desired, leaf)| DueCertificate {
            secret,
            desired,
            replaces: leaf.id,
        }));
        due.retain(|item| {
            self.may_try(&item.secret, &item.desired, settings) || self.reusable(item, settings).is_some()
        });
        due
    }

    fn report_foreign(&mut self, secret: SecretName, desired: &DesiredCertificate) {
        if self.foreign.contains_key(&secret) {
            return;
        }
        let ((namespace, name), annotation) = (&secret, issued::DIRECTORY_ANNOTATION);
        let message = format!(
            "Secret {name} was created by another tool, such as cert-manager, so the cluster does not renew its certificate. \
             To hand it over: kubectl annotate secret -n {namespace} {name} {annotation}=adopt"
        );
        self.emit_event(desired, EventType::Warning, "CertificateNotManaged", message);
        self.foreign.insert(secret, Instant::now());
    }

    fn reusable(&self, due: &DueCertificate, settings: &AcmeSettings) -> Option<&Certificate> {
        self.recent.reusable(&due.secret, (&due.desired.hosts, &settings.directory), Instant::now())
    }

    async fn obtain(&mut self, due: Vec<DueCertificate>, settings: &AcmeSettings) {
        let (owners, mut to_order) = (host_ownership::owners(self.registry.cache()), Vec::new());
        for item in due {
            match (host_ownership::ownership_error(&owners, &item.desired), self.reusable(&item, settings).cloned()) {
                (Some(error), _) => self.fail(item, settings, &error),
                // The certificate is due although it was just issued; a new order has to wait.
                (None, Some(cached)) if self.is_in_place(&item, settings, &cached) => {}
                (None, Some(cached)) => {
                    let stored = store(&self.registry, &item, &settings.directory, cached).await;
                    self.finish(item, settings, stored);
                }
                (None, None) => to_order.push(item),
            }
        }
        if to_order.is_empty() {
            return;
        }
        match account::open(&self.registry, settings).await {
            Ok(account) => self.order(&account, settings, to_order).await,
            Err(error) => to_order.into_iter().for_each(|item| self.fail(item, settings, &error)),
        }
    }

    /// Whether the backoff has expired. A failed order whose inputs have changed is retried immediately.
    fn may_try(&self, secret: &SecretName, desired: &DesiredCertificate, settings: &AcmeSettings) -> bool {
        self.failed.get(secret).is_none_or(|failed| {
            failed.retry_at <= Instant::now() || failed.desired != *desired || failed.settings != *settings
        })
    }

    fn is_in_place(&self, due: &DueCertificate, settings: &AcmeSettings, certificate: &Certificate) -> bool {
        let cache = self.registry.cache();
        matches!(issued::secret_state(cache, &due.secret, &due.desired, &settings.directory), SecretState::Current(_))
            && issued::holds(cache, &due.secret, certificate)
    }

    async fn order(&mut self, account: &Account, settings: &AcmeSettings, due: Vec<DueCertificate>) {
        let mut ordering = JoinSet::new();
        let mut waiting = due.into_iter();
        loop {
            while ordering.len() < CONCURRENCY
                && let Some(due) = waiting.next()
            {
                let (registry, directory) = (self.registry.clone(), settings.directory.clone());
                ordering.spawn(
                    OrderTask {
                        registry,
                        account: account.clone(),
                        directory,
                        propagation_delay: self.propagation_delay,
                        due,
                    }
                    .run(),
                );
            }
            match ordering.join_next().await {
                None => return,
                Some(Ok((due, Ok((certificate, stored))))) => {
                    let desired = (&due.desired.hosts, settings.directory.as_str());
                    self.recent.add(&due.secret, desired, certificate, Instant::now());
                    self.finish(due, settings, stored);
                }
                Some(Ok((due, Err(error)))) => self.fail(due, settings, &error),
                Some(Err(error)) => tracing::error!(%error, "certificate order task failed"),
            }
        }
    }

    fn finish(&mut self, due: DueCertificate, settings: &AcmeSettings, stored: StoreResult) {
        if let Err(error) = stored {
            return self.fail(due, settings, &error);
        }
        let (namespace, name) = &due.secret;
        tracing::info!(namespace, name, "stored a new certificate");
        self.emit_event(
            &due.desired,
            EventType::Normal,
            "CertificateIssued",
            format!("Secret {name} has a new certificate"),
        );
        self.recent.mark_stored(&due.secret);
        self.failed.remove(&due.secret);
    }

    fn fail(
        &mut self,
        DueCertificate { secret, desired, .. }: DueCertificate,
        settings: &AcmeSettings,
        error: &AcmeError,
    ) {
        // Storing a cached certificate is retried on every reconcile, but a failure is reported no more often than that
        // of an order.
        if !self.may_try(&secret, &desired, settings) {
            return;
        }
        let message = format!("no certificate for Secret {}: {}", secret.1, chain(error));
        tracing::warn!(namespace = secret.0, reason = message, "failed to issue certificate");
        self.emit_event(&desired, EventType::Warning, "CertificateFailed", message);
        let is_same = |before: &FailedOrder| before.desired == desired && before.settings == *settings;
        let failures = self.failed.get(&secret).filter(|before| is_same(before)).map_or(0, |before| before.failures);
        let backoff = xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, failures);
        let retry_at = Instant::now() + backoff.max(error.retry_after().unwrap_or_default());
        let failed =
            FailedOrder { desired, settings: settings.clone(), failures: failures.saturating_add(1), retry_at };
        self.failed.insert(secret, failed);
    }

    fn emit_event(&self, desired: &DesiredCertificate, kind: EventType, reason: &'static str, message: String) {
        let (regarding, uid) = desired.requester.clone();
        self.recorder.record(ObjectEvent { regarding, uid, kind, reason, message, component: FIELD_MANAGER });
    }
}

/// The result of writing a certificate to its Secret.
type StoreResult = Result<(), AcmeError>;

/// One certificate order in progress.
struct OrderTask {
    registry: Registry,
    account: Account,
    directory: String,
    propagation_delay: Duration,
    due: DueCertificate,
}

impl OrderTask {
    async fn run(self) -> (DueCertificate, Result<(Certificate, StoreResult), AcmeError>) {
        let done = self.work().await;
        (self.due, done)
    }

    async fn work(&self) -> Result<(Certificate, StoreResult), AcmeError> {
        let (hosts, replaces) = (&self.due.desired.hosts, self.due.replaces.as_deref());
        let ordering = order::place(&self.account, hosts, replaces, &self.registry, self.propagation_delay);
        let certificate = timeout(ORDER_TIMEOUT, ordering).await.unwrap_or(Err(AcmeError::Timeout))?;
        let stored = store(&self.registry, &self.due, &self.directory, certificate.clone()).await;
        Ok((certificate, stored))
    }
}

async fn store(registry: &Registry, due: &DueCertificate, directory: &str, certificate: Certificate) -> StoreResult {
    let writing = issued::write_secret(registry, &due.secret, &due.desired, directory, certificate);
    timeout(ORDER_TIMEOUT, writing).await.unwrap_or(Err(AcmeError::Timeout))
}
