//! The Common Expression Language (CEL) as used by Kubernetes. Source text is compiled to an [`Expression`] once and
//! evaluated many times.
//!
//! ```text
//! text ── lexer ── parser (macros) ── checker (types, overloads) ──► Expression
//!                                                                        │ evaluate(bindings, budget)
//!                                                                        ▼
//!                                                                      Value
//! ```
//!
//! Expressions come from users and run on the API write path, so nothing here may panic, recurse without bound or run
//! for long:
//!
//! - Source text is limited to [`MAX_TEXT`] characters and its syntax tree to [`MAX_DEPTH`] levels; the parser rejects
//!   anything larger. This bounds every tree traversal.
//! - Each evaluation step is charged to a [`Budget`]: one unit per node, more for operations that scale with their
//!   operands. An exhausted budget ends the evaluation with [`EvaluationError::OutOfBudget`]. A unit takes between tens
//!   of nanoseconds and a microsecond, so Kubernetes' limit of one million per expression is reached in well under a
//!   second.
//! - New strings, lists and maps are charged by size, so the budget also bounds memory.
//!
//! The language is table-driven: an [`Environment`] holds typed variables and [`Library`] tables that pair signatures
//! with implementations. The checker and the evaluator read the same tables. Host-specific functions, such as
//! Kubernetes quantities, live in a library of the host, which adds its own value types through [`Opaque`].
//!
//! There is no I/O, clock or randomness: CEL has no `now()`.

// Modules in layers, lowest first: each uses only earlier groups.

mod error;
mod go_regex;
mod literal;
mod types;

mod budget;
mod lexer;

mod value;

mod ast;
mod bindings;
mod signature;

mod code;
mod functions;
mod parser;

mod environment;
mod estimate;
mod evaluate;

mod check;

mod expression;

mod compat;

pub use bindings::{Bindings, Variables};
pub use budget::Budget;
pub use environment::{Environment, EnvironmentBuilder};
pub use error::{CompileError, EvaluationError};
pub use expression::{Expression, MAX_LEVELS};
pub use functions::{is_url, parse_duration, parse_semver, standard_libraries};
pub use go_regex::GoRegex;
pub use parser::{MAX_DEPTH, MAX_TEXT, RESERVED};
pub use signature::{Arguments, Library, Overload, Row};
pub use types::{Field, ObjectType, Size, Type};
pub use value::{ItemIdentity, Items, Key, Map, Opaque, Value};

/// The name of [`ItemIdentity`] in 0.1.0.
pub type By = ItemIdentity;
