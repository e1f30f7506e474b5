//! A node's identity ends with its Node, and belongs to one machine.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial;
use xebec_proto::session::{COPY_KEY, INSTANCE_KEY};
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{Heartbeat, NodeDown, Subscribe};

use crate::fake_node::{FakeNode, Ports, hello, up_message};
use crate::support::*;

const NODE: &str = "/api/v1/nodes/n1";

/// Registers node n1, and returns a client with its certificate.
async fn registered_node(master: &Master) -> NodesClient<Channel> {
    let node = FakeNode::join(master, "n1", Ports::new()).await;
    eventually("the node", async || (get(master, &admin(master), NODE).await.0 == 200).then_some(())).await;
    NodesClient::new(dial(&endpoint(master), node.tls.clone(), TIMEOUT).await.unwrap())
}

async fn wait_until_closed(mut session: Streaming<NodeDown>) {
    let closed = async { while let Ok(Some(_)) = session.message().await {} };
    tokio::time::timeout(TIMEOUT / 2, closed).await.expect("the master closes the session");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_that_was_authenticated_before_the_deletion_does_not_recreate_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let mut client = registered_node(&master).await;
    let (up, messages) = mpsc::channel(8);
    let session = tokio::spawn(async move { client.session(ReceiverStream::new(messages)).await });
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(rest(&master, &admin(&master), "DELETE", NODE, None).await.0, 200);
    tokio::time::sleep(Duration::from_millis(200)).await;
    for message in [Message::Hello(hello("n1")), Message::Subscribe(Subscribe::default())] {
        up.send(up_message(message)).await.ok();
    }
    // A starved master may authenticate the call only after the deletion.
    if let Ok(session) = session.await.unwrap() {
        wait_until_closed(session.into_inner()).await;
    }
    assert_eq!(get(&master, &admin(&master), NODE).await.0, 404);
    registered_node(&master).await;
    master.shutdown().await;
}

/// Opens a session that sends heartbeats.
async fn open(client: &NodesClient<Channel>, instance: &str, is_copy: bool) -> Result<Streaming<NodeDown>, Status> {
    let (up, messages) = mpsc::channel(8);
    up.send(up_message(Message::Hello(hello("n1")))).await.unwrap();
    tokio::spawn(async move {
        while up.send(up_message(Message::Heartbeat(Heartbeat::default()))).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let mut request = Request::new(ReceiverStream::new(messages));
    request.metadata_mut().insert(INSTANCE_KEY, instance.parse().unwrap());
    if is_copy {
        request.metadata_mut().insert(COPY_KEY, "1".parse().unwrap());
    }
    Ok(client.clone().session(request).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn original_agent_displaces_a_copy_and_is_displaced_by_no_other_process() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let client = registered_node(&master).await;
    let copy = open(&client, "copy", true).await.expect("a moved data directory is accepted");
    let original = open(&client, "original", false).await.unwrap();
    wait_until_closed(copy).await;
    for is_copy in [true, false] {
        assert_eq!(open(&client, "other", is_copy).await.unwrap_err().code(), Code::AlreadyExists);
    }
    let _reconnected = open(&client, "original", false).await.unwrap();
    wait_until_closed(original).await;
    let events = async || get(&master, &admin(&master), "/api/v1/events").await.1.to_string();
    eventually("the event", async || events().await.contains("DuplicateNode").then_some(())).await;
    master.shutdown().await;
}
