//! Authenticates a request by client certificate or else by bearer token, then applies impersonation.
//!
//! Credentials are checked per request, not per connection, so revoking a credential or deleting an account or node
//! takes effect on the next request. If a correctly signed credential refers to something that is missing, the master
//! first makes sure that it is not just lagging behind the others.

use std::sync::Arc;
use std::time::Duration;

use http::{Extensions, HeaderMap};
use tokio::time::Instant;
use xebec_model::Status;

use super::User;
use super::bearer::{self, BearerTokenError, BearerTokens, PersonToken};
use super::certificate::ClientCertificate;
use super::credentials::{self, CertificateStatus};
use super::impersonation::ImpersonatedUser;
use crate::authz::{Attributes, Authorizer, Decision};
use crate::backend::Backend;
use crate::cache::Cache;
use crate::environment::Environment;
use crate::request::RequestInfo;

/// How long a master that may be lagging tries to catch up before it rejects a request.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether the CA with this subject name (DER) is trusted.
pub type TrustCheck = Arc<dyn Fn(&[u8]) -> bool + Send + Sync>;

/// Authenticates requests.
pub struct Authenticator {
    /// Holds the records that bind node names to keys.
    pub store: Arc<dyn Backend>,
    /// Holds ServiceAccounts and Secrets.
    pub cache: Arc<Cache>,
    pub tokens: Arc<BearerTokens>,
    /// Whether a CA is still trusted.
    pub trusts: TrustCheck,
    /// Authorizes impersonation.
    pub authorizer: Arc<dyn Authorizer>,
    /// Provides the current time.
    pub environment: Arc<dyn Environment>,
}

/// The authenticated caller of a request that impersonates another user.
#[derive(Clone, Debug)]
pub struct Impersonator(pub Arc<User>);

impl Authenticator {
    /// Authenticates the request and inserts the user (`Arc<User>`) and any [`Impersonator`] into its extensions.
    /// Without credentials, nothing is inserted. Invalid credentials are an error.
    pub async fn authenticate(&self, extensions: &mut Extensions, headers: &HeaderMap) -> Result<(), Status> {
        let certificate = extensions.get::<Arc<ClientCertificate>>().cloned();
        let caller = match (certificate, bearer::token_from_headers(headers)) {
            (Some(certificate), _) => Some(self.authenticate_certificate(&certificate).await?),
            (None, Some(token)) => Some(self.authenticate_token(&token, extensions).await?),
            (None, None) => None,
        };
        let Some(caller) = caller else { return Ok(()) };
        // Insert the caller first, so that it is known even if impersonation is denied below.
        extensions.insert(caller.clone());
        if let Some(requested) = ImpersonatedUser::read(headers)? {
            let user = requested.authorize(&caller, self.authorizer.as_ref())?;
            extensions.insert(Arc::new(user));
            extensions.insert(Impersonator(caller));
        }
        Ok(())
    }

    /// Returns the anonymous user if it is authorized for the request, which requires a role bound to
    /// `system:unauthenticated`.
    pub fn anonymous(&self, info: &RequestInfo, headers: &HeaderMap) -> Option<Arc<User>> {
        if !self.tokens.oidc.allows_anonymous(&info.path) {
            return None;
        }
        let user = User::anonymous();
        let acts_as_itself = matches!(ImpersonatedUser::read(headers), Ok(None));
        let is_allowed = acts_as_itself && self.authorizer.authorize(&Attributes::of(&user, info)) == Decision::Allow;
        is_allowed.then(|| Arc::new(user))
    }

    async fn authenticate_certificate(&self, certificate: &ClientCertificate) -> Result<Arc<User>, Status> {
        let reject = |reason: &str| {
            tracing::warn!(user = certificate.user.name, why = reason, "rejected client certificate");
            Err(Status::unauthorized())
        };
        if self.environment.now() >= certificate.not_after {
            return reject("certificate has expired");
        }
        if !(self.trusts)(&certificate.signer) {
            return reject("issuing CA was replaced");
        }
        let mut status = credentials::certificate_status(&self.store.state(), certificate);
        if status == CertificateStatus::Unknown {
            self.catch_up().await?;
            status = credentials::certificate_status(&self.store.state(), certificate);
        }
        match status {
            CertificateStatus::Good => Ok(certificate.user.clone()),
            CertificateStatus::Unknown => reject("node was deleted, or rejoined with a different key"),
        }
    }

    async fn authenticate_token(&self, token: &str, extensions: &mut Extensions) -> Result<Arc<User>, Status> {
        match self.tokens.authenticate_person(token, self.environment.now()).await? {
            PersonToken::Accepted(user, access) => {
                if let Some(access) = access {
                    extensions.insert(access);
                }
                return Ok(Arc::new(user));
            }
            PersonToken::Rejected(reason) => {
                tracing::debug!(refusal = reason, "rejected bearer token");
                return Err(Status::unauthorized());
            }
            PersonToken::Other => {}
        }
        let verify = || self.tokens.authenticate(token, &[], self.environment.now());
        let found = match verify() {
            Err(error) if error.may_be_stale() => {
                self.catch_up().await?;
                verify()
            }
            other => other,
        };
        found.map(|verify| Arc::new(verify.user)).map_err(|error: BearerTokenError| {
            tracing::debug!(refusal = %error, "rejected bearer token");
            Status::unauthorized()
        })
    }

    /// Waits until this master has applied every write that any master has acknowledged.
    async fn catch_up(&self) -> Result<(), Status> {
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        let unavailable =
            || Status::service_unavailable("this master cannot verify the credential; try another master");
        let revision = self.store.read_barrier(deadline).await.map_err(|_| unavailable())?;
        if self.cache.wait_revision(revision, deadline).await { Ok(()) } else { Err(unavailable()) }
    }
}
