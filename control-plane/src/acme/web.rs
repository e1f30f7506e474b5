//! Requests to the authority, with TLS as masters speak it everywhere.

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

use super::error::{AcmeError, RetryAfter};
use super::settings::Settings;
use crate::outbound::tls::Trust;
use crate::outbound::web::{client, is_here};

const CONNECT: Duration = Duration::from_secs(10);
/// For one answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// A chain of certificates takes a few kilobytes.
const LARGEST: usize = 1024 * 1024;

/// No rate limit lasts longer.
const LONGEST_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Our own client in place of the library's.
pub(super) struct Web(Client);

impl Web {
    /// Only on this machine an authority may do without TLS.
    pub(super) fn new(settings: &Settings) -> Result<Web, AcmeError> {
        let url = Url::parse(&settings.directory).ok();
        let url = url.filter(|url| url.scheme() == "https" || (url.scheme() == "http" && is_here(url)));
        let url = url.ok_or_else(|| AcmeError::Directory(settings.directory.clone()))?;
        let trust = settings.signer.as_ref().map_or(Trust::System, |pem| Trust::Bundle(pem.clone().into_bytes()));
        let builder = client(&trust, is_here(&url)).map_err(AcmeError::Tls)?;
        let builder = builder.redirect(Policy::none()).connect_timeout(CONNECT).timeout(PATIENCE);
        builder.build().map(Web).map_err(|error| AcmeError::Tls(error.into()))
    }

    /// A document that needs no account; `None` if there is none.
    pub(super) async fn get_json(&self, url: &str) -> Option<Value> {
        let fetched = async { execute(&self.0, self.0.get(url).build().map_err(other)?).await }.await;
        let (parts, body) = fetched.inspect_err(|error| tracing::debug!(url, %error, "ACME request failed")).ok()?;
        serde_json::from_slice(&body).ok().filter(|_| parts.status.is_success())
    }
}

impl HttpClient for Web {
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
    let request = reqwest::Request::try_from(Request::from_parts(parts, body.to_bytes())).map_err(other)?;
    let (parts, body) = execute(&client, request).await?;
    if let Some(wait) = retry_after(&parts, Timestamp::now()) {
        let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
        let detail = format!("{:.500}", problem["detail"].as_str().unwrap_or("it is busy"));
        return Err(Error::Other(Box::new(RetryAfter { wait, detail })));
    }
    Ok(BytesResponse { parts, body: Box::new(body) })
}

async fn execute(client: &Client, request: reqwest::Request) -> Result<(Parts, Bytes), Error> {
    let answer: Response<Body> = client.execute(request).await.map_err(other)?.into();
    let (parts, body) = answer.into_parts();
    Ok((parts, Limited::new(body, LARGEST).collect().await.map_err(Error::Other)?.to_bytes()))
}

/// How long a refusal asks to wait, in seconds or until a date.
pub(super) fn retry_after(response: &Parts, now: Timestamp) -> Option<Duration> {
    let is_refusal = [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&response.status);
    let value = response.headers.get(RETRY_AFTER).filter(|_| is_refusal)?.to_str().ok()?.trim();
    let until_date = || DateTimeParser::new().parse_timestamp(value).ok()?.duration_since(now).try_into().ok();
    let wait = value.parse().ok().map(Duration::from_secs).or_else(until_date)?;
    Some(wait.min(LONGEST_WAIT))
}

fn other(error: reqwest::Error) -> Error {
    Error::Other(error.into())
}
