//! Arguments of `xebec apply` and `xebec diff`.

use clap::{Args, Subcommand};

use crate::args::{
    Cascade, DryRun, FieldManagerFlags, Files, MutationFlags, ObjectSelection, PrintOptions, Span, Validation,
    WriteFlags,
};

/// Flags for deleting objects that are no longer in the manifests.
#[derive(Clone, Debug, Args)]
pub(crate) struct Pruning {
    /// Delete previously applied objects that are no longer in the files; limited to those matching -l, unless --all is
    /// given
    #[arg(long)]
    pub(crate) prune: bool,
    /// Label selector that filters both the objects in the files and those that --prune deletes
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// With --prune, prune only these kinds, as GROUP/VERSION/KIND: core/v1/ConfigMap
    #[arg(long, value_name = "KIND", value_delimiter = ',', requires = "prune")]
    pub(crate) prune_allowlist: Vec<String>,
}

#[derive(Debug, Args)]
#[command(
    override_usage = "xebec apply [OPTIONS] --filename <FILE>\n       xebec apply <COMMAND>",
    after_help = "Unlike kubectl, server-side apply is the default (disable it with --server-side=false), and --prune \
         also finds objects applied server-side.",
    args_conflicts_with_subcommands = true
)]
pub(crate) struct ApplyArguments {
    #[command(subcommand)]
    pub(crate) last: Option<LastAppliedCommand>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Validate without persisting changes; without a value, runs a server-side dry run
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
    /// Use server-side apply, which tracks field ownership; `=false` uses client-side apply, as `kubectl apply` does
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) server_side: bool,
    #[command(flatten)]
    pub(crate) owner: FieldManagerFlags,
    /// Overwrite fields that were modified since the last apply; with `=false`, such conflicts are an error
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) overwrite: bool,
    /// Accepted for kubectl compatibility; has no effect because the schemas are built in
    #[arg(long = "openapi-patch", hide_short_help = true)]
    _openapi_patch: bool,
    /// How to handle unknown fields
    #[arg(long, value_enum, value_name = "MODE", default_value = "strict", default_missing_value = "strict", num_args = 0..=1, require_equals = true)]
    pub(crate) validate: Validation,
    /// Subresource to apply to: status, scale
    #[arg(long, value_name = "NAME")]
    pub(crate) subresource: Option<String>,
    #[command(flatten)]
    pub(crate) pruning: Pruning,
    /// With --prune, consider all objects regardless of their labels
    #[arg(long, requires = "prune", conflicts_with = "selector")]
    pub(crate) all: bool,
    /// Deletion strategy for the dependents of deleted objects
    #[arg(long, value_enum, default_value = "background")]
    pub(crate) cascade: Cascade,
    /// Seconds that a deleted pod is given to terminate [default: the pod's own grace period]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true)]
    pub(crate) grace_period: Option<i64>,
    /// Delete and recreate objects that cannot be updated to match the files
    #[arg(long)]
    pub(crate) force: bool,
    /// Wait until deleted objects are gone
    #[arg(long)]
    pub(crate) wait: bool,
    /// How long to wait for deletion; 0s means no limit
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) timeout: Span,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}

/// Commands for the last-applied-configuration annotation that `kubectl apply` stores on an object.
#[derive(Debug, Subcommand)]
pub(crate) enum LastAppliedCommand {
    /// Show the last-applied-configuration annotation
    #[command(name = "view-last-applied")]
    View(ViewLastArguments),
    /// Set the last-applied-configuration annotation from files, without changing anything else
    #[command(name = "set-last-applied")]
    Set(SetLastArguments),
    /// Edit the last-applied-configuration annotation, without changing anything else
    #[command(name = "edit-last-applied")]
    Edit(EditLastArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ViewLastArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Output format
    #[arg(short, long, value_parser = ["yaml", "json"], value_name = "FORMAT", default_value = "yaml")]
    pub(crate) output: String,
}

#[derive(Debug, Args)]
pub(crate) struct SetLastArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    /// Create the annotation if it does not exist
    #[arg(long)]
    pub(crate) create_annotation: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

#[derive(Debug, Args)]
pub(crate) struct EditLastArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Use Windows line endings in the editor
    #[arg(long)]
    pub(crate) windows_line_endings: bool,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
    #[command(flatten)]
    pub(crate) writing: WriteFlags,
}

#[derive(Debug, Args)]
#[command(override_usage = "xebec diff [OPTIONS] --filename <FILE>")]
pub(crate) struct DiffArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) pruning: Pruning,
    /// Diff using server-side apply, even for objects last applied client-side with `kubectl apply`
    #[arg(long)]
    pub(crate) server_side: bool,
    /// Name of the field manager
    #[arg(long, value_name = "NAME", default_value = "xebec")]
    pub(crate) field_manager: String,
    /// Diff as if fields owned by other managers were taken over; with `=false`, conflicts are an error
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) force_conflicts: bool,
    /// Number of objects to diff in parallel
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) concurrency: u16,
    /// Include managed fields in the diff
    #[arg(long)]
    pub(crate) show_managed_fields: bool,
}
