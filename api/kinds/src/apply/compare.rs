//! Computes the fields that differ between two versions of an object.
//!
//! Records every leaf that was added, removed or changed, and every map entry or list item that exists on only one
//! side, along with its contents. Structs, lists and maps themselves are defined by the schema and are not recorded.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::element::Element;
use super::list::{Grouped, group, values_of};
use super::path_set::PathSet;
use super::type_ref::{Fields, KeyedList, MergeStrategy, TypeRef};

/// The paths that differ between two versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// Paths that were added or modified.
    pub taken: PathSet,
    /// Paths that exist only in the old version.
    pub removed: PathSet,
}

/// Compares two versions of an object.
pub fn compare(type_ref: TypeRef<'_>, old: &Value, new: &Value) -> Difference {
    let mut walk = Differ::default();
    walk.values(type_ref, Sides { old: Some(old), new: Some(new) });
    walk.found
}

#[derive(Default)]
struct Differ {
    path: Vec<Element>,
    found: Difference,
}

/// The old and new value at one path.
#[derive(Clone, Copy)]
struct Sides<'a> {
    old: Option<&'a Value>,
    new: Option<&'a Value>,
}

impl<'a> Sides<'a> {
    fn maps(self) -> [Option<&'a Map<String, Value>>; 2] {
        [self.old, self.new].map(|side| side.and_then(Value::as_object))
    }

    fn lists(self) -> [&'a [Value]; 2] {
        [self.old, self.new].map(|side| side.and_then(Value::as_array).map_or(&[][..], Vec::as_slice))
    }
}

impl Differ {
    fn values(&mut self, type_ref: TypeRef<'_>, sides: Sides<'_>) {
        if sides.old != sides.new {
            self.different_values(type_ref, sides);
        }
    }

    fn different_values(&mut self, type_ref: TypeRef<'_>, sides: Sides<'_>) {
        let form =
            |side: Option<&Value>| side.filter(|value| !is_empty(value)).map(|value| type_ref.merge_strategy(value));
        match (form(sides.old), form(sides.new)) {
            (Some(MergeStrategy::Fields(fields)), Some(MergeStrategy::Fields(_)) | None)
            | (None, Some(MergeStrategy::Fields(fields)))
                if all_sides_match(sides, Value::is_object) =>
            {
                self.fields(fields, sides)
            }
            (Some(MergeStrategy::Set), Some(MergeStrategy::Set) | None) | (None, Some(MergeStrategy::Set))
                if all_sides_match(sides, Value::is_array) =>
            {
                self.set(sides);
            }
            (Some(MergeStrategy::KeyedList(items)), Some(MergeStrategy::KeyedList(_)) | None)
            | (None, Some(MergeStrategy::KeyedList(items)))
                if all_sides_match(sides, Value::is_array) =>
            {
                self.items(items, sides)
            }
            (Some(MergeStrategy::Atomic) | None, Some(MergeStrategy::Atomic) | None) => {
                self.record(sides.new.is_some())
            }
            _ => {
                self.values(type_ref, Sides { new: None, ..sides });
                self.values(type_ref, Sides { old: None, ..sides });
            }
        }
    }

    fn fields(&mut self, fields: Fields<'_>, sides: Sides<'_>) {
        let maps = sides.maps();
        let names: BTreeSet<&String> = maps.iter().flatten().flat_map(|map| map.keys()).collect();
        for name in names {
            let [old, new] = maps.map(|map| map.and_then(|map| map.get(name)));
            if old == new {
                continue;
            }
            let child = Sides { old, new };
            self.path.push(Element::field(name));
            if !fields.is_declared(name) {
                self.record_if_one_sided(child);
            }
            self.different_values(fields.field(name), child);
            self.path.pop();
        }
    }

    fn set(&mut self, sides: Sides<'_>) {
        let [old, new] = sides.lists().map(values_of);
        for element in old.symmetric_difference(&new) {
            self.path.push(element.clone());
            self.record(new.contains(element));
            self.path.pop();
        }
    }

    fn items(&mut self, items: KeyedList<'_>, sides: Sides<'_>) {
        let [old, new]: [Grouped<'_>; 2] = sides.lists().map(|list| group(items, list));
        let elements: BTreeSet<&Element> = old.keys().chain(new.keys()).collect();
        for element in elements {
            self.path.push(element.clone());
            match (items_with_key(&old, element), items_with_key(&new, element)) {
                ([old], [new]) => self.values(items.item, Sides { old: Some(*old), new: Some(*new) }),
                (old @ ([] | [_]), new @ ([] | [_])) => {
                    let child = Sides { old: old.first().copied(), new: new.first().copied() };
                    self.record_if_one_sided(child);
                    self.values(items.item, child);
                }
                (old, new) if old != new => self.record(!new.is_empty()),
                _ => {}
            }
            self.path.pop();
        }
    }

    fn record_if_one_sided(&mut self, sides: Sides<'_>) {
        if sides.old.is_some() != sides.new.is_some() {
            self.record(sides.new.is_some());
        }
    }

    fn record(&mut self, is_changed: bool) {
        let set = if is_changed { &mut self.found.taken } else { &mut self.found.removed };
        set.insert(&self.path);
    }
}

fn items_with_key<'a, 'b>(side: &'b Grouped<'a>, element: &Element) -> &'b [&'a Value] {
    side.get(element).map_or(&[], Vec::as_slice)
}

/// Empty objects and lists do not reveal their merge strategy.
fn is_empty(value: &Value) -> bool {
    value.as_object().is_some_and(Map::is_empty) || value.as_array().is_some_and(Vec::is_empty)
}

/// Whether every side that is present has the expected JSON type.
fn all_sides_match(sides: Sides<'_>, has_type: fn(&Value) -> bool) -> bool {
    [sides.old, sides.new].into_iter().flatten().all(has_type)
}
