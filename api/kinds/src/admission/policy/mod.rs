//! Compiles the expressions of admission policies and evaluates them for a request. The API server decides which
//! requests match a policy and acts on the results.
//!
//! ```text
//!  spec ──compile──▶ Policy, or field errors          (when the policy is written or loaded)
//!  Policy + request ──▶ match conditions ──▶ failures, audit annotations, mutations
//!                                                     (for each matching request)
//! ```

mod activation;
mod compile;
mod conditions;
mod mutate;
mod validate;

pub use activation::Activation;
pub(crate) use compile::variable_name;
pub use compile::{check, compile};
pub use conditions::MatchConditions;
pub use mutate::MutationResult;
pub use validate::{AuditAnnotation, ValidationFailure};
use xebec_model::cel::Expression;

/// The name of [`MutationResult`] in 0.1.0.
pub type Changed = MutationResult;

/// A compiled validating or mutating admission policy.
#[derive(Debug, Default)]
pub struct Policy {
    /// The match conditions that a request must satisfy for the policy to apply.
    pub conditions: MatchConditions,
    /// Whether an evaluation error rejects the request (`failurePolicy: Fail`).
    pub fails_closed: bool,
    variables: Vec<Variable>,
    validations: Vec<Validation>,
    annotations: Vec<Annotation>,
    mutations: Vec<Mutation>,
}

/// A named expression that other expressions can use. It is evaluated lazily, at most once.
#[derive(Debug)]
struct Variable {
    name: String,
    expression: Expression,
    /// Indexes of the variables that it depends on, transitively, in declaration order.
    dependencies: Vec<usize>,
    /// Maximum nesting levels that its value adds to those of the request.
    levels: usize,
}

/// A condition that a request must satisfy.
#[derive(Debug)]
struct Validation {
    expression: Expression,
    message: Option<String>,
    message_expression: Option<Expression>,
    reason: String,
}

/// An audit annotation.
#[derive(Debug)]
struct Annotation {
    key: String,
    expression: Expression,
}

#[derive(Debug)]
struct Mutation {
    expression: Expression,
    patch_type: PatchType,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PatchType {
    /// The expression returns an apply configuration, which is merged into the object.
    Apply,
    /// The expression returns a JSON patch.
    Patch,
}
