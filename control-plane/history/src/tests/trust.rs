//! Floods, wrong clocks and restores.

use xebec_apiserver::environment::{Environment, SystemEnvironment};
use xebec_proto::v1::RevisionRange;

use super::*;
use crate::coverage::Coverage;

type Writer = fn(usize) -> String;

#[tokio::test]
async fn flood_pushes_out_only_itself_and_no_copy_hides_that() {
    let noise: String = (0..1000).map(|_| SystemEnvironment.uid()).collect();
    let floods: [(&str, Writer); 3] = [
        ("default", |_| "editor".to_owned()),
        ("default", |index| format!("system:node:{index}")),
        ("shop", |index| format!("account-{index}")),
    ];
    for (namespace, user) in floods {
        let cluster = Cluster::new().await;
        cluster.write("jane", &target("namespaces", None, "shop"), json!({})).await;
        let precious = cluster.set("precious", "old").await;
        cluster.set("precious", "new").await;
        let flood = target("configmaps", Some(namespace), "flood");
        cluster.write("jane", &flood, json!({"data": {"text": "first"}})).await;
        for index in 0..60 {
            cluster.write(&user(index), &flood, json!({"data": {"text": noise[index..]}})).await;
        }
        let small = cluster.master("small", HistoryConfig { max_bytes: 2 << 20, ..config() });
        small.journal.record().unwrap();
        cluster.compact();
        let copy = cluster.master("copy", config());
        fill(&copy, &small).await;
        for history in [&small, &copy] {
            assert_eq!(text_at(history, &config_map("precious"), Moment::Revision(precious)).await.unwrap(), "old");
            assert_eq!(text_at(history, &flood, Moment::Revision(precious + 5)).await, Err(410));
        }
    }
}

#[tokio::test]
async fn time_that_two_clocks_have_shown_is_refused() {
    let cluster = Cluster::new().await;
    let history = &cluster.history;
    cluster.set_after(40 * 86_400, "a", "far ahead");
    let times = [10, 100, 20, 30, 40, 110].map(|seconds| cluster.set_after(seconds, "a", &seconds.to_string()));
    assert_eq!(text_at(history, &config_map("a"), Moment::TimeMs(times[0])).await.unwrap(), "10");
    assert_eq!(text_at(history, &config_map("a"), Moment::TimeMs(times[3])).await, Err(410));
    assert_eq!(text_at(history, &config_map("a"), Moment::TimeMs(times[5])).await.unwrap(), "110");
    let since = ListHistoryRequest { since_ms: times[4] + 1, ..Default::default() };
    assert_eq!(list(history, &jane(), since).await.0.len(), 2);
}

#[test]
fn restored_version_says_nothing_about_a_gap_after_the_snapshot() {
    let mut coverage = Coverage::default();
    let now = 2_000_000_000;
    for (after, through) in [(10, 50), (60, 70), (now - 10, now)] {
        assert!(coverage.add(RevisionRange { after, through }));
    }
    let proven = |coverage: &Coverage| [15, 40, 65, now - 1].map(|at| coverage.proves_unchanged(b"/a/b", 5, at, now));
    assert_eq!(proven(&coverage), [false, false, false, true]);
    coverage.restored_from = Some(20);
    assert_eq!(proven(&coverage), [true, true, false, true]);
}
