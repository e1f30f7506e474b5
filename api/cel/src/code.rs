//! The executable form of an expression, which the checker produces and the evaluator runs.

use std::sync::Arc;

use crate::ast::LoopKind;
use crate::signature::Overload;
use crate::{Key, Size, Type, Value};

/// A checked subexpression: its executable code and its result type.
pub(crate) struct Typed {
    pub(crate) code: Code,
    pub(crate) ty: Type,
    /// Upper bound on the size of the result.
    pub(crate) size: Size,
}

/// An operation with its operands.
#[derive(Debug)]
pub(crate) struct Code(pub(crate) Box<Op>);

#[derive(Debug)]
pub(crate) enum Op {
    Constant(Value),
    Variable(Arc<str>),
    /// A macro-bound variable, indexed from the outermost.
    Local(usize),
    Select {
        operand: Code,
        field: Key,
        optional: bool,
    },
    /// The `has()` macro: tests whether a field is present.
    Has {
        operand: Code,
        field: Key,
    },
    Index {
        operand: Code,
        index: Code,
        optional: bool,
    },
    Call {
        name: Arc<str>,
        overloads: Arc<[Arc<Overload>]>,
        args: Vec<Code>,
        /// Estimated worst-case cost of the call, excluding its operands.
        cost: u64,
    },
    And(Vec<Code>),
    Or(Vec<Code>),
    If([Code; 3]),
    /// Each element, with a flag for whether it is optional (`?item`).
    List(Vec<(bool, Code)>),
    Map(Vec<CodeEntry>),
    Loop(CodeLoop),
    Bind {
        value: Code,
        body: Code,
    },
    OptionalMap {
        operand: Code,
        body: Code,
        flat: bool,
    },
}

#[derive(Debug)]
pub(crate) struct CodeEntry {
    pub(crate) optional: bool,
    pub(crate) key: Code,
    pub(crate) value: Code,
}

#[derive(Debug)]
pub(crate) struct CodeLoop {
    pub(crate) kind: LoopKind,
    pub(crate) range: Code,
    pub(crate) two_variables: bool,
    pub(crate) filter: Option<Code>,
    pub(crate) result: Option<Code>,
    /// Maximum number of iterations, if known.
    pub(crate) size: Option<u64>,
}

impl Code {
    /// Collects the variables that the code references.
    pub(crate) fn variables(&self, names: &mut Vec<Arc<str>>) {
        if let Op::Variable(name) = self.0.as_ref()
            && !names.contains(name)
        {
            names.push(name.clone());
        }
        self.children().into_iter().for_each(|code| code.variables(names));
    }

    /// Returns the direct operands.
    pub(crate) fn children(&self) -> Vec<&Code> {
        match self.0.as_ref() {
            Op::Constant(_) | Op::Variable(_) | Op::Local(_) => Vec::new(),
            Op::Select { operand, .. } | Op::Has { operand, .. } => vec![operand],
            Op::Index { operand, index, .. } => vec![operand, index],
            Op::Call { args, .. } | Op::And(args) | Op::Or(args) => args.iter().collect(),
            Op::If(codes) => codes.iter().collect(),
            Op::List(items) => items.iter().map(|(_, code)| code).collect(),
            Op::Map(entries) => entries.iter().flat_map(|entry| [&entry.key, &entry.value]).collect(),
            Op::Loop(code_loop) => [Some(&code_loop.range), code_loop.filter.as_ref(), code_loop.result.as_ref()]
                .into_iter()
                .flatten()
                .collect(),
            Op::Bind { value: operand, body } | Op::OptionalMap { operand, body, .. } => vec![operand, body],
        }
    }
}
