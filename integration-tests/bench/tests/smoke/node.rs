//! A short run of the node benchmark, with a few pods and a small image, on a containerd with its CRI plugin enabled.

use xebec_bench::node::{Plan, compare};
use xebec_integration_tests::artifacts::{self, Profile};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes and needs root"]
async fn xebec_and_cri_both_run_pods_and_pull_images() {
    let plan = Plan { rounds: 1, singles: 1, at_once: 2, megabytes: 8 };
    // Timings are meaningless in a dev build.
    compare(&plan, artifacts::build(Profile::Dev).unwrap()).await.unwrap();
}
