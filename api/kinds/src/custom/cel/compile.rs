//! Compiles `x-kubernetes-validations` and collects all errors.

use std::sync::Arc;

use serde_json::Value;
use xebec_model::cel::{self, Environment, Expression, Field, Size, Type};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{list, text};

use super::cost::{RULE_COST_LIMIT, SCHEMA_COST_LIMIT, max_cardinality, max_size};
use super::declare::{NodeRole, declare, size};
use super::{CompiledRules, RuleReason, ValidationRule};
use crate::custom::structural::Structural;

/// Maximum length of a rule's message.
const MAX_MESSAGE: usize = 2048;

/// The position of a schema node within a CRD's schema.
#[derive(Clone, Copy, Debug)]
pub(in crate::custom) struct SchemaContext {
    /// Whether the node is the root of the object.
    pub(in crate::custom) root: bool,
    /// Whether an old value can be correlated; false inside a list without keys.
    pub(in crate::custom) correlatable: bool,
    /// Maximum occurrences of the node in one object, according to the enclosing lists and maps.
    pub(in crate::custom) cardinality: u64,
    /// Total estimated cost of the rules compiled so far.
    pub(in crate::custom) total_cost: u64,
}

impl Default for SchemaContext {
    fn default() -> Self {
        Self { root: true, correlatable: true, cardinality: 1, total_cost: 0 }
    }
}

/// Compiles the rules of a schema node whose children have already been parsed.
pub(in crate::custom) fn compile(
    schema: &Value,
    node: &Structural,
    path: &FieldPath,
    context: &mut SchemaContext,
    errors: &mut FieldErrors,
) -> CompiledRules {
    let inner = node.properties.values().chain(node.additional.as_deref()).chain(node.items.as_deref());
    let children_have_rules = inner.into_iter().any(|node| node.cel.has_rules);
    let (rules, max_size) = (list(schema, "/x-kubernetes-validations"), max_size(schema));
    if rules.is_empty() {
        return CompiledRules { rules: Vec::new(), has_rules: children_have_rules, max_size };
    }
    let path = path.child("x-kubernetes-validations");
    let root = if context.root { NodeRole::Object } else { NodeRole::Nested };
    let Some(ty) = declare(node, root) else {
        errors.push(FieldError::forbidden(&path, "rules require the schema to specify a type"));
        return CompiledRules::default();
    };
    let max_runs = context.cardinality.min(max_cardinality(schema));
    let mut compiler = Compiler { self_type: ty, max_size, max_runs, node, context, errors };
    let rules = rules.iter().enumerate().filter_map(|(index, rule)| compiler.rule(rule, &path.index(index)));
    CompiledRules { rules: rules.map(Arc::new).collect(), has_rules: true, max_size }
}

struct Compiler<'a> {
    self_type: Type,
    max_size: Option<u64>,
    /// Maximum number of times that each rule runs for one object.
    max_runs: u64,
    node: &'a Structural,
    context: &'a mut SchemaContext,
    errors: &'a mut FieldErrors,
}

impl Compiler<'_> {
    fn rule(&mut self, rule: &Value, path: &FieldPath) -> Option<ValidationRule> {
        let at = path.child("rule");
        let Some(source) = text(rule, "/rule").filter(|source| !source.trim().is_empty()) else {
            self.errors.push(FieldError::required(&at, "rule is not specified"));
            return None;
        };
        let optional_old = rule.get("optionalOldSelf") == Some(&Value::Bool(true));
        let environment = self.environment(optional_old);
        let expression = self.compile(source, &Type::Bool, &environment, &at)?;
        let transition = expression.uses("oldSelf");
        self.message(rule, path);
        if transition && !self.context.correlatable {
            let detail = "oldSelf cannot be used on the uncorrelatable portion of the schema within a list that is not of type map";
            self.errors.push(FieldError::invalid(&at, source, detail));
        }
        if optional_old && !transition {
            let detail = "may not be set if oldSelf is not used in rule";
            self.errors.push(FieldError::invalid(&path.child("optionalOldSelf"), true, detail));
        }
        self.cost(&expression, &at);
        let at = path.child("messageExpression");
        let message_expression = match text(rule, "/messageExpression").filter(|source| !source.is_empty()) {
            Some(source) => Some(self.message_expression(source, &expression, &environment, &at)?),
            None => None,
        };
        Some(ValidationRule {
            expression,
            message: text(rule, "/message").map(str::to_owned),
            message_expression,
            reason: self.reason(rule, path),
            field: self.field(rule, path),
            transition,
            optional_old,
        })
    }

    fn environment(&self, optional_old: bool) -> Environment {
        let old = if optional_old { Type::optional(self.self_type.clone()) } else { self.self_type.clone() };
        let size = Size { most: self.max_size, ..size(self.node) };
        let self_field = Field { of: self.self_type.clone(), size: size.clone() };
        cel::environment().with_field("self", self_field).with_field("oldSelf", Field { of: old, size })
    }

    fn compile(&mut self, source: &str, ty: &Type, environment: &Environment, at: &FieldPath) -> Option<Expression> {
        cel::compile(source, ty, environment, at, self.errors)
    }

    fn message_expression(
        &mut self,
        source: &str,
        rule: &Expression,
        environment: &Environment,
        at: &FieldPath,
    ) -> Option<Expression> {
        let expression = self.compile(source, &Type::String, environment, at)?;
        if expression.uses("oldSelf") && !rule.uses("oldSelf") {
            let detail = "may not use oldSelf where the rule does not";
            self.errors.push(FieldError::invalid(at, source, detail));
        }
        self.cost(&expression, at);
        Some(expression)
    }

    fn message(&mut self, rule: &Value, path: &FieldPath) {
        let Some(message) = text(rule, "/message") else {
            let is_multiline = text(rule, "/rule").is_some_and(|source| source.trim().contains('\n'));
            let has_message_expression = text(rule, "/messageExpression").is_some();
            self.errors.require(!is_multiline || has_message_expression, || {
                FieldError::required(&path.child("message"), "message must be specified if rule contains line breaks")
            });
            return;
        };
        let path = path.child("message");
        self.errors.require(!message.trim().is_empty(), || {
            FieldError::invalid(&path, message, "message must be non-empty if specified")
        });
        self.errors.require(!message.trim().contains(['\n', '\r']), || {
            FieldError::invalid(&path, message, "message must not contain line breaks")
        });
        self.errors.require(message.len() <= MAX_MESSAGE, || FieldError::too_long(&path, MAX_MESSAGE));
    }

    fn reason(&mut self, rule: &Value, path: &FieldPath) -> RuleReason {
        let Some(word) = text(rule, "/reason") else { return RuleReason::default() };
        let found = RuleReason::ALL.iter().find(|(known, _)| *known == word);
        self.errors.require(found.is_some(), || {
            FieldError::not_supported(&path.child("reason"), word, &RuleReason::ALL.map(|(known, _)| known))
        });
        found.map_or(RuleReason::default(), |(_, reason)| *reason)
    }

    fn field(&mut self, rule: &Value, path: &FieldPath) -> Option<String> {
        let field = text(rule, "/fieldPath")?;
        let known = is_field(self.node, field);
        self.errors.require(known, || {
            let detail = "must name a field of the schema, such as .spec.replicas";
            FieldError::invalid(&path.child("fieldPath"), field, detail)
        });
        Some(field.trim_start_matches('.').to_owned())
    }

    fn cost(&mut self, expression: &Expression, at: &FieldPath) {
        let cost = expression.cost().saturating_mul(self.max_runs);
        if cost > RULE_COST_LIMIT {
            let factor = format_factor(cost, RULE_COST_LIMIT);
            let detail = format!(
                "estimated rule cost exceeds budget by factor of {factor} (try simplifying the rule, or adding maxItems, \
                 maxProperties, and maxLength where arrays, maps, and strings are declared)"
            );
            self.errors.push(FieldError::forbidden(at, detail));
        }
        let before = self.context.total_cost;
        self.context.total_cost = before.saturating_add(cost);
        if before <= SCHEMA_COST_LIMIT && self.context.total_cost > SCHEMA_COST_LIMIT {
            let detail =
                "contributed to the estimated cost of all rules of this version, which exceeds the budget for a schema";
            self.errors.push(FieldError::forbidden(at, detail));
        }
    }
}

fn format_factor(cost: u64, limit: u64) -> String {
    let factor = cost.div_ceil(limit);
    if factor > 100 { "more than 100x".to_owned() } else { format!("{factor}x") }
}

/// Whether a path such as `.spec.replicas` or `.items['a-b']` refers to a field of the schema.
fn is_field(node: &Structural, path: &str) -> bool {
    let mut node = node;
    let mut rest = path;
    while !rest.is_empty() {
        let (name, tail) = match (rest.strip_prefix('.'), rest.strip_prefix("['")) {
            (Some(tail), _) => tail.split_at(tail.find(['.', '[']).unwrap_or(tail.len())),
            (None, Some(tail)) => match tail.split_once("']") {
                Some(parts) => parts,
                None => return false,
            },
            (None, None) => return false,
        };
        let Some(field) = node.field(name) else { return false };
        (node, rest) = (field, tail);
    }
    !path.is_empty()
}
