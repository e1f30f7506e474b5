//! Forwards one request over a dedicated connection, and returns its response.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::header::{HOST, LOCATION};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, StatusCode, Uri, Version};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use xebec_model::Status;
use xebec_proto::causes::chain;

use super::headers::{self, Origin};
use super::upgrade::PendingUpgrade;
use super::{html, location};
use crate::outbound::Connection;
use crate::request::RemoteAddress;

/// The upstream of a proxied request.
pub(in crate::rest) struct ProxyTarget {
    pub(in crate::rest) connection: Connection,
    /// The path and query to request.
    pub(in crate::rest) path: PathAndQuery,
    /// The path under which the client sees the server's root. `None` if both use the same paths.
    pub(in crate::rest) prefix: Option<String>,
    /// The `host:port` names that the server may use for itself.
    pub(in crate::rest) own_hosts: Vec<String>,
    /// Headers with the caller's identity, for a server that trusts the front proxy.
    pub(in crate::rest) identity: Option<HeaderMap>,
    /// The `Host` header to send. If `None`, the client's is used.
    pub(in crate::rest) host: Option<String>,
}

/// Forwards the request. The bodies of the request and the response are still streaming when this returns.
pub(in crate::rest) async fn forward(request: Request, target: ProxyTarget) -> Result<Response, Status> {
    let (mut parts, body) = request.into_parts();
    let upgrade = PendingUpgrade::take(&mut parts)?;
    let origin = origin(&parts);
    headers::rewrite_request(&mut parts.headers, &origin);
    parts.headers.extend(target.identity.unwrap_or_default());
    if let Some(host) = target.host.as_deref().and_then(|host| HeaderValue::from_str(host).ok()) {
        parts.headers.insert(HOST, host);
    }
    if let Some(upgrade) = &upgrade {
        upgrade.add_headers(&mut parts.headers);
    }
    let mut sent = http::Request::new(body);
    *sent.method_mut() = parts.method;
    *sent.uri_mut() = Uri::from(target.path);
    *sent.headers_mut() = parts.headers;
    let mut response = send(target.connection, sent).await?;
    let is_upgraded = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let protocol = response.headers().get(http::header::UPGRADE).cloned();
    headers::rewrite_response(response.headers_mut());
    let own_hosts = [target.own_hosts, vec![origin.host]].concat();
    if let Some(prefix) = &target.prefix {
        rewrite_location(&mut response, prefix, &own_hosts);
    }
    if is_upgraded {
        let unexpected = || Status::unreachable("the server upgraded a connection although no upgrade was requested");
        let upgrade = upgrade.ok_or_else(unexpected)?;
        upgrade.add_headers(response.headers_mut());
        if let Some(protocol) = protocol {
            response.headers_mut().insert(http::header::UPGRADE, protocol);
        }
        upgrade.join(hyper::upgrade::on(&mut response));
        return Ok(response.map(|_| Body::empty()));
    }
    let response = response.map(Body::new);
    match &target.prefix {
        Some(prefix) => Ok(html::rewrite_links(response, prefix, &own_hosts).await),
        None => Ok(response),
    }
}

async fn send(
    connection: Connection,
    request: http::Request<Body>,
) -> Result<http::Response<hyper::body::Incoming>, Status> {
    let failed = |error: hyper::Error| Status::unreachable(format!("error trying to reach service: {}", chain(&error)));
    let (mut sender, connection) = http1::handshake(TokioIo::new(connection)).await.map_err(failed)?;
    tokio::spawn(async move {
        if let Err(error) = connection.with_upgrades().await {
            tracing::debug!(%error, "proxied connection ended with an error");
        }
    });
    let mut response = sender.send_request(request).await.map_err(failed)?;
    *response.version_mut() = Version::HTTP_11;
    Ok(response)
}

fn origin(parts: &http::request::Parts) -> Origin {
    let host_header = parts.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = parts.uri.authority().map(http::uri::Authority::as_str).or(host_header).unwrap_or_default().to_owned();
    let client = parts.extensions.get::<RemoteAddress>().map(|from| from.ip());
    Origin { client, host, path: parts.uri.path().to_owned() }
}

fn rewrite_location<B>(response: &mut http::Response<B>, prefix: &str, own_hosts: &[String]) {
    let Some(value) = response.headers().get(LOCATION).and_then(|value| value.to_str().ok()) else { return };
    if let Ok(value) = HeaderValue::from_str(&location::under_prefix(value, prefix, own_hosts)) {
        response.headers_mut().insert(LOCATION, value);
    }
}
