//! Arguments of `cordon`, `uncordon`, `drain` and `taint`.

use clap::Args;

use crate::args::deploy::rollout::WaitTimeout;
use crate::args::{DryRun, MutationFlags};

/// Node selection and dry-run mode.
#[derive(Debug, Args)]
pub(crate) struct NodeSelection {
    /// Node names
    #[arg(value_name = "NODE", required_unless_present = "selector", conflicts_with = "selector")]
    pub(crate) names: Vec<String>,
    /// Label selector for nodes: `tier=front,zone in (a,b)`
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Only validate, without making changes; with no value, on the server
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
}

/// Arguments of `xebec drain`.
#[derive(Debug, Args)]
#[command(after_help = "Unlike kubectl, this does not drain a node that cannot be cordoned.")]
pub(crate) struct DrainArguments {
    #[command(flatten)]
    pub(crate) nodes: NodeSelection,
    /// Ignore pods managed by a DaemonSet; without this flag they are an error
    #[arg(long, value_name = "BOOL", default_value_t = false, hide_default_value = true, hide_possible_values = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) ignore_daemonsets: bool,
    /// Also evict pods with emptyDir volumes, whose data is lost
    #[arg(long, value_name = "BOOL", default_value_t = false, hide_default_value = true, hide_possible_values = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) delete_emptydir_data: bool,
    /// Also evict pods without a controller, and pods whose DaemonSet no longer exists
    #[arg(long, value_name = "BOOL", default_value_t = false, hide_default_value = true, hide_possible_values = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) force: bool,
    /// Delete pods instead of evicting them, bypassing PodDisruptionBudgets
    #[arg(long, value_name = "BOOL", default_value_t = false, hide_default_value = true, hide_possible_values = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) disable_eviction: bool,
    /// First move the node's local-path volumes to other nodes; --timeout and --grace-period do not apply to this
    #[arg(long)]
    pub(crate) move_volumes: bool,
    /// Termination grace period in seconds; 0 deletes the pod immediately, although it may keep running; a negative
    /// value uses the pod's own
    #[arg(long, value_name = "SECONDS", default_value_t = -1, allow_negative_numbers = true)]
    pub(crate) grace_period: i64,
    /// Label selector for the pods to evict
    #[arg(long, value_name = "SELECTOR")]
    pub(crate) pod_selector: Option<String>,
    /// Do not wait for pods whose deletionTimestamp is older than this many seconds; 0 waits for all
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub(crate) skip_wait_for_delete_timeout: u32,
    /// How long to wait for each node; 0s means no timeout
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) timeout: WaitTimeout,
    /// Number of pods to list per request; 0 disables chunking
    #[arg(long, value_name = "COUNT", default_value_t = 500)]
    pub(crate) chunk_size: u32,
}

/// Arguments of `xebec taint`.
#[derive(Debug, Args)]
#[command(
    after_help = "After the nodes, KEY=VALUE:EFFECT adds a taint, KEY:EFFECT- removes it, and KEY- removes all taints with that key:\n`taint nodes n1 dedicated=db:NoSchedule old-`. Effects are NoSchedule, PreferNoSchedule and NoExecute."
)]
pub(crate) struct TaintArguments {
    /// `nodes NAME...` or `node/NAME...`, then the taints
    #[arg(required = true, value_name = "ARG")]
    pub(crate) words: Vec<String>,
    /// Label selector for nodes
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "all")]
    pub(crate) selector: Option<String>,
    /// Select all nodes
    #[arg(long)]
    pub(crate) all: bool,
    /// Allow overwriting existing taints
    #[arg(long)]
    pub(crate) overwrite: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}
