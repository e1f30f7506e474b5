//! Tests of streams to pods, which a master requests and the agent dials back.

use super::*;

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
