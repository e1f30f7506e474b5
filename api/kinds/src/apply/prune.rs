//! Removes fields that an applier no longer applies, unless another manager owns them.

use serde_json::{Map, Value};

use super::element::Element;
use super::list::element_at;
use super::path_set::{Node, PathSet};
use super::type_ref::{MergeStrategy, TypeRef};

/// Removes from `merged` the paths in `before` (previously owned by the applier) that are not in `still_owned` (now
/// owned by any manager). A path is removed with its contents, and so are parents that become empty.
pub fn prune(type_ref: TypeRef<'_>, mut merged: Value, before: &PathSet, still_owned: &PathSet) -> Value {
    match prune_in_place(type_ref, &mut merged, before, still_owned) {
        true => merged,
        false => Value::Object(Map::new()),
    }
}

/// Prunes `value` in place. Returns false if that left it empty.
fn prune_in_place(type_ref: TypeRef<'_>, value: &mut Value, before: &PathSet, still_owned: &PathSet) -> bool {
    let (old_len, new_len) = match (type_ref.merge_strategy(value), value) {
        (MergeStrategy::Fields(fields), Value::Object(map)) => {
            let old_len = map.len();
            map.retain(|name, value| {
                let part = Child {
                    element: Element::field(name),
                    type_ref: fields.field(name),
                    named: fields.is_declared(name),
                };
                part.retain(value, before, still_owned)
            });
            (old_len, map.len())
        }
        (MergeStrategy::Set, Value::Array(list)) => {
            let old_len = list.len();
            list.retain(|value| !should_remove(&Element::value(value), false, before, still_owned));
            (old_len, list.len())
        }
        (MergeStrategy::KeyedList(items), Value::Array(list)) => {
            let (old_len, mut index) = (list.len(), 0..);
            list.retain_mut(|item| {
                let element = element_at(items, index.next().unwrap_or_default(), item);
                Child { element, type_ref: items.item, named: false }.retain(item, before, still_owned)
            });
            (old_len, list.len())
        }
        _ => return true,
    };
    new_len > 0 || old_len == 0
}

/// A field or list item.
struct Child<'a> {
    element: Element,
    type_ref: TypeRef<'a>,
    named: bool,
}

impl Child<'_> {
    fn retain(&self, value: &mut Value, before: &PathSet, still_owned: &PathSet) -> bool {
        if should_remove(&self.element, self.named, before, still_owned) {
            return false;
        }
        let Some(before) = before.at(&self.element) else { return true };
        let empty = PathSet::default();
        let still_owned = still_owned.at(&self.element).map_or(&empty, |node| &node.below);
        prune_in_place(self.type_ref, value, &before.below, still_owned)
    }
}

/// Whether the applier owned this element and no manager does now. Owning anything inside a schema-defined field counts
/// as owning the field.
fn should_remove(element: &Element, named: bool, before: &PathSet, still_owned: &PathSet) -> bool {
    let owns = |set: &PathSet| set.at(element).is_some_and(|node: &Node| named || node.member);
    owns(before) && !owns(still_owned)
}
