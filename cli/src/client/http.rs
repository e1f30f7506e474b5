//! Requests to paths of the API, as HTTP has them: for what has no message of its own.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use serde_json::Value;
use tonic::body::Body;
use tower::ServiceExt;

use super::Session;

/// A good answer, whose body is on its way.
pub(crate) struct Answer(Body);

impl Session {
    /// Asks for `path` (`/healthz`, `/api/v1/nodes?limit=5`). Whatever is refused is an error, as with any other request.
    pub(crate) async fn send(&self, method: Method, path: &str, json: Option<Bytes>) -> Result<Answer> {
        anyhow::ensure!(path.starts_with('/'), "{path:?} is no path of the API: it begins with /");
        let mut request = Request::builder().method(method).uri(path);
        if json.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let body = json.map_or_else(Body::empty, |json| Body::new(Full::new(json)));
        let request = request.body(body).with_context(|| format!("{path:?} is no path of the API"))?;
        let answer = tokio::time::timeout(self.timeout, self.channel.clone().oneshot(request)).await;
        let answer = answer.with_context(|| format!("{path} was not answered in time"))??;
        if answer.status().is_success() {
            return Ok(Answer(answer.into_body()));
        }
        Err(refusal(answer).await?.into())
    }

    /// The same, read as JSON.
    pub(crate) async fn fetch(&self, path: &str) -> Result<Value> {
        let answer = self.send(Method::GET, path, None).await?;
        let body = tokio::time::timeout(self.timeout, answer.whole()).await;
        let body = body.with_context(|| format!("{path} was not answered in time"))??;
        serde_json::from_slice(&body).with_context(|| format!("the answer to {path} is not JSON"))
    }
}

/// As gRPC would have told it.
async fn refusal(answer: Response<Body>) -> Result<tonic::Status> {
    let code = answer.status();
    let body = answer.into_body().collect().await?.to_bytes();
    let status: Value = serde_json::from_slice(&body).unwrap_or_default();
    let said = status["message"].as_str().map(str::to_owned);
    let said = said.unwrap_or_else(|| format!("{code}: {}", String::from_utf8_lossy(&body).trim()));
    let json = if status.is_object() { body } else { Bytes::new() };
    Ok(xebec_proto::status::to_tonic(code.as_u16(), json, said))
}

impl Answer {
    /// The next part; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        while let Some(frame) = self.0.frame().await {
            if let Ok(data) = frame?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// All of it.
    pub(crate) async fn whole(self) -> Result<Bytes> {
        Ok(self.0.collect().await?.to_bytes())
    }
}
