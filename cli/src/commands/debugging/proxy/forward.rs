//! Forwards one request to a master, on its own connection and with the user's credentials.

use std::time::Duration;

use anyhow::{Context, Result};
use http::header::{AUTHORIZATION, HOST};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpStream;
use xebec_proto::dial::connect_http1;
use xebec_proto::task;

use super::Body;
use crate::client::{CONNECT_TIMEOUT, Link, RequestTrace};

/// The kernel's maximum keep-alive interval, in seconds.
const MAX_KEEPALIVE_SECONDS: u32 = 32_767;

/// Sends the request and returns the response with a streaming body.
pub(super) async fn send(
    link: &Link,
    keepalive: Duration,
    mut request: Request<Incoming>,
    path: &str,
) -> Result<Response<Body>> {
    let caller = hyper::upgrade::on(&mut request);
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = format!("{path}{query}").parse::<Uri>().context("invalid request path")?;
    let (credential, headers) = (link.identity.current().await, request.headers_mut());
    headers.insert(HOST, HeaderValue::from_str(&link.endpoint.to_string()).context("invalid server name")?);
    strip_identity_headers(headers);
    credential.headers.add_to(headers);
    let stream = connect_http1(&link.route, &link.endpoint, credential.tls.clone(), CONNECT_TIMEOUT).await?;
    keep_alive(stream.get_ref().0, keepalive).context("enable TCP keep-alive")?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Connection errors surface through the response.
    task::spawn(async move { connection.with_upgrades().await.unwrap_or_default() });
    let trace = RequestTrace::new(link.verbosity, &request);
    let response = sender.send_request(request).await;
    trace.log(response.as_ref());
    let mut response = response.context("send the request to the cluster")?;
    if response.status() == StatusCode::UNAUTHORIZED {
        credential.mark_rejected();
    }
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response.map(Either::Left));
    }
    task::spawn(relay_upgraded(caller, hyper::upgrade::on(&mut response)));
    Ok(response.map(|_| Either::Right(Full::default())))
}

/// Enables TCP keep-alive, so that middleboxes see traffic even while a watch is idle.
fn keep_alive(stream: &TcpStream, interval: Duration) -> nix::Result<()> {
    if interval.is_zero() {
        return Ok(());
    }
    let seconds = u32::try_from(interval.as_secs()).unwrap_or(MAX_KEEPALIVE_SECONDS).clamp(1, MAX_KEEPALIVE_SECONDS);
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &seconds)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &seconds)
}

/// Removes the caller's authorization and impersonation headers, so that only the kubeconfig's identity applies.
fn strip_identity_headers(headers: &mut HeaderMap) {
    let is_identity = |name: &&HeaderName| **name == AUTHORIZATION || name.as_str().starts_with("impersonate-");
    let identity_headers: Vec<HeaderName> = headers.keys().filter(is_identity).cloned().collect();
    identity_headers.iter().for_each(|name| drop(headers.remove(name)));
}

/// Relays an upgraded connection, such as a WebSocket.
async fn relay_upgraded(caller: OnUpgrade, server: OnUpgrade) -> Result<()> {
    let (caller, server) = tokio::try_join!(caller, server)?;
    tokio::io::copy_bidirectional(&mut TokioIo::new(caller), &mut TokioIo::new(server)).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::getsockopt;

    use super::*;

    #[tokio::test]
    async fn keep_alive_is_enabled_only_for_a_nonzero_interval() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let is_enabled = || getsockopt(&stream, sockopt::KeepAlive).expect("the socket option is readable");
        keep_alive(&stream, Duration::ZERO).expect("a zero interval is accepted");
        assert!(!is_enabled());
        keep_alive(&stream, Duration::from_millis(500)).expect("keep-alive is enabled");
        assert_eq!((is_enabled(), getsockopt(&stream, sockopt::TcpKeepIdle)), (true, Ok(1)));
    }

    #[test]
    fn caller_identity_headers_are_stripped() {
        let mut headers = HeaderMap::new();
        for name in ["authorization", "impersonate-group", "impersonate-extra-scopes", "accept"] {
            headers.append(name, HeaderValue::from_static("x"));
        }
        strip_identity_headers(&mut headers);
        assert_eq!(headers.keys().map(HeaderName::as_str).collect::<Vec<_>>(), ["accept"]);
    }
}
