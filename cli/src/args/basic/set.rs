//! Arguments of `xebec set`, which updates specific fields of pods, pod templates and other objects.

use clap::{Args, Subcommand};

use crate::args::{MutationFlags, ObjectSelection, Subjects};

/// Subcommands of `xebec set`.
#[derive(Debug, Subcommand)]
pub(crate) enum SetCommand {
    /// Update container images: `deployment/web app=web:2`, or `*=IMAGE` for all containers
    Image(SetTargetArguments),
    /// Set, remove or list environment variables: `deployment/web KEY=VALUE OLD-`
    Env(SetEnvArguments),
    /// Update resource requests and limits
    Resources(SetResourcesArguments),
    /// Update the service account of pods: `deployment/web ACCOUNT`
    #[command(visible_alias = "sa")]
    Serviceaccount(SetTargetArguments),
    /// Set the selector of a Service: `service/web app=web,tier=front`
    Selector(SetSelectorArguments),
    /// Add subjects to a role binding: `rolebinding/readers --user=jane`
    Subject(SetSubjectArguments),
}

/// Arguments of `xebec set selector`.
#[derive(Debug, Args)]
pub(crate) struct SetSelectorArguments {
    #[command(flatten)]
    pub(crate) pods: SetTargetArguments,
    /// Update only if the object has this resourceVersion
    #[arg(long, value_name = "REVISION")]
    pub(crate) resource_version: Option<String>,
}

/// Arguments of `xebec set subject`.
#[derive(Debug, Args)]
pub(crate) struct SetSubjectArguments {
    #[command(flatten)]
    pub(crate) bindings: SetTargetArguments,
    #[command(flatten)]
    pub(crate) subjects: Subjects,
}

/// Arguments shared by the `set` subcommands: the objects to update and the output.
#[derive(Debug, Args)]
pub(crate) struct SetTargetArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Update the objects in the files locally, without contacting the cluster
    #[arg(long)]
    pub(crate) local: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec set env`.
#[derive(Debug, Args)]
pub(crate) struct SetEnvArguments {
    #[command(flatten)]
    pub(crate) pods: SetTargetArguments,
    /// Names of the containers to update; `*` is a wildcard
    #[arg(short, long, value_name = "NAMES", default_value = "*")]
    pub(crate) containers: String,
    /// Environment variable to set, as KEY=VALUE; `-` reads variables from standard input, one per line
    #[arg(short, long, value_name = "KEY=VALUE", allow_hyphen_values = true)]
    pub(crate) env: Vec<String>,
    /// Import all keys of a ConfigMap or Secret: `configmap/NAME`
    #[arg(long, value_name = "KIND/NAME")]
    pub(crate) from: Option<String>,
    /// With --from, import only these keys
    #[arg(long, value_name = "KEY", value_delimiter = ',', requires = "from")]
    pub(crate) keys: Vec<String>,
    /// Prefix to add to variable names
    #[arg(long, value_name = "PREFIX")]
    pub(crate) prefix: Option<String>,
    /// List the current environment variables
    #[arg(long, conflicts_with = "output")]
    pub(crate) list: bool,
    /// When listing, resolve references to ConfigMaps and Secrets
    #[arg(long)]
    pub(crate) resolve: bool,
    /// Allow overwriting existing values
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) overwrite: bool,
}

/// Arguments of `xebec set resources`.
#[derive(Debug, Args)]
pub(crate) struct SetResourcesArguments {
    #[command(flatten)]
    pub(crate) pods: SetTargetArguments,
    /// Names of the containers to update; `*` is a wildcard
    #[arg(short, long, value_name = "NAMES", default_value = "*")]
    pub(crate) containers: String,
    /// Resource limits: `cpu=200m,memory=512Mi`
    #[arg(long, value_name = "RESOURCES")]
    pub(crate) limits: Option<String>,
    /// Resource requests: `cpu=100m,memory=256Mi`
    #[arg(long, value_name = "RESOURCES")]
    pub(crate) requests: Option<String>,
}
