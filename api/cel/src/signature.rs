//! Function tables: each row pairs a signature with an implementation.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::{Budget, EvaluationError, Items, Opaque, Type, Value};

/// A table of function overloads.
pub type Library = &'static [Row];

/// The implementation of an overload.
pub(crate) type Call = fn(&mut Arguments<'_>) -> Result<Value, EvaluationError>;

/// Preprocesses a constant argument. An error is reported at compile time.
pub(crate) type Prepare = fn(&Value) -> Result<Value, String>;

/// The declaration of one overload.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    signature: &'static str,
    call: Call,
    prepare: Option<(usize, Prepare)>,
}

impl Row {
    /// Declares an overload with a signature such as `size(list<A>) -> int`, `string.trim() -> string` (a method) or
    /// `sets::contains(list<A>, list<A>) -> bool` (a function with a dotted name). Capital letters are type parameters.
    /// Names that are not CEL types are opaque host types.
    pub const fn new(signature: &'static str, call: fn(&mut Arguments<'_>) -> Result<Value, EvaluationError>) -> Self {
        Self { signature, call, prepare: None }
    }

    /// Runs `prepare` once on the argument at `index` if it is a constant. The receiver counts as an argument.
    #[must_use]
    pub const fn prepared(self, index: usize, prepare: fn(&Value) -> Result<Value, String>) -> Self {
        Self { prepare: Some((index, prepare)), ..self }
    }
}

/// An overload with its signature parsed.
#[derive(Debug)]
pub struct Overload {
    pub(crate) name: String,
    pub(crate) method: bool,
    pub(crate) parameters: Vec<Type>,
    pub(crate) result: Type,
    pub(crate) call: Call,
    pub(crate) prepare: Option<(usize, Prepare)>,
}

impl Overload {
    pub(crate) fn parse(row: &Row) -> Self {
        let parsed = SignatureParser { rest: row.signature }.overload(row);
        parsed.unwrap_or_else(|| panic!("invalid function signature {:?}", row.signature))
    }

    /// Returns the result type for these argument types, or `None` if they do not match.
    pub(crate) fn result_for(&self, arguments: &[Type]) -> Option<Type> {
        if arguments.len() != self.parameters.len() {
            return None;
        }
        let mut bound = BTreeMap::new();
        let fits = self.parameters.iter().zip(arguments).all(|(parameter, found)| bind(parameter, found, &mut bound));
        fits.then(|| substitute(&self.result, &bound))
    }

    /// Whether the overload accepts these values.
    pub(crate) fn accepts(&self, values: &[Value]) -> bool {
        self.parameters.len() == values.len()
            && self.parameters.iter().zip(values).all(|(ty, value)| matches_type(value, ty))
    }
}

type TypeBindings = BTreeMap<u8, Type>;

fn bind(parameter: &Type, found: &Type, bound: &mut TypeBindings) -> bool {
    match (parameter, found) {
        (Type::Parameter(letter), found) => {
            let known = bound.remove(letter);
            // Anything can be compared with null.
            let null = |ty: &Type| matches!(ty, Type::Null);
            let agrees = known.as_ref().is_none_or(|known| null(known) || null(found) || known.is_compatible(found));
            bound.insert(*letter, known.map_or_else(|| found.clone(), |known| known.join(found)));
            agrees
        }
        (Type::List(a), Type::List(b)) | (Type::Optional(a), Type::Optional(b)) => bind(a, b, bound),
        (Type::Map(k, v), Type::Map(l, w)) => bind(k, l, bound) && bind(v, w, bound),
        (Type::Map(k, _), Type::Object(_)) => bind(k, &Type::String, bound),
        (parameter, found) => parameter.is_compatible(found),
    }
}

fn substitute(ty: &Type, bound: &TypeBindings) -> Type {
    match ty {
        Type::Parameter(letter) => bound.get(letter).cloned().unwrap_or(Type::Dyn),
        Type::List(item) => Type::list(substitute(item, bound)),
        Type::Optional(inner) => Type::optional(substitute(inner, bound)),
        Type::Map(k, v) => Type::Map(Arc::new(substitute(k, bound)), Arc::new(substitute(v, bound))),
        other => other.clone(),
    }
}

/// Whether a value matches a type for overload selection. Elements are not inspected.
fn matches_type(value: &Value, ty: &Type) -> bool {
    match ty {
        Type::Dyn | Type::Parameter(_) => true,
        Type::Null => matches!(value, Value::Null),
        Type::Bool => matches!(value, Value::Bool(_)),
        Type::Int => matches!(value, Value::Int(_)),
        Type::Uint => matches!(value, Value::Uint(_)),
        Type::Double => matches!(value, Value::Double(_)),
        Type::String => value.type_name() == "string",
        Type::Bytes => matches!(value, Value::Bytes(_)),
        Type::Duration => matches!(value, Value::Duration(_)),
        Type::Timestamp => matches!(value, Value::Timestamp(_)),
        Type::Type => matches!(value, Value::Type(_)),
        Type::List(_) => matches!(value, Value::List(_)),
        Type::Map(..) | Type::Object(_) => matches!(value, Value::Map(_)),
        Type::Optional(_) => matches!(value, Value::Optional(_)),
        Type::Opaque(name) => value.type_name() == &**name,
    }
}

struct SignatureParser {
    rest: &'static str,
}

impl SignatureParser {
    fn overload(mut self, row: &Row) -> Option<Overload> {
        let (head, tail) = self.rest.rsplit_once(" -> ")?;
        let (before, inside) = head.strip_suffix(')')?.split_once('(')?;
        let method = before.rsplit_once('.').filter(|(receiver, _)| !receiver.is_empty());
        let mut parameters = Vec::new();
        if let Some((receiver, _)) = method {
            self.rest = receiver;
            parameters.push(self.parse_type()?);
        }
        self.rest = inside;
        while !self.rest.is_empty() {
            parameters.push(self.parse_type()?);
            self.rest = self.rest.trim_start_matches([',', ' ']);
        }
        self.rest = tail;
        let result = self.parse_type()?;
        let name = method.map_or(before, |(_, name)| name).replace("::", ".");
        Some(Overload { name, method: method.is_some(), parameters, result, call: row.call, prepare: row.prepare })
    }

    fn parse_type(&mut self) -> Option<Type> {
        let end = self.rest.find(|char: char| !char.is_ascii_alphanumeric() && char != '_').unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        Some(match word {
            "" => return None,
            "dyn" => Type::Dyn,
            "null" => Type::Null,
            "bool" => Type::Bool,
            "int" => Type::Int,
            "uint" => Type::Uint,
            "double" => Type::Double,
            "string" => Type::String,
            "bytes" => Type::Bytes,
            "duration" => Type::Duration,
            "timestamp" => Type::Timestamp,
            "type" => Type::Type,
            "list" => Type::list(self.inner(false)?),
            "optional" => Type::optional(self.inner(false)?),
            "map" => Type::Map(Arc::new(self.inner(true)?), Arc::new(self.close()?)),
            letter if letter.len() == 1 && letter.as_bytes()[0].is_ascii_uppercase() => {
                Type::Parameter(letter.as_bytes()[0])
            }
            host => Type::Opaque(host.into()),
        })
    }

    /// Parses the first type argument after `<`. With `comma`, a second one follows.
    fn inner(&mut self, comma: bool) -> Option<Type> {
        self.rest = self.rest.strip_prefix('<')?;
        if comma {
            let ty = self.parse_type()?;
            self.rest = self.rest.trim_start_matches([',', ' ']);
            return Some(ty);
        }
        self.close()
    }

    fn close(&mut self) -> Option<Type> {
        let ty = self.parse_type()?;
        self.rest = self.rest.strip_prefix('>')?;
        Some(ty)
    }
}

/// The arguments of a call, which match the types in its signature, and the budget.
pub struct Arguments<'a> {
    /// The receiver (for a method), followed by the arguments.
    pub values: &'a [Value],
    /// The remaining budget. A function must charge for any work beyond a few steps.
    pub budget: &'a mut Budget,
}

type EvaluationResult<T> = Result<T, EvaluationError>;

impl<'a> Arguments<'a> {
    pub(crate) fn type_error<T>(&self, index: usize) -> EvaluationResult<T> {
        let found = self.values.get(index).map_or("nothing", Value::type_name);
        Err(EvaluationError::NoSuchOverload(format!("argument {index} is of type {found}")))
    }

    /// Returns the argument at `index`.
    pub fn value(&self, index: usize) -> EvaluationResult<&'a Value> {
        match self.values.get(index) {
            Some(value) => Ok(value),
            None => self.type_error(index),
        }
    }

    /// Returns a string argument and charges for its length.
    pub fn text(&mut self, index: usize) -> EvaluationResult<&'a str> {
        match self.value(index)? {
            Value::String(text) => {
                self.budget.charge_bytes(text.len())?;
                Ok(text)
            }
            _ => self.type_error(index),
        }
    }

    /// Returns a list argument. The caller must charge for processing its elements.
    pub fn list(&self, index: usize) -> EvaluationResult<&'a [Value]> {
        match self.value(index)? {
            Value::List(items) => Ok(items),
            _ => self.type_error(index),
        }
    }

    /// Returns a bytes argument and charges for its length.
    pub fn bytes(&mut self, index: usize) -> EvaluationResult<&'a [u8]> {
        match self.value(index)? {
            Value::Bytes(bytes) => {
                self.budget.charge_bytes(bytes.len())?;
                Ok(bytes)
            }
            _ => self.type_error(index),
        }
    }

    pub fn int(&self, index: usize) -> EvaluationResult<i64> {
        if let Value::Int(number) = self.value(index)? { Ok(*number) } else { self.type_error(index) }
    }

    pub fn uint(&self, index: usize) -> EvaluationResult<u64> {
        if let Value::Uint(number) = self.value(index)? { Ok(*number) } else { self.type_error(index) }
    }

    pub fn double(&self, index: usize) -> EvaluationResult<f64> {
        if let Value::Double(number) = self.value(index)? { Ok(*number) } else { self.type_error(index) }
    }

    pub fn bool(&self, index: usize) -> EvaluationResult<bool> {
        if let Value::Bool(flag) = self.value(index)? { Ok(*flag) } else { self.type_error(index) }
    }

    pub fn duration(&self, index: usize) -> EvaluationResult<SignedDuration> {
        if let Value::Duration(span) = self.value(index)? { Ok(*span) } else { self.type_error(index) }
    }

    pub fn timestamp(&self, index: usize) -> EvaluationResult<Timestamp> {
        if let Value::Timestamp(at) = self.value(index)? { Ok(*at) } else { self.type_error(index) }
    }

    pub fn optional(&self, index: usize) -> EvaluationResult<Option<&'a Value>> {
        if let Value::Optional(value) = self.value(index)? { Ok(value.as_deref()) } else { self.type_error(index) }
    }

    /// Returns an argument of an opaque host type.
    pub fn opaque<T: Opaque>(&self, index: usize) -> EvaluationResult<&'a T> {
        match self.value(index)?.as_opaque() {
            Some(value) => Ok(value),
            None => self.type_error(index),
        }
    }

    /// Returns a new string value and charges for its length.
    pub fn return_string(&mut self, text: impl Into<Arc<str>>) -> EvaluationResult<Value> {
        let text = text.into();
        self.budget.charge_bytes(text.len())?;
        Ok(Value::String(text))
    }

    /// Returns a new list value and charges for its length.
    pub fn return_list(&mut self, items: impl IntoIterator<Item = Value>) -> EvaluationResult<Value> {
        let items: Items = items.into_iter().collect();
        self.budget.charge_items(items.len())?;
        Ok(Value::List(items))
    }
}
