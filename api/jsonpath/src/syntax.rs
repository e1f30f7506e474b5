//! The parsed form of a path, shared by both dialects.

use serde_json::Value;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PathSegment {
    /// `$`
    Root,
    /// `.name`
    Field(String),
    /// `*`
    Wildcard,
    /// `..`
    RecursiveDescent,
    /// `[1]`; negative indexes count from the end.
    Item(i64),
    /// `[from:to:step]`
    Slice(Option<i64>, Option<i64>, usize),
    /// `['a.b']`: the field of this name or, if there is none, the name read as a path.
    Quoted(String, Option<Vec<PathSegment>>),
    /// `['a','b']` and `[0,2]`
    Union(Vec<PathSegment>),
    /// `[?(@.type=="Ready")]`
    Filter(Filter),
}

/// A filter expression, such as `@.type=="Ready"`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Filter {
    /// The operand has a value.
    Exists(Operand),
    /// Both operands have a value, and the operator holds. Numbers are compared by value, so `1` equals `1.0`.
    Compare(Operand, &'static str, Operand),
    /// The only filter in CRDs. It applies to arrays only, compares JSON values exactly, and counts a missing field as
    /// different.
    Exact { path: Vec<PathSegment>, equal: bool, value: Value },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Operand {
    Path(Vec<PathSegment>),
    Literal(Value),
}
