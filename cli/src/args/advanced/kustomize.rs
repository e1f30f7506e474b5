//! Arguments of `xebec kustomize`: which files a kustomization may load, and which external tools it may run.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Arguments of `xebec kustomize`.
#[derive(Debug, Args)]
#[command(after_help = "Unlike kubectl, this rejects a kustomization with a remote base.")]
pub(crate) struct KustomizeArguments {
    /// Directory containing the kustomization
    #[arg(default_value = ".")]
    pub(crate) directory: PathBuf,
    /// Write the output to this file; if it is a directory, write one file per object
    #[arg(short, long, value_name = "PATH")]
    pub(crate) output: Option<PathBuf>,
    /// Which files the kustomization may load
    #[arg(long, value_enum, value_name = "RESTRICTION", default_value = "LoadRestrictionsRootOnly")]
    pub(crate) load_restrictor: LoadRestrictor,
    #[command(flatten)]
    pub(crate) helm: HelmArguments,
    #[command(flatten)]
    pub(crate) functions: FunctionArguments,
}

/// Flags for rendering Helm charts.
#[derive(Debug, Args)]
pub(crate) struct HelmArguments {
    /// Render helmCharts with your `helm` binary, and download missing charts
    #[arg(long)]
    pub(crate) enable_helm: bool,
    /// The Helm binary to run
    #[arg(long, value_name = "COMMAND", default_value = "helm")]
    pub(crate) helm_command: PathBuf,
    /// API versions that charts see in Capabilities.APIVersions, such as apps/v1
    #[arg(long, value_name = "VERSION", value_delimiter = ',')]
    pub(crate) helm_api_versions: Vec<String>,
    /// Kubernetes version that charts see in Capabilities.KubeVersion
    #[arg(long, value_name = "VERSION")]
    pub(crate) helm_kube_version: Option<String>,
    /// Enable Helm's debug output
    #[arg(long)]
    pub(crate) helm_debug: bool,
}

/// Which files a kustomization may load. The value names are kustomize's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LoadRestrictor {
    /// Only files in or below its directory
    #[value(name = "LoadRestrictionsRootOnly")]
    RootOnly,
    /// Any file
    #[value(name = "LoadRestrictionsNone")]
    None,
}

/// Flags for running kustomize plugins and functions.
#[derive(Debug, Args)]
pub(crate) struct FunctionArguments {
    /// Enable generator and transformer plugins: container functions, run with your `docker`, and executables in
    /// ~/.config/kustomize/plugin
    #[arg(long)]
    pub(crate) enable_alpha_plugins: bool,
    /// Enable network access for functions that request it
    #[arg(long)]
    pub(crate) network: bool,
    /// Docker network to run function containers in
    #[arg(long, value_name = "NAME", default_value = "bridge")]
    pub(crate) network_name: String,
    /// Mount for function containers: type=bind,src=/a,dst=/b; add rw=true to make it writable
    #[arg(long, value_name = "MOUNT")]
    pub(crate) mount: Vec<String>,
    /// Environment variable for functions: KEY=VALUE, or KEY to pass on the current value
    #[arg(short, long, value_name = "KEY=VALUE")]
    pub(crate) env: Vec<String>,
    /// Run functions as the current user instead of the user `nobody`
    #[arg(long)]
    pub(crate) as_current_user: bool,
}
