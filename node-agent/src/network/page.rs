//! A page over HTTP at a port of its own, for who asks how this node leads to Services. A connection has one request.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use xebec_proto::callers::{Callers, FirstRequest};

/// Who asks sends a few lines and reads a few.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same port may still be another's for a moment.
const RETRY: Duration = Duration::from_secs(1);
/// Askers served at a time at each port.
const ASKERS: usize = 32;
/// The most of these from one address, so that its flood closes no health check of a load balancer.
const ASKERS_PER_ADDRESS: usize = 12;
/// Nobody needs longer headers for this.
const REQUEST: usize = 8 << 10;

/// The whole answer to who asks for a path.
type Answer = dyn Fn(&str) -> String + Send + Sync;

/// Answers at one port, until it is dropped.
pub(super) struct Page(JoinHandle<()>);

impl Page {
    /// Where another program has the port, the log names `whose` page it is, and the page opens when the port is free.
    pub(super) fn open(whose: String, at: SocketAddr, answer: impl Fn(&str) -> String + Send + Sync + 'static) -> Page {
        Page(tokio::spawn(serve(whose, at, Arc::new(answer))))
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn serve(whose: String, at: SocketAddr, answer: Arc<Answer>) {
    let listener = listen(&whose, at).await;
    let (mut askers, mut recent) = (Callers::at_most(ASKERS), crate::shares::RecentConnections::default());
    loop {
        let Ok((stream, caller)) = listener.accept().await else {
            tokio::time::sleep(RETRY).await;
            continue;
        };
        let (answer, closed) = (answer.clone(), recent.admit(caller.ip(), ASKERS_PER_ADDRESS));
        tokio::task::yield_now().await;
        let converse = |asked: FirstRequest| async move {
            let _open = closed.clone().drop_guard();
            // Who is gone needs no answer.
            drop(closed.run_until_cancelled(tokio::time::timeout(PATIENCE, converse(stream, answer, asked))).await);
        };
        askers.take(converse).await;
    }
}

async fn listen(whose: &str, at: SocketAddr) -> TcpListener {
    let mut is_told = false;
    loop {
        match xebec_proto::listen::listen(at) {
            Ok(listener) => return listener,
            Err(error) if !is_told => {
                tracing::warn!(whose, port = at.port(), %error, "cannot tell who asks how it is; trying again");
                is_told = true;
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn converse(mut stream: TcpStream, answer: Arc<Answer>, asked: FirstRequest) -> io::Result<()> {
    let (mut request, mut buffer) = (Vec::<u8>::new(), [0; 1024]);
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        let length = stream.read(&mut buffer).await?;
        if length == 0 || request.len() > REQUEST {
            return Ok(());
        }
        request.extend(&buffer[..length]);
    }
    asked.note();
    let answer = answer(path(&String::from_utf8_lossy(&request)));
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await
}

/// Of `GET /metrics?a=b HTTP/1.1` it is `/metrics`.
fn path(request: &str) -> &str {
    request.split([' ', '?', '\r']).nth(1).unwrap_or_default()
}

/// A whole answer. `headers` are lines with their ends.
pub(super) fn response(status: &str, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn the_path_is_what_is_asked_for() {
        for request in
            ["GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n", "GET /metrics?a=b HTTP/1.1\r\n\r\n", "GET /metrics\r\n\r\n"]
        {
            assert_eq!(path(request), "/metrics", "{request}");
        }
    }

    #[tokio::test]
    async fn a_page_waits_for_the_program_that_has_its_port() {
        let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let at = other.local_addr().unwrap();
        let (listener, ()) = tokio::join!(listen("the test", at), async move { drop(other) });
        assert_eq!(listener.local_addr().unwrap(), at);
    }
}
