//! CEL expressions over a token's `claims` or over the resulting `user`.

use serde_json::Value as Json;
use xebec_kinds::custom::escape;
use xebec_model::cel::{self, Budget, Expression, PER_EXPRESSION_COST_LIMIT, Type, Value, Variables};

use super::config::{ConfigError, require};

pub(super) struct TokenExpression {
    variable: &'static str,
    expression: Expression,
}

impl TokenExpression {
    pub(super) fn of_claims(field: &str, text: &str, result: &Type) -> Result<Self, ConfigError> {
        Self::compile(field, text, result, "claims", Type::map(Type::Dyn))
    }

    pub(super) fn of_user(field: &str, text: &str) -> Result<Self, ConfigError> {
        let list = || Type::list(Type::String);
        let fields =
            [("username", Type::String), ("uid", Type::String), ("groups", list()), ("extra", Type::map(list()))];
        Self::compile(field, text, &Type::Bool, "user", Type::object("kubernetes.UserInfo", fields))
    }

    fn compile(
        field: &str,
        text: &str,
        result: &Type,
        variable: &'static str,
        input: Type,
    ) -> Result<Self, ConfigError> {
        require(!text.is_empty(), field, "is required")?;
        let compiled = Expression::compile_to(text, result, &cel::environment().with(variable, input));
        Ok(Self { variable, expression: compiled.map_err(|error| ConfigError::new(field, error))? })
    }

    pub(super) fn text(&self) -> &str {
        self.expression.text()
    }

    pub(super) fn evaluate(&self, input: &Json) -> Result<Json, String> {
        let variables = Variables::new().with(self.variable, self.value(input));
        let mut budget = Budget::new(PER_EXPRESSION_COST_LIMIT);
        let result = match self.expression.evaluate(&variables, &mut budget) {
            Ok(value @ (Value::Null | Value::Bool(_) | Value::String(_) | Value::List(_))) => {
                value.to_json(&mut budget)
            }
            Ok(other) => return Err(format!("the expression {:?} returned {}", self.text(), other.type_name())),
            Err(error) => Err(error),
        };
        result.map_err(|error| format!("the expression {:?} failed: {error}", self.text()))
    }

    /// As in kube-apiserver, every number is a double, and `a__dot__b` finds the key `a.b`.
    fn value(&self, json: &Json) -> Value {
        match json {
            Json::Number(number) => number.as_f64().map_or(Value::Null, Value::Double),
            Json::Array(items) => Value::list(items.iter().map(|item| self.value(item))),
            Json::Object(fields) => Value::map(fields.iter().flat_map(|(name, field)| {
                let alias = escape(name).filter(|alias| alias != name && self.text().contains(alias));
                alias.into_iter().chain([name.clone()]).zip(std::iter::repeat(self.value(field)))
            })),
            other => Value::from(other),
        }
    }
}

/// Whether an expression contains `claims.NAME` or `claims.?NAME`.
pub(super) fn selects_claim(text: &str, name: &str) -> bool {
    let text = text.replace(".?", ".");
    let continues_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.split(&format!("claims.{name}")).skip(1).any(|rest| !rest.starts_with(continues_name))
}
