//! Evaluates compiled expressions.
//!
//! Every node is one step and is charged to the budget. As CEL specifies, an error in an operand of `&&` or `||` is
//! ignored if another operand determines the result; the same applies to `all` and `exists`. An exhausted budget is
//! never ignored.

mod loops;

use std::sync::Arc;

use crate::bindings::Bindings;
use crate::code::{Code, CodeEntry, Op};
use crate::signature::{Arguments, Overload};
use crate::{Budget, EvaluationError, Key, Map, Value};

pub(crate) type Evaluated = Result<Value, EvaluationError>;

pub(crate) struct Evaluator<'a> {
    pub(crate) bindings: &'a dyn Bindings,
    pub(crate) budget: &'a mut Budget,
    pub(crate) locals: Vec<Value>,
}

impl Evaluator<'_> {
    pub(crate) fn run(&mut self, code: &Code) -> Evaluated {
        self.budget.charge(1)?;
        match code.0.as_ref() {
            Op::Constant(value) => Ok(value.clone()),
            Op::Variable(name) => self.bindings.value(name, self.budget),
            Op::Local(index) => Ok(self.locals[*index].clone()),
            Op::Select { operand, field, optional } => self.select(operand, field, *optional),
            Op::Has { operand, field } => self.has(operand, field),
            Op::Index { operand, index, optional } => self.index(operand, index, *optional),
            Op::Call { name, overloads, args, .. } => self.call(name, overloads, args),
            Op::And(operands) => self.logic(operands, false),
            Op::Or(operands) => self.logic(operands, true),
            Op::If([condition, then, other]) => {
                let chosen = if self.eval_bool(condition)? { then } else { other };
                self.run(chosen)
            }
            Op::List(items) => self.list(items),
            Op::Map(entries) => self.map(entries),
            Op::Loop(code_loop) => self.comprehension(code_loop),
            Op::Bind { value, body } => {
                let value = self.run(value)?;
                self.with_local(value, body)
            }
            Op::OptionalMap { operand, body, flat } => self.optional_map(operand, body, *flat),
        }
    }

    fn with_local(&mut self, value: Value, body: &Code) -> Evaluated {
        self.locals.push(value);
        let out = self.run(body);
        self.locals.pop();
        out
    }

    fn eval_bool(&mut self, code: &Code) -> Result<bool, EvaluationError> {
        let value = self.run(code)?;
        value
            .as_bool()
            .ok_or_else(|| EvaluationError::NoSuchOverload(format!("expected bool, found {}", value.type_name())))
    }

    /// Evaluates `&&` or `||`. `short_circuit` is the operand value that short-circuits.
    fn logic(&mut self, operands: &[Code], short_circuit: bool) -> Evaluated {
        let mut first_error = None;
        for operand in operands {
            match self.eval_bool(operand) {
                Ok(eval_bool) if eval_bool == short_circuit => return Ok(Value::Bool(short_circuit)),
                Ok(_) => {}
                Err(EvaluationError::OutOfBudget) => return Err(EvaluationError::OutOfBudget),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.map_or(Ok(Value::Bool(!short_circuit)), Err)
    }

    /// Evaluates the operand of a selection, unwrapping an optional. Returns the value (`None` for an empty optional)
    /// and whether it was an optional.
    fn operand(&mut self, operand: &Code) -> Result<(Option<Value>, bool), EvaluationError> {
        Ok(match self.run(operand)? {
            Value::Optional(inner) => (inner.map(Arc::unwrap_or_clone), true),
            other => (Some(other), false),
        })
    }

    fn select(&mut self, operand: &Code, field: &Key, optional: bool) -> Evaluated {
        let (operand, was_optional) = self.operand(operand)?;
        let found = match &operand {
            None => None,
            Some(Value::Map(entries)) => entries.find(field).cloned(),
            Some(Value::Null) if optional || was_optional => None,
            Some(other) => return Err(field_selection_error(other)),
        };
        lookup_result(found, optional || was_optional, || EvaluationError::NoSuchKey(field.to_string()))
    }

    fn has(&mut self, operand: &Code, field: &Key) -> Evaluated {
        match self.operand(operand)? {
            (None, _) | (Some(Value::Null), true) => Ok(Value::Bool(false)),
            (Some(Value::Map(entries)), _) => Ok(Value::Bool(entries.contains_key(field))),
            (Some(other), _) => Err(field_selection_error(&other)),
        }
    }

    fn index(&mut self, operand: &Code, index: &Code, optional: bool) -> Evaluated {
        let (operand, was_optional) = self.operand(operand)?;
        let index = self.run(index)?;
        let optional = optional || was_optional;
        match &operand {
            None => Ok(Value::Optional(None)),
            Some(Value::List(items)) => {
                let number = list_index(&index)?;
                let found = usize::try_from(number).ok().and_then(|index| items.get(index)).cloned();
                lookup_result(found, optional, || EvaluationError::OutOfBounds(number))
            }
            Some(Value::Map(entries)) => {
                let key = Key::of(&index);
                let found = key.as_ref().and_then(|key| entries.find(key)).cloned();
                lookup_result(found, optional, || {
                    EvaluationError::NoSuchKey(key.map_or_else(|| index.type_name().to_owned(), |key| key.to_string()))
                })
            }
            Some(Value::Null) if optional => Ok(Value::Optional(None)),
            Some(other) => {
                Err(EvaluationError::NoSuchOverload(format!("_[_]({}, {})", other.type_name(), index.type_name())))
            }
        }
    }

    fn call(&mut self, name: &str, overloads: &[Arc<Overload>], args: &[Code]) -> Evaluated {
        let values = args.iter().map(|arg| self.run(arg)).collect::<Result<Vec<_>, _>>()?;
        let Some(overload) = overloads.iter().find(|overload| overload.accepts(&values)) else {
            let types: Vec<&str> = values.iter().map(Value::type_name).collect();
            return Err(EvaluationError::NoSuchOverload(format!("{name}({})", types.join(", "))));
        };
        (overload.call)(&mut Arguments { values: &values, budget: self.budget })
    }

    fn list(&mut self, items: &[(bool, Code)]) -> Evaluated {
        let mut values = Vec::with_capacity(items.len());
        for (optional, code) in items {
            values.extend(self.element(*optional, code)?);
        }
        Ok(Value::List(values.into()))
    }

    /// Evaluates a list or map element. Returns `None` for a `?value` that is an empty optional.
    fn element(&mut self, optional: bool, code: &Code) -> Result<Option<Value>, EvaluationError> {
        match self.run(code)? {
            Value::Optional(inner) if optional => Ok(inner.map(Arc::unwrap_or_clone)),
            other => Ok(Some(other)),
        }
    }

    fn map(&mut self, entries: &[CodeEntry]) -> Evaluated {
        let mut map = Map::new();
        for entry in entries {
            let key = self.run(&entry.key)?;
            let key = Key::of(&key)
                .ok_or_else(|| EvaluationError::invalid(format!("unsupported key type: {}", key.type_name())))?;
            let Some(value) = self.element(entry.optional, &entry.value)? else { continue };
            if map.contains_key(&key) {
                return Err(EvaluationError::invalid(format!("Failed with repeated key: {key}")));
            }
            map.insert(key, value);
        }
        Ok(Value::Map(Arc::new(map)))
    }

    fn optional_map(&mut self, operand: &Code, body: &Code, flat: bool) -> Evaluated {
        match self.run(operand)? {
            Value::Optional(None) => Ok(Value::Optional(None)),
            Value::Optional(Some(value)) => {
                let out = self.with_local(Arc::unwrap_or_clone(value), body)?;
                Ok(if flat { out } else { Value::some(out) })
            }
            other => Err(EvaluationError::NoSuchOverload(format!("optMap({})", other.type_name()))),
        }
    }
}

fn lookup_result(found: Option<Value>, optional: bool, error: impl FnOnce() -> EvaluationError) -> Evaluated {
    match found {
        Some(value) => Ok(if optional { Value::some(value) } else { value }),
        None if optional => Ok(Value::Optional(None)),
        None => Err(error()),
    }
}

fn field_selection_error(operand: &Value) -> EvaluationError {
    EvaluationError::NoSuchOverload(format!("type '{}' does not support field selection", operand.type_name()))
}

fn list_index(index: &Value) -> Result<i64, EvaluationError> {
    match Key::of(index) {
        Some(Key::Int(number)) => Ok(number),
        Some(Key::Uint(number)) => Ok(i64::try_from(number).unwrap_or(i64::MAX)),
        _ => Err(EvaluationError::NoSuchOverload(format!("unsupported list index type: {}", index.type_name()))),
    }
}
