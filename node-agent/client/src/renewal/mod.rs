//! Rotates this node's client certificate when a third of its lifetime remains, when it is not valid yet, or when a
//! master requests it, and reports the current certificate to the masters. During a CA rotation it also adopts the new
//! CA bundle, and makes pods renew their tokens.
//!
//! The new certificate is written to disk before it is used. Established sessions continue with their old one, which is
//! not verified again; new sessions present the latest. So nothing is interrupted. Failures are logged and retried, for
//! months if necessary.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use rustls::ClientConfig;
use tokio::sync::{Notify, watch};
use xebec_proto::join::{ChainAndKey, JoinError, renew};
use xebec_proto::tls::{TlsError, certificates, fingerprint, fingerprint_of_all, issuer_fingerprint};
use xebec_proto::v1::{NodeCertificate, TrustedAuthorities};
use xebec_proto::validity::{UnreadableCertificate, Validity};

use super::dialer::ConnectedMasters;
use super::membership::read_credentials;
use super::pki::{Credentials, Pki, SavedCluster};
use super::{LinkError, Uplink};

/// Maximum time between checks, because the clock may be changed meanwhile.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// Delay after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// A master's own deadline for recording the new key.
const MASTER_DEADLINE: Duration = Duration::from_secs(5);
/// Applies separately to connecting and to the request; then the next master is tried.
const REQUEST_TIMEOUT: Duration = MASTER_DEADLINE.saturating_mul(2);

/// An error renewing the certificate.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("no master issued a new certificate")]
    Join(#[from] JoinError),
    #[error(transparent)]
    Certificate(#[from] UnreadableCertificate),
    #[error("the new certificate cannot be used")]
    Tls(#[from] TlsError),
    #[error("the new CA bundle for the masters cannot be used")]
    CaBundle(#[source] TlsError),
    #[error("no master issues certificates from the new CA yet")]
    OutgoingCa,
}

/// When to renew the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RenewWhen {
    /// Only if a third or less of its lifetime remains, or it is not valid yet.
    Due,
    /// Regardless of its age, on request.
    Always,
}

/// Keeps the sessions' TLS configuration up to date.
pub(crate) struct Renewal {
    pub(crate) pki: Pki,
    pub(crate) tls: watch::Sender<Arc<ClientConfig>>,
    pub(crate) uplink: Uplink,
    pub(crate) connected: watch::Receiver<ConnectedMasters>,
}

impl Renewal {
    /// Runs until dropped. `renew_requested` triggers an immediate renewal, and `trusted_cas` provides the trusted CAs.
    pub(crate) async fn run(self, renew_requested: Arc<Notify>, mut trusted_cas: watch::Receiver<TrustedAuthorities>) {
        let (mut when, mut tokens_renewed) = (RenewWhen::Due, self.uplink.token_rotation.renewed());
        loop {
            let cas = trusted_cas.borrow_and_update().clone();
            self.uplink.token_rotation.require(&cas.token_key_id);
            tokens_renewed.mark_unchanged();
            let renewed = match self.trust_ca_bundle(&cas.serving_ca) {
                Ok(()) => self.renew(when, &cas.outgoing_sha256).await,
                Err(error) => Err(error),
            };
            let wait = match renewed {
                Ok(wait) => {
                    when = RenewWhen::Due;
                    wait.min(CHECK_INTERVAL)
                }
                Err(error) => {
                    tracing::warn!(
                        error = &error as &dyn std::error::Error,
                        "failed to renew the node's certificate; retrying"
                    );
                    RETRY_INTERVAL
                }
            };
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = renew_requested.notified() => when = RenewWhen::Always,
                Ok(()) = trusted_cas.changed() => {}
                Ok(()) = tokens_renewed.changed() => {}
            }
        }
    }

    /// Verifies masters against this CA bundle from now on. An empty bundle means that none has been received.
    fn trust_ca_bundle(&self, serving_ca: &str) -> Result<(), RenewalError> {
        let (_, mut credentials) = self.pki.load()?.ok_or(LinkError::NotInvited)?;
        if serving_ca.is_empty() || credentials.serving_ca == serving_ca.as_bytes() {
            return Ok(());
        }
        credentials.serving_ca = serving_ca.as_bytes().to_vec();
        let tls = read_credentials(&credentials).map_err(RenewalError::CaBundle)?;
        self.pki.save_serving_ca(serving_ca)?;
        self.tls.send_replace(tls);
        tracing::info!("updated the CA bundle for the masters");
        Ok(())
    }

    /// Renews the certificate if needed, and returns the time until the next check. A certificate signed by one of the
    /// `outgoing` CAs is renewed regardless of its age.
    async fn renew(&self, when: RenewWhen, outgoing: &[Bytes]) -> Result<Duration, RenewalError> {
        let (mut cluster, mut credentials) = self.pki.load()?.ok_or(LinkError::NotInvited)?;
        let wait = self.report_certificate(&credentials)?;
        if when == RenewWhen::Due && !wait.is_zero() && !is_signed_by(outgoing, &credentials.certificate)? {
            return Ok(wait);
        }
        let current_tls = self.tls.borrow().clone();
        cluster.masters = self.connected.borrow().with_balancer(&cluster.masters);
        let keyed = request_certificate(&cluster, &current_tls, outgoing).await?;
        (credentials.certificate, credentials.key) = (keyed.chain.clone().into_bytes(), keyed.key.clone().into_bytes());
        let renewed = read_credentials(&credentials)?;
        self.pki.save_identity(&keyed)?;
        self.tls.send_replace(renewed);
        tracing::info!(node = cluster.node_name, "renewed the node's certificate");
        let wait = self.report_certificate(&credentials)?;
        if wait.is_zero() {
            tracing::warn!(
                "the new certificate is already due for renewal by this node's clock; check the clocks of the \
                 node and the masters"
            );
            return Ok(CHECK_INTERVAL);
        }
        Ok(wait.max(RETRY_INTERVAL))
    }

    /// Reports the node's certificate and trusted CAs to the masters. Returns the time until the certificate is due for
    /// renewal.
    fn report_certificate(&self, credentials: &Credentials) -> Result<Duration, RenewalError> {
        let certificate = &certificates(&credentials.certificate)?[0];
        let trusted = certificates(&credentials.serving_ca)?;
        let validity = Validity::of(certificate)?;
        self.uplink.certificate(NodeCertificate {
            valid_from: validity.from,
            valid_until: validity.until,
            sha256: fingerprint(certificate).to_vec().into(),
            authority_sha256: issuer_fingerprint(&credentials.certificate)?.to_vec().into(),
            trusted_sha256: fingerprint_of_all(&trusted).to_vec().into(),
            tokens_renewed: *self.uplink.token_rotation.renewed().borrow(),
        });
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(validity.time_until_renewal(i64::try_from(now.as_secs()).unwrap_or(i64::MAX)))
    }
}

/// Whether the certificate was signed by one of these CAs.
fn is_signed_by(cas: &[Bytes], chain: &[u8]) -> Result<bool, TlsError> {
    let signer = issuer_fingerprint(chain)?;
    Ok(cas.iter().any(|sha256| sha256[..] == signer))
}

/// Requests a certificate from each master in turn, and returns the last error if all fail. A master that still signs
/// with an outgoing CA has not caught up with the others yet.
async fn request_certificate(
    cluster: &SavedCluster,
    tls: &Arc<ClientConfig>,
    outgoing: &[Bytes],
) -> Result<ChainAndKey, RenewalError> {
    let mut last_error = LinkError::NotInvited.into();
    for master in &cluster.masters {
        let endpoint = master.parse().map_err(LinkError::Server)?;
        match renew(&endpoint, tls.clone(), &cluster.node_name, REQUEST_TIMEOUT).await {
            Ok(keyed) if is_signed_by(outgoing, keyed.chain.as_bytes())? => last_error = RenewalError::OutgoingCa,
            Ok(keyed) => return Ok(keyed),
            Err(error) => last_error = error.into(),
        }
    }
    Err(last_error)
}

#[cfg(test)]
mod tests;
