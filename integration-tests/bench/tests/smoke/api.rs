//! Runs the API workloads against three Xebec masters.

use std::path::Path;

use xebec_bench::api::load::{self, ClientPool, Pods, WatchLoad};
use xebec_bench::api::rig::{Candidate, Cluster, ServerKind};
use xebec_integration_tests::artifacts::{self, Profile};

use crate::measure;

#[tokio::test]
async fn api_workloads_run_and_verify_their_results() {
    let path = artifacts::xebec(Profile::Dev).unwrap();
    let xebec = Candidate { name: "xebec".to_owned(), program: ServerKind::xebec(path, 3) };
    let cluster = Cluster::start(&xebec, Path::new(env!("CARGO_TARGET_TMPDIR"))).await.unwrap();
    let callers = ClientPool::connect(&cluster, 8).await.unwrap();

    let created = measure(async |span| {
        load::creates(&callers, &Pods::new(format!("create-{}", span.measured.as_millis())), span).await.unwrap()
    })
    .await;
    assert!(created.count > 0 && created.p50 <= created.p99, "{created:?}");

    let pods = Pods::new("read");
    pods.create_namespace(callers.connection(0)).await.unwrap();
    pods.fill(&callers, 50).await.unwrap();
    assert!(measure(async |span| load::gets(&callers, &pods, 50, span).await.unwrap()).await.count > 0);
    assert!(load::list(callers.connection(2), &pods, 50).await.unwrap().bytes > 50 * 1024);
    assert!(load::list(callers.connection(1), &pods, 49).await.is_err(), "a list with one pod too many is an error");

    let pace = WatchLoad { watchers: 20, per_second: 100, events: 25 };
    let watched = load::watchers(&cluster, &Pods::new("watch"), pace).await.unwrap();
    assert_eq!((watched.figures.count, watched.resumed), (20 * 25, 0), "each watcher receives an event for each pod");

    cluster.reset_peaks().unwrap();
    let usage = cluster.usage().unwrap();
    assert!(usage.peak >= usage.resident && usage.proportional > usage.anonymous, "{usage:?}");
}
