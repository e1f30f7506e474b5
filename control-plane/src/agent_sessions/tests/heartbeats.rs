//! Tests of the heartbeat interval, of keep-alive replies and of usage reports.

use xebec_proto::v1::{NodeUsage, PodUsage};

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

#[tokio::test]
async fn usage_counts_only_for_pods_that_are_bound_to_the_reporting_node() {
    let cluster = cluster().await;
    cluster.bound_pod("own", "n1").await;
    cluster.bound_pod("foreign", "n2").await;
    let agent = cluster.agent("n1").await;
    let pod = |name: &str| PodUsage { namespace: "default".to_owned(), name: name.to_owned(), ..PodUsage::default() };
    let usage = NodeUsage { pods: vec![pod("foreign"), pod("own"), pod("absent")], ..NodeUsage::default() };
    agent.send(Up::Heartbeat(Heartbeat { usage: Some(usage), ..Heartbeat::default() })).await;
    let has_arrived = async {
        while cluster.hub.usage().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, has_arrived).await.unwrap();
    assert_eq!(cluster.hub.usage()[0].usage.pods, [pod("own")]);
    assert_eq!(cluster.hub.report("n1").unwrap().usage.unwrap().0.pods, [pod("own")]);
}
