//! Streams to pods, which a master asks for and the agent dials.

use super::*;

#[tokio::test]
async fn streams_are_dialled_back() {
    let world = world().await;
    let mut agent = world.agent("n1").await;
    let mut other = world.connect(User::node("n2")).await;
    let hub = world.hub.clone();
    let opening = tokio::spawn(async move { hub.open("n1", OpenStream::default(), Instant::now() + PATIENCE).await });
    let Down::OpenStream(open) = agent.next_work().await else { panic!("no stream was asked for") };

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
    let world = world().await;
    let mut opening = world.hub.open("n1", OpenStream::default(), Instant::now() + PATIENCE);
    assert!(tokio::time::timeout(Duration::from_millis(20), &mut opening).await.is_err(), "refused at once");
    let mut agent = world.agent("n1").await;
    tokio::select! {
        refused = opening => panic!("{refused:?}"),
        asked = agent.next_work() => assert!(matches!(asked, Down::OpenStream(_)), "{asked:?}"),
    }
}

#[tokio::test]
async fn later_a_node_without_a_session_is_refused_at_once() {
    let world = world().await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(8)).await;
    let asked = Instant::now();
    let refused = world.hub.open("n1", OpenStream::default(), asked + PATIENCE).await.unwrap_err();
    assert_eq!((refused.code, asked.elapsed()), (503, Duration::ZERO));
}

#[tokio::test]
async fn a_node_that_does_not_dial_is_not_waited_for_beyond_the_deadline() {
    let world = world().await;
    let soon = || Instant::now() + Duration::from_millis(50);
    let unknown = world.hub.open("n1", OpenStream::default(), soon()).await.unwrap_err();
    assert_eq!(unknown.code, 503);
    let _agent = world.agent("n1").await;
    let late = world.hub.open("n1", OpenStream::default(), soon()).await.unwrap_err();
    assert_eq!(late.code, 504);
}
