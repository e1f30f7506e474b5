//! A short run of the CPU load benchmark, with the cluster and etcd that it starts.

use xebec_bench::busy::{Plan, compare};
use xebec_integration_tests::artifacts::{self, Profile};
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::skip;

#[tokio::test]
async fn cpu_load_benchmark_meets_its_targets() {
    if skip::unless(Need::Pods) {
        return;
    }
    let artifacts = artifacts::build(Profile::Dev).unwrap();
    let plan = Plan { processes: vec![1], seconds: 15, pods: 2 };
    let missed = compare(&plan, artifacts, None).await.unwrap();
    assert_eq!(missed, 0, "two pods are replaced, and heartbeats arrive from both nodes");
}
