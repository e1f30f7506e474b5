//! How often masters and nodes tell each other that they live.

use super::*;

/// The masters of these tests ask for a heartbeat each three seconds.
#[tokio::test]
async fn only_agents_that_can_are_asked_for_fewer_heartbeats() {
    let world = world().await;
    for (takes_heartbeat_interval, millis) in [(true, 3_000), (false, 1_000)] {
        let hello = Hello { takes_heartbeat_interval, ..hello("n1") };
        let (up, said) = mpsc::channel(1);
        up.send(NodeUp { message: Some(Up::Hello(hello)) }).await.unwrap();
        let mut down =
            world.connect(User::node("n1")).await.session(ReceiverStream::new(said)).await.unwrap().into_inner();
        let Some(Down::Welcome(welcome)) = down.message().await.unwrap().unwrap().message else { panic!("no welcome") };
        assert_eq!(welcome.heartbeat_millis, millis);
    }
}

/// Without answers, these would take half a minute.
#[tokio::test]
async fn each_heartbeat_is_answered() {
    let world = world().await;
    let hello = Hello { takes_heartbeat_interval: true, ..hello("n1") };
    let mut agent = Agent::open(world.connect(User::node("n1")).await, hello).await.unwrap();
    let answered = async {
        for _ in 0..10 {
            agent.say(Up::Heartbeat(Heartbeat::default())).await;
            assert!(matches!(agent.next().await, Some(Down::MastersChanged(_))));
        }
    };
    tokio::time::timeout(PATIENCE, answered).await.unwrap();
}
