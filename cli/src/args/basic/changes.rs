//! Arguments of the commands that modify objects directly: `edit`, `label`, `annotate`, `patch` and `replace`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::args::{Cascade, EditArguments, Files, LabelArguments, MutationFlags, ObjectSelection, Span};

/// Commands that change fields of any object.
#[derive(Debug, Subcommand)]
pub(crate) enum ChangeCommand {
    /// Edit resources in an editor
    Edit(EditArguments),
    /// Add, update or remove labels
    #[command(after_help = "Unlike in kubectl, --list starts with the name of the object.")]
    Label(LabelArguments),
    /// Add, update or remove annotations
    Annotate(LabelArguments),
    /// Update fields of resources with a patch
    Patch(PatchArguments),
    /// Replace existing resources with those from files
    Replace(ReplaceArguments),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PatchType {
    /// JSON patch: a list of operations
    Json,
    /// JSON merge patch: merged into the object; lists are replaced
    Merge,
    /// Strategic merge patch: like merge, but list items are merged by name; not for custom resources
    Strategic,
}

#[derive(Debug, Args)]
pub(crate) struct PatchArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Patch to apply, in JSON or YAML
    #[arg(short, long, value_name = "PATCH", allow_hyphen_values = true)]
    pub(crate) patch: Option<String>,
    /// File that contains the patch
    #[arg(long, value_name = "FILE")]
    pub(crate) patch_file: Option<PathBuf>,
    /// Patch type
    #[arg(long = "type", value_enum, ignore_case = true, value_name = "TYPE", default_value = "strategic")]
    pub(crate) kind: PatchType,
    /// Subresource to patch: status, scale, resize
    #[arg(long, value_name = "NAME")]
    pub(crate) subresource: Option<String>,
    /// Patch the objects in the files locally, without contacting the cluster
    #[arg(long)]
    pub(crate) local: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

#[derive(Debug, Args)]
#[command(override_usage = "xebec replace [OPTIONS] --filename <FILE>")]
pub(crate) struct ReplaceArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    /// Delete the objects and recreate them
    #[arg(long)]
    pub(crate) force: bool,
    /// With --force, the deletion strategy for dependents
    #[arg(long, value_enum, default_value = "background")]
    pub(crate) cascade: Cascade,
    /// With --force, seconds that a pod is given to terminate [default: the pod's own grace period]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true)]
    pub(crate) grace_period: Option<i64>,
    /// With --force, how long to wait for deletion [default: 5m]
    #[arg(long, value_name = "DURATION")]
    pub(crate) timeout: Option<Span>,
    /// With --force, wait until the objects are deleted; --force always does this
    #[arg(long)]
    pub(crate) wait: bool,
    /// Send the file unmodified to this API path
    #[arg(long, value_name = "PATH", conflicts_with_all = ["force", "subresource"])]
    pub(crate) raw: Option<String>,
    /// Save the configuration in an annotation on the object, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    /// Subresource to replace: status, scale
    #[arg(long, value_name = "NAME")]
    pub(crate) subresource: Option<String>,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}
