//! Arguments of the commands that display objects: `get`, `describe`, `top` and `events`.

use clap::{Args, ValueEnum};
use xebec_proto::v1::read_at_request::Moment;

use crate::args::values::moment::parse_moment;
use crate::args::{Files, PrintOptions};

/// Output formats that need no template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Table
    Table,
    /// Table with additional columns
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
    /// YAML with all strings quoted and no significant whitespace
    Kyaml,
    /// One `kind/name` per line
    Name,
}

/// Flags that select among the objects of a kind.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Filter {
    /// Label selector: `app=web,tier!=db,env in (a,b)`
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Field selector: `status.phase=Running`
    #[arg(long, value_name = "FIELDS")]
    pub(crate) field_selector: Option<String>,
    /// Select objects in all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
}

/// Arguments of `xebec get`.
#[derive(Debug, Args)]
pub(crate) struct GetArguments {
    /// `pods`, `pods,services`, `pod NAME...`, `pod/NAME svc/NAME`, `all`
    #[arg(value_name = "KIND[/NAME]", required_unless_present_any = ["files", "kustomize", "raw"], conflicts_with_all = ["files", "kustomize", "raw"])]
    pub(crate) what: Vec<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) filter: Filter,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
    /// Sort by this field: `.metadata.creationTimestamp`
    #[arg(long, value_name = "PATH")]
    pub(crate) sort_by: Option<xebec_jsonpath::Path>,
    /// Do not fail if an object does not exist
    #[arg(long)]
    pub(crate) ignore_not_found: bool,
    /// After listing, watch for changes
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Watch for changes without listing first
    #[arg(long)]
    pub(crate) watch_only: bool,
    /// With --watch, print the event type of each change
    #[arg(long)]
    pub(crate) output_watch_events: bool,
    /// Read the local state of the responding master; may be out of date, but works without quorum
    #[arg(long)]
    pub(crate) stale: bool,
    /// Show objects as they were then, deleted ones too: 10:32, -15m, "2026-03-01 10:32", or a revision
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment, allow_hyphen_values = true, conflicts_with_all = ["watch", "watch_only", "stale", "subresource", "raw"])]
    pub(crate) at: Option<Moment>,
    /// Show all labels as a column
    #[arg(long)]
    pub(crate) show_labels: bool,
    /// Show each of these labels as its own column
    #[arg(short = 'L', long, value_name = "LABEL", value_delimiter = ',')]
    pub(crate) label_columns: Vec<String>,
    /// Prefix each name with its kind
    #[arg(long)]
    pub(crate) show_kind: bool,
    /// Do not print column headers
    #[arg(long)]
    pub(crate) no_headers: bool,
    /// Use the server's table columns; `=false` prints only names and ages
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) server_print: bool,
    /// Number of objects to list per request; 0 disables chunking
    #[arg(long, value_name = "COUNT", default_value_t = 500)]
    pub(crate) chunk_size: u32,
    /// Subresource to get: status, scale
    #[arg(long, value_name = "NAME")]
    pub(crate) subresource: Option<String>,
    /// Print the response for this raw API path: /healthz, /apis/metrics.k8s.io/v1beta1/nodes
    #[arg(long, value_name = "PATH", conflicts_with_all = ["files", "kustomize", "selector", "output", "watch", "watch_only"])]
    pub(crate) raw: Option<String>,
}

/// Arguments of `xebec describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArguments {
    /// `pod NAME`, `pod/NAME`, `nodes`; a name prefix such as `pod web-` selects all matching objects
    #[arg(value_name = "KIND[/NAME]", required_unless_present_any = ["files", "kustomize"], conflicts_with_all = ["files", "kustomize"])]
    pub(crate) what: Vec<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) filter: Filter,
    /// Show events related to the objects
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) show_events: bool,
    /// Number of objects to list per request; 0 disables chunking
    #[arg(long, value_name = "COUNT", default_value_t = 500)]
    pub(crate) chunk_size: u32,
}

/// Arguments of `xebec top`.
#[derive(Debug, Args)]
pub(crate) struct TopArguments {
    /// Resource type
    #[arg(value_enum, value_name = "KIND")]
    pub(crate) what: TopResource,
    /// Show only the node or pod with this name
    #[arg(conflicts_with_all = ["selector", "field_selector", "all_namespaces"])]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) filter: Filter,
    /// Sort by usage of this resource, highest first
    #[arg(long, value_enum, value_name = "RESOURCE")]
    pub(crate) sort_by: Option<TopOrder>,
    /// For pods, show the usage of each container
    #[arg(long)]
    pub(crate) containers: bool,
    /// For nodes, compute percentages from capacity instead of allocatable
    #[arg(long)]
    pub(crate) show_capacity: bool,
    /// Show swap usage; `<unknown>` if a node has no swap
    #[arg(long)]
    pub(crate) show_swap: bool,
    /// Print a final line with the totals
    #[arg(long)]
    pub(crate) sum: bool,
    /// Do not print column headers
    #[arg(long)]
    pub(crate) no_headers: bool,
    /// Ignored, for kubectl compatibility: the metrics are the same either way
    #[arg(long = "use-protocol-buffers", hide_short_help = true)]
    _use_protocol_buffers: bool,
}

/// Sort order of `top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TopOrder {
    /// CPU
    Cpu,
    /// Memory
    Memory,
}

/// Resource type that `top` reports on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TopResource {
    /// Nodes
    #[value(alias = "node", alias = "no")]
    Nodes,
    /// Pods
    #[value(alias = "pod", alias = "po")]
    Pods,
}

/// Arguments of `xebec events`.
#[derive(Debug, Args)]
pub(crate) struct EventsArguments {
    /// Show only events for this object: `pod/NAME`
    #[arg(long = "for", value_name = "KIND/NAME")]
    pub(crate) object: Option<String>,
    /// List events in all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// Show only events of these types: `Warning`, `Normal`
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    pub(crate) types: Vec<String>,
    /// After listing, watch for new events
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Do not print column headers
    #[arg(long)]
    pub(crate) no_headers: bool,
    /// Number of events to list per request; 0 disables chunking
    #[arg(long, value_name = "COUNT", default_value_t = 500)]
    pub(crate) chunk_size: u32,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}
