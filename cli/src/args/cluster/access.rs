//! Arguments of `xebec certificate` and `xebec auth`.

use clap::{Args, Subcommand};

use crate::args::{DryRun, Files, Output, PrintOptions, Span, StatusArguments};

/// `xebec certificate …`
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    /// List the certificates of masters and nodes with their purpose, issuer and expiry
    List(StatusArguments),
    /// Renew certificates now, without downtime; they are also renewed automatically well before they expire
    Renew(RenewArguments),
    /// Rotate the certificate authorities (CAs) without downtime; safe to interrupt and rerun
    ///
    /// First all components trust the new CAs alongside the old ones, then the new CAs reissue all certificates. The
    /// old CAs stay trusted until you run the command again with --finish. That step breaks previously copied
    /// kubeconfigs and join tokens, and processes in pods that read `ca.crt` only once.
    RotateAuthority(RotateArguments),
    /// Approve certificate signing requests, granting the requester the identity in the request
    Approve(DecisionArguments),
    /// Deny certificate signing requests
    Deny(DecisionArguments),
}

#[derive(Debug, Args)]
#[command(
    override_usage = "xebec certificate renew [OPTIONS] <NAME>...\n       xebec certificate renew [OPTIONS] --all"
)]
pub(crate) struct RenewArguments {
    /// Certificate names as shown by `list`: `m1/serving`, `n1/node`
    #[arg(value_name = "NAME", required_unless_present_any = ["all", "master"], conflicts_with = "all")]
    pub(crate) names: Vec<String>,
    /// Renew all certificates of masters and nodes
    #[arg(long)]
    pub(crate) all: bool,
    /// Renew this master's certificates: all, or the named ones, which accept short names such as `serving`
    #[arg(long, value_name = "MASTER")]
    pub(crate) master: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RotateArguments {
    /// Show the progress of the rotation and which members are pending, without changing anything
    #[arg(long, conflicts_with_all = ["finish", "force"])]
    pub(crate) status: bool,
    /// Complete the rotation; the old CAs are no longer trusted afterwards
    #[arg(long)]
    pub(crate) finish: bool,
    /// Stop waiting for these nodes; any that are not back before the rotation finishes must rejoin
    #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
    pub(crate) force: Vec<String>,
    /// How long to wait for masters and nodes; progress is preserved on timeout
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    pub(crate) timeout: Span,
    /// Output format for --status
    #[arg(short, long, value_enum, requires = "status")]
    pub(crate) output: Option<Output>,
}

/// Arguments of `certificate approve` and `certificate deny`.
#[derive(Debug, Args)]
pub(crate) struct DecisionArguments {
    /// Names of the CertificateSigningRequests
    #[arg(value_name = "NAME")]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Update the request even if it is already approved or denied
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}

/// `xebec auth …`
#[derive(Debug, Subcommand)]
pub(crate) enum AuthCommand {
    /// Check whether an action is allowed; exits with 1 if it is not
    CanI(CanIArguments),
    /// Show the identity that you are authenticated as
    Whoami(PrintOptions),
    /// Reconcile roles and bindings from files, preserving rules and subjects added by others
    Reconcile(ReconcileArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ReconcileArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    /// Also remove rules that are not in the files
    #[arg(long)]
    pub(crate) remove_extra_permissions: bool,
    /// Also remove subjects that are not in the files
    #[arg(long)]
    pub(crate) remove_extra_subjects: bool,
    /// Validate without persisting changes; without a value, runs a server-side dry run
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}

#[derive(Debug, Args)]
#[command(
    override_usage = "xebec auth can-i [OPTIONS] <VERB> <KIND[/NAME] | PATH>\n       xebec auth can-i --list",
    after_help = "Unlike kubectl, namespaced rules do not count for cluster-scoped resources."
)]
pub(crate) struct CanIArguments {
    /// Verb to check: `get`, `list`, `create`, …, or `*` for all
    #[arg(required_unless_present = "list", conflicts_with = "list")]
    pub(crate) verb: Option<String>,
    /// Resource (`pods`, `deployments.apps/web`, `*`) or non-resource URL (`/metrics`)
    #[arg(required_unless_present = "list", conflicts_with = "list", value_name = "KIND[/NAME]")]
    pub(crate) what: Option<String>,
    /// Subresource, such as `log` or `scale`
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) subresource: String,
    /// Check the action in all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// Print nothing; only set the exit code
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// List all allowed actions in the namespace
    #[arg(long, conflicts_with_all = ["subresource", "all_namespaces", "quiet"])]
    pub(crate) list: bool,
    /// With --list, do not print headers
    #[arg(long, requires = "list")]
    pub(crate) no_headers: bool,
}
