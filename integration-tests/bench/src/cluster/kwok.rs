//! Creates the nodes and runs KWOK, which keeps their Leases and reports their pods as running at once.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;

use super::Plan;
use super::load::GOGC;
use crate::api::administrator::request;
use crate::api::rig::Cluster;
use crate::nodes::{self, CLUSTER_CIDR};
use crate::rig::{Process, write_private};

/// The stages that KWOK's own clusters have by default, in `kustomize/stage/` of its module.
const STAGES: [&str; 5] = [
    "node/fast/node-initialize.yaml",
    "node/heartbeat-with-lease/node-heartbeat-with-lease.yaml",
    "pod/fast/pod-ready.yaml",
    "pod/fast/pod-complete.yaml",
    "pod/fast/pod-delete.yaml",
];

/// KWOK's client has no rate limit, but its default of four workers acts as one. The Lease lasts as long as kubelet's.
const CONFIGURATION: &str = "apiVersion: config.kwok.x-k8s.io/v1alpha1
kind: KwokConfiguration
options:
  manageAllNodes: true
  nodeLeaseDurationSeconds: 40
  nodeLeaseParallelism: 32
  nodePlayStageParallelism: 32
  podPlayStageParallelism: 32
  podsOnNodeSyncParallelism: 32
";
const CONCURRENT_CREATES: usize = 16;

pub(super) async fn create_nodes(cluster: &Cluster, count: usize) -> Result<()> {
    let connection = cluster.connect(0).await?;
    let create = async |number| request(&connection, Method::POST, "/api/v1/nodes", &nodes::node(number)).await;
    stream::iter(0..count).map(create).buffer_unordered(CONCURRENT_CREATES).try_collect::<Vec<_>>().await?;
    Ok(())
}

pub(super) fn start(plan: &Plan, kubeconfig: &Path) -> Result<Process> {
    let configuration = kubeconfig.with_file_name("kwok.yaml");
    write_private(&configuration, CONFIGURATION)?;
    let mut command = Command::new(&plan.kwok);
    command.arg("--kubeconfig").arg(kubeconfig).arg("--config").arg(configuration);
    for stage in STAGES {
        command.arg("--config").arg(plan.kwok_module.join("kustomize/stage").join(stage));
    }
    // By default it logs a line for each pod.
    command.args(["--cidr", CLUSTER_CIDR, "--v", "WARN"]);
    // Keeps it from reading the user's own configuration.
    command.env("KWOK_WORKDIR", kubeconfig.with_file_name("kwok"));
    command.env("GOGC", GOGC);
    Process::start(&command, &kubeconfig.with_file_name("kwok.log"))
}
