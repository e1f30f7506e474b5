//! Compile-time and runtime errors of expressions.

use std::fmt;

/// A syntax or type error in an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompileError {
    /// For example `undeclared reference to 'foo'`.
    pub message: String,
    /// 1-based line number.
    pub line: usize,
    /// 1-based column, in characters.
    pub column: usize,
    /// The source line, truncated if very long.
    excerpt: String,
}

impl std::error::Error for CompileError {}

const MAX_EXCERPT_CHARS: usize = 120;

impl CompileError {
    /// Creates an error at byte offset `at` of the source text.
    pub(crate) fn new(text: &str, at: usize, message: impl Into<String>) -> Self {
        let before = text.get(..at).unwrap_or(text);
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line = before.matches('\n').count() + 1;
        let column = before[start..].chars().count() + 1;
        let excerpt = text[start..].lines().next().unwrap_or_default().chars().take(MAX_EXCERPT_CHARS).collect();
        Self { message: message.into(), line, column, excerpt }
    }
}

impl fmt::Display for CompileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ERROR: <input>:{}:{}: {}", self.line, self.column, self.message)?;
        if self.column <= MAX_EXCERPT_CHARS {
            write!(f, "\n | {}\n | {}^", self.excerpt, ".".repeat(self.column - 1))?;
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    /// A map or object has no such key.
    #[error("no such key: {0}")]
    NoSuchKey(String),
    /// A list index is out of range.
    #[error("index out of bounds: {0}")]
    OutOfBounds(i64),
    /// No overload accepts these argument types. Only `dyn` values can cause this at runtime.
    #[error("no such overload: {0}")]
    NoSuchOverload(String),
    #[error("integer overflow")]
    Overflow,
    #[error("division by zero")]
    DivisionByZero,
    /// A function rejected its arguments.
    #[error("{0}")]
    Invalid(String),
    /// The evaluation exceeded its cost budget.
    #[error("call cost exceeds limit: the expression ran out of its cost budget")]
    OutOfBudget,
}

impl EvaluationError {
    /// Creates the error for invalid function arguments.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::Invalid(message.into())
    }
}
