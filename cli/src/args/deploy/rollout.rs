//! Arguments of `xebec rollout` and `xebec wait`.

use std::time::Duration;

use clap::{Args, Subcommand};

use crate::args::{MutationFlags, ObjectSelection, PrintOptions, Span};

/// Subcommands of `xebec rollout`.
#[derive(Debug, Subcommand)]
pub(crate) enum RolloutCommand {
    /// Show the status of the rollout until it completes
    Status(RolloutStatusArguments),
    /// View the rollout history
    History(RevisionArguments),
    /// Roll back to the previous revision, or to a given one
    Undo(UndoArguments),
    /// Restart all pods with a rolling update
    Restart(RolloutChangeArguments),
    /// Pause the rollout
    Pause(RolloutChangeArguments),
    /// Resume a paused rollout
    Resume(RolloutChangeArguments),
}

/// Arguments of `rollout restart`, `pause` and `resume`.
#[derive(Debug, Args)]
pub(crate) struct RolloutChangeArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec rollout status`.
#[derive(Debug, Args)]
pub(crate) struct RolloutStatusArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Watch the rollout until it completes
    #[arg(short, long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) watch: bool,
    /// How long to watch; 0s means no timeout
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) timeout: Span,
    /// Stop if this revision is no longer the latest; 0 follows the latest revision
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    pub(crate) revision: u64,
}

/// Arguments of `xebec rollout history`.
#[derive(Debug, Args)]
pub(crate) struct RevisionArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Show the pod template of this revision
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    pub(crate) revision: u64,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}

/// Arguments of `xebec rollout undo`.
#[derive(Debug, Args)]
pub(crate) struct UndoArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Revision to roll back to; 0 means the previous revision
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    pub(crate) to_revision: u64,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec wait`.
#[derive(Debug, Args)]
pub(crate) struct WaitArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Condition to wait for: `create`, `delete`, `condition=NAME[=VALUE]` or `jsonpath={PATH}[=VALUE]`; several are
    /// awaited in order
    #[arg(long = "for", required = true, value_name = "CONDITION")]
    pub(crate) conditions: Vec<String>,
    /// How long to wait; 0 checks once, a negative value waits for a week
    #[arg(long, value_name = "DURATION", default_value = "30s", allow_hyphen_values = true)]
    pub(crate) timeout: WaitTimeout,
    /// Check the files once instead of contacting the cluster
    #[arg(long)]
    pub(crate) local: bool,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}

/// A timeout as in `kubectl wait`: a negative value means one week.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitTimeout(pub(crate) Duration);

const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);

impl std::str::FromStr for WaitTimeout {
    type Err = crate::args::values::span::SpanError;

    fn from_str(text: &str) -> Result<WaitTimeout, Self::Err> {
        match text.strip_prefix('-') {
            Some(span) => span.parse::<Span>().map(|_| WaitTimeout(WEEK)),
            None => text.parse::<Span>().map(|span| WaitTimeout(span.0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_timeout_parses_like_kubectl() {
        for (text, seconds) in [("30s", 30), ("0", 0), ("0s", 0), ("-1s", 604_800)] {
            assert_eq!(text.parse::<WaitTimeout>().expect(text).0, Duration::from_secs(seconds), "{text}");
        }
        assert!("soon".parse::<WaitTimeout>().is_err());
    }
}
