//! TCP traffic between network namespaces: servers that reply with one byte or discard their input, and clients that
//! time them.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{JoinHandle, spawn_blocking};
use xebec_integration_tests::hosts::inside;

use crate::load::{RunStats, micros};

/// Timeout for connecting and for reading the reply.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// Short, so that polling does not wait on an endpoint that no longer responds.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);
const POLL_INTERVAL: Duration = Duration::from_micros(500);
const CHUNK_BYTES: usize = 128 << 10;

/// What a server does with a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum ServerMode {
    /// Sends this byte and closes the connection.
    Reply(u8),
    /// Discards input until the client disconnects.
    Sink,
}

/// A server that runs until it is dropped.
pub(super) struct Server(JoinHandle<()>);

impl Server {
    /// Must be called within a runtime.
    pub(super) fn start(namespace: &Path, address: SocketAddr, mode: ServerMode) -> Result<Server> {
        let listener =
            inside(namespace, || TcpListener::bind(address).with_context(|| format!("listen on {address}")))?;
        listener.set_nonblocking(true).context("listen")?;
        let listener = tokio::net::TcpListener::from_std(listener).context("listen")?;
        Ok(Server(tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, mode));
            }
        })))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn serve(mut stream: tokio::net::TcpStream, mode: ServerMode) {
    let result = match mode {
        ServerMode::Reply(byte) => stream.write_all(&[byte]).await,
        ServerMode::Sink => {
            let mut chunk = vec![0; CHUNK_BYTES];
            loop {
                match stream.read(&mut chunk).await {
                    Ok(0) => break Ok(()),
                    Ok(_) => {}
                    Err(error) => break Err(error),
                }
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "client disconnected");
    }
}

/// Runs `work` in a network namespace, on a blocking thread.
pub(super) async fn in_namespace<T: Send + 'static>(
    namespace: &Path,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let namespace = namespace.to_owned();
    spawn_blocking(move || inside(&namespace, work)).await.context("a client panicked")?
}

/// Measures megabytes per second over one connection.
pub(super) async fn throughput(from: &Path, to: SocketAddr, time: Duration) -> Result<f64> {
    let send = move || {
        let (mut stream, chunk, mut sent) = (connect(to)?, vec![0; CHUNK_BYTES], 0_u64);
        let start = Instant::now();
        while start.elapsed() < time {
            stream.write_all(&chunk).with_context(|| format!("send to {to}"))?;
            sent += CHUNK_BYTES as u64;
        }
        anyhow::Ok(crate::report::megabytes(sent) / start.elapsed().as_secs_f64())
    };
    in_namespace(from, send).await
}

/// Opens `count` connections sequentially, cycling through `to`, and times each until the server's reply.
pub(super) async fn connections(from: &Path, to: Vec<SocketAddr>, count: usize) -> Result<RunStats> {
    let measure = move || {
        let (start, mut latencies) = (Instant::now(), Vec::with_capacity(count));
        for to in to.iter().cycle().take(count) {
            let sent = Instant::now();
            read_reply(*to, IO_TIMEOUT)?;
            latencies.push(micros(sent.elapsed()));
        }
        ensure!(latencies.len() == count, "no addresses to connect to");
        anyhow::Ok(RunStats::new(latencies, start.elapsed()))
    };
    in_namespace(from, measure).await
}

/// Polls until the server replies with `wanted` and returns that instant.
pub(super) async fn wait_for_reply(from: &Path, to: SocketAddr, wanted: u8, timeout: Duration) -> Result<Instant> {
    let has_replied = move || Ok(read_reply(to, ATTEMPT_TIMEOUT).is_ok_and(|reply| reply == wanted));
    in_namespace(from, move || poll_until(has_replied, timeout, &format!("{to} does not route to the new endpoint")))
        .await
}

/// Polls until the condition holds and returns that instant. On timeout, fails with `failure_message`.
pub(super) fn poll_until(
    mut condition: impl FnMut() -> Result<bool>,
    timeout: Duration,
    failure_message: &str,
) -> Result<Instant> {
    let start = Instant::now();
    while start.elapsed() < timeout {
        if condition()? {
            return Ok(Instant::now());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    bail!("{failure_message} within {timeout:?}")
}

fn connect(to: SocketAddr) -> Result<TcpStream> {
    TcpStream::connect_timeout(&to, IO_TIMEOUT).with_context(|| format!("connect to {to}"))
}

fn read_reply(to: SocketAddr, timeout: Duration) -> Result<u8> {
    let mut stream = TcpStream::connect_timeout(&to, timeout).with_context(|| format!("connect to {to}"))?;
    stream.set_read_timeout(Some(timeout)).context("set the read timeout")?;
    let mut reply = [0];
    stream.read_exact(&mut reply).with_context(|| format!("read from {to}"))?;
    Ok(reply[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn client_reads_the_reply_byte() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { serve(listener.accept().await.unwrap().0, ServerMode::Reply(7)).await });
        assert_eq!(spawn_blocking(move || read_reply(address, IO_TIMEOUT)).await.unwrap().unwrap(), 7);
    }
}
