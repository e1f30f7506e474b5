//! A short run of each network benchmark, with few Services and without kube-proxy and CoreDNS.

use xebec_bench::network::{Plan, compare};
use xebec_integration_tests::artifacts::{self, Profile};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and nginx, whose package would start a server in CI"]
async fn all_network_benchmarks_run() {
    let plan = Plan { services: vec![2, 4], changes: 2, connections: 20, endings: 2, names: 2, seconds: 1, rounds: 1 };
    // Timings are meaningless in a dev build.
    compare(&plan, artifacts::build(Profile::Dev).unwrap(), None).await.unwrap();
}
