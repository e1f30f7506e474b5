//! What each master does while the authorities are replaced: it follows the [rotation](crate::pki::rotation), tells those who hear from it
//! whom to believe, and then notes that it has followed. The leader also writes new tokens into the Secrets of ServiceAccounts.

mod token_secrets;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use xebec_controllers::Settings;
use xebec_proto::causes::chain;
use xebec_proto::tls::fingerprint;
use xebec_proto::v1::{AuthorityStage, TrustedAuthorities};
use xebec_store::{Store, StoreError};

use super::view::other_masters;
use crate::aggregation::identity;
use crate::aside::aside;
use crate::cluster::peers::MasterClient;
use crate::nodes::NodeHub;
use crate::pki::rotation::{Rotation, RotationError, Stage};
use crate::pki::{Authorities, OwnCertificates, Pki, PkiError};
use crate::registry::Registry;

/// Between two looks at how far it is.
const INTERVAL: Duration = Duration::from_secs(1);
/// After something that did not work.
const RETRY: Duration = Duration::from_secs(3);
const DEADLINE: Duration = Duration::from_secs(5);

/// Before a master joins: it may have been admitted when nobody knew of the new authorities, which the others show it by now.
pub(super) async fn trust_newest(pki: &Pki, masters: &MasterClient, known: &[String]) -> Result<(), PkiError> {
    let answers = masters.ask_all(known).await;
    if answers.iter().all(|answer| answer.authority_stage() == AuthorityStage::Unspecified) {
        return Ok(());
    }
    let shared = join_all(known.iter().map(|address| masters.share_authorities(address, None))).await;
    shared.into_iter().flatten().try_for_each(|newest| aside(true, || pki.trust(&newest, Timestamp::now())))
}

/// Who hears from this master whom to believe.
pub(super) struct TrustDistributor {
    nodes: NodeHub,
    settings: watch::Sender<Settings>,
    servers: watch::Sender<Value>,
}

impl TrustDistributor {
    /// They hear of these first.
    pub(super) fn new(nodes: NodeHub, settings: Settings, authorities: &Authorities) -> Self {
        Self { nodes, settings: watch::Sender::new(settings), servers: watch::Sender::new(believed(authorities)) }
    }

    /// For the controllers, which tell pods.
    pub(super) fn settings(&self) -> watch::Receiver<Settings> {
        self.settings.subscribe()
    }

    /// For servers of aggregated APIs: their ConfigMap.
    pub(super) fn servers(&self) -> watch::Receiver<Value> {
        self.servers.subscribe()
    }

    fn tell(&self, authorities: &Authorities, stage: Option<Stage>) {
        let serving_ca = authorities.serving.bundle();
        self.settings.send_if_modified(|settings| is_replaced(&mut settings.serving_ca, serving_ca.clone()));
        self.servers.send_if_modified(|servers| is_replaced(servers, believed(authorities)));
        let is_outgoing = stage.is_some_and(Stage::renews_callers);
        let outgoing = authorities.client.others().iter().filter(|_| is_outgoing);
        let outgoing_sha256 = outgoing.map(|one| fingerprint(one).to_vec().into()).collect();
        let is_signing = stage.is_some_and(|stage| stage >= Stage::Renew);
        let token_key_id = authorities.token_keys.signer_id().filter(|_| is_signing).unwrap_or_default().to_owned();
        self.nodes.tell_authorities(TrustedAuthorities { serving_ca, outgoing_sha256, token_key_id });
    }
}

/// Puts something in its place, and says whether it is something else.
fn is_replaced<T: PartialEq>(place: &mut T, now: T) -> bool {
    let before = std::mem::replace(place, now);
    before != *place
}

fn believed(authorities: &Authorities) -> Value {
    identity::config_map(&authorities.client.bundle(), &authorities.front_proxy.bundle())
}

/// Why this master has not followed.
#[derive(Debug, thiserror::Error)]
enum FollowError {
    #[error(transparent)]
    Rotation(#[from] RotationError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(
        "no master gives the keys of the new authorities; if none has them, `xebec certificate rotate-authority` makes others"
    )]
    Missing,
    #[error("the store cannot note it")]
    Store(#[from] StoreError),
}

/// Keeps the authorities of one master as all masters want them.
pub(super) struct AuthorityKeeper {
    pub(super) store: Store,
    pub(super) registry: Registry,
    pub(super) pki: Arc<Pki>,
    pub(super) own: Arc<OwnCertificates>,
    /// Who may have keys that are missing here.
    pub(super) masters: MasterClient,
    pub(super) trust_distributor: TrustDistributor,
}

impl AuthorityKeeper {
    /// Until shutdown.
    pub(super) async fn run(self, shutdown: CancellationToken) {
        let stage = Rotation::read(&self.store.state()).ok().flatten().map(|(rotation, _)| rotation.stage);
        self.trust_distributor.tell(&self.pki.authorities(), stage);
        let secrets = token_secrets::run(&self.store, &self.registry, &self.pki);
        shutdown.run_until_cancelled(async { tokio::join!(self.keep(), secrets) }).await;
    }

    async fn keep(&self) {
        let mut trouble = String::new();
        loop {
            let failure = self.follow().await.err().map(|error| chain(&error)).unwrap_or_default();
            // Said once: it may last.
            if !failure.is_empty() && failure != trouble {
                tracing::warn!(error = failure, "this master does not follow the replacement of the authorities yet");
            }
            trouble = failure;
            sleep(if trouble.is_empty() { INTERVAL } else { RETRY }).await;
        }
    }

    async fn follow(&self) -> Result<(), FollowError> {
        let (state, status, now) = (self.store.state(), self.store.status(), Timestamp::now());
        let Some((rotation, revision)) = Rotation::read(&state)? else { return Ok(()) };
        if rotation.is_followed(&state, status.node_id) && !self.pki.authorities().are_ending(now) {
            return Ok(());
        }
        if !aside(true, || self.pki.follow(&rotation, now))? {
            self.get(&rotation.to, &other_masters(&status)).await?;
            aside(true, || self.pki.follow(&rotation, now))?;
        }
        let renewed = aside(true, || self.own.renew_aged(now))?;
        self.trust_distributor.tell(&self.pki.authorities(), Some(rotation.stage));
        self.store.txn(rotation.mark(status.node_id, revision), Instant::now() + DEADLINE).await?;
        tracing::info!(stage = ?rotation.stage, renewed, "this master follows the replacement of the authorities");
        Ok(())
    }

    /// Gets new authorities that this master was not given, as it was no member then.
    async fn get(&self, id: &str, masters: &[String]) -> Result<(), FollowError> {
        let shared = masters.iter().map(|address| self.masters.share_authorities(address, None));
        let found = join_all(shared).await.into_iter().flatten().find(|authorities| authorities.id() == id);
        let found = found.ok_or(FollowError::Missing)?;
        Ok(aside(true, || self.pki.prepare(&found))?)
    }
}
