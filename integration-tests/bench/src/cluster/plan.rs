//! Options of the cluster benchmark.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;

/// Command-line options.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Number of KWOK nodes
    #[arg(long, default_value = "500")]
    pub(super) nodes: NonZeroUsize,
    /// Number of pods, rounded up to whole Deployments
    #[arg(long, default_value = "1500")]
    pods: NonZeroUsize,
    /// Pods of each Deployment
    #[arg(long, default_value = "20")]
    pub(super) replicas: NonZeroUsize,
    /// Number of informers on all pods, each with its own connection
    #[arg(long, default_value = "20")]
    pub(super) informers: NonZeroUsize,
    /// Number of pod updates that the informers follow
    #[arg(long, default_value = "500")]
    pub(super) updates: NonZeroUsize,
    /// Seconds at rest. Each node renews its Lease every ten seconds
    #[arg(long, default_value_t = 10)]
    pub(super) rest: u64,
    /// Number of runs of each control plane
    #[arg(long, default_value = "3")]
    pub(super) rounds: NonZeroUsize,
    /// Seconds after which a step fails
    #[arg(long, default_value_t = 600)]
    pub(super) timeout: u64,
    /// Number of Xebec masters. Clients use the first. Kubernetes always has one of each component
    #[arg(long, default_value = "1")]
    pub(super) masters: NonZeroUsize,
    /// Measure only Xebec
    #[arg(long)]
    pub(super) alone: bool,
    /// Draw the charts of the manual into this directory
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "docs/images")]
    pub(super) charts: Option<PathBuf>,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    pub(super) xebec: Option<PathBuf>,
    /// Directory of kube-apiserver, kube-controller-manager and kube-scheduler
    #[arg(long, value_name = "DIR", required_unless_present = "alone")]
    pub(super) kubernetes: Option<PathBuf>,
    /// Path of the etcd binary
    #[arg(long, required_unless_present = "alone")]
    pub(super) etcd: Option<PathBuf>,
    /// Path of the kwok binary
    #[arg(long)]
    pub(super) kwok: PathBuf,
    /// Directory of KWOK's Go module, which has its stages
    #[arg(long, value_name = "DIR")]
    pub(super) kwok_module: PathBuf,
    /// Path of the load program
    #[arg(long)]
    pub(super) load: PathBuf,
    /// Data directory, on the disk to be measured
    #[arg(long, default_value = "target/bench-cluster/data")]
    pub(super) dir: PathBuf,
}

impl Plan {
    pub(super) fn deployments(&self) -> usize {
        self.pods.get().div_ceil(self.replicas.get())
    }

    /// Describes the size of the cluster.
    pub(super) fn size(&self) -> String {
        format!("{} nodes, {} pods", self.nodes, self.deployments() * self.replicas.get())
    }
}
