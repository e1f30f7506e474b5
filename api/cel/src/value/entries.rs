//! CEL maps, with an optional default for missing keys.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use super::{Key, Value};

/// Map entries, sorted by key.
#[derive(Clone, Debug, Default)]
pub struct Map {
    entries: BTreeMap<Key, Value>,
    default_value: Option<Box<Value>>,
}

impl Map {
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the value returned for missing keys. It is not an entry: comprehensions and `in` do not see it.
    #[must_use]
    pub fn with_default(self, value: Value) -> Self {
        Self { default_value: Some(Box::new(value)), ..self }
    }

    /// Returns the value for `key`, or the default for missing keys.
    pub fn find(&self, key: &Key) -> Option<&Value> {
        self.entries.get(key).or(self.default_value.as_deref())
    }
}

impl Deref for Map {
    type Target = BTreeMap<Key, Value>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl DerefMut for Map {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.entries
    }
}

impl FromIterator<(Key, Value)> for Map {
    fn from_iter<I: IntoIterator<Item = (Key, Value)>>(entries: I) -> Self {
        Self { entries: entries.into_iter().collect(), default_value: None }
    }
}
