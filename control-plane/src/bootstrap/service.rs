//! The gRPC service that clients may call without a certificate.
//!
//! With a token, it lets new masters and nodes join. Without one, it renews certificates: a node that presents a valid
//! certificate gets a new one for the same name, as long as its Node object exists and the name is bound to the
//! presented key.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::authn::credentials::BoundKey;
use xebec_apiserver::request::RemoteAddress;
use xebec_proto::v1::bootstrap_server::Bootstrap;
use xebec_proto::v1::{JoinRequest, JoinResponse};

use super::admit::{AdmitError, Admitter, JoinClusterInfo};
use super::limiter::FailureLimiter;
use super::names::{Names, NamesError};
use super::record::TokenRole;
use super::tokens::{Tokens, TokensError};
pub use crate::compat::deprecated_bootstrap_service_aliases::*;

const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Provides the cluster information for a join. Implemented by the master.
pub trait ClusterInfoSource: Send + Sync {
    /// Returns the current information for a machine that wants to join under `name`.
    fn facts(&self, role: TokenRole, name: &str) -> JoinClusterInfo;
}

/// Implements `Bootstrap.Join`.
pub struct BootstrapService {
    tokens: Tokens,
    names: Names,
    admitter: Admitter,
    cluster_info: Arc<dyn ClusterInfoSource>,
    limiter: FailureLimiter,
}

impl BootstrapService {
    pub fn new(tokens: Tokens, names: Names, admitter: Admitter, cluster_info: Arc<dyn ClusterInfoSource>) -> Self {
        Self { tokens, names, admitter, cluster_info, limiter: FailureLimiter::default() }
    }

    async fn admit(&self, from: IpAddr, join_request: &JoinRequest) -> Result<JoinResponse, Status> {
        if !self.limiter.allows(from, Instant::now()) {
            return Err(Status::resource_exhausted(
                "too many failed attempts to join from this address: wait a minute",
            ));
        }
        let role = requested_role(join_request)?;
        let checked = self
            .tokens
            .check(&join_request.token_id, &join_request.token_secret, role, Instant::now() + STORE_TIMEOUT)
            .await;
        if let Err(TokensError::Refused(error)) = &checked {
            self.limiter.record_failure(from, Instant::now());
            tracing::warn!(%from, name = join_request.name, refusal = %error, "rejected join request");
        }
        checked.map_err(token_status)?;
        let response = self.sign(role, join_request, self.cluster_info.facts(role, &join_request.name))?;
        let deadline = Instant::now() + STORE_TIMEOUT;
        let key = issued_key(&response)?;
        let claimed = self.names.claim(role.to_wire(), &join_request.name, &key, Timestamp::now(), deadline).await;
        claimed.map_err(names_status)?;
        tracing::info!(%from, name = join_request.name, ?role, "joined");
        Ok(response)
    }

    async fn renew(&self, presented: &ClientCertificate, join_request: &JoinRequest) -> Result<JoinResponse, Status> {
        let is_own_name = presented.user.node_name().is_some_and(|name| name == join_request.name);
        if !is_own_name || requested_role(join_request)? != TokenRole::Agent {
            return Err(Status::permission_denied("without a token, a node can only renew its own certificate"));
        }
        let cluster_info = self.cluster_info.facts(TokenRole::Agent, &join_request.name);
        let response = self
            .admitter
            .renew(join_request, &cluster_info, Timestamp::now(), presented.not_after)
            .map_err(admit_status)?;
        let renewed = self
            .names
            .renew(&join_request.name, &presented.key, &issued_key(&response)?, Instant::now() + STORE_TIMEOUT)
            .await;
        renewed.map_err(names_status)?;
        Ok(response)
    }

    fn sign(
        &self,
        role: TokenRole,
        join_request: &JoinRequest,
        cluster_info: JoinClusterInfo,
    ) -> Result<JoinResponse, Status> {
        self.admitter.admit(role, join_request, &cluster_info, Timestamp::now()).map_err(admit_status)
    }
}

#[tonic::async_trait]
impl Bootstrap for BootstrapService {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let certificate = request.extensions().get::<Arc<ClientCertificate>>().cloned();
        let is_authenticated = request.extensions().get::<Arc<User>>().is_some();
        let from = *request
            .extensions()
            .get::<RemoteAddress>()
            .ok_or_else(|| Status::internal("the request has no remote address"))?;
        let join_request = request.into_inner();
        match certificate {
            Some(certificate) if is_authenticated && join_request.token_id.is_empty() => {
                self.renew(&certificate, &join_request).await
            }
            _ => self.admit(from.ip(), &join_request).await,
        }
        .map(Response::new)
    }
}

fn requested_role(join_request: &JoinRequest) -> Result<TokenRole, Status> {
    TokenRole::from_wire(join_request.role()).ok_or_else(|| Status::invalid_argument("role must be server or agent"))
}

/// Returns the key of the issued client certificate.
fn issued_key(response: &JoinResponse) -> Result<BoundKey, Status> {
    let internal = |error: &dyn std::error::Error| Status::internal(error.to_string());
    let chain = xebec_proto::tls::certificates(response.client_certificate.as_bytes()).map_err(|e| internal(&e))?;
    let leaf = chain.first().ok_or_else(|| Status::internal("no certificate was signed"))?;
    Ok(BoundKey::from(&ClientCertificate::read(leaf).map_err(|error| internal(&error))?))
}

fn names_status(error: NamesError) -> Status {
    match error {
        NamesError::Taken { .. } => Status::already_exists(error.to_string()),
        NamesError::NotBound => Status::permission_denied(error.to_string()),
        NamesError::Store(source) => xebec_apiserver::backend::store_status(source),
    }
}

fn token_status(error: TokensError) -> Status {
    match error {
        TokensError::Refused(refusal) => Status::unauthenticated(refusal.to_string()),
        TokensError::TooMany => Status::resource_exhausted(error.to_string()),
        TokensError::Store { source, .. } => xebec_apiserver::backend::store_status(source),
        TokensError::Record { .. } => Status::internal(error.to_string()),
    }
}

fn admit_status(error: AdmitError) -> Status {
    let message = error.to_string();
    match error {
        AdmitError::Name { .. } | AdmitError::Addresses | AdmitError::Request { .. } => {
            Status::invalid_argument(message)
        }
        AdmitError::Pki(crate::pki::PkiError::Name { .. }) => Status::invalid_argument(message),
        AdmitError::Taken { .. } => Status::already_exists(message),
        AdmitError::Pki(_) => Status::internal(message),
    }
}
