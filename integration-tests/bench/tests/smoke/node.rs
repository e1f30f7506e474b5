//! A few pods and a small image, on a containerd with its CRI plugin as it is started for it.

use xebec_bench::node::{Plan, compare};
use xebec_integration_tests::artifacts::{self, Profile};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "it takes minutes, and needs root"]
async fn pods_run_and_images_are_pulled_by_both() {
    let plan = Plan { rounds: 1, singles: 1, at_once: 2, megabytes: 8 };
    // How quick they are says nothing in such a build.
    compare(&plan, artifacts::build(Profile::Dev).unwrap()).await.unwrap();
}
