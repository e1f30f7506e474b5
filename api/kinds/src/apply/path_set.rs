//! Sets of field paths, used to track ownership.
//!
//! A set is a tree of path elements. A path is in the set if its last node is a member; its ancestors need not be. A
//! set can therefore own a list item (`k:{"name":"app"}`) with or without some of its fields.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde_json::{Map, Value, json};

use super::element::Element;

/// The key in an encoded node which marks the node itself as a member.
const SELF: &str = ".";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathSet {
    children: BTreeMap<Element, Node>,
}

/// The membership of a path and its descendants. A set never contains an empty node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Whether the path itself is in the set.
    pub member: bool,
    /// The descendants that are in the set.
    pub below: PathSet,
}

impl Node {
    /// Returns a member node without descendants.
    pub fn leaf() -> Self {
        Self { member: true, below: PathSet::default() }
    }

    fn is_empty(&self) -> bool {
        !self.member && self.below.is_empty()
    }

    fn insert(&mut self, path: &[Element]) {
        self.member |= path.is_empty();
        self.below.insert(path);
    }

    fn union(&mut self, other: Self) {
        self.member |= other.member;
        self.below.union(other.below);
    }

    fn encode(&self) -> Value {
        let mut out = self.below.encode();
        if self.member && !self.below.is_empty() {
            out[SELF] = json!({});
        }
        out
    }

    fn decode(value: &Value) -> Result<Self, String> {
        let map = value.as_object().ok_or_else(|| format!("expected an object and found {value}"))?;
        let descendants = PathSet::decode(value)?;
        Ok(Self { member: descendants.is_empty() || map.contains_key(SELF), below: descendants })
    }
}

impl PathSet {
    pub fn is_empty(&self) -> bool {
        self.children.is_empty()
    }

    /// Returns the node for a top-level element.
    pub fn at(&self, element: &Element) -> Option<&Node> {
        self.children.get(element)
    }

    /// Whether exactly this path is in the set.
    pub fn has(&self, path: &[Element]) -> bool {
        let Some((first, rest)) = path.split_first() else { return false };
        let Some(node) = self.at(first) else { return false };
        if rest.is_empty() { node.member } else { node.below.has(rest) }
    }

    /// Adds a path. The empty path is ignored.
    pub fn insert(&mut self, path: &[Element]) {
        let Some((first, rest)) = path.split_first() else { return };
        match self.children.get_mut(first) {
            Some(node) => node.insert(rest),
            None => self.children.entry(first.clone()).or_default().insert(rest),
        }
    }

    /// Merges a node in under `element`. An empty node is ignored.
    pub fn add(&mut self, element: Element, node: Node) {
        if node.is_empty() {
            return;
        }
        match self.children.entry(element) {
            Entry::Occupied(existing) => existing.into_mut().union(node),
            Entry::Vacant(slot) => _ = slot.insert(node),
        }
    }

    /// Adds all paths of another set.
    pub fn union(&mut self, other: Self) {
        other.children.into_iter().for_each(|(element, node)| self.add(element, node));
    }

    /// Returns the paths that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut out = Self::default();
        for (element, node) in &self.children {
            let Some(other_node) = other.at(element) else { continue };
            let descendants = node.below.intersection(&other_node.below);
            out.add(element.clone(), Node { member: node.member && other_node.member, below: descendants });
        }
        out
    }

    /// Returns the paths that are not in `other`.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        let mut out = self.clone();
        out.subtract(other);
        out
    }

    /// Removes the paths that are in `other`.
    pub(super) fn subtract(&mut self, other: &Self) {
        self.children.retain(|element, node| {
            if let Some(other_node) = other.at(element) {
                node.member &= !other_node.member;
                node.below.subtract(&other_node.below);
            }
            !node.is_empty()
        });
    }

    /// Removes a top-level element and all its descendants.
    pub fn remove(&mut self, element: &Element) {
        self.children.remove(element);
    }

    /// Returns all paths in sorted order.
    pub fn paths(&self) -> Vec<Vec<Element>> {
        let mut out = Vec::new();
        self.collect(&mut Vec::new(), &mut out);
        out
    }

    fn collect(&self, path: &mut Vec<Element>, out: &mut Vec<Vec<Element>>) {
        for (element, node) in &self.children {
            path.push(element.clone());
            if node.member {
                out.push(path.clone());
            }
            node.below.collect(path, out);
            path.pop();
        }
    }

    /// Encodes the set as `fieldsV1`.
    pub fn encode(&self) -> Value {
        let mut children = Map::new();
        for (element, node) in &self.children {
            children.insert(element.encode(), node.encode());
        }
        Value::Object(children)
    }

    /// Decodes `fieldsV1`. The error names the invalid path element.
    pub fn decode(value: &Value) -> Result<Self, String> {
        let map = value.as_object().ok_or_else(|| format!("expected an object and found {value}"))?;
        let mut out = Self::default();
        for (name, child) in map.iter().filter(|(name, _)| *name != SELF) {
            let element = Element::decode(name).ok_or_else(|| format!("\"{name}\" is not a valid path element"))?;
            out.add(element, Node::decode(child)?);
        }
        Ok(out)
    }
}

impl<const N: usize> FromIterator<[&'static str; N]> for PathSet {
    /// Builds a set from paths of field names.
    fn from_iter<I: IntoIterator<Item = [&'static str; N]>>(paths: I) -> Self {
        let mut out = Self::default();
        for path in paths {
            out.insert(&path.map(Element::field));
        }
        out
    }
}
