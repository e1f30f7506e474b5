//! The HTTP client for the ACME server, with the same TLS setup as the masters' other clients.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::response::Parts;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::redirect::Policy;
use reqwest::{Body, Client, Url};
use serde_json::Value;
use xebec_apiserver::outbound::tls::Trust;
use xebec_apiserver::outbound::web::{client, is_loopback};

use super::error::{AcmeError, RetryAfter};
use super::settings::AcmeSettings;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The response size limit; a certificate chain takes only a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// The cap on `Retry-After`; no rate limit lasts longer.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(7 * 24 * 3600);

/// Replaces the ACME library's own HTTP client.
pub(super) struct AcmeHttpClient(Client);

impl AcmeHttpClient {
    /// Plain HTTP is allowed only for a CA on this machine.
    pub(super) fn new(settings: &AcmeSettings) -> Result<AcmeHttpClient, AcmeError> {
        let url = Url::parse(&settings.directory).ok();
        let url = url.filter(|url| url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url)));
        let url = url.ok_or_else(|| AcmeError::Directory(settings.directory.clone()))?;
        let trust = settings.ca_bundle.as_ref().map_or(Trust::System, |pem| Trust::Bundle(pem.clone().into_bytes()));
        let builder = client(&trust, is_loopback(&url)).map_err(AcmeError::Tls)?;
        let builder = builder.redirect(Policy::none()).connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT);
        builder.build().map(AcmeHttpClient).map_err(|error| AcmeError::Tls(error.into()))
    }

    /// Fetches a JSON document that needs no account; `None` on any failure.
    pub(super) async fn get_json(&self, url: &str) -> Option<Value> {
        let fetched = async { execute(&self.0, self.0.get(url).build().map_err(to_acme_error)?).await }.await;
        let (parts, body) = fetched.inspect_err(|error| tracing::debug!(url, %error, "ACME request failed")).ok()?;
        serde_json::from_slice(&body).ok().filter(|_| parts.status.is_success())
    }
}

impl HttpClient for AcmeHttpClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        Box::pin(send(self.0.clone(), request))
    }
}

async fn send(client: Client, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Error> {
    let (parts, body) = request.into_parts();
    let Ok(body) = body.collect().await;
    let request = reqwest::Request::try_from(Request::from_parts(parts, body.to_bytes())).map_err(to_acme_error)?;
    let (parts, body) = execute(&client, request).await?;
    if let Some(wait) = retry_after(&parts, Timestamp::now()) {
        let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
        let detail = format!("{:.500}", problem["detail"].as_str().unwrap_or("the ACME server is busy"));
        return Err(Error::Other(Box::new(RetryAfter { wait, detail })));
    }
    Ok(BytesResponse { parts, body: Box::new(body) })
}

async fn execute(client: &Client, request: reqwest::Request) -> Result<(Parts, Bytes), Error> {
    let response: Response<Body> = client.execute(request).await.map_err(to_acme_error)?.into();
    let (parts, body) = response.into_parts();
    Ok((parts, Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(Error::Other)?.to_bytes()))
}

/// Parses the `Retry-After` header of a 429 or 503 response, given in seconds or as a date.
pub(super) fn retry_after(response: &Parts, now: Timestamp) -> Option<Duration> {
    let is_throttled = [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&response.status);
    let value = response.headers.get(RETRY_AFTER).filter(|_| is_throttled)?.to_str().ok()?.trim();
    let until_date = || DateTimeParser::new().parse_timestamp(value).ok()?.duration_since(now).try_into().ok();
    let wait = value.parse().ok().map(Duration::from_secs).or_else(until_date)?;
    Some(wait.min(MAX_RETRY_AFTER))
}

fn to_acme_error(error: reqwest::Error) -> Error {
    Error::Other(error.into())
}
