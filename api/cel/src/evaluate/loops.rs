//! Evaluates comprehension macros over lists and maps.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Evaluated, Evaluator};
use crate::ast::LoopKind;
use crate::code::CodeLoop;
use crate::functions::charge_for_sort;
use crate::{EvaluationError, Items, Key, Map, Value};

/// The values of the iteration variables in one iteration.
struct Iteration {
    first: Value,
    /// The list element or map value; `first` is its index or key.
    second: Value,
}

/// The collection that a loop iterates over, held without copying.
enum Range {
    List(Items),
    Map(Arc<Map>),
}

impl Range {
    fn from_value(value: Value) -> Result<Self, EvaluationError> {
        match value {
            Value::List(items) => Ok(Self::List(items)),
            Value::Map(entries) => Ok(Self::Map(entries)),
            other => Err(EvaluationError::NoSuchOverload(format!("cannot iterate over {}", other.type_name()))),
        }
    }

    fn iterations(&self) -> Box<dyn Iterator<Item = Iteration> + '_> {
        match self {
            Self::List(items) => Box::new(items.iter().enumerate().map(|(index, item)| Iteration {
                first: Value::Int(i64::try_from(index).unwrap_or(i64::MAX)),
                second: item.clone(),
            })),
            Self::Map(entries) => {
                Box::new(entries.iter().map(|(key, value)| Iteration { first: key.value(), second: value.clone() }))
            }
        }
    }

    /// Returns the value of a single iteration variable: the list element or the map key.
    fn single<'a>(&self, iteration: &'a Iteration) -> &'a Value {
        if matches!(self, Self::List(_)) { &iteration.second } else { &iteration.first }
    }
}

impl Evaluator<'_> {
    pub(super) fn comprehension(&mut self, code: &CodeLoop) -> Evaluated {
        let range_value = self.run(&code.range)?;
        let range = Range::from_value(range_value)?;
        let before = self.locals.len();
        let out = match code.kind {
            LoopKind::All => self.quantify(code, &range, false),
            LoopKind::Exists => self.quantify(code, &range, true),
            LoopKind::ExistsOne => self.exists_one(code, &range),
            LoopKind::List => self.transform_list(code, &range),
            LoopKind::Map => self.transform_map(code, &range),
            LoopKind::Entries => self.transform_map_entries(code, &range),
            LoopKind::Sort => self.sort(code, &range),
        };
        self.locals.truncate(before);
        out
    }

    /// Binds the variables of an iteration, replacing those of the previous one.
    fn bind_iteration(
        &mut self,
        code: &CodeLoop,
        range: &Range,
        iteration: &Iteration,
        base: usize,
    ) -> Result<(), EvaluationError> {
        self.budget.charge(1)?;
        self.locals.truncate(base);
        if code.two_variables {
            self.locals.push(iteration.first.clone());
            self.locals.push(iteration.second.clone());
        } else {
            self.locals.push(range.single(iteration).clone());
        }
        Ok(())
    }

    fn passes(&mut self, code: &CodeLoop) -> Result<bool, EvaluationError> {
        code.filter.as_ref().map_or(Ok(true), |filter| self.eval_bool(filter))
    }

    fn quantify(&mut self, code: &CodeLoop, range: &Range, short_circuit: bool) -> Evaluated {
        let base = self.locals.len();
        let mut first_error = None;
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            match self.passes(code) {
                Ok(flag) if flag == short_circuit => return Ok(Value::Bool(short_circuit)),
                Ok(_) => {}
                Err(EvaluationError::OutOfBudget) => return Err(EvaluationError::OutOfBudget),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.map_or(Ok(Value::Bool(!short_circuit)), Err)
    }

    fn exists_one(&mut self, code: &CodeLoop, range: &Range) -> Evaluated {
        let base = self.locals.len();
        let mut count = 0_usize;
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            count += usize::from(self.passes(code)?);
        }
        Ok(Value::Bool(count == 1))
    }

    /// Returns the transformed element, or `None` if the filter rejects it.
    fn result(&mut self, code: &CodeLoop, default: &Value) -> Result<Option<Value>, EvaluationError> {
        if !self.passes(code)? {
            return Ok(None);
        }
        match &code.result {
            Some(result) => self.run(result).map(Some),
            None => Ok(Some(default.clone())),
        }
    }

    fn transform_list(&mut self, code: &CodeLoop, range: &Range) -> Evaluated {
        let base = self.locals.len();
        let mut items = Vec::new();
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            items.extend(self.result(code, range.single(&iteration))?);
        }
        Ok(Value::List(items.into()))
    }

    fn transform_map(&mut self, code: &CodeLoop, range: &Range) -> Evaluated {
        let base = self.locals.len();
        let mut entries = Map::new();
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            if let Some(value) = self.result(code, &iteration.second)? {
                let key = Key::of(&iteration.first).ok_or_else(|| EvaluationError::invalid("unsupported key type"))?;
                entries.insert(key, value);
            }
        }
        Ok(Value::Map(Arc::new(entries)))
    }

    fn transform_map_entries(&mut self, code: &CodeLoop, range: &Range) -> Evaluated {
        let base = self.locals.len();
        let mut entries = Map::new();
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            let Some(produced) = self.result(code, &iteration.second)? else { continue };
            let Value::Map(produced) = produced else {
                return Err(EvaluationError::NoSuchOverload(format!("transformMapEntry({})", produced.type_name())));
            };
            self.budget.charge_items(produced.len())?;
            let before = entries.len();
            entries.extend(produced.iter().map(|(key, value)| (key.clone(), value.clone())));
            if entries.len() != before + produced.len() {
                return Err(EvaluationError::invalid("insert failed: key already exists"));
            }
        }
        Ok(Value::Map(Arc::new(entries)))
    }

    fn sort(&mut self, code: &CodeLoop, range: &Range) -> Evaluated {
        let base = self.locals.len();
        let mut keyed: Vec<(Value, Value)> = Vec::new();
        for iteration in range.iterations() {
            self.bind_iteration(code, range, &iteration, base)?;
            if let Some(key) = self.result(code, &iteration.second)? {
                keyed.push((key, range.single(&iteration).clone()));
            }
        }
        charge_for_sort(keyed.iter().map(|(key, _)| key), self.budget)?;
        keyed.sort_by(|(a, _), (b, _)| a.order(b).unwrap_or(Ordering::Equal));
        Ok(Value::list(keyed.into_iter().map(|(_, item)| item)))
    }
}
