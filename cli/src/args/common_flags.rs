//! Flags shared by the commands that display or modify objects: output format, dry run, field manager and validation.

use clap::{ArgAction, Args, ValueEnum};

use super::resolved::{resolved, validation_error};
use super::{DryRun, Format, Output, PatchType};

/// Resolved output options.
#[derive(Clone, Debug)]
pub(crate) struct PrintOptions {
    /// `None` selects the command's default output, such as a status message.
    pub(crate) format: Option<Format>,
    /// Whether a missing field renders as empty in a template instead of failing.
    pub(crate) allow_missing_keys: bool,
    /// Whether the output includes `managedFields`.
    pub(crate) show_managed_fields: bool,
}

/// Output flags as given on the command line.
#[derive(Debug, Args)]
pub(crate) struct PrintFlags {
    /// Output format: json, yaml, kyaml, name, go-template=TEMPLATE, jsonpath=TEMPLATE, jsonpath-as-json=TEMPLATE,
    /// go-template-file=FILE or jsonpath-file=FILE
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<String>,
    /// Template for -o, if not given there; without -o, a Go template
    #[arg(long, value_name = "TEMPLATE")]
    template: Option<String>,
    /// Ignore missing fields and map keys in templates
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    allow_missing_template_keys: bool,
    /// Include managedFields in JSON and YAML output
    #[arg(long)]
    show_managed_fields: bool,
}

resolved!(PrintFlags => PrintOptions);

impl PrintFlags {
    fn resolve(self) -> Result<PrintOptions, clap::Error> {
        let template = self.template.as_deref();
        let output = self.output.as_deref().or(template.map(|_| "go-template"));
        let format = output.map(|output| Format::parse(output, template)).transpose();
        Ok(PrintOptions {
            format: format.map_err(validation_error)?,
            allow_missing_keys: self.allow_missing_template_keys,
            show_managed_fields: self.show_managed_fields,
        })
    }
}

impl PrintOptions {
    /// Whether the command uses its own human-readable output (messages or a table).
    pub(crate) fn is_human_readable(&self) -> bool {
        matches!(self.format, None | Some(Format::Plain(Output::Table | Output::Wide)))
    }
}

impl Default for PrintOptions {
    fn default() -> PrintOptions {
        PrintOptions { format: None, allow_missing_keys: true, show_managed_fields: false }
    }
}

impl From<Option<Output>> for PrintOptions {
    fn from(output: Option<Output>) -> PrintOptions {
        PrintOptions { format: output.map(Format::Plain), ..PrintOptions::default() }
    }
}

impl From<&PrintOptions> for PrintOptions {
    fn from(printing: &PrintOptions) -> PrintOptions {
        printing.clone()
    }
}

/// How the server handles unknown fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Validation {
    /// Reject the request
    #[default]
    #[value(alias = "true")]
    Strict,
    /// Print a warning
    Warn,
    /// Drop them silently
    #[value(alias = "false")]
    Ignore,
}

/// Field manager and validation flags of write requests.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct WriteFlags {
    /// Name of the field manager [default: xebec; xebec-create when writing whole objects]
    #[arg(long, value_name = "NAME")]
    pub(crate) field_manager: Option<String>,
    /// How to handle unknown fields
    #[arg(long, value_enum, value_name = "MODE", default_value = "strict", default_missing_value = "strict", num_args = 0..=1, require_equals = true)]
    pub(crate) validate: Validation,
}

/// Dry-run, output and write flags of a command that modifies objects.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct MutationFlags {
    /// Only validate, without making changes; with no value, on the server
    #[arg(long, value_enum, value_name = "STRATEGY", default_value = "none", default_missing_value = "server", num_args = 0..=1, require_equals = true)]
    pub(crate) dry_run: DryRun,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
    #[command(flatten)]
    pub(crate) writing: WriteFlags,
}

/// Overrides for fields of a generated object that have no flag.
#[derive(Clone, Debug, Args)]
pub(crate) struct Overrides {
    /// JSON or YAML patch to apply to the object before it is created
    #[arg(long, value_name = "PATCH")]
    pub(crate) overrides: Option<String>,
    /// Patch type of --overrides
    #[arg(long, value_enum, value_name = "TYPE", default_value = "merge")]
    pub(crate) override_type: PatchType,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Arguments, ChangeCommand, Command};
    use clap::Parser;

    fn parsed(flags: &str) -> Result<PrintOptions, String> {
        let line = format!("xebec patch pod a -p {{}} {flags}");
        match Arguments::try_parse_from(line.split_whitespace()).map_err(|error| error.to_string())?.command {
            Command::Change(ChangeCommand::Patch(arguments)) => Ok(arguments.outcome.printing),
            _ => panic!("{line} should parse as a patch command"),
        }
    }

    #[test]
    fn template_without_output_flag_is_a_go_template() {
        let printing = parsed("--template={{.kind}} --allow-missing-template-keys=false").unwrap();
        assert!(matches!(printing.format, Some(Format::Go(_))) && !printing.allow_missing_keys);
        assert!(parsed("").unwrap().format.is_none());
    }

    #[test]
    fn invalid_output_flags_fail_at_parse_time() {
        for flags in ["-o go-template", "-o xml", "-o json --template={{.kind}}", "-o jsonpath={.a"] {
            assert!(parsed(flags).is_err(), "{flags}");
        }
    }
}
