//! One order of a certificate: the authority asks each host for an answer that only we can give, and then signs.

use std::collections::BTreeSet;
use std::time::Duration;

use instant_acme::{
    Account, AuthorizationHandle, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error, Identifier,
    NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName};
use xebec_proto::key;

use super::answers;
use super::error::{AcmeError, RetryAfter};
use super::issued::Certificate;
use crate::registry::Registry;

/// For the authority to ask, and to sign.
const POLLING: RetryPolicy = RetryPolicy::new().timeout(Duration::from_secs(90));

/// A new certificate for these hosts. It `replaces` the one with this identifier. Answers take a while to `spread`.
pub(super) async fn place(
    account: &Account,
    hosts: &BTreeSet<String>,
    replaces: Option<&str>,
    registry: &Registry,
    spread: Duration,
) -> Result<Certificate, AcmeError> {
    if let Some(wildcard) = hosts.iter().find(|host| host.starts_with('*')) {
        return Err(AcmeError::Wildcard(wildcard.clone()));
    }
    let identifiers: Vec<Identifier> = hosts.iter().cloned().map(Identifier::Dns).collect();
    let mut order = open(account, &identifiers, replaces).await?;
    if answer(&mut order, registry).await? {
        tokio::time::sleep(spread).await;
        ready(&mut order).await?;
    }
    if order.poll_ready(&POLLING).await? != OrderStatus::Ready {
        return Err(why(&mut order).await);
    }
    let key = key::generate().map_err(AcmeError::Key)?;
    let mut params = CertificateParams::new(Vec::from_iter(hosts.iter().cloned())).map_err(AcmeError::Key)?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key).map_err(AcmeError::Key)?;
    order.finalize_csr(request.der()).await?;
    Ok(Certificate { chain: order.poll_certificate(&POLLING).await?, key: key.serialize_pem() })
}

/// An authority refuses `replaces` if it lacks ARI, if another account got that certificate, or if an earlier order named it.
async fn open(account: &Account, identifiers: &[Identifier], replaces: Option<&str>) -> Result<Order, AcmeError> {
    if let Some((key_id, serial)) = replaces.and_then(|id| id.split_once('.')) {
        let replaced = CertificateIdentifier { authority_key_identifier: key_id.into(), serial: serial.into() };
        match account.new_order(&NewOrder::new(identifiers).replaces(replaced)).await {
            Ok(order) => return Ok(order),
            Err(Error::Other(error)) if error.is::<RetryAfter>() => return Err(Error::Other(error).into()),
            Err(error) => tracing::debug!(%error, "ordering a certificate without naming the one that it replaces"),
        }
    }
    Ok(account.new_order(&NewOrder::new(identifiers)).await?)
}

/// Whether the authority remembers a host from a former order.
fn is_known(authorization: &AuthorizationHandle<'_>) -> bool {
    authorization.status == AuthorizationStatus::Valid
}

/// Has all answers given that the authority will ask for; whether there are any.
async fn answer(order: &mut Order, registry: &Registry) -> Result<bool, AcmeError> {
    let mut is_asked = false;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if is_known(&authorization) {
            continue;
        }
        let host = authorization.identifier().to_string();
        let challenge = authorization.challenge(ChallengeType::Http01).ok_or(AcmeError::NoHttp(host))?;
        answers::give(registry, &challenge.token, challenge.key_authorization().as_str()).await?;
        is_asked = true;
    }
    Ok(is_asked)
}

/// Tells the authority to ask.
async fn ready(order: &mut Order) -> Result<(), AcmeError> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if is_known(&authorization) {
            continue;
        }
        if let Some(mut challenge) = authorization.challenge(ChallengeType::Http01) {
            challenge.set_ready().await?;
        }
    }
    Ok(())
}

/// What the authority says of the first host that it is not convinced of.
async fn why(order: &mut Order) -> AcmeError {
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        if authorization.refresh().await.is_err() {
            continue;
        }
        let problem = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref());
        if let Some(problem) = problem {
            return AcmeError::Unconvinced(format!("{}: {problem}", authorization.identifier()));
        }
    }
    AcmeError::Silent
}
