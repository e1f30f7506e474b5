//! The syntax tree of a template.

use serde_json::Value;

use crate::functions::Function;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Text(String),
    /// Prints its value, unless it sets a variable.
    Action(Pipeline),
    Branch(Branch),
    /// `{{template "name" pipeline}}`
    Template(String, Option<Pipeline>),
    Break,
    Continue,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Branch {
    pub(crate) kind: BranchKind,
    pub(crate) pipeline: Pipeline,
    pub(crate) then: Vec<Node>,
    pub(crate) otherwise: Vec<Node>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BranchKind {
    If,
    With,
    Range,
}

/// A sequence of commands, each of which receives the previous result as its last argument.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Pipeline {
    pub(crate) assignment: Option<Assignment>,
    pub(crate) commands: Vec<Vec<Term>>,
}

/// The variables that receive a pipeline's value. Only `range` can have two, for the key and the item.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assignment {
    pub(crate) names: Vec<String>,
    /// True for a declaration (`:=`), false for an assignment (`=`).
    pub(crate) is_declaration: bool,
}

/// A value followed by a chain of field accesses.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Term {
    pub(crate) base: Base,
    pub(crate) fields: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Base {
    Dot,
    Nil,
    Literal(Value),
    /// The name includes the `$`.
    Variable(String),
    Function(Function),
    Pipeline(Pipeline),
}
