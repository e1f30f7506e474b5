//! CEL lists and list equality.
//!
//! By default, lists are equal if they have the same elements in the same order. A host may declare that order does not
//! matter: the list is then a set, or its elements are identified by key fields. The left operand determines the
//! behavior of both `==` and `+`.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use super::{Key, Value};
use crate::{Budget, EvaluationError};

/// The elements of a list. Clones share them.
#[derive(Clone, Debug)]
pub struct Items {
    items: Arc<[Value]>,
    identified_by: ItemIdentity,
}

/// How the elements of a list are identified.
#[derive(Clone, Debug, Default)]
pub enum ItemIdentity {
    /// By position.
    #[default]
    Index,
    /// By value; the elements are scalars.
    Value,
    /// By these key fields, which are scalars.
    Fields(Arc<[Key]>),
}

/// The key that identifies an element.
type Identity = Vec<Option<Key>>;

impl Items {
    pub fn new(items: impl IntoIterator<Item = Value>, identified_by: ItemIdentity) -> Self {
        Self { items: items.into_iter().collect(), identified_by }
    }

    /// Whether two lists are equal. Charges for the content compared.
    pub(super) fn is_equal(&self, other: &Self, budget: &mut Budget) -> Result<bool, EvaluationError> {
        if self.len() != other.len() {
            return Ok(false);
        }
        if matches!(self.identified_by, ItemIdentity::Index) {
            return pairs_are_equal(self.iter().zip(other.iter()), budget);
        }
        let indexes = self.indexes(budget)?;
        for item in other.iter() {
            let identity = self.identity(item, budget)?;
            let Some(index) = indexes.get(&identity) else { return Ok(false) };
            if !self.items[*index].is_equal(item, budget)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Concatenates two lists. In an unordered list, an element of `other` replaces the element with the same identity.
    pub(crate) fn concat_with(&self, other: &Self, budget: &mut Budget) -> Result<Self, EvaluationError> {
        budget.charge_items(self.len() + other.len())?;
        if matches!(self.identified_by, ItemIdentity::Index) {
            return Ok(self.iter().chain(other.iter()).cloned().collect());
        }
        let mut indexes = self.indexes(budget)?;
        let mut combined = self.to_vec();
        for item in other.iter() {
            let next = combined.len();
            match indexes.entry(self.identity(item, budget)?).or_insert(next) {
                index if *index == next => combined.push(item.clone()),
                index => combined[*index] = item.clone(),
            }
        }
        Ok(Self::new(combined, self.identified_by.clone()))
    }

    fn indexes(&self, budget: &mut Budget) -> Result<BTreeMap<Identity, usize>, EvaluationError> {
        self.iter().enumerate().map(|(index, item)| Ok((self.identity(item, budget)?, index))).collect()
    }

    fn identity(&self, item: &Value, budget: &mut Budget) -> Result<Identity, EvaluationError> {
        let key_of = |value: Option<&Value>| value.and_then(scalar_key);
        let identity: Identity = match (&self.identified_by, item) {
            (ItemIdentity::Fields(names), Value::Map(fields)) => {
                names.iter().map(|name| key_of(fields.get(name))).collect()
            }
            (_, item) => vec![key_of(Some(item))],
        };
        budget.charge(1)?;
        budget.charge_bytes(identity.iter().flatten().filter_map(Key::as_str).map(str::len).sum())?;
        Ok(identity)
    }
}

/// Converts a scalar to an orderable key.
fn scalar_key(value: &Value) -> Option<Key> {
    Key::of(value).or_else(|| match value {
        Value::Double(number) => Some(Key::String(number.to_string().into())),
        Value::Duration(span) => Some(Key::String(format!("{span:?}").into())),
        Value::Timestamp(at) => Some(Key::String(at.to_string().into())),
        _ => None,
    })
}

fn pairs_are_equal<'a>(
    pairs: impl Iterator<Item = (&'a Value, &'a Value)>,
    budget: &mut Budget,
) -> Result<bool, EvaluationError> {
    for (a, b) in pairs {
        if !a.is_equal(b, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Deref for Items {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.items
    }
}

impl FromIterator<Value> for Items {
    fn from_iter<I: IntoIterator<Item = Value>>(items: I) -> Self {
        Self::new(items, ItemIdentity::Index)
    }
}

impl From<Vec<Value>> for Items {
    fn from(items: Vec<Value>) -> Self {
        Self { items: items.into(), identified_by: ItemIdentity::Index }
    }
}
