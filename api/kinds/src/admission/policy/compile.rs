//! Compiles the expressions in a policy's spec and collects all errors.

use serde_json::Value as Json;
use xebec_model::cel::{Environment, Expression, MAX_LEVELS, Type};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{list, text};

use super::conditions::{MatchConditions, expression};
use super::{Annotation, Mutation, PatchType, Policy, Validation, Variable};
use crate::admission::policies;

/// The Status reason for a validation that does not specify one.
const DEFAULT_REASON: &str = "Invalid";

/// Maximum length of a variable name.
const MAX_VARIABLE_NAME_LEN: usize = 63;

/// Maximum number of variables. Limited because each may depend on all earlier ones.
const MAX_VARIABLES: usize = 1000;

/// Compiles a policy object. Expressions that do not compile are skipped; validation normally rejects them earlier.
pub fn compile(policy: &Json) -> Policy {
    read(policy, &mut FieldErrors::new())
}

/// Returns all errors in a policy's expressions.
pub fn check(policy: &Json) -> FieldErrors {
    let mut errors = FieldErrors::new();
    read(policy, &mut errors);
    errors
}

fn read(policy: &Json, errors: &mut FieldErrors) -> Policy {
    let (spec, path) = (policy.get("spec").unwrap_or(&Json::Null), FieldPath::new("spec"));
    let params = spec.get("paramKind").is_some_and(|kind| !kind.is_null());
    let environment = policies(params);
    let conditions =
        MatchConditions::compile(list(spec, "/matchConditions"), &environment, &path.child("matchConditions"), errors);
    let mut compiler = PolicyCompiler {
        spec,
        path,
        environment: environment.with_objects("Object").with_objects("JSONPatch"),
        errors,
    };
    let variables = compiler.variables();
    Policy {
        conditions,
        fails_closed: text(spec, "/failurePolicy") != Some("Ignore"),
        variables,
        validations: compiler.each("validations", PolicyCompiler::validation),
        annotations: compiler.each("auditAnnotations", PolicyCompiler::annotation),
        mutations: compiler.each("mutations", PolicyCompiler::mutation),
    }
}

struct PolicyCompiler<'a> {
    spec: &'a Json,
    path: FieldPath,
    environment: Environment,
    errors: &'a mut FieldErrors,
}

impl PolicyCompiler<'_> {
    fn each<T>(&mut self, field: &str, read: fn(&mut Self, &Json, &FieldPath) -> Option<T>) -> Vec<T> {
        let (spec, path) = (self.spec, self.path.child(field));
        let items = list(spec, &format!("/{field}")).iter().enumerate();
        items.filter_map(|(index, item)| read(self, item, &path.index(index))).collect()
    }

    fn compile(&mut self, source: &str, result_type: &Type, at: &FieldPath) -> Option<Expression> {
        expression(source, result_type, &self.environment, at, self.errors)
    }

    /// Compiles the variables. Each may reference the earlier ones.
    fn variables(&mut self) -> Vec<Variable> {
        let (spec, path) = (self.spec, self.path.child("variables"));
        let mut compiled_variables: Vec<Variable> = Vec::new();
        let variables = list(spec, "/variables");
        if variables.len() > MAX_VARIABLES {
            let detail = format!("must have at most {MAX_VARIABLES} items");
            self.errors.push(FieldError::invalid(&path, variables.len(), detail));
            return compiled_variables;
        }
        for (index, item) in variables.iter().enumerate() {
            compiled_variables.extend(self.variable(item, &path.index(index), &compiled_variables));
        }
        compiled_variables
    }

    fn variable(&mut self, item: &Json, path: &FieldPath, earlier: &[Variable]) -> Option<Variable> {
        let name = text(item, "/name")?.to_owned();
        let has_valid_start = |name: &str| name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
        let has_valid_chars = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        self.errors.require(
            name.len() <= MAX_VARIABLE_NAME_LEN && has_valid_start(&name) && has_valid_chars(&name),
            || {
                let detail =
                    format!("must be an identifier of at most {MAX_VARIABLE_NAME_LEN} letters, digits and underscores");
                FieldError::invalid(&path.child("name"), name.as_str(), detail)
            },
        );
        let expression = self.compile(text(item, "/expression")?, &Type::Dyn, &path.child("expression"))?;
        let direct = earlier.iter().enumerate().filter(|(_, other)| expression.uses(&variable_name(&other.name)));
        let mut dependencies: Vec<usize> =
            direct.flat_map(|(index, other)| other.dependencies.iter().copied().chain([index])).collect();
        dependencies.sort_unstable();
        dependencies.dedup();
        let levels =
            expression.levels() + dependencies.iter().map(|index| earlier[*index].levels).max().unwrap_or_default();
        self.errors.require(levels <= MAX_LEVELS, || {
            let detail = format!(
                "together with the variables it uses, the result may be nested {levels} levels deep, more \
                 than {MAX_LEVELS}"
            );
            FieldError::invalid(&path.child("expression"), expression.text(), detail)
        });
        let result_type = expression.result_type().clone();
        self.environment = self.environment.clone().with(&variable_name(&name), result_type);
        Some(Variable { name, expression, dependencies, levels })
    }

    fn validation(&mut self, item: &Json, path: &FieldPath) -> Option<Validation> {
        let source = text(item, "/expression")?;
        let message = text(item, "/message").map(str::trim);
        let at = path.child("message");
        self.errors.require(message.is_none_or(|message| !message.is_empty()), || {
            FieldError::invalid(&at, "", "message must be non-empty if specified")
        });
        self.errors.require(message.is_none_or(|message| !message.contains('\n')), || {
            FieldError::invalid(&at, message.unwrap_or_default(), "message must not contain line breaks")
        });
        self.errors.require(message.is_some() || !source.trim().contains('\n'), || {
            FieldError::required(&at, "message must be specified if expression contains line breaks")
        });
        let expression = self.compile(source, &Type::Bool, &path.child("expression"));
        let message_expression = text(item, "/messageExpression")
            .and_then(|source| self.compile(source, &Type::String, &path.child("messageExpression")));
        Some(Validation {
            expression: expression?,
            message: message.map(str::to_owned),
            message_expression,
            reason: text(item, "/reason").unwrap_or(DEFAULT_REASON).to_owned(),
        })
    }

    /// Compiles an audit annotation, which must evaluate to a string or null.
    fn annotation(&mut self, item: &Json, path: &FieldPath) -> Option<Annotation> {
        let (key, source) = (text(item, "/key")?, text(item, "/valueExpression")?);
        let at = path.child("valueExpression");
        let expression = self.compile(source, &Type::Dyn, &at)?;
        let result_type = expression.result_type();
        self.errors.require(matches!(result_type, Type::String | Type::Null | Type::Dyn), || {
            FieldError::invalid(&at, source, format!("must evaluate to string or null, not {result_type}"))
        });
        Some(Annotation { key: key.to_owned(), expression })
    }

    fn mutation(&mut self, item: &Json, path: &FieldPath) -> Option<Mutation> {
        let object = || Type::Opaque("Object".into());
        let patches = || Type::list(Type::Opaque("JSONPatch".into()));
        let (field, result_type, patch_type) = match text(item, "/patchType")? {
            "ApplyConfiguration" => ("applyConfiguration", object(), PatchType::Apply),
            "JSONPatch" => ("jsonPatch", patches(), PatchType::Patch),
            _ => return None,
        };
        let other = if patch_type == PatchType::Apply { "jsonPatch" } else { "applyConfiguration" };
        self.errors.require(item.get(other).is_none(), || {
            FieldError::invalid(&path.child(other), "", format!("must not be set with this patchType; use {field}"))
        });
        let at = path.child(field);
        let Some(source) = text(item, &format!("/{field}/expression")) else {
            self.errors.push(FieldError::required(&at, "must be specified with this patchType"));
            return None;
        };
        let expression = self.compile(source, &result_type, &at.child("expression"))?;
        Some(Mutation { expression, patch_type })
    }
}

/// Returns the name by which expressions reference a policy variable.
pub(crate) fn variable_name(name: &str) -> String {
    format!("variables.{name}")
}
