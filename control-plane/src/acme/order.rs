//! One certificate order: the CA validates each host with an HTTP-01 challenge, and then signs.

use std::collections::BTreeSet;
use std::time::Duration;

use instant_acme::{
    Account, AuthorizationHandle, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error, Identifier,
    NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName};
use xebec_apiserver::registry::Registry;
use xebec_proto::key;

use super::challenges;
use super::error::{AcmeError, RetryAfter};
use super::issued::Certificate;

/// How long to poll for validation, and for issuance.
const POLLING: RetryPolicy = RetryPolicy::new().timeout(Duration::from_secs(90));

/// Orders a certificate for these hosts. `replaces` identifies the certificate being renewed; `propagation_delay` is
/// the time for challenge responses to reach all proxies.
pub(super) async fn place(
    account: &Account,
    hosts: &BTreeSet<String>,
    replaces: Option<&str>,
    registry: &Registry,
    propagation_delay: Duration,
) -> Result<Certificate, AcmeError> {
    if let Some(wildcard) = hosts.iter().find(|host| host.starts_with('*')) {
        return Err(AcmeError::Wildcard(wildcard.clone()));
    }
    let identifiers: Vec<Identifier> = hosts.iter().cloned().map(Identifier::Dns).collect();
    let mut order = create_order(account, &identifiers, replaces).await?;
    if publish_responses(&mut order, registry).await? {
        tokio::time::sleep(propagation_delay).await;
        mark_challenges_ready(&mut order).await?;
    }
    if order.poll_ready(&POLLING).await? != OrderStatus::Ready {
        return Err(challenge_error(&mut order).await);
    }
    let key = key::generate().map_err(AcmeError::Key)?;
    let mut params = CertificateParams::new(Vec::from_iter(hosts.iter().cloned())).map_err(AcmeError::Key)?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key).map_err(AcmeError::Key)?;
    order.finalize_csr(request.der()).await?;
    Ok(Certificate { chain: order.poll_certificate(&POLLING).await?, key: key.serialize_pem() })
}

/// Creates the order, and retries without `replaces` if that fails. A CA rejects `replaces` if it lacks ARI, if another
/// account obtained that certificate, or if an earlier order named it.
async fn create_order(
    account: &Account,
    identifiers: &[Identifier],
    replaces: Option<&str>,
) -> Result<Order, AcmeError> {
    if let Some((key_id, serial)) = replaces.and_then(|id| id.split_once('.')) {
        let replaced = CertificateIdentifier { authority_key_identifier: key_id.into(), serial: serial.into() };
        match account.new_order(&NewOrder::new(identifiers).replaces(replaced)).await {
            Ok(order) => return Ok(order),
            Err(Error::Other(error)) if error.is::<RetryAfter>() => return Err(Error::Other(error).into()),
            Err(error) => tracing::debug!(%error, "ACME order with `replaces` failed; retrying without it"),
        }
    }
    Ok(account.new_order(&NewOrder::new(identifiers)).await?)
}

/// Whether the host is still authorized from an earlier order.
fn is_authorized(authorization: &AuthorizationHandle<'_>) -> bool {
    authorization.status == AuthorizationStatus::Valid
}

/// Publishes the responses to all pending challenges, and returns whether there were any.
async fn publish_responses(order: &mut Order, registry: &Registry) -> Result<bool, AcmeError> {
    let mut has_challenges = false;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if is_authorized(&authorization) {
            continue;
        }
        let host = authorization.identifier().to_string();
        let challenge = authorization.challenge(ChallengeType::Http01).ok_or(AcmeError::NoHttpChallenge(host))?;
        challenges::publish(registry, &challenge.token, challenge.key_authorization().as_str()).await?;
        has_challenges = true;
    }
    Ok(has_challenges)
}

/// Notifies the CA that the challenges are ready for validation.
async fn mark_challenges_ready(order: &mut Order) -> Result<(), AcmeError> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if is_authorized(&authorization) {
            continue;
        }
        if let Some(mut challenge) = authorization.challenge(ChallengeType::Http01) {
            challenge.set_ready().await?;
        }
    }
    Ok(())
}

/// Returns the CA's error for the first failed challenge.
async fn challenge_error(order: &mut Order) -> AcmeError {
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        if authorization.refresh().await.is_err() {
            continue;
        }
        let problem = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref());
        if let Some(problem) = problem {
            return AcmeError::ChallengeFailed(format!("{}: {problem}", authorization.identifier()));
        }
    }
    AcmeError::OrderRejected
}
