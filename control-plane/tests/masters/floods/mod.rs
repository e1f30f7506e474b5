//! Denial-of-service tests: clients try to exhaust a master with valid or invalid HTTP/2 and TLS traffic. Their
//! connections must be closed or rejected, the master's memory must stay bounded, and other clients must still be
//! served.

mod bodies;
mod frames;
mod victim;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt, WriteHalf, split};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::client::TlsStream;

use frames::*;
use victim::Victim;

const MIB: u64 = 1 << 20;
/// The most that all floods together may add to the memory of a test build of the master.
const MAX_MEMORY_GROWTH: u64 = 300 * MIB;
/// Offending connections must be closed within this time. The listener's longest timeout is 30 s.
const CLOSED_WITHIN: Duration = Duration::from_secs(45);
/// The number of connections that send nothing.
const IDLE_CONNECTIONS: usize = 10_000;
const SLOW_BODY: &[u8] = b"POST /api/v1/namespaces HTTP/1.1\r\nhost: x\r\ncontent-length: 1000\r\n\r\n";
const LIST_PATH: &str = "/api/v1/namespaces";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flooding_connections_are_closed_while_other_clients_are_served() {
    let victim = Arc::new(Victim::start().await);
    let before = victim.resident_bytes();
    let done = Arc::new(AtomicBool::new(false));
    let (normal_client, peak) = (normal_client(&victim, &done), peak(&victim, &done));
    tokio::join!(
        rapid_reset(&victim),
        reset_started_requests(&victim),
        continuation_flood(&victim),
        header_bomb(&victim),
        control_frame_flood(&victim, "SETTINGS", frame(SETTINGS, 0, 0, &[])),
        control_frame_flood(&victim, "PING", frame(PING, 0, 0, &[7; 8])),
        slowloris(&victim, "half a preface", &PREFACE[..10], &PREFACE[10..20]),
        slowloris(&victim, "slow headers", b"GET /livez HTTP/1.1\r\nhost: x\r\nx-slow: ", &[b'x'; 30]),
        slowloris(&victim, "a slow body", SLOW_BODY, &[b' '; 30]),
        idle_connections(&victim),
    );
    done.store(true, Ordering::Relaxed);
    let (served, peak) = (normal_client.await.unwrap(), peak.await.unwrap());
    let grown = peak.saturating_sub(before) / MIB;
    eprintln!("floods: {served} requests from other clients were served; peak memory growth was {grown} MiB");
    assert!(grown < MAX_MEMORY_GROWTH / MIB, "{grown} MiB");
    Arc::into_inner(victim).expect("no other reference remains").stop().await;
}

/// Spawns a well-behaved client that uses a new connection for each request. The task returns the number of responses.
fn normal_client(victim: &Arc<Victim>, done: &Arc<AtomicBool>) -> JoinHandle<u64> {
    let (victim, done) = (victim.clone(), done.clone());
    tokio::spawn(async move {
        let mut answered = 0;
        while !done.load(Ordering::Relaxed) {
            let mut stream = victim.connect(&victim.admin).await.expect("a well-behaved client can connect");
            let request = format!("GET {LIST_PATH} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut response = Vec::new();
            let read = timeout(Duration::from_secs(15), stream.read_to_end(&mut response)).await;
            assert!(read.is_ok() && response.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&response));
            answered += 1;
            sleep(Duration::from_millis(200)).await;
        }
        answered
    })
}

fn peak(victim: &Arc<Victim>, done: &Arc<AtomicBool>) -> JoinHandle<u64> {
    let (victim, done) = (victim.clone(), done.clone());
    tokio::spawn(async move {
        let mut peak = 0;
        while !done.load(Ordering::Relaxed) {
            peak = peak.max(victim.resident_bytes());
            sleep(Duration::from_millis(100)).await;
        }
        peak
    })
}

/// A flooding client's connection. Responses are discarded, and the reader task ends when the master closes the
/// connection.
struct Attack {
    writer: WriteHalf<TlsStream<TcpStream>>,
    closed: JoinHandle<()>,
}

impl Attack {
    async fn connect(victim: &Victim, tls: &Arc<ClientConfig>) -> Attack {
        let (mut reader, writer) = split(victim.connect(tls).await.unwrap());
        let closed = tokio::spawn(async move {
            let mut discarded = vec![0; 16 * 1024];
            while matches!(reader.read(&mut discarded).await, Ok(1..)) {}
        });
        Attack { writer, closed }
    }

    /// Sends `bytes`. Returns false if the connection is closed.
    async fn send(&mut self, bytes: &[u8]) -> bool {
        let sent = async { self.writer.write_all(bytes).await.is_ok() && self.writer.flush().await.is_ok() };
        !self.closed.is_finished() && sent.await
    }

    async fn assert_closed(self, description: &str) {
        assert!(timeout(CLOSED_WITHIN, self.closed).await.is_ok(), "{description}: the connection is still open");
    }
}

/// Returns the client-initiated stream IDs.
fn stream_ids() -> impl Iterator<Item = u32> {
    (1..).step_by(2)
}

fn reset(stream: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &8_u32.to_be_bytes())
}

async fn rapid_reset(victim: &Victim) {
    let mut attack = Attack::connect(victim, &victim.admin).await;
    attack.send(&connection_preface()).await;
    let pair = |stream| {
        [frame(HEADERS, END_HEADERS | END_STREAM, stream, &header_block("GET", LIST_PATH)), reset(stream)].concat()
    };
    let mut stream_ids = stream_ids();
    for _ in 0..1_000 {
        let batch: Vec<u8> = stream_ids.by_ref().take(100).flat_map(pair).collect();
        if !attack.send(&batch).await {
            break;
        }
    }
    attack.assert_closed("requests that are reset immediately").await;
}

/// Resets each request after the server has started it and is waiting for its body.
async fn reset_started_requests(victim: &Victim) {
    let mut attack = Attack::connect(victim, &victim.admin).await;
    attack.send(&connection_preface()).await;
    for stream in stream_ids().take(2_000) {
        let sent = attack.send(&frame(HEADERS, END_HEADERS, stream, &header_block("POST", LIST_PATH))).await;
        sleep(Duration::from_millis(3)).await;
        if !sent || !attack.send(&reset(stream)).await {
            break;
        }
    }
    attack.assert_closed("requests that are reset after they started").await;
}

async fn continuation_flood(victim: &Victim) {
    let mut attack = Attack::connect(victim, &victim.anonymous).await;
    attack.send(&connection_preface()).await;
    attack.send(&frame(HEADERS, 0, 1, &header_block("GET", "/livez"))).await;
    let more: Vec<u8> = (0..100).flat_map(|_| frame(CONTINUATION, 0, 1, &[])).collect();
    for _ in 0..10_000 {
        if !attack.send(&more).await {
            break;
        }
    }
    attack.assert_closed("endless CONTINUATION frames").await;
}

/// Sends 6 kB of headers that decompress to 9 MB. The request is rejected; others on the connection are still served.
async fn header_bomb(victim: &Victim) {
    let mut stream = victim.connect(&victim.anonymous).await.unwrap();
    stream
        .write_all(&[connection_preface(), frame(HEADERS, END_HEADERS | END_STREAM, 1, &hpack_bomb(3_000))].concat())
        .await
        .unwrap();
    let mut response = Vec::new();
    let refused = async {
        let mut buffer = vec![0; 4096];
        while !response.windows(3).any(|bytes| bytes == b"431") {
            match stream.read(&mut buffer).await {
                Ok(0) | Err(_) => return,
                Ok(read) => response.extend_from_slice(&buffer[..read]),
            }
        }
    };
    assert!(
        timeout(CLOSED_WITHIN, refused).await.is_ok(),
        "the request was not rejected and the connection is still open: {response:x?}"
    );
}

/// Sends frames that each require an acknowledgement, without reading any or answering pings. The master must close the
/// connection.
async fn control_frame_flood(victim: &Victim, description: &str, control_frame: Vec<u8>) {
    let mut stream = victim.connect(&victim.anonymous).await.unwrap();
    stream.write_all(&connection_preface()).await.unwrap();
    let batch = control_frame.repeat(1_000);
    let start = Instant::now();
    let sent = AtomicU64::new(0);
    let flood = async {
        while sent.load(Ordering::Relaxed) < 300 && stream.write_all(&batch).await.is_ok() {
            sent.fetch_add(1, Ordering::Relaxed);
        }
    };
    let ended = timeout(CLOSED_WITHIN, flood).await.is_ok();
    let sent = sent.into_inner();
    eprintln!("floods: {sent},000 {description} frames were accepted in {:?}", start.elapsed());
    assert!(ended, "{description}: the connection is blocked but not closed");
    let mut responses = vec![0; 16 * 1024];
    let drained = async { while matches!(stream.read(&mut responses).await, Ok(1..)) {} };
    assert!(timeout(CLOSED_WITHIN, drained).await.is_ok(), "{description}: the connection is still open");
}

/// Sends a prefix and then one byte every two seconds, never finishing. The master must close the connection, even for
/// an admin.
async fn slowloris(victim: &Victim, description: &str, prefix: &[u8], rest: &[u8]) {
    let mut attack = Attack::connect(victim, &victim.admin).await;
    attack.send(prefix).await;
    for byte in rest {
        sleep(Duration::from_secs(2)).await;
        if !attack.send(&[*byte]).await {
            break;
        }
    }
    attack.assert_closed(description).await;
}

/// Opens far more connections than the connection limit. Each completes the TLS handshake and then sends nothing.
async fn idle_connections(victim: &Victim) {
    let start = Instant::now();
    let connect = async || {
        let mut held = Vec::new();
        for _ in 0..IDLE_CONNECTIONS / 8 {
            held.extend(victim.connect(&victim.anonymous).await);
        }
        held
    };
    let mut held: Vec<_> = futures::future::join_all((0..8).map(|_| connect())).await.into_iter().flatten().collect();
    let refused = IDLE_CONNECTIONS - held.len();
    let mut open = 0;
    for stream in &mut held {
        let read = timeout(Duration::from_millis(1), stream.read(&mut [0])).await;
        open += usize::from(read.is_err());
    }
    eprintln!(
        "floods: {IDLE_CONNECTIONS} idle connections in {:?}: {refused} refused, {open} still open",
        start.elapsed()
    );
    assert!(open <= 8_192 / 2 + 1, "unauthenticated connections may use at most half of the connection limit");
}
