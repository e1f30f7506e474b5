//! Compiled expressions.

use std::fmt;
use std::sync::Arc;

use crate::bindings::Bindings;
use crate::check::check;
use crate::code::{Code, Typed};
use crate::evaluate::Evaluator;
use crate::parser::parse;
use crate::{Budget, CompileError, Environment, EvaluationError, Type, Value};

/// How many levels deeper an expression's result may be nested than its input variables. Traversing or dropping a
/// value uses stack for each level.
pub const MAX_LEVELS: usize = 1000;

/// A compiled expression.
pub struct Expression {
    text: Arc<str>,
    code: Code,
    result_type: Type,
    uses: Vec<Arc<str>>,
    levels: usize,
}

impl Expression {
    /// Compiles source text. Time is linear in its length, and stack use is linear in its nesting depth, which is
    /// bounded.
    pub fn compile(text: &str, environment: &Environment) -> Result<Self, CompileError> {
        let node = parse(text)?;
        let Typed { code, ty: result_type, .. } = check(text, &node, environment)?;
        let levels = code.levels(&mut Vec::new());
        if levels > MAX_LEVELS {
            return Err(CompileError::new(
                text,
                0,
                format!("result may be nested {levels} levels deep, more than {MAX_LEVELS}"),
            ));
        }
        let mut uses = Vec::new();
        code.variables(&mut uses);
        Ok(Self { text: text.into(), code, result_type, uses, levels })
    }

    /// Like [`Self::compile`], but the result type must be `wanted` or `dyn`.
    pub fn compile_to(text: &str, wanted: &Type, environment: &Environment) -> Result<Self, CompileError> {
        let expression = Self::compile(text, environment)?;
        if wanted.is_compatible(&expression.result_type) {
            return Ok(expression);
        }
        Err(CompileError::new(text, 0, format!("must evaluate to {wanted}, not {}", expression.result_type)))
    }

    /// Returns the source text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the result type, as far as it is statically known.
    pub fn result_type(&self) -> &Type {
        &self.result_type
    }

    /// Returns Kubernetes' worst-case cost estimate, assuming every input has the maximum size that its type allows.
    pub fn cost(&self) -> u64 {
        self.code.cost()
    }

    /// Returns how many levels deeper, at most, the result is nested than the input variables.
    pub fn levels(&self) -> usize {
        self.levels
    }

    /// Whether the expression references `variable`.
    pub fn uses(&self, variable: &str) -> bool {
        self.uses.iter().any(|name| &**name == variable)
    }

    /// Evaluates the expression, spending at most the remaining budget.
    pub fn evaluate(&self, bindings: &dyn Bindings, budget: &mut Budget) -> Result<Value, EvaluationError> {
        Evaluator { bindings, budget, locals: Vec::new() }.run(&self.code)
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Expression").field(&self.text).finish()
    }
}
