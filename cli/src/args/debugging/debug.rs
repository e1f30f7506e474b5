//! Arguments of `xebec debug`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::args::{Files, PullPolicy};

/// Security profile of the debug container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Profile {
    /// No additional privileges
    Legacy,
    /// Also allow tracing processes
    General,
    /// Comply with the `baseline` Pod Security Standard
    Baseline,
    /// Comply with the `restricted` Pod Security Standard
    Restricted,
    /// Allow network administration and packet capture
    Netadmin,
    /// Run with full privileges
    Sysadmin,
}

/// Which parts of the original pod `--copy-to` preserves.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct KeepOptions {
    /// Keep the original pod's labels in the copy
    #[arg(long)]
    pub(crate) keep_labels: bool,
    /// Keep the original pod's annotations in the copy
    #[arg(long)]
    pub(crate) keep_annotations: bool,
    /// Keep the liveness probes in the copy
    #[arg(long)]
    pub(crate) keep_liveness: bool,
    /// Keep the readiness probes in the copy
    #[arg(long)]
    pub(crate) keep_readiness: bool,
    /// Keep the startup probes in the copy
    #[arg(long)]
    pub(crate) keep_startup: bool,
    /// Keep the init containers in the copy
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) keep_init_containers: bool,
}

/// Arguments of `xebec debug`.
#[derive(Debug, Args)]
pub(crate) struct DebugArguments {
    /// Pod, workload or node to debug: NAME, pod/NAME, deployment/NAME, node/NAME
    #[arg(value_name = "POD", required_unless_present_any = ["files", "kustomize"], conflicts_with_all = ["files", "kustomize"])]
    pub(crate) what: Option<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Image of the debug container
    #[arg(long)]
    pub(crate) image: Option<String>,
    /// Name of the debug container; with --copy-to, may also name an existing container
    #[arg(short, long, value_name = "NAME")]
    pub(crate) container: Option<String>,
    /// Share the process namespace of this container
    #[arg(long, value_name = "CONTAINER")]
    pub(crate) target: Option<String>,
    /// Pass stdin to the debug container and attach to it
    #[arg(short = 'i', long)]
    pub(crate) stdin: bool,
    /// Allocate a TTY
    #[arg(short = 't', long)]
    pub(crate) tty: bool,
    /// Wait for the container to run, then attach to it [default: true with -i]
    #[arg(long, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub(crate) attach: Option<bool>,
    /// Print only the container's output
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Environment variable to set in the container: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',')]
    pub(crate) env: Vec<String>,
    /// Image pull policy of the container [default: set by the server]
    #[arg(long, value_enum, value_name = "POLICY")]
    pub(crate) image_pull_policy: Option<PullPolicy>,
    /// Security profile of the debug container
    #[arg(long, value_enum, default_value = "legacy")]
    pub(crate) profile: Profile,
    /// Debug a copy of the pod with this name, leaving the original unchanged
    #[arg(long, value_name = "NAME")]
    pub(crate) copy_to: Option<String>,
    /// With --copy-to, delete the original pod
    #[arg(long)]
    pub(crate) replace: bool,
    /// With --copy-to, run the copy on the same node as the original
    #[arg(long)]
    pub(crate) same_node: bool,
    /// With --copy-to, change container images: NAME=IMAGE, or *=IMAGE
    #[arg(long, value_name = "NAME=IMAGE", value_delimiter = ',')]
    pub(crate) set_image: Vec<String>,
    /// With --copy-to, share the process namespace between containers [default: as in the original pod]
    #[arg(long, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub(crate) share_processes: Option<bool>,
    #[command(flatten)]
    pub(crate) kept: KeepOptions,
    /// JSON or YAML file with a partial container spec to customize the debug container
    #[arg(long, value_name = "FILE")]
    pub(crate) custom: Option<PathBuf>,
    /// Use the words after `--` as the container's arguments instead of its command
    #[arg(long)]
    pub(crate) arguments_only: bool,
    /// The command and its arguments
    #[arg(last = true, value_name = "ARG")]
    pub(crate) words: Vec<String>,
}
