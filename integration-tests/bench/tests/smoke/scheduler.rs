//! Runs Xebec's scheduler with pods of several shapes on a few simulated nodes.

use std::path::Path;

use xebec_bench::scheduler::{Binaries, Plan, Shape, compare};
use xebec_integration_tests::artifacts::{self, Profile};

#[tokio::test]
async fn pods_of_each_shape_are_placed_within_their_constraints() {
    let binaries = Binaries { xebec: artifacts::xebec(Profile::Dev).unwrap(), kube_scheduler: None };
    let shapes = vec![Shape::Preemption, Shape::Mixed];
    let plan = Plan { shapes, nodes: 40, pods: 30, clients: 4, rounds: 1 };
    let unscheduled = compare(&plan, &binaries, Path::new(env!("CARGO_TARGET_TMPDIR"))).await.unwrap();
    assert_eq!(unscheduled, 0, "all pods fit");
}
