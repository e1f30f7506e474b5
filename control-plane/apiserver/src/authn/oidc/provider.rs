//! HTTPS requests to a provider, and its discovery document.

use std::error::Error;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Request, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::outbound::tls::Trust;
use crate::outbound::web;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// A failure to get something from an OpenID Connect provider.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProviderError {
    /// Trying again may help.
    #[error("the request to {url} failed: {reason}")]
    Request { url: String, reason: String },
    #[error("the provider refused: {0}")]
    Refused(String),
    /// The settings or the provider's response are unusable.
    #[error("{0}")]
    Invalid(String),
}

impl ProviderError {
    pub(super) fn request(url: impl ToString, error: &(dyn Error + 'static)) -> Self {
        let root_cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
        Self::Request { url: url.to_string(), reason: root_cause.to_string() }
    }
}

#[derive(Clone)]
pub(super) struct Provider {
    pub(super) issuer: String,
    discovery_url: Url,
    /// In PEM. Empty for the system's CAs.
    pub(super) ca: String,
    client: Client,
}

#[derive(Deserialize)]
pub(super) struct Discovery {
    issuer: String,
    pub(super) jwks_uri: Url,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) device_authorization_endpoint: Option<String>,
    pub(super) revocation_endpoint: Option<String>,
    pub(super) scopes_supported: Option<Vec<String>>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Provider {
    pub(super) fn new(issuer: &str, discovery_url: Option<Url>, ca: &str) -> Result<Self, ProviderError> {
        let well_known = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let well_known = plain_https_url(&well_known)
            .map_err(|problem| ProviderError::Invalid(format!("the issuer's URL {problem}")))?;
        let discovery_url = discovery_url.unwrap_or(well_known);
        let trust = if ca.is_empty() { Trust::System } else { Trust::Bundle(ca.into()) };
        let client = web::client(&trust, web::is_loopback(&discovery_url)).and_then(|builder| {
            Ok(builder.https_only(true).redirect(Policy::limited(5)).timeout(REQUEST_TIMEOUT).build()?)
        });
        let client = client.map_err(|error| ProviderError::Invalid(format!("expected the CA in PEM: {error}")))?;
        Ok(Self { issuer: issuer.to_owned(), discovery_url, ca: ca.to_owned(), client })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.issuer == other.issuer && self.discovery_url == other.discovery_url && self.ca == other.ca
    }

    pub(super) async fn discover(&self) -> Result<Discovery, ProviderError> {
        let discovery: Discovery = self.get(&self.discovery_url).await?;
        if discovery.issuer != self.issuer {
            return Err(ProviderError::Invalid(format!(
                "the issuer's URL must be exactly {:?}, as the provider names itself, not {:?}",
                discovery.issuer, self.issuer
            )));
        }
        Ok(discovery)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, url: &Url) -> Result<T, ProviderError> {
        let response = self.send(Request::new(Method::GET, url.clone())).await?;
        if !response.status().is_success() {
            return Err(ProviderError::Request { url: url.to_string(), reason: response.status().to_string() });
        }
        serde_json::from_slice(response.body()).map_err(|error| ProviderError::request(url, &error))
    }

    /// A response that reports an outage or overload is an error.
    pub(super) async fn send(&self, request: Request) -> Result<http::Response<Vec<u8>>, ProviderError> {
        let url = request.url().to_string();
        let response = self.client.execute(request).await.map_err(|error| ProviderError::request(&url, &error))?;
        let (parts, body) = http::Response::from(response).into_parts();
        if parts.status.is_server_error() || parts.status == http::StatusCode::TOO_MANY_REQUESTS {
            return Err(ProviderError::Request { url, reason: parts.status.to_string() });
        }
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body = body.map_err(|error| ProviderError::request(&url, &*error))?;
        Ok(http::Response::from_parts(parts, body.to_bytes().into()))
    }
}

/// The file of a self-signed certificate may hold its key too, which must not be published.
pub(super) fn only_certificates(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    let contents = pem.split(BEGIN).skip(1).filter_map(|rest| rest.split('-').next());
    contents.map(|content| format!("{BEGIN}{content}-----END CERTIFICATE-----\n")).collect()
}

pub(super) fn plain_https_url(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text).ok().filter(|_| text.starts_with("https://"));
    let url = url.ok_or("must be a URL that starts with https://")?;
    let has_user = !url.username().is_empty() || url.password().is_some();
    if has_user || text.contains(['?', '#']) || text.contains(char::is_whitespace) {
        return Err("must not contain a user, a query, a fragment or spaces");
    }
    Ok(url)
}
