//! Time-critical work, such as heartbeats to nodes, does not wait for API request threads.

use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial_session;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::session::LATE_TIMEOUT;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::nodes_client::NodesClient;

use crate::fake_node::{FakeNode, Ports, hello, up_message};
use crate::support::*;

/// How long all request threads are blocked.
const BLOCK_DURATION: Duration = Duration::from_secs(4);

/// Requests run on the test runtime's worker threads, and there is only one.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn node_receives_heartbeats_while_request_threads_are_blocked() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let tls = FakeNode::join(&master, "n1", Ports::new()).await.tls.clone();
    let (endpoint, (connected, is_connected)) = (endpoint(&master), oneshot::channel());
    let node = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(longest_silence(&endpoint, tls, connected))
    });
    is_connected.await.unwrap();
    tokio::spawn(async { std::thread::sleep(BLOCK_DURATION) });
    let silence = tokio::task::spawn_blocking(|| node.join().unwrap()).await.unwrap();
    assert!(silence < LATE_TIMEOUT, "{silence:?}");
    master.shutdown().await;
}

/// Holds a session while the request threads are blocked and returns the longest gap between messages.
async fn longest_silence(endpoint: &Endpoint, tls: Arc<ClientConfig>, connected: oneshot::Sender<()>) -> Duration {
    let mut client = NodesClient::new(dial_session(endpoint, tls, TIMEOUT).await.unwrap());
    let (up, messages) = mpsc::channel(1);
    up.send(up_message(Message::Hello(hello("n1")))).await.unwrap();
    let mut session = client.session(ReceiverStream::new(messages)).await.unwrap().into_inner();
    session.message().await.unwrap().expect("a welcome message");
    connected.send(()).unwrap();
    let (start, mut longest) = (Instant::now(), Duration::ZERO);
    while start.elapsed() < BLOCK_DURATION {
        let silent_since = Instant::now();
        session.message().await.unwrap().expect("the session stays open");
        longest = longest.max(silent_since.elapsed());
    }
    longest
}
