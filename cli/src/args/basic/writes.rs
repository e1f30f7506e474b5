//! Arguments of the commands that modify objects, and the flags that they share.

use std::path::PathBuf;

use clap::{Arg, Args, ValueEnum};

use crate::args::resolved::resolved;
use crate::args::{CreateCommand, Filter, MutationFlags, PrintOptions, Span, WriteFlags};

/// Dry-run mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum DryRun {
    /// Make the change
    #[default]
    None,
    /// Print what would be done, without sending it to the server
    Client,
    /// Have the server validate the request without persisting it
    Server,
}

/// The manifests selected with `-f` or `-k`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    /// Files, directories and URLs, or `-`.
    pub(crate) files: Vec<PathBuf>,
    /// Whether directories are read recursively.
    pub(crate) recursive: bool,
    /// Whether `files` holds a single kustomization directory.
    pub(crate) is_kustomization: bool,
}

/// File flags as given on the command line.
#[derive(Debug, Args)]
pub(crate) struct FileFlags {
    /// A file, a directory of .yaml, .yml and .json files, a URL, or `-` for standard input
    #[arg(short = 'f', long = "filename", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Process directories recursively
    #[arg(short = 'R', long)]
    recursive: bool,
    /// Process the kustomization in this directory
    #[arg(short = 'k', long, value_name = "DIR", conflicts_with_all = ["files", "recursive"])]
    kustomize: Option<PathBuf>,
}

resolved!(FileFlags => Files);

impl FileFlags {
    fn resolve(self) -> Result<Files, clap::Error> {
        let is_kustomization = self.kustomize.is_some();
        let files = self.kustomize.map_or(self.files, |dir| vec![dir]);
        Ok(Files { files, recursive: self.recursive, is_kustomization })
    }
}

impl Files {
    /// Fails if no file was given. For commands that work only on files.
    pub(crate) fn require_any(&self) -> anyhow::Result<&Files> {
        anyhow::ensure!(!self.files.is_empty(), "must specify one of -f FILE and -k DIR");
        Ok(self)
    }
}

/// Selects objects by name, label or file, or all objects of a kind.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ObjectSelection {
    /// `pod NAME...`, `pod/NAME svc/NAME`, or a kind with -l or --all
    #[arg(value_name = "KIND[/NAME]")]
    pub(crate) what: Vec<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) filter: Filter,
    /// Select all objects of the kind
    #[arg(long)]
    pub(crate) all: bool,
}

/// Arguments of `xebec create`.
#[derive(Debug, Args)]
#[command(
    override_usage = "xebec create [OPTIONS] --filename <FILE>\n       xebec create [OPTIONS] <KIND> <NAME>",
    mut_args = anywhere
)]
pub(crate) struct CreateArguments {
    #[command(subcommand)]
    pub(crate) made: Option<CreateCommand>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Label selector for the objects in the files
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Edit the objects before creating them
    #[arg(long)]
    pub(crate) edit: bool,
    /// With --edit, use Windows line endings
    #[arg(long, requires = "edit")]
    pub(crate) windows_line_endings: bool,
    /// POST the file unchanged to this raw API path
    #[arg(long, value_name = "PATH", conflicts_with_all = ["selector", "edit"])]
    pub(crate) raw: Option<String>,
    /// Save the configuration in the object's last-applied annotation, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Flags of `create` that are also accepted after a subcommand.
const GLOBAL_CREATE_FLAGS: [&str; 8] = [
    "save_config",
    "dry_run",
    "output",
    "template",
    "allow_missing_template_keys",
    "show_managed_fields",
    "field_manager",
    "validate",
];

fn anywhere(flag: Arg) -> Arg {
    let is_global = GLOBAL_CREATE_FLAGS.contains(&flag.get_id().as_str());
    flag.global(is_global)
}

/// Cascading deletion strategy for the dependents of a deleted object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Cascade {
    /// Delete dependents after the owner
    Background,
    /// Delete dependents before the owner
    Foreground,
    /// Do not delete dependents
    Orphan,
}

/// Flags that control deletion.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DeletionOptions {
    /// How to delete dependents
    #[arg(long, value_enum, default_value = "background")]
    pub(crate) cascade: Cascade,
    /// Termination grace period in seconds [default: the pod's own]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true)]
    pub(crate) grace_period: Option<i64>,
    /// Use a grace period of one second
    #[arg(long)]
    pub(crate) now: bool,
    /// Delete pods immediately without waiting for their node; they may keep running
    #[arg(long)]
    pub(crate) force: bool,
    /// Wait until the objects are deleted
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) wait: bool,
    /// Do not wait until the objects are deleted
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// How long to wait for the deletion; 0s means no timeout
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) timeout: Span,
}

/// Arguments of `xebec delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Do not fail if an object does not exist
    #[arg(long)]
    pub(crate) ignore_not_found: bool,
    /// Only print what would be deleted
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
    /// List the objects and prompt for confirmation before deleting
    #[arg(short, long)]
    pub(crate) interactive: bool,
    /// `name`: print only the names
    #[arg(short, long, value_parser = ["name"], value_name = "FORMAT")]
    pub(crate) output: Option<String>,
    /// Send a DELETE request to this raw API path
    #[arg(long, value_name = "PATH", conflicts_with_all = ["what", "files", "kustomize", "selector", "all", "interactive"])]
    pub(crate) raw: Option<String>,
    #[command(flatten)]
    pub(crate) deletion: DeletionOptions,
}

/// Arguments of `xebec scale`.
#[derive(Debug, Args)]
pub(crate) struct ScaleArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Desired number of replicas
    #[arg(long)]
    pub(crate) replicas: u32,
    /// Scale only if the current number of replicas equals this value
    #[arg(long, value_name = "REPLICAS")]
    pub(crate) current_replicas: Option<u32>,
    /// Scale only if the object has this resourceVersion
    #[arg(long, value_name = "REVISION")]
    pub(crate) resource_version: Option<String>,
    /// How long to wait for the new number of replicas; 0s does not wait
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) timeout: Span,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec label` and `xebec annotate`.
#[derive(Debug, Args)]
#[command(after_help = "After the resources, KEY=VALUE sets a key and KEY- removes it: `pod/web-1 tier=front old-`")]
pub(crate) struct LabelArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Allow overwriting existing values
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// List the current values
    #[arg(long)]
    pub(crate) list: bool,
    /// Update the objects in the files locally, without contacting the cluster
    #[arg(long)]
    pub(crate) local: bool,
    /// Update only if the object has this resourceVersion
    #[arg(long, value_name = "REVISION")]
    pub(crate) resource_version: Option<String>,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec edit`.
#[derive(Debug, Args)]
pub(crate) struct EditArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Subresource to edit: status, scale
    #[arg(long, value_name = "NAME")]
    pub(crate) subresource: Option<String>,
    /// Print the patch that was sent
    #[arg(long, conflicts_with_all = ["output", "template"])]
    pub(crate) output_patch: bool,
    /// Save the edited configuration in the object's last-applied annotation, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    /// Use Windows line endings in the editor
    #[arg(long)]
    pub(crate) windows_line_endings: bool,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
    #[command(flatten)]
    pub(crate) writing: WriteFlags,
}
