//! Tests of the heartbeat interval and of keep-alive replies.

use super::*;

/// The masters in these tests request a heartbeat every three seconds.
#[tokio::test]
async fn longer_heartbeat_interval_applies_only_to_agents_that_support_it() {
    let cluster = cluster().await;
    for (takes_heartbeat_interval, millis) in [(true, 3_000), (false, 1_000)] {
        let hello = Hello { takes_heartbeat_interval, ..hello("n1") };
        let (up, messages) = mpsc::channel(1);
        up.send(NodeUp { message: Some(Up::Hello(hello)) }).await.unwrap();
        let mut down =
            cluster.connect(User::node("n1")).await.session(ReceiverStream::new(messages)).await.unwrap().into_inner();
        let Some(Down::Welcome(welcome)) = down.message().await.unwrap().unwrap().message else { panic!("no welcome") };
        assert_eq!(welcome.heartbeat_millis, millis);
    }
}

/// Without a reply to each heartbeat, ten keep-alives would take half a minute.
#[tokio::test]
async fn each_heartbeat_is_answered() {
    let cluster = cluster().await;
    let hello = Hello { takes_heartbeat_interval: true, ..hello("n1") };
    let mut agent = Agent::open(cluster.connect(User::node("n1")).await, hello).await.unwrap();
    let answered = async {
        for _ in 0..10 {
            agent.send(Up::Heartbeat(Heartbeat::default())).await;
            assert!(matches!(agent.next().await, Some(Down::MastersChanged(_))));
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, answered).await.unwrap();
}
