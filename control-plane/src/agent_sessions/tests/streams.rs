//! Tests of streams to pods, which a master requests and the agent dials back.

use tokio::task::JoinHandle;
use xebec_model::Status;
use xebec_proto::v1::{DialStream, open_stream};

use super::*;
use crate::agent_sessions::NodeStream;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl TestCluster {
    fn open_stream(&self) -> JoinHandle<Result<NodeStream, Status>> {
        let hub = self.hub.clone();
        tokio::spawn(async move { hub.open("n1", OpenStream::default(), Instant::now() + REQUEST_TIMEOUT).await })
    }

    async fn disconnect(&self, agent: Agent) {
        let mut changed = self.hub.changed();
        drop(agent);
        let ended = changed.wait_for(|_| !self.hub.report("n1").unwrap().connected);
        tokio::time::timeout(WAIT_TIMEOUT, ended).await.unwrap().unwrap();
    }
}

impl Agent {
    async fn requested_stream(&mut self) -> OpenStream {
        let Down::OpenStream(open) = self.next_update().await else { panic!("no stream was requested") };
        open
    }

    async fn dial(&mut self, open: &OpenStream) -> Result<(), Code> {
        let first = StreamFrame { stream_id: open.stream_id.clone(), frame: None };
        self.client.stream(tokio_stream::once(first)).await.map(drop).map_err(|status| status.code())
    }
}

/// Returns a cluster on a paused clock, whose master started long ago.
async fn running_cluster() -> TestCluster {
    let cluster = cluster().await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(60)).await;
    cluster
}

#[tokio::test]
async fn streams_are_dialled_back() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    let mut other = cluster.connect(User::node("n2")).await;
    let hub = cluster.hub.clone();
    let opening =
        tokio::spawn(async move { hub.open("n1", OpenStream::default(), Instant::now() + WAIT_TIMEOUT).await });
    let Down::OpenStream(open) = agent.next_update().await else { panic!("no stream was requested") };

    let first = StreamFrame { stream_id: open.stream_id.clone(), frame: None };
    let stolen = other.stream(tokio_stream::once(first.clone())).await.unwrap_err();
    assert_eq!(stolen.code(), Code::NotFound);

    let (up, frames) = mpsc::channel(4);
    up.send(first).await.unwrap();
    let mut down = agent.client.stream(ReceiverStream::new(frames)).await.unwrap().into_inner();
    let mut stream = opening.await.unwrap().unwrap();
    let frame = |bytes: &'static [u8]| StreamFrame {
        frame: Some(Frame::Stdin(Bytes::from_static(bytes))),
        ..Default::default()
    };
    stream.input.send(frame(b"in")).await.unwrap();
    assert_eq!(down.message().await.unwrap(), Some(frame(b"in")));
    up.send(frame(b"out")).await.unwrap();
    assert_eq!(stream.output.recv().await, Some(frame(b"out")));
    drop(up);
    assert_eq!(stream.output.recv().await, None);
}

#[tokio::test]
async fn a_master_that_has_just_started_waits_for_the_agent() {
    let cluster = cluster().await;
    let mut opening = cluster.hub.open("n1", OpenStream::default(), Instant::now() + WAIT_TIMEOUT);
    assert!(
        tokio::time::timeout(Duration::from_millis(20), &mut opening).await.is_err(),
        "the request failed without waiting"
    );
    let mut agent = cluster.agent("n1").await;
    tokio::select! {
        error = opening => panic!("{error:?}"),
        request = agent.next_update() => assert!(matches!(request, Down::OpenStream(_)), "{request:?}"),
    }
}

#[tokio::test]
async fn stream_to_a_disconnected_node_fails_immediately_after_startup_grace() {
    let cluster = cluster().await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(8)).await;
    let started = Instant::now();
    let error = cluster.hub.open("n1", OpenStream::default(), started + WAIT_TIMEOUT).await.unwrap_err();
    assert_eq!((error.code, started.elapsed()), (503, Duration::ZERO));
}

#[tokio::test]
async fn stream_times_out_if_the_node_does_not_dial() {
    let cluster = cluster().await;
    let soon = || Instant::now() + Duration::from_millis(50);
    let unknown = cluster.hub.open("n1", OpenStream::default(), soon()).await.unwrap_err();
    assert_eq!(unknown.code, 503);
    let _agent = cluster.agent("n1").await;
    let late = cluster.hub.open("n1", OpenStream::default(), soon()).await.unwrap_err();
    assert_eq!(late.code, 504);
}

#[tokio::test]
async fn request_is_resent_at_once_on_each_new_session_and_accepted_once() {
    let cluster = running_cluster().await;
    let started = Instant::now();
    let mut first = cluster.agent("n1").await;
    let opening = cluster.open_stream();
    let open = first.requested_stream().await;
    let mut second = cluster.agent("n1").await;
    assert_eq!(second.requested_stream().await, open);
    let mut third = cluster.agent("n1").await;
    assert_eq!(third.requested_stream().await, open);
    assert_eq!(started.elapsed().as_secs(), 0);

    assert_eq!(third.dial(&open).await, Ok(()));
    assert_eq!(first.dial(&open).await, Err(Code::NotFound));
    opening.await.unwrap().unwrap();
}

#[tokio::test]
async fn request_is_resent_after_a_time_without_a_session() {
    let cluster = running_cluster().await;
    let mut agent = cluster.agent("n1").await;
    let opening = cluster.open_stream();
    let open = agent.requested_stream().await;
    cluster.disconnect(agent).await;
    tokio::time::sleep(Duration::from_secs(20)).await;

    let mut agent = cluster.agent("n1").await;
    assert_eq!(agent.requested_stream().await, open);
    assert_eq!(agent.dial(&open).await, Ok(()));
    opening.await.unwrap().unwrap();
}

#[tokio::test]
async fn request_is_resent_on_the_same_session_if_the_agent_fails_to_dial() {
    let cluster = running_cluster().await;
    let mut agent = cluster.agent("n1").await;
    let started = Instant::now();
    let opening = cluster.open_stream();
    let open = agent.requested_stream().await;
    assert_eq!(agent.requested_stream().await, open);
    assert_eq!(started.elapsed().as_secs(), 5);
    assert_eq!(agent.dial(&open).await, Ok(()));
    opening.await.unwrap().unwrap();
}

#[tokio::test]
async fn stream_can_be_dialled_after_its_session_has_ended() {
    let cluster = running_cluster().await;
    let mut agent = cluster.agent("n1").await;
    let opening = cluster.open_stream();
    let stream_id = agent.requested_stream().await.stream_id;
    cluster.disconnect(agent).await;
    let started = Instant::now();

    let mut client = cluster.connect(User::node("n1")).await;
    client.stream(tokio_stream::once(StreamFrame { stream_id, frame: None })).await.unwrap();
    opening.await.unwrap().unwrap();
    assert_eq!(started.elapsed().as_secs(), 0);
}

#[tokio::test]
async fn stream_cannot_be_dialled_after_its_request_has_timed_out() {
    let cluster = running_cluster().await;
    let mut agent = cluster.agent("n1").await;
    let opening = cluster.open_stream();
    let open = agent.requested_stream().await;
    cluster.disconnect(agent).await;
    assert_eq!(opening.await.unwrap().unwrap_err().code, 504);
    assert_eq!(cluster.agent("n1").await.dial(&open).await, Err(Code::NotFound));
}

#[tokio::test]
async fn request_between_two_sessions_waits_for_the_second() {
    let cluster = running_cluster().await;
    cluster.disconnect(cluster.agent("n1").await).await;
    let opening = cluster.open_stream();
    tokio::time::sleep(Duration::from_secs(3)).await;

    let mut agent = cluster.agent("n1").await;
    let open = agent.requested_stream().await;
    assert_eq!(agent.dial(&open).await, Ok(()));
    opening.await.unwrap().unwrap();
}

#[tokio::test]
async fn requests_wait_only_for_a_node_that_has_just_disconnected() {
    let cluster = running_cluster().await;
    cluster.disconnect(cluster.agent("n1").await).await;
    for expected_seconds in [8, 0] {
        let started = Instant::now();
        let error = cluster.open_stream().await.unwrap().unwrap_err();
        assert_eq!((error.code, started.elapsed().as_secs()), (503, expected_seconds));
    }
}

#[tokio::test]
async fn webhook_connection_does_not_wait_for_a_disconnected_node() {
    let cluster = running_cluster().await;
    cluster.disconnect(cluster.agent("n1").await).await;
    let open = OpenStream { kind: Some(open_stream::Kind::Dial(DialStream { port: 443 })), ..Default::default() };
    let started = Instant::now();
    let error = cluster.hub.open("n1", open, started + REQUEST_TIMEOUT).await.unwrap_err();
    assert_eq!((error.code, started.elapsed()), (503, Duration::ZERO));
}
