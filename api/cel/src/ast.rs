//! The syntax tree of an expression, before name resolution.

use crate::{Key, Value};

#[derive(Debug)]
pub(crate) struct Node {
    /// Byte offset in the source text.
    pub(crate) offset: usize,
    /// Height of the subtree rooted at this node.
    pub(crate) depth: usize,
    pub(crate) expr: Expr,
}

#[derive(Debug)]
pub(crate) enum Expr {
    Literal(Value),
    Name(String),
    /// `of.field` or `of.?field`.
    Select {
        operand: Box<Node>,
        field: Key,
        optional: bool,
    },
    /// `has(of.field)`.
    Has {
        operand: Box<Node>,
        field: Key,
    },
    /// A function call, or a method call if there is a target. Operators are functions with names such as `_+_`.
    Call {
        function: String,
        target: Option<Box<Node>>,
        args: Vec<Node>,
    },
    And(Vec<Node>),
    Or(Vec<Node>),
    /// Condition, then, else.
    If(Box<[Node; 3]>),
    List(Vec<Item>),
    Map(Vec<Entry>),
    Struct {
        name: String,
        fields: Vec<Entry>,
    },
    Loop(Box<Loop>),
    /// `cel.bind(name, value, body)`.
    Bind(Box<Bind>),
    /// `of.optMap(name, body)`, `of.optFlatMap(name, body)`.
    OptionalMap {
        bind: Box<Bind>,
        flat: bool,
    },
}

/// A list element. `?item` is omitted if it is an empty optional.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) optional: bool,
    pub(crate) node: Node,
}

/// A map entry, or an object field (whose key is then a string).
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) optional: bool,
    pub(crate) key: Node,
    pub(crate) value: Node,
}

/// Binds a name to a value within a body.
#[derive(Debug)]
pub(crate) struct Bind {
    pub(crate) name: String,
    pub(crate) value: Node,
    pub(crate) body: Node,
}

/// A comprehension macro that iterates over list elements or map keys.
#[derive(Debug)]
pub(crate) struct Loop {
    pub(crate) kind: LoopKind,
    pub(crate) range: Node,
    /// Iteration variables: one for the element or key; two for index and element, or key and value.
    pub(crate) names: Vec<String>,
    /// The predicate applied to each element.
    pub(crate) filter: Option<Node>,
    /// The transform applied to each element; `None` keeps the element unchanged.
    pub(crate) result: Option<Node>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoopKind {
    /// Whether the filter holds for all elements.
    All,
    /// Whether the filter holds for any element.
    Exists,
    /// Whether the filter holds for exactly one element.
    ExistsOne,
    /// A list of the elements that pass the filter, transformed if there is a transform.
    List,
    /// A map with the same keys and transformed values.
    Map,
    /// A map merged from the entries that the transform returns for each element.
    Entries,
    /// The elements sorted by the result of the transform.
    Sort,
}

impl Node {
    /// Returns the direct children of `expr`.
    pub(crate) fn children(expr: &Expr) -> Vec<&Node> {
        match expr {
            Expr::Literal(_) | Expr::Name(_) => Vec::new(),
            Expr::Select { operand, .. } | Expr::Has { operand, .. } => vec![operand],
            Expr::Call { target, args, .. } => target.as_deref().into_iter().chain(args).collect(),
            Expr::And(nodes) | Expr::Or(nodes) => nodes.iter().collect(),
            Expr::If(nodes) => nodes.iter().collect(),
            Expr::List(items) => items.iter().map(|item| &item.node).collect(),
            Expr::Map(entries) | Expr::Struct { fields: entries, .. } => {
                entries.iter().flat_map(|entry| [&entry.key, &entry.value]).collect()
            }
            Expr::Loop(comprehension) => {
                [Some(&comprehension.range), comprehension.filter.as_ref(), comprehension.result.as_ref()]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            Expr::Bind(bind) | Expr::OptionalMap { bind, .. } => vec![&bind.value, &bind.body],
        }
    }
}

/// Returns the dotted name formed by a chain of selections, if the chain starts with an identifier.
pub(crate) fn dotted_name(node: &Node) -> Option<String> {
    match &node.expr {
        Expr::Name(name) => Some(name.clone()),
        Expr::Select { operand, field: Key::String(field), optional: false } => {
            Some(format!("{}.{field}", dotted_name(operand)?))
        }
        _ => None,
    }
}
