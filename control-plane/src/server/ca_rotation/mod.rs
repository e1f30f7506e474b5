//! Each master's part in a CA [rotation](crate::pki::rotation): it applies the current stage, distributes the new trust
//! bundles, and then records in the store that it has done so. The leader also writes new tokens into ServiceAccount
//! token Secrets.

mod token_secrets;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::aggregation::identity;
use xebec_apiserver::blocking::run_blocking;
use xebec_apiserver::registry::Registry;
use xebec_controllers::Settings;
use xebec_proto::causes::chain;
use xebec_proto::tls::fingerprint;
use xebec_proto::v1::{AuthorityStage, TrustedAuthorities};
use xebec_store::{Store, StoreError};

use super::view::other_masters;
use crate::agent_sessions::NodeHub;
use crate::cluster::peers::MasterClient;
use crate::pki::rotation::{CaRotation, RotationError, RotationStage};
use crate::pki::{CaSet, OwnCertificates, Pki, PkiError};

/// How often the rotation's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(3);
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Trusts the newest CAs before this master joins. It may have been admitted before a rotation started, and the other
/// masters may already present certificates from the new CAs.
pub(super) async fn trust_newest(pki: &Pki, masters: &MasterClient, known: &[String]) -> Result<(), PkiError> {
    let responses = masters.query_statuses(known).await;
    if responses.iter().all(|response| response.authority_stage() == AuthorityStage::Unspecified) {
        return Ok(());
    }
    let shared = join_all(known.iter().map(|address| masters.share_authorities(address, None))).await;
    shared.into_iter().flatten().try_for_each(|newest| run_blocking(true, || pki.trust(&newest, Timestamp::now())))
}

/// Distributes this master's trust bundles to nodes, controllers and aggregated API servers.
pub(super) struct TrustDistributor {
    nodes: NodeHub,
    settings: watch::Sender<Settings>,
    aggregated_api_config: watch::Sender<Value>,
}

impl TrustDistributor {
    /// `authorities` are the CAs that are distributed initially.
    pub(super) fn new(nodes: NodeHub, settings: Settings, authorities: &CaSet) -> Self {
        Self {
            nodes,
            settings: watch::Sender::new(settings),
            aggregated_api_config: watch::Sender::new(authentication_config_map(authorities)),
        }
    }

    /// Subscribes to the settings for the controllers, which pass the CA bundle on to pods.
    pub(super) fn settings(&self) -> watch::Receiver<Settings> {
        self.settings.subscribe()
    }

    /// Subscribes to the content of the ConfigMap that aggregated API servers read.
    pub(super) fn aggregated_api_config(&self) -> watch::Receiver<Value> {
        self.aggregated_api_config.subscribe()
    }

    fn publish(&self, authorities: &CaSet, stage: Option<RotationStage>) {
        let serving_ca = authorities.serving.bundle();
        self.settings.send_if_modified(|settings| replace_if_changed(&mut settings.serving_ca, serving_ca.clone()));
        self.aggregated_api_config.send_if_modified(|aggregated_api_config| {
            replace_if_changed(aggregated_api_config, authentication_config_map(authorities))
        });
        let is_outgoing = stage.is_some_and(RotationStage::is_renewing_clients);
        let outgoing = authorities.client.others().iter().filter(|_| is_outgoing);
        let outgoing_sha256 = outgoing.map(|certificate| fingerprint(certificate).to_vec().into()).collect();
        let is_signing = stage.is_some_and(|stage| stage >= RotationStage::Renew);
        let token_key_id = authorities.token_keys.signer_id().filter(|_| is_signing).unwrap_or_default().to_owned();
        self.nodes.set_trusted_cas(TrustedAuthorities { serving_ca, outgoing_sha256, token_key_id });
    }
}

/// Replaces the value and returns whether it changed.
fn replace_if_changed<T: PartialEq>(place: &mut T, value: T) -> bool {
    let before = std::mem::replace(place, value);
    before != *place
}

fn authentication_config_map(authorities: &CaSet) -> Value {
    identity::config_map(&authorities.client.bundle(), &authorities.front_proxy.bundle())
}

/// Why this master could not apply the current rotation stage.
#[derive(Debug, thiserror::Error)]
enum ApplyStageError {
    #[error(transparent)]
    Rotation(#[from] RotationError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(
        "no master provided the keys of the new CAs; if none has them, run `xebec certificate \
         rotate-authority` to generate new ones"
    )]
    MissingKeys,
    #[error("failed to record the rotation progress in the store")]
    Store(#[from] StoreError),
}

/// Keeps this master's CAs in sync with the cluster's rotation state.
pub(super) struct CaRotator {
    pub(super) store: Store,
    pub(super) registry: Registry,
    pub(super) pki: Arc<Pki>,
    pub(super) own_certificates: Arc<OwnCertificates>,
    /// Used to fetch missing CA keys from other masters.
    pub(super) masters: MasterClient,
    pub(super) trust_distributor: TrustDistributor,
}

impl CaRotator {
    /// Runs until shutdown.
    pub(super) async fn run(self, shutdown: CancellationToken) {
        let stage = CaRotation::read(&self.store.state()).ok().flatten().map(|(rotation, _)| rotation.stage);
        self.trust_distributor.publish(&self.pki.cas(), stage);
        let secrets = token_secrets::run(&self.store, &self.registry, &self.pki);
        shutdown.run_until_cancelled(async { tokio::join!(self.sync_loop(), secrets) }).await;
    }

    async fn sync_loop(&self) {
        let mut last_failure = String::new();
        loop {
            let failure = self.apply_stage().await.err().map(|error| chain(&error)).unwrap_or_default();
            // The failure may persist, so log it only once.
            if !failure.is_empty() && failure != last_failure {
                tracing::warn!(error = failure, "failed to apply the CA rotation stage; retrying");
            }
            last_failure = failure;
            sleep(if last_failure.is_empty() { POLL_INTERVAL } else { RETRY_DELAY }).await;
        }
    }

    async fn apply_stage(&self) -> Result<(), ApplyStageError> {
        let (state, status, now) = (self.store.state(), self.store.status(), Timestamp::now());
        let Some((rotation, revision)) = CaRotation::read(&state)? else { return Ok(()) };
        if rotation.is_applied_by(&state, status.node_id) && !self.pki.cas().any_expiring(now) {
            return Ok(());
        }
        if !run_blocking(true, || self.pki.apply_rotation(&rotation, now))? {
            self.fetch_cas(&rotation.to, &other_masters(&status)).await?;
            run_blocking(true, || self.pki.apply_rotation(&rotation, now))?;
        }
        let renewed = run_blocking(true, || self.own_certificates.renew_due(now))?;
        self.trust_distributor.publish(&self.pki.cas(), Some(rotation.stage));
        self.store.txn(rotation.mark(status.node_id, revision), Instant::now() + STORE_TIMEOUT).await?;
        tracing::info!(stage = ?rotation.stage, renewed, "applied the CA rotation stage");
        Ok(())
    }

    /// Fetches new CAs that this master did not receive because it was not yet a member.
    async fn fetch_cas(&self, id: &str, masters: &[String]) -> Result<(), ApplyStageError> {
        let shared = masters.iter().map(|address| self.masters.share_authorities(address, None));
        let found = join_all(shared).await.into_iter().flatten().find(|authorities| authorities.id() == id);
        let found = found.ok_or(ApplyStageError::MissingKeys)?;
        Ok(run_blocking(true, || self.pki.store_next_cas(&found))?)
    }
}
