//! Plain HTTP requests to API paths, for endpoints that have no gRPC method.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use serde_json::Value;
use tonic::body::Body;
use tower::ServiceExt;

use super::Session;

/// The streaming body of a successful response.
pub(crate) struct ResponseBody(Body);

impl Session {
    /// Sends a request to `path` (`/healthz`, `/api/v1/nodes?limit=5`). An error response becomes the same kind of
    /// error as for gRPC requests.
    pub(crate) async fn send(&self, method: Method, path: &str, json: Option<Bytes>) -> Result<ResponseBody> {
        anyhow::ensure!(path.starts_with('/'), "invalid API path {path:?}: must start with /");
        let mut request = Request::builder().method(method).uri(path);
        if json.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let body = json.map_or_else(Body::empty, |json| Body::new(Full::new(json)));
        let request = request.body(body).with_context(|| format!("invalid API path {path:?}"))?;
        let response = self.exchange(request).await?;
        if response.status().is_success() {
            return Ok(ResponseBody(response.into_body()));
        }
        Err(error_status(response).await?.into())
    }

    /// Sends a request, and returns the response whatever its status.
    pub(crate) async fn exchange(&self, request: Request<Body>) -> Result<Response<Body>> {
        let path = request.uri().clone();
        let response = tokio::time::timeout(self.timeout, self.channel.clone().oneshot(request)).await;
        Ok(response.with_context(|| format!("request to {path} timed out"))??)
    }

    /// Sends a GET request to `path` and parses the response as JSON.
    pub(crate) async fn fetch(&self, path: &str) -> Result<Value> {
        let response = self.send(Method::GET, path, None).await?;
        let body = tokio::time::timeout(self.timeout, response.read_to_end()).await;
        let body = body.with_context(|| format!("request to {path} timed out"))??;
        serde_json::from_slice(&body).with_context(|| format!("the response from {path} is not JSON"))
    }
}

/// Converts an HTTP error response to the equivalent gRPC status.
async fn error_status(response: Response<Body>) -> Result<tonic::Status> {
    let code = response.status();
    let body = response.into_body().collect().await?.to_bytes();
    let status: Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = status["message"].as_str().map(str::to_owned);
    let message = message.unwrap_or_else(|| format!("{code}: {}", String::from_utf8_lossy(&body).trim()));
    let json = if status.is_object() { body } else { Bytes::new() };
    Ok(xebec_proto::status::to_tonic(code.as_u16(), json, message))
}

impl ResponseBody {
    /// Returns the next chunk, or `None` at the end of the body.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        while let Some(frame) = self.0.frame().await {
            if let Ok(data) = frame?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// Reads the body to the end.
    pub(crate) async fn read_to_end(self) -> Result<Bytes> {
        Ok(self.0.collect().await?.to_bytes())
    }
}
