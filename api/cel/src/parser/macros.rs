//! Expands macros: calls that bind variables or test for fields, and so cannot be ordinary functions.

use super::Parser;
use crate::CompileError;
use crate::ast::{Bind, Expr, Loop, LoopKind, Node};

type Parsed = Result<Node, CompileError>;

/// Builds the node for a call, expanding it if it is a macro.
pub(super) fn expand(parser: &Parser<'_>, at: usize, target: Option<Node>, name: String, args: Vec<Node>) -> Parsed {
    match (target, name.as_str(), args.len()) {
        (None, "has", 1) => has(parser, at, args),
        (Some(target), "bind", 3) if is_name(&target, "cel") => {
            let [name, value, body] = array(args);
            let name = variable(parser, &name)?;
            parser.node(at, Expr::Bind(Box::new(Bind { name, value, body })))
        }
        (Some(target), "optMap" | "optFlatMap", 2) => {
            let [variable_name, body] = array(args);
            let bind = Box::new(Bind { name: variable(parser, &variable_name)?, value: target, body });
            parser.node(at, Expr::OptionalMap { bind, flat: name == "optFlatMap" })
        }
        (Some(target), _, count) => match loop_kind(&name, count) {
            Some(shape) => comprehension(parser, at, target, shape, args),
            None => parser.node(at, Expr::Call { function: name, target: Some(Box::new(target)), args }),
        },
        (None, ..) => parser.node(at, Expr::Call { function: name, target: None, args }),
    }
}

fn array<const N: usize>(args: Vec<Node>) -> [Node; N] {
    args.try_into().expect("the caller checked the argument count")
}

fn is_name(node: &Node, name: &str) -> bool {
    matches!(&node.expr, Expr::Name(found) if found == name)
}

fn has(parser: &Parser<'_>, at: usize, args: Vec<Node>) -> Parsed {
    let [arg] = array(args);
    match arg.expr {
        Expr::Select { operand, field, optional: false } => parser.node(at, Expr::Has { operand, field }),
        _ => Err(parser.error(at, "invalid argument to has() macro: it takes a field selection such as has(a.b)")),
    }
}

fn variable(parser: &Parser<'_>, node: &Node) -> Result<String, CompileError> {
    match &node.expr {
        Expr::Name(name) => Ok(name.clone()),
        _ => Err(parser.error(node.offset, "argument must be a simple name")),
    }
}

/// The shape of a comprehension macro: how many variables it binds, and whether it has a filter and a transform.
struct LoopMacro {
    kind: LoopKind,
    names: usize,
    filter: bool,
    result: bool,
}

fn loop_kind(name: &str, args: usize) -> Option<LoopMacro> {
    use LoopKind::{All, Entries, Exists, ExistsOne, List, Map, Sort};
    let (kind, names, filter, result) = match (name, args) {
        ("all", 2) => (All, 1, true, false),
        ("all", 3) => (All, 2, true, false),
        ("exists", 2) => (Exists, 1, true, false),
        ("exists", 3) => (Exists, 2, true, false),
        ("exists_one", 2) => (ExistsOne, 1, true, false),
        ("exists_one" | "existsOne", 3) => (ExistsOne, 2, true, false),
        ("existsOne", 2) => (ExistsOne, 1, true, false),
        ("filter", 2) => (List, 1, true, false),
        ("map", 2) => (List, 1, false, true),
        ("map", 3) => (List, 1, true, true),
        ("transformList", 3) => (List, 2, false, true),
        ("transformList", 4) => (List, 2, true, true),
        ("transformMap", 3) => (Map, 2, false, true),
        ("transformMap", 4) => (Map, 2, true, true),
        ("transformMapEntry", 3) => (Entries, 2, false, true),
        ("transformMapEntry", 4) => (Entries, 2, true, true),
        ("sortBy", 2) => (Sort, 1, false, true),
        _ => return None,
    };
    Some(LoopMacro { kind, names, filter, result })
}

fn comprehension(parser: &Parser<'_>, at: usize, range: Node, shape: LoopMacro, args: Vec<Node>) -> Parsed {
    let mut args = args.into_iter();
    let names = args.by_ref().take(shape.names).map(|node| variable(parser, &node)).collect::<Result<Vec<_>, _>>()?;
    if let [first, second] = names.as_slice()
        && first == second
    {
        return Err(parser.error(at, format!("the two variables must have different names, not both {first}")));
    }
    let filter = if shape.filter { args.next() } else { None };
    let result = if shape.result { args.next() } else { None };
    parser.node(at, Expr::Loop(Box::new(Loop { kind: shape.kind, range, names, filter, result })))
}
