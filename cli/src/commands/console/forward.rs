//! Passes the browser's requests for objects on to the API, with the user's credential.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT, WARNING};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use xebec_apiserver::request::RequestLine;
use xebec_model::{Reason, Status};
use xebec_proto::status::{details_json, http_code};

use crate::client::{self, Session};

pub(super) const WINDOW_TYPE: &str = "application/json;as=Window;v=v1;g=console.xebec.dev";
/// A Window with 500 rows of cells is far smaller.
const MAX_DOCUMENT_BYTES: usize = 4 * 1024 * 1024;

pub(super) fn is_api_path(path: &str) -> bool {
    path.starts_with("/api/") || path.starts_with("/apis/")
}

/// No page of a pod may appear on the console's origin, and a session must not create further sign-in links.
fn is_allowed(method: &Method, uri: &Uri) -> bool {
    let info = RequestLine::read(method, uri).info(uri.path());
    is_api_path(uri.path()) && info.is_resource && ["", "log", "scale", "eviction"].contains(&info.subresource.as_str())
}

/// Only listed headers pass, in both directions, so that no cookie, token or impersonation does.
fn only(headers: &HeaderMap, names: &[HeaderName]) -> HeaderMap {
    headers.iter().filter(|(name, _)| names.contains(name)).map(|(name, value)| (name.clone(), value.clone())).collect()
}

pub(super) async fn send(session: &Session, request: Request) -> Result<Response, Status> {
    let (parts, body) = request.into_parts();
    let uri = parts.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    if !is_allowed(&parts.method, &uri) {
        return Err(Status::new(Reason::Forbidden, "the console does not pass this path to the API"));
    }
    let mut request = Request::new(tonic::body::Body::new(body));
    *request.method_mut() = parts.method;
    *request.uri_mut() = uri;
    *request.headers_mut() = only(&parts.headers, &[ACCEPT, CONTENT_TYPE]);
    request.headers_mut().insert(USER_AGENT, HeaderValue::from_static("xebec-console"));
    let (parts, body) = session.exchange(request).await.map_err(|error| status_of(&error))?.into_parts();
    let mut response = Response::new(Body::new(body));
    *response.status_mut() = parts.status;
    *response.headers_mut() = only(&parts.headers, &[CONTENT_TYPE, WARNING]);
    Ok(response)
}

/// Returns the body of a successful GET.
pub(super) async fn get(session: &Session, path: &str, accept: &'static str) -> Result<Body, Status> {
    let request = Request::get(path).header(ACCEPT, accept).body(Body::empty());
    let response = send(session, request.map_err(|_| Status::bad_request("invalid API path"))?).await?;
    match response.status().as_u16() {
        200 => Ok(response.into_body()),
        406 => Err(Status::service_unavailable("this master is too old for the console; upgrade it")),
        code => {
            let status = Status::from_json(&read_json(response.into_body()).await?);
            Err(status.unwrap_or_else(|| Status::internal(format!("the API answered {code}"))))
        }
    }
}

pub(super) async fn read_json(body: Body) -> Result<serde_json::Value, Status> {
    let bytes = axum::body::to_bytes(body, MAX_DOCUMENT_BYTES).await.map_err(Status::internal)?;
    serde_json::from_slice(&bytes).map_err(Status::internal)
}

/// Converts an error of the API client. The page retries after a 5xx, and only shows the others.
pub(super) fn status_of(error: &anyhow::Error) -> Status {
    if let Some(status) = error.downcast_ref::<Status>() {
        return status.clone();
    }
    if let Some(status) = error.downcast_ref::<tonic::Status>().filter(|status| !client::is_connection_error(status)) {
        let sent = details_json(status).and_then(|json| Status::from_json(&serde_json::from_slice(json).ok()?));
        return sent
            .unwrap_or_else(|| Status { code: http_code(status.code()), ..Status::bad_request(status.message()) });
    }
    if error.is::<tonic::Status>() || error.is::<tonic::transport::Error>() || error.is::<tokio::time::error::Elapsed>()
    {
        return Status::service_unavailable(format!("no master answers: {}", error.root_cause()));
    }
    Status::bad_request(format!("{error:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_pass_but_proxies_and_sign_in_links_do_not() {
        for (path, expected) in [
            ("/api/v1/pods?limit=1", true),
            ("/api/v1/namespaces/proxy/pods/proxy/log", true),
            ("/apis/apps/v1/namespaces/a/deployments/b/scale", true),
            ("/api/v1/namespaces/a/pods/b/proxy", false),
            ("/api/v1/namespaces/a/services/b:80/pr%6Fxy/log", false),
            ("/api/v1/nodes/a/proxy/", false),
            ("/console/links", false),
            ("/xebec.v1.Cluster/Snapshot", false),
        ] {
            assert_eq!(is_allowed(&Method::GET, &path.parse().unwrap()), expected, "{path}");
        }
    }
}
