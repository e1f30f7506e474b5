//! Three masters with a few simulated nodes, one of which fails.

use std::path::Path;

use xebec_bench::scale::{Plan, measure};
use xebec_integration_tests::artifacts::{self, Profile};

#[tokio::test(flavor = "multi_thread")]
async fn simulated_nodes_join_run_pods_and_are_replaced() {
    let xebec = artifacts::xebec(Profile::Dev).unwrap();
    let plan = Plan { full: false, nodes: 6, pods: Some(24), heartbeat: 1, singles: 3, lost: 1, rest: 1 };
    measure(&plan, xebec, Path::new(env!("CARGO_TARGET_TMPDIR"))).await.unwrap();
}
