//! Static estimates: the worst-case cost of an expression, and the maximum nesting depth of its result.
//!
//! Kubernetes documents these costs because they decide which validation rules a CRD may have: ten bytes of text cost
//! one step, and a regular expression costs its length for each step over the text. Values without a known size bound
//! add no cost here; the runtime budget covers what the estimate leaves out.

use crate::Type;
use crate::code::{Code, Op, Typed};

const TEXT_BYTES_PER_STEP: u64 = 10;
const REGEX_BYTES_PER_STEP: u64 = 4;

/// Returns the cost of a call excluding its operands: proportional to their sizes if it reads them, otherwise one step.
pub(crate) fn call(name: &str, args: &[Typed]) -> u64 {
    let max_size = |index: usize| args.get(index).and_then(max_size);
    let steps = |index: usize| max_size(index).map(|bytes| bytes.div_ceil(TEXT_BYTES_PER_STEP));
    let is_list = args.first().is_some_and(|arg| matches!(arg.ty, Type::List(_)));
    let by_size = match name {
        "matches" | "find" | "findAll" => max_size(0).map(|bytes| {
            let regex = max_size(1).map_or(1, |bytes| bytes.div_ceil(REGEX_BYTES_PER_STEP));
            bytes.saturating_add(1).div_ceil(TEXT_BYTES_PER_STEP).saturating_mul(regex)
        }),
        "contains" => steps(0).map(|text| text.saturating_mul(steps(1).unwrap_or(1))),
        "startsWith" | "endsWith" => steps(1),
        "lowerAscii" | "upperAscii" | "trim" | "substring" | "replace" | "split" | "url" => steps(0),
        "_==_" | "_!=_" | "_<_" | "_<=_" | "_>_" | "_>=_" => {
            steps(0).zip(steps(1)).map(|(left, right)| left.min(right))
        }
        "_+_" if !is_list => {
            max_size(0).zip(max_size(1)).map(|(left, right)| left.saturating_add(right).div_ceil(TEXT_BYTES_PER_STEP))
        }
        "@in" => max_size(1),
        _ => None,
    };
    by_size.unwrap_or(1)
}

fn max_size(arg: &Typed) -> Option<u64> {
    matches!(arg.ty, Type::String | Type::Bytes | Type::List(_)).then_some(arg.size.most).flatten()
}

impl Code {
    /// Returns the worst-case number of steps. A loop runs once per possible element, or once if the size is unknown.
    /// Constants, logical operators and `has` are free, and a conditional costs its more expensive branch.
    pub(crate) fn cost(&self) -> u64 {
        match self.0.as_ref() {
            Op::Constant(_) => 0,
            Op::And(_) | Op::Or(_) | Op::Has { .. } => self.children_cost(),
            Op::If([condition, then, other]) => condition.cost().saturating_add(then.cost().max(other.cost())),
            Op::Loop(code_loop) => {
                let body =
                    code_loop.filter.iter().chain(&code_loop.result).map(Self::cost).fold(1, u64::saturating_add);
                code_loop.range.cost().saturating_add(body.saturating_mul(code_loop.size.unwrap_or(1)))
            }
            Op::Call { cost, .. } => self.children_cost().saturating_add(*cost),
            _ => self.children_cost().saturating_add(1),
        }
    }

    /// Returns how many nesting levels the result can add to those of the variables. `locals` holds the levels of
    /// macro-bound variables.
    pub(crate) fn levels(&self, locals: &mut Vec<usize>) -> usize {
        match self.0.as_ref() {
            Op::Local(index) => locals.get(*index).copied().unwrap_or_default(),
            Op::Bind { value, body } => value.levels_with(1, &[body], locals),
            Op::OptionalMap { operand, body, .. } => 1 + operand.levels_with(1, &[body], locals),
            Op::Loop(code_loop) => {
                let bodies: Vec<&Self> = code_loop.filter.iter().chain(&code_loop.result).collect();
                1 + code_loop.range.levels_with(if code_loop.two_variables { 2 } else { 1 }, &bodies, locals)
            }
            Op::List(_) | Op::Map(_) | Op::Call { .. } => 1 + self.max_levels(locals),
            _ => self.max_levels(locals),
        }
    }

    /// Returns the maximum levels of this code and of `bodies`, in which its value is bound to `names` local variables.
    fn levels_with(&self, names: usize, bodies: &[&Self], locals: &mut Vec<usize>) -> usize {
        let (own_levels, before) = (self.levels(locals), locals.len());
        locals.resize(before + names, own_levels);
        let max_levels = bodies.iter().map(|body| body.levels(locals)).fold(own_levels, usize::max);
        locals.truncate(before);
        max_levels
    }

    fn max_levels(&self, locals: &mut Vec<usize>) -> usize {
        self.children().into_iter().map(|code| code.levels(locals)).fold(0, usize::max)
    }

    fn children_cost(&self) -> u64 {
        self.children().into_iter().map(Self::cost).fold(0, u64::saturating_add)
    }
}
