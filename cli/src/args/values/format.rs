//! Parses the output format flag (`-o`).

use std::path::Path;
use std::str::FromStr;

use clap::ValueEnum;
use xebec_cli_input::text;
use xebec_go_template as go;
use xebec_jsonpath::{PathError, Template};

use crate::args::Output;

/// Output format for objects.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Format {
    /// A format that needs no template.
    Plain(Output),
    JsonPath(Template),
    /// Prints the values of each path as a JSON array.
    JsonPathAsJson(Template),
    /// A Go template.
    Go(go::Template),
    /// `custom-columns`.
    Columns(Vec<Column>),
}

/// A custom column, such as `NAME:.metadata.name`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    /// Column header.
    pub(crate) name: String,
    /// Selects the cell value from each object.
    pub(crate) path: xebec_jsonpath::Path,
}

/// Formats that need a template. Names that end in `file` read the template from a file.
const TEMPLATE_FORMATS: [&str; 9] = [
    "jsonpath",
    "jsonpath-file",
    "jsonpath-as-json",
    "go-template",
    "go-template-file",
    "template",
    "templatefile",
    "custom-columns",
    "custom-columns-file",
];

#[derive(Debug, thiserror::Error)]
pub(crate) enum FormatError {
    #[error(
        "unknown output format {0:?}: use table, wide, json, yaml, kyaml, name, jsonpath=TEMPLATE, \
         jsonpath-as-json=TEMPLATE, go-template=TEMPLATE, custom-columns=NAME:PATH,…, jsonpath-file=FILE, \
         go-template-file=FILE or custom-columns-file=FILE"
    )]
    Unknown(String),
    /// The template is missing, as in `jsonpath=`.
    #[error("{0} needs a value: {0}=…")]
    Empty(String),
    /// `--template` was given with a format that takes none.
    #[error("--template can only be used with -o go-template or -o jsonpath, not with -o {0}")]
    UnusedTemplate(String),
    #[error("invalid custom column {0:?}: expected NAME:PATH")]
    Column(String),
    /// Invalid JSONPath in a template or a column.
    #[error(transparent)]
    Path(#[from] PathError),
    #[error("error parsing template: {0}")]
    Go(#[from] go::ParseError),
    #[error("cannot read {0}: {1}")]
    Read(String, std::io::Error),
}

impl FromStr for Format {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Format, FormatError> {
        Format::parse(text, None)
    }
}

impl Format {
    /// Parses an `-o` value. `template` is the value of `--template`.
    pub(crate) fn parse(text: &str, template: Option<&str>) -> Result<Format, FormatError> {
        let (kind, inline) = text.split_once('=').unwrap_or((text, ""));
        if !TEMPLATE_FORMATS.contains(&kind) {
            let plain = Output::from_str(text, false).map_err(|_| FormatError::Unknown(text.to_owned()))?;
            return if template.is_some() {
                Err(FormatError::UnusedTemplate(text.to_owned()))
            } else {
                Ok(Format::Plain(plain))
            };
        }
        let value = if inline.is_empty() { template.unwrap_or_default() } else { inline };
        if value.is_empty() {
            return Err(FormatError::Empty(kind.to_owned()));
        }
        let template = match kind.ends_with("file") {
            true => text::read(Path::new(value)).map_err(|error| FormatError::Read(value.to_owned(), error))?,
            false => value.to_owned(),
        };
        match kind {
            "jsonpath" | "jsonpath-file" => Ok(Format::JsonPath(template.parse()?)),
            "jsonpath-as-json" => Ok(Format::JsonPathAsJson(template.parse()?)),
            "custom-columns" => template.split(',').map(column).collect::<Result<_, _>>().map(Format::Columns),
            "custom-columns-file" => parse_columns_file(&template).map(Format::Columns),
            _ => Ok(Format::Go(template.parse()?)),
        }
    }
}

fn column(text: &str) -> Result<Column, FormatError> {
    let (name, path) = text.split_once(':').ok_or_else(|| FormatError::Column(text.to_owned()))?;
    Ok(Column { name: name.to_owned(), path: path.parse()? })
}

/// Parses a custom columns file: headers on the first line, paths on the second.
fn parse_columns_file(text: &str) -> Result<Vec<Column>, FormatError> {
    let mut lines = text.lines();
    let mut words = || lines.next().unwrap_or_default().split_whitespace();
    let (names, paths) = (words(), words());
    names.zip(paths).map(|(name, path)| Ok(Column { name: name.to_owned(), path: path.parse()? })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kubectl_output_formats() {
        let parse = |text: &str| text.parse::<Format>();
        assert_eq!(parse("wide").unwrap(), Format::Plain(Output::Wide));
        assert_eq!(parse("kyaml").unwrap(), Format::Plain(Output::Kyaml));
        assert!(matches!(parse("jsonpath={.a}"), Ok(Format::JsonPath(_))));
        assert!(matches!(parse("jsonpath-as-json={.a}"), Ok(Format::JsonPathAsJson(_))));
        assert!(matches!(parse("go-template={{.a}}"), Ok(Format::Go(_))));
        assert!(matches!(parse("template={{.a}}"), Ok(Format::Go(_))));
        let Ok(Format::Columns(columns)) = parse("custom-columns=A:.a,B:b.c") else {
            panic!("expected custom columns")
        };
        assert_eq!(columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>(), ["A", "B"]);
        for (text, expected) in [
            ("jsonpath", "needs a value"),
            ("go-template={{.a", "line 1"),
            ("go-template-file=/no/such", "/no/such"),
            ("xml", "xml"),
            ("custom-columns=A", "NAME:PATH"),
        ] {
            let error = parse(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn template_can_come_from_the_template_flag() {
        let parse = |text: &str| Format::parse(text, Some("{.a}"));
        assert_eq!(parse("jsonpath").unwrap(), "jsonpath={.a}".parse().unwrap());
        assert!(parse("json").expect_err("json takes no template").to_string().contains("--template"));
    }

    #[test]
    fn columns_may_come_from_a_file() {
        let columns = parse_columns_file("NAME  AGE\n.metadata.name  .metadata.creationTimestamp\n").unwrap();
        assert_eq!(columns.len(), 2);
    }
}
