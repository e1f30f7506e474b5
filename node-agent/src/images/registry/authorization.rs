//! Registry authentication: credentials, and the tokens obtained with them.
//!
//! The pod's credentials and the node's are tracked separately. An image pulled with a pod's credentials is only
//! available to pods that have them; one pulled with the node's is available to every pod on the node.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{RequestBuilder, Url};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use xebec_node_plan::images::ImageAccess;
use xebec_node_plan::images::registry::challenge::Challenge;
use xebec_node_plan::images::registry::endpoint::Endpoint;
use xebec_node_plan::images::registry::keyring::{Credential, Keyring};
use xebec_node_plan::images::registry::origin::ServerOrigin;
use xebec_proto::token::hex;

use super::connection::origin;
use super::error::PullError;
use super::server::{RegistryServer, content_error};

/// Maximum size of a token response in bytes.
const MAX_TOKEN_RESPONSE_SIZE: u64 = 256 << 10;
/// The error for a registry whose token realm is unusable.
const INVALID_REALM: &str = "the registry's token realm is not a valid URL";

/// The credentials available to a pull.
#[derive(Clone, Debug, Default)]
pub(super) struct PullCredentials {
    pub(super) pod: Keyring,
    pub(super) node: Keyring,
}

/// A credential to try, and who may use an image that is pulled with it.
#[derive(Clone, Debug)]
pub(super) struct CredentialCandidate {
    credential: Option<Credential>,
    access: ImageAccess,
}

/// The `Authorization` header for requests.
#[derive(Clone)]
pub(super) struct Authorization {
    pub(super) header: Option<HeaderValue>,
    /// The only server that the header is sent to.
    pub(super) to: ServerOrigin,
    pub(super) access: ImageAccess,
}

#[derive(Deserialize)]
struct TokenResponse {
    #[serde(default)]
    token: String,
    #[serde(default)]
    access_token: String,
}

/// Returns the identifiers by which a credential is recognized later: a fingerprint that does not reveal it, and the
/// UID of its Secret, whose content may change.
pub(crate) fn credential_ids(credential: &Credential) -> BTreeSet<String> {
    let parts = [&credential.user, &credential.password, &credential.identity_token, &credential.registry_token];
    let hash = parts.iter().fold(Sha256::new(), |hash, part| hash.chain_update(part.as_bytes()).chain_update([0_u8]));
    let secret_uid = Some(credential.secret_uid.clone()).filter(|uid| !uid.is_empty());
    secret_uid.into_iter().chain([hex(&hash.finalize()[..16])]).collect()
}

impl PullCredentials {
    /// Returns the credentials to try on a server, in order: the pod's, the node's, anonymous.
    pub(super) fn candidates(&self, endpoint: &Endpoint, repository: &str) -> Vec<CredentialCandidate> {
        let authority = endpoint.origin.authority();
        let pod = self.pod.find(&authority, repository).into_iter().map(|credential| {
            let access = ImageAccess::Holders(credential_ids(&credential));
            CredentialCandidate { credential: Some(credential), access }
        });
        let node = endpoint.credential.clone().into_iter().chain(self.node.find(&authority, repository)).map(Some);
        let node =
            node.chain([None]).map(|credential| CredentialCandidate { credential, access: ImageAccess::Everyone });
        pod.chain(node).collect()
    }
}

impl CredentialCandidate {
    pub(super) fn is_anonymous(&self) -> bool {
        self.credential.is_none()
    }
}

impl RegistryServer {
    /// Answers an authentication challenge from this server, or from one that it redirected to.
    pub(super) async fn authenticate(
        &self,
        to: &ServerOrigin,
        challenge: &Challenge,
        candidate: &CredentialCandidate,
    ) -> Result<Authorization, PullError> {
        let credential = candidate.credential.as_ref();
        let direct = credential.map(|credential| credential.registry_token.as_str()).filter(|token| !token.is_empty());
        let header = match (direct, challenge) {
            (Some(token), _) => sensitive_header(&format!("Bearer {token}")),
            (None, Challenge::Basic) => credential.and_then(basic),
            (None, Challenge::Bearer { realm, service, scope }) => {
                let default_scope = format!("repository:{}:pull", self.repository);
                let mut query = vec![("scope", scope.as_deref().unwrap_or(&default_scope))];
                query.extend(service.as_deref().map(|service| ("service", service)));
                sensitive_header(&format!("Bearer {}", self.token(realm, &query, candidate).await?))
            }
        };
        Ok(Authorization { header, to: to.clone(), access: candidate.access.clone() })
    }

    /// Requests a token. The token service only receives the credential for the registry, as the registry itself would:
    /// a token obtained with another credential would be handed to the registry.
    async fn token(
        &self,
        realm: &str,
        query: &[(&str, &str)],
        candidate: &CredentialCandidate,
    ) -> Result<String, PullError> {
        let url = Url::parse(realm).map_err(|_| content_error(realm, INVALID_REALM))?;
        let origin = origin(&url).ok_or_else(|| content_error(realm, INVALID_REALM))?;
        let allowed = self.endpoint.origin.check_referral(&origin);
        allowed.map_err(|reason| PullError::Refused { url: origin.to_string(), reason })?;
        let request = self.token_request(&url, query, candidate.credential.as_ref());
        let response = self.check_status(self.with_idle_timeout(&url, request.send()).await?).await?;
        let token: Option<TokenResponse> =
            serde_json::from_slice(&self.body(response, MAX_TOKEN_RESPONSE_SIZE).await?).ok();
        let token = token.map(|token| if token.token.is_empty() { token.access_token } else { token.token });
        token.filter(|token| !token.is_empty()).ok_or_else(|| content_error(realm, "the response contains no token"))
    }

    /// Builds an OAuth refresh token exchange if there is an identity token, otherwise a GET with basic authentication.
    fn token_request(&self, url: &Url, query: &[(&str, &str)], credential: Option<&Credential>) -> RequestBuilder {
        let mut url_with_query = url.clone();
        url_with_query.query_pairs_mut().extend_pairs(query);
        let Some(identity) = credential.filter(|credential| !credential.identity_token.is_empty()) else {
            let request = self.client.get(url_with_query);
            return match credential.and_then(basic) {
                Some(header) => request.header(reqwest::header::AUTHORIZATION, header),
                None => request,
            };
        };
        let token = identity.identity_token.as_str();
        url_with_query.set_query(None);
        let refresh_params = [("grant_type", "refresh_token"), ("client_id", "xebec"), ("refresh_token", token)];
        url_with_query.query_pairs_mut().extend_pairs(query).extend_pairs(refresh_params);
        let form = url_with_query.query().unwrap_or_default().to_owned();
        self.client.post(url.clone()).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form)
    }
}

fn basic(credential: &Credential) -> Option<HeaderValue> {
    sensitive_header(&format!("Basic {}", STANDARD.encode(format!("{}:{}", credential.user, credential.password))))
}

/// Returns a header value that is marked as sensitive, so that it is not logged.
fn sensitive_header(text: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(text).ok()?;
    header.set_sensitive(true);
    Some(header)
}
