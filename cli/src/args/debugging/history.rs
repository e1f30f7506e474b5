//! Arguments of `xebec history` and `xebec undo`.

use clap::Args;

use crate::args::values::moment::parse_time;
use crate::args::{DocumentFormat, DryRun};

#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// `configmap/settings`, `deployment web`, `nodes`
    #[arg(value_name = "KIND[/NAME]", num_args = 0..=2)]
    pub(crate) what: Vec<String>,
    /// Show all namespaces, and cluster-scoped objects
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// Show only newer entries: 2h, 3d, 10:32, "2026-03-01 10:32"
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    pub(crate) since: Option<jiff::Timestamp>,
    /// Show only this user's changes
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Include the routine work of controllers, the scheduler and nodes; a kind or --user implies it
    #[arg(long)]
    pub(crate) all: bool,
    /// Show this many of the newest entries; 0 shows all
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub(crate) limit: u32,
    /// Print the full difference of each entry
    #[arg(long, conflicts_with = "output")]
    pub(crate) diff: bool,
    /// Output format
    #[arg(short, long, value_enum)]
    pub(crate) output: Option<DocumentFormat>,
    /// Erase the object's history on all masters
    #[arg(long, requires = "what", conflicts_with_all = ["all_namespaces", "since", "all", "limit", "diff", "output"])]
    pub(crate) erase: bool,
    /// Erase without asking
    #[arg(short, long, requires = "erase")]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UndoEntryArguments {
    /// Numbers from `xebec history`, undone in this order
    #[arg(value_name = "ENTRY", required = true, value_parser = parse_entry)]
    pub(crate) entries: Vec<u64>,
    /// Do not ask
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Only show the plan; with no value, the server also validates it
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
}

fn parse_entry(text: &str) -> Result<u64, &'static str> {
    text.parse().map_err(|_| "expected a number from the ENTRY column of `xebec history`")
}
