//! Go's `text/template` over JSON: `{{range .items}}{{.metadata.name}}{{"\n"}}{{end}}`.
//!
//! ```text
//! lex        splits a template into text, actions and tokens
//! parse      builds the syntax tree from tokens
//! tree       the syntax tree
//! run        evaluates the tree against an object
//! data       the values that templates compute with
//! functions  built-in functions: `index`, `eq`, `len`, …
//! format     `printf` and Go's value formatting
//! quoted     Go's string quoting, also exported to other crates
//! ```
//!
//! Values are JSON, so there are no methods and no `call` function. Error messages and results follow kubectl, which
//! adds the functions `exists` and `base64decode`.

// Modules in layers, lowest first: each uses only earlier groups.

mod data;
mod lex;
mod quoted;

mod format;

mod functions;

mod tree;

mod parse;
mod run;

mod compat;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::str::FromStr;

pub use functions::CallError;
pub use quoted::quoted;
pub use run::RenderError;
use serde_json::Value;
use tree::Node;

/// A parsed template.
#[derive(Clone, Debug, PartialEq)]
pub struct Template {
    main: Vec<Node>,
    /// Named templates from `define` and `block`.
    defined: BTreeMap<String, Vec<Node>>,
}

/// A template syntax error and its line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct ParseError {
    /// Starts at 1.
    pub line: usize,
    pub problem: SyntaxError,
}

/// The kinds of syntax error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    /// `{{` without `}}`, `{{if}}` without `{{end}}`.
    #[error("unclosed {0}")]
    Open(&'static str),
    /// A token or action that is not allowed at this position.
    #[error("unexpected {0}")]
    Unexpected(String),
    /// A required operand is missing.
    #[error("missing {0}")]
    Missing(&'static str),
    /// A bare identifier that is not a known function.
    #[error("function {0:?} not defined")]
    Function(String),
    /// A variable that is undeclared or out of scope.
    #[error("undefined variable {0:?}")]
    Variable(String),
    /// A reference to a template that has no `define`.
    #[error("template {0:?} not defined")]
    Template(String),
    /// A number that is malformed or too large.
    #[error("bad number {0:?}")]
    Number(String),
    /// Blocks or parentheses are nested too deeply.
    #[error("template is nested too deeply")]
    Depth,
}

/// Options for rendering a template.
#[derive(Clone, Copy, Debug)]
pub struct RenderOptions {
    /// Whether a missing key evaluates to null instead of being an error.
    pub allows_missing: bool,
    /// The evaluation budget, which stops a runaway loop before it exhausts memory. Each action and text costs one
    /// step, and long output costs more.
    pub steps: u64,
}

impl FromStr for Template {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Template, ParseError> {
        parse::template(text)
    }
}

impl Template {
    /// Renders the template with `data` as its input.
    pub fn render(&self, data: &Value, options: RenderOptions) -> Result<String, RenderError> {
        run::run(self, data, options)
    }
}

#[doc(hidden)]
pub use compat::*;
