//! Computes the fields that a configuration owns: every leaf, map entry and associative list item.

use serde_json::Value;

use super::element::{self, Element};
use super::path_set::{Node, PathSet};
use super::type_ref::{Fields, KeyedList, MergeStrategy, TypeRef};

/// The error for a configuration whose field set cannot be computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    pub path: String,
    /// The reason why the value at `path` is malformed.
    pub why: String,
}

impl std::fmt::Display for Malformed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.path, self.why)
    }
}

/// Returns the paths that a configuration owns.
pub fn owned(type_ref: TypeRef<'_>, config: &Value) -> Result<PathSet, Malformed> {
    FieldCollector::default().node(type_ref, config).map(|node| node.below)
}

#[derive(Default)]
struct FieldCollector {
    path: Vec<Element>,
}

impl FieldCollector {
    fn node(&mut self, type_ref: TypeRef<'_>, value: &Value) -> Result<Node, Malformed> {
        match (type_ref.merge_strategy(value), value) {
            (MergeStrategy::Fields(fields), Value::Object(map)) if !map.is_empty() => self.fields(fields, map),
            (MergeStrategy::Set, Value::Array(values)) => self.set(values),
            (MergeStrategy::KeyedList(items), Value::Array(list)) => self.items(items, list),
            _ => Ok(Node::leaf()),
        }
    }

    fn fields(&mut self, fields: Fields<'_>, map: &serde_json::Map<String, Value>) -> Result<Node, Malformed> {
        let mut descendants = PathSet::default();
        for (name, value) in map {
            let element = Element::field(name);
            let mut node = self.within(&element, |walk| walk.node(fields.field(name), value))?;
            node.member |= !fields.is_declared(name);
            descendants.add(element, node);
        }
        Ok(Node { member: false, below: descendants })
    }

    fn set(&mut self, values: &[Value]) -> Result<Node, Malformed> {
        let mut descendants = PathSet::default();
        for value in values {
            let element = Element::value(value);
            if descendants.at(&element).is_some() {
                return Err(self.malformed(format!("duplicate entries for {element}")));
            }
            descendants.add(element, Node::leaf());
        }
        Ok(Node { member: false, below: descendants })
    }

    fn items(&mut self, items: KeyedList<'_>, list: &[Value]) -> Result<Node, Malformed> {
        let mut descendants = PathSet::default();
        for (index, item) in list.iter().enumerate() {
            let element = items.element(item).map_err(|key| {
                self.malformed(format!(
                    "element {index} omits the key \"{key}\", which identifies the items of this list"
                ))
            })?;
            if descendants.at(&element).is_some() {
                return Err(self.malformed(format!("duplicate entries for key {element}")));
            }
            let inner = self.within(&element, |walk| walk.node(items.item, item))?;
            descendants.add(element, Node { member: true, ..inner });
        }
        Ok(Node { member: false, below: descendants })
    }

    fn within<T>(&mut self, element: &Element, walk: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(element.clone());
        let out = walk(self);
        self.path.pop();
        out
    }

    fn malformed(&self, reason: String) -> Malformed {
        Malformed { path: element::display(&self.path), why: reason }
    }
}
