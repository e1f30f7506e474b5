//! API discovery, `kubectl explain` and cluster information.

use std::time::Duration;

use anyhow::Result;
use xebec_integration_tests::wait;

use super::KubectlFixture;

const METRICS_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_outputs(&[
        ("version", "Server Version: v1.35.0"),
        ("cluster-info", "control plane"),
        ("get --raw /readyz", "ok"),
        ("get --raw /openapi/v2", "swagger"),
        ("api-versions", "apps/v1"),
        ("api-resources", "deployments"),
        ("api-resources --namespaced=false -o name", "nodes"),
        ("api-resources --verbs=list,watch --api-group=apps -o wide", "statefulsets"),
        ("explain pod.spec.containers", "imagePullPolicy"),
        ("explain deployment --recursive", "maxSurge"),
        ("explain hpa.spec --api-version=autoscaling/v1", "targetCPUUtilizationPercentage"),
    ])?;
    // A new cluster has no CPU usage until its nodes have taken two samples.
    wait::until("node metrics", METRICS_TIMEOUT, || fixture.expect_output("top nodes", "CPU(cores)").map(drop))
}
