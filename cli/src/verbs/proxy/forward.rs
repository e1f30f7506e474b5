//! One request, sent on to a master over a connection of its own, as you.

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

use super::Body;
use crate::client::{CONNECT, Link, RequestTrace};

/// Seconds that the kernel takes for an interval.
const LONGEST: u32 = 32_767;

/// The answer, whose body is still on its way.
pub(super) async fn send(
    link: &Link,
    keepalive: Duration,
    mut request: Request<Incoming>,
    path: &str,
) -> Result<Response<Body>> {
    let caller = hyper::upgrade::on(&mut request);
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = format!("{path}{query}").parse::<Uri>().context("the path of a request")?;
    let (presented, headers) = (link.identity.current().await, request.headers_mut());
    headers.insert(HOST, HeaderValue::from_str(&link.endpoint.to_string()).context("the server's name")?);
    forget_claims(headers);
    presented.headers.add_to(headers);
    let stream = connect_http1(&link.route, &link.endpoint, presented.tls.clone(), CONNECT).await?;
    keep_alive(stream.get_ref().0, keepalive).context("keep the connection alive")?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // What breaks it is told by the answer.
    tokio::spawn(async move { connection.with_upgrades().await.unwrap_or_default() });
    let asked = RequestTrace::new(link.verbosity, &request);
    let answer = sender.send_request(request).await;
    asked.tell(answer.as_ref());
    let mut answer = answer.context("ask the cluster")?;
    if answer.status() == StatusCode::UNAUTHORIZED {
        presented.refused();
    }
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(answer.map(Either::Left));
    }
    tokio::spawn(join(caller, hyper::upgrade::on(&mut answer)));
    Ok(answer.map(|_| Either::Right(Full::default())))
}

/// Whoever is between us and the cluster sees a packet so often, also while a watch has nothing to tell.
fn keep_alive(stream: &TcpStream, often: Duration) -> nix::Result<()> {
    if often.is_zero() {
        return Ok(());
    }
    let seconds = u32::try_from(often.as_secs()).unwrap_or(LONGEST).clamp(1, LONGEST);
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &seconds)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &seconds)
}

/// We are who the kubeconfig says, whatever the caller claims.
fn forget_claims(headers: &mut HeaderMap) {
    let is_claim = |name: &&HeaderName| **name == AUTHORIZATION || name.as_str().starts_with("impersonate-");
    let claims: Vec<HeaderName> = headers.keys().filter(is_claim).cloned().collect();
    claims.iter().for_each(|name| drop(headers.remove(name)));
}

/// Both speak something else from now on, such as WebSocket.
async fn join(caller: OnUpgrade, server: OnUpgrade) -> Result<()> {
    let (caller, server) = tokio::try_join!(caller, server)?;
    tokio::io::copy_bidirectional(&mut TokioIo::new(caller), &mut TokioIo::new(server)).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::getsockopt;

    use super::*;

    #[tokio::test]
    async fn connections_are_kept_alive_for_who_asks_for_it() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let stream = TcpStream::connect(listener.local_addr().expect("its address")).await.expect("a connection");
        let is_kept = || getsockopt(&stream, sockopt::KeepAlive).expect("it says so");
        keep_alive(&stream, Duration::ZERO).expect("nothing is done");
        assert!(!is_kept());
        keep_alive(&stream, Duration::from_millis(500)).expect("it is set");
        assert_eq!((is_kept(), getsockopt(&stream, sockopt::TcpKeepIdle)), (true, Ok(1)));
    }

    #[test]
    fn nobody_gets_more_rights_by_saying_who_they_are() {
        let mut headers = HeaderMap::new();
        for name in ["authorization", "impersonate-group", "impersonate-extra-scopes", "accept"] {
            headers.append(name, HeaderValue::from_static("x"));
        }
        forget_claims(&mut headers);
        assert_eq!(headers.keys().map(HeaderName::as_str).collect::<Vec<_>>(), ["accept"]);
    }
}
