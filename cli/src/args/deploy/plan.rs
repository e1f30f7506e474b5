//! Arguments of `xebec plan`, which previews the effect of manifests, and `xebec up`, which applies them.

use clap::{Args, ValueEnum};

use crate::args::{Files, Output, Span};

/// Field ownership flags for server-side apply.
#[derive(Clone, Debug, Args)]
pub(crate) struct FieldManagerFlags {
    /// Name of the field manager
    #[arg(long, value_name = "NAME", default_value = "xebec")]
    pub(crate) field_manager: String,
    /// Take ownership of fields that other managers own
    #[arg(long)]
    pub(crate) force_conflicts: bool,
}

/// Machine-readable output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DocumentFormat {
    /// JSON
    Json,
    /// YAML
    Yaml,
}

impl From<DocumentFormat> for Output {
    fn from(document: DocumentFormat) -> Output {
        match document {
            DocumentFormat::Json => Output::Json,
            DocumentFormat::Yaml => Output::Yaml,
        }
    }
}

/// Arguments of `xebec plan`.
#[derive(Debug, Args)]
#[command(override_usage = "xebec plan [OPTIONS] --filename <FILE>")]
pub(crate) struct PlanArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) owner: FieldManagerFlags,
    /// Output format [default: human-readable text]
    #[arg(short, long, value_enum, value_name = "FORMAT")]
    pub(crate) output: Option<DocumentFormat>,
}

/// Arguments of `xebec up`.
#[derive(Debug, Args)]
#[command(override_usage = "xebec up [OPTIONS] --filename <FILE>")]
pub(crate) struct UpArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    #[command(flatten)]
    pub(crate) owner: FieldManagerFlags,
    /// How long to wait for all objects to become ready; 0s means no timeout
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    pub(crate) timeout: Span,
}
