//! Sends requests for one repository to one registry server, and follows its redirects.
//!
//! A request uses the authorization that last succeeded, initially none. If the server requires authentication, each of
//! its credentials is tried, and finally anonymous access, so that public images can be pulled even with a wrong
//! credential. A redirect target may require authentication too; it only gets an anonymous token, never a credential.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::header::{
    ACCEPT, AUTHORIZATION, HeaderMap, HeaderName, HeaderValue, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE,
};
use reqwest::{Client, Method, RequestBuilder, Response, Url};
use serde::Deserialize;
use xebec_node_plan::images::ImageAccess;
use xebec_node_plan::images::registry::challenge::challenge;
use xebec_node_plan::images::registry::endpoint::Endpoint;
use xebec_node_plan::images::registry::origin::ReferralError;
use xebec_proto::causes::chain;

use super::PullRetryPolicy;
use super::authorization::{Authorization, CredentialCandidate, PullCredentials};
use super::connection::{client, origin};
use super::error::PullError;

/// Registries need one or two.
const MAX_REDIRECTS: usize = 5;
/// The timeout for a whole document, as a multiple of the idle timeout.
const BODY_TIMEOUT_FACTOR: u32 = 10;
/// Limits on an error response: the bytes that are read, and the characters that are passed on.
const MAX_ERROR_BODY_SIZE: u64 = 64 << 10;
const MAX_ERROR_MESSAGE_CHARS: usize = 200;

/// A request to a registry.
#[derive(Clone, Debug)]
pub(super) struct RegistryRequest {
    method: Method,
    /// Relative to the repository: `manifests/latest`.
    path: String,
    headers: HeaderMap,
}

impl RegistryRequest {
    pub(super) fn new(method: Method, path: String) -> RegistryRequest {
        RegistryRequest { method, path, headers: HeaderMap::new() }
    }

    /// Sets the `Accept` header.
    pub(super) fn accepting(mut self, types: &'static str) -> RegistryRequest {
        self.headers.insert(ACCEPT, HeaderValue::from_static(types));
        self
    }

    /// Requests the content from `offset` on.
    pub(super) fn starting_at(mut self, offset: u64) -> RegistryRequest {
        if offset > 0 {
            let range = HeaderValue::try_from(format!("bytes={offset}-")).expect("the range is a valid header value");
            self.headers.insert(reqwest::header::RANGE, range);
        }
        self
    }
}

/// A registry endpoint or a peer, with its authorization and health.
pub(super) struct RegistryServer {
    pub(super) endpoint: Endpoint,
    pub(super) repository: String,
    pub(super) client: Client,
    pub(super) retry_policy: PullRetryPolicy,
    candidates: Vec<CredentialCandidate>,
    headers: HeaderMap,
    authorization: Mutex<Authorization>,
    /// Whether its last failure was transient, such as a timeout; other servers are then tried first.
    unavailable: AtomicBool,
}

/// The body of a registry's error response.
#[derive(Deserialize)]
struct ErrorResponse {
    errors: Vec<ErrorEntry>,
}

#[derive(Deserialize)]
struct ErrorEntry {
    #[serde(default)]
    message: String,
}

impl RegistryServer {
    pub(super) fn new(
        endpoint: Endpoint,
        repository: &str,
        credentials: &PullCredentials,
        retry_policy: PullRetryPolicy,
    ) -> Result<RegistryServer, PullError> {
        if endpoint.origin.is_reserved() && !endpoint.is_configured {
            return Err(PullError::Refused { url: endpoint.origin.to_string(), reason: ReferralError::Local });
        }
        let client = client(&endpoint)?;
        RegistryServer::with_client(client, endpoint, repository, credentials, retry_policy)
    }

    /// Creates a server that uses the given HTTP client.
    pub(super) fn with_client(
        client: Client,
        endpoint: Endpoint,
        repository: &str,
        credentials: &PullCredentials,
        retry_policy: PullRetryPolicy,
    ) -> Result<RegistryServer, PullError> {
        let repository = endpoint.repository(repository);
        let authorization = Authorization { header: None, to: endpoint.origin.clone(), access: ImageAccess::Everyone };
        Ok(RegistryServer {
            client,
            candidates: credentials.candidates(&endpoint, &repository),
            headers: headers(&endpoint)?,
            endpoint,
            repository,
            retry_policy,
            authorization: Mutex::new(authorization),
            unavailable: AtomicBool::new(false),
        })
    }

    /// Returns who may use the content of the latest responses.
    pub(super) fn access(&self) -> ImageAccess {
        self.authorization().access
    }

    fn authorization(&self) -> Authorization {
        self.authorization.lock().expect("the authorization lock is not poisoned").clone()
    }

    pub(super) fn is_unavailable(&self) -> bool {
        self.unavailable.load(Ordering::Relaxed)
    }

    /// Records a failed request.
    pub(super) fn record_failure(&self, error: &PullError) {
        let server = self.endpoint.origin.to_string();
        tracing::debug!(server, error = chain(error), "registry request failed");
        self.unavailable.store(error.is_transient(), Ordering::Relaxed);
    }

    /// Returns the delay before a retry. Honors `Retry-After` up to the idle timeout.
    pub(super) fn backoff(&self, error: &PullError, failures: u32) -> Duration {
        let delay = self.retry_policy.backoff(failures);
        match error {
            PullError::Status { retry_after: Some(retry_after), .. } => {
                delay.max((*retry_after).min(self.retry_policy.silence))
            }
            _ => delay,
        }
    }

    /// Sends a request, authenticating if necessary. An unsuccessful status is returned as an error.
    pub(super) async fn execute(&self, registry_request: &RegistryRequest) -> Result<Response, PullError> {
        let response = self.send(registry_request, &self.authorization()).await?;
        let headers = response.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|header| header.to_str().ok());
        let Some(auth_challenge) = challenge(headers).filter(|_| response.status() == 401) else {
            return self.check_status(response).await;
        };
        let own_origin = &self.endpoint.origin;
        let challenger = origin(response.url()).unwrap_or_else(|| own_origin.clone());
        drop(response);
        let mut first_error = None;
        for candidate in
            self.candidates.iter().filter(|candidate| challenger == *own_origin || candidate.is_anonymous())
        {
            let result = match self.authenticate(&challenger, &auth_challenge, candidate).await {
                Ok(authorization) => self.try_with(registry_request, authorization).await,
                Err(error) => Err(error),
            };
            match result {
                Ok(response) => return Ok(response),
                // The first credential's error is the most informative.
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.expect("there is a candidate without credentials"))
    }

    async fn try_with(
        &self,
        registry_request: &RegistryRequest,
        authorization: Authorization,
    ) -> Result<Response, PullError> {
        let response = self.check_status(self.send(registry_request, &authorization).await?).await?;
        *self.authorization.lock().expect("the authorization lock is not poisoned") = authorization;
        Ok(response)
    }

    /// Sends a request and follows redirects.
    async fn send(
        &self,
        registry_request: &RegistryRequest,
        authorization: &Authorization,
    ) -> Result<Response, PullError> {
        let url = self.endpoint.url(&self.repository, &registry_request.path);
        let mut url = Url::parse(&url).map_err(|_| content_error(&url, "invalid URL"))?;
        for _ in 0..=MAX_REDIRECTS {
            let request = self.request(registry_request, &url, authorization);
            let response = self.with_idle_timeout(&url, request.send()).await?;
            let Some(next) = redirect_target(&response) else { return Ok(response) };
            let to = origin(&next).ok_or_else(|| content_error(&redacted(&next), "invalid redirect URL"))?;
            let allowed = self.endpoint.origin.check_referral(&to);
            allowed.map_err(|reason| PullError::Refused { url: redacted(&next), reason })?;
            url = next;
        }
        Err(content_error(&redacted(&url), "too many redirects"))
    }

    /// Builds the HTTP request. Secret headers go only to the server that they are for, and do not follow redirects.
    fn request(&self, registry_request: &RegistryRequest, url: &Url, authorization: &Authorization) -> RequestBuilder {
        let (mut headers, to) = (registry_request.headers.clone(), origin(url));
        if to.as_ref() == Some(&self.endpoint.origin) {
            headers.extend(self.headers.clone());
        }
        if to.as_ref() == Some(&authorization.to) {
            headers.extend(authorization.header.clone().map(|value| (AUTHORIZATION, value)));
        }
        self.client.request(registry_request.method.clone(), url.clone()).headers(headers)
    }

    /// Awaits a network operation for at most the idle timeout.
    pub(super) async fn with_idle_timeout<T>(
        &self,
        url: &Url,
        response: impl Future<Output = Result<T, reqwest::Error>>,
    ) -> Result<T, PullError> {
        let after = self.retry_policy.silence;
        match tokio::time::timeout(after, response).await {
            Err(_) => Err(PullError::Silent { url: redacted(url), after }),
            Ok(response) => {
                response.map_err(|source| PullError::Unreachable { url: redacted(url), source: source.without_url() })
            }
        }
    }

    /// Returns a successful response, and converts any other into an error.
    pub(super) async fn check_status(&self, response: Response) -> Result<Response, PullError> {
        if response.status().is_success() {
            return Ok(response);
        }
        let (url, status) = (redacted(response.url()), response.status().as_u16());
        let seconds = response.headers().get(RETRY_AFTER).and_then(|header| header.to_str().ok()?.parse().ok());
        let retry_after = seconds.map(Duration::from_secs);
        let detail = self.error_detail(response).await;
        Err(match status {
            404 => PullError::NotFound(url),
            401 | 403 => PullError::Denied { url, said: detail },
            _ => PullError::Status { url, status, said: detail, retry_after },
        })
    }

    async fn error_detail(&self, response: Response) -> String {
        let bytes = self.body(response, MAX_ERROR_BODY_SIZE).await.unwrap_or_default();
        let error_response = serde_json::from_slice::<ErrorResponse>(&bytes).ok();
        let first = error_response.and_then(|error_response| error_response.errors.into_iter().next());
        let message = first.map(|reason| reason.message).filter(|message| !message.is_empty());
        message
            .map(|message| format!(": {}", message.chars().take(MAX_ERROR_MESSAGE_CHARS).collect::<String>()))
            .unwrap_or_default()
    }

    /// Reads the whole body, up to `limit` bytes.
    pub(super) async fn body(&self, response: Response, limit: u64) -> Result<Vec<u8>, PullError> {
        let url = redacted(response.url());
        let after = self.retry_policy.silence.saturating_mul(BODY_TIMEOUT_FACTOR);
        let read = tokio::time::timeout(after, self.read(response, limit)).await;
        read.unwrap_or_else(|_| Err(PullError::Silent { url, after }))
    }

    async fn read(&self, mut response: Response, limit: u64) -> Result<Vec<u8>, PullError> {
        let (url, mut bytes) = (response.url().clone(), Vec::new());
        while let Some(chunk) = self.with_idle_timeout(&url, response.chunk()).await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() as u64 > limit {
                return Err(content_error(&redacted(&url), &format!("the response is longer than {limit} bytes")));
            }
        }
        Ok(bytes)
    }
}

/// Returns an error for invalid content from a server.
pub(super) fn content_error(url: &str, problem: &str) -> PullError {
    PullError::Content { url: url.to_owned(), problem: problem.to_owned() }
}

/// Formats a URL for display, without its query and user info, which may contain secrets.
pub(super) fn redacted(url: &Url) -> String {
    let mut url = url.clone();
    url.set_query(None);
    // These calls fail for URLs that cannot have user info.
    url.set_username("").ok();
    url.set_password(None).ok();
    url.to_string()
}

fn redirect_target(response: &Response) -> Option<Url> {
    let location = response
        .headers()
        .get(LOCATION)
        .filter(|_| matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308))?;
    response.url().join(location.to_str().ok()?).ok()
}

/// Returns the extra headers that the node's administrator has configured.
fn headers(endpoint: &Endpoint) -> Result<HeaderMap, PullError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &endpoint.headers {
        let invalid =
            || content_error(&endpoint.origin.to_string(), &format!("invalid HTTP header {name} in hosts.toml"));
        let value = HeaderValue::try_from(value).map_err(|_| invalid())?;
        headers.append(HeaderName::try_from(name).map_err(|_| invalid())?, value);
    }
    Ok(headers)
}
