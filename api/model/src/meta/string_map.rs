//! Compact storage for labels and annotations.
//!
//! A `BTreeMap` allocates 640 bytes for its first entry, and masters hold the labels of every object. They are
//! therefore stored in one sorted slice that clones share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Read access to labels, independent of their representation.
pub trait Labels {
    /// Returns the value of a label.
    fn value(&self, key: &str) -> Option<&str>;
}

impl Labels for BTreeMap<String, String> {
    fn value(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}

impl Labels for StringMap {
    fn value(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}

/// An immutable string map, sorted by key.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StringMap {
    /// Sorted by key; `None` if empty.
    pairs: Option<Arc<[(String, String)]>>,
}

impl StringMap {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        Self { pairs: None }
    }

    pub fn get(&self, key: &str) -> Option<&String> {
        let pairs = self.pairs();
        let index = pairs.binary_search_by(|(known, _)| known.as_str().cmp(key)).ok()?;
        pairs.get(index).map(|(_, value)| value)
    }

    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &String)> {
        self.pairs().iter().map(|(key, value)| (key, value))
    }

    pub fn is_empty(&self) -> bool {
        self.pairs.is_none()
    }

    /// Returns a mutable copy.
    pub fn to_map(&self) -> BTreeMap<String, String> {
        self.pairs().iter().cloned().collect()
    }

    fn pairs(&self) -> &[(String, String)] {
        self.pairs.as_deref().unwrap_or_default()
    }
}

impl FromIterator<(String, String)> for StringMap {
    /// For a duplicate key, the last value wins.
    fn from_iter<I: IntoIterator<Item = (String, String)>>(pairs: I) -> Self {
        let mut pairs: Vec<(String, String)> = pairs.into_iter().collect();
        if !pairs.is_sorted_by(|(key, _), (next, _)| key < next) {
            pairs = pairs.into_iter().collect::<BTreeMap<_, _>>().into_iter().collect();
        }
        Self { pairs: (!pairs.is_empty()).then(|| pairs.into()) }
    }
}

impl From<BTreeMap<String, String>> for StringMap {
    fn from(map: BTreeMap<String, String>) -> Self {
        map.into_iter().collect()
    }
}

impl<const N: usize> From<[(String, String); N]> for StringMap {
    fn from(pairs: [(String, String); N]) -> Self {
        pairs.into_iter().collect()
    }
}

impl fmt::Debug for StringMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for StringMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for StringMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(StringMapVisitor)
    }
}

struct StringMapVisitor;

impl<'de> Visitor<'de> for StringMapVisitor {
    type Value = StringMap;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<StringMap, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behaves_like_btree_map() {
        for json in [r#"{}"#, r#"{"a":"1"}"#, r#"{"tier":"db","app":"web","a.b/c":""}"#, r#"{"b":"1","a":"2","b":"3"}"#]
        {
            let tree: BTreeMap<String, String> = serde_json::from_str(json).unwrap();
            let map: StringMap = serde_json::from_str(json).unwrap();
            assert_eq!((map.to_map(), map.is_empty()), (tree.clone(), tree.is_empty()));
            assert_eq!(map, StringMap::from(tree.clone()));
            assert!(map.iter().eq(&tree));
            assert_eq!(serde_json::to_string(&map).unwrap(), serde_json::to_string(&tree).unwrap());
            for key in ["a", "a.b/c", "app", "b", "tier", ""] {
                assert_eq!((map.get(key), map.contains_key(key)), (tree.get(key), tree.contains_key(key)), "{key}");
            }
        }
        assert!(serde_json::from_str::<StringMap>(r#"{"a":1}"#).is_err());
    }
}
