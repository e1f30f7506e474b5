//! Computes the status of a CRD: its accepted names, and whether it is established.
//!
//! Each name is accepted separately, if no other CRD in the group uses it. A CRD is established once all its names are
//! accepted, and is then served under its accepted names. A later request for a conflicting name does not change that.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::object::Object;
use xebec_model::value::list;

/// The resource names and kind names in use by the CRDs of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    resources: BTreeSet<String>,
    kinds: BTreeSet<String>,
}

/// The part of a CRD that is decoded, since CRDs can be large.
#[derive(Deserialize)]
struct Accepted {
    status: Option<Status>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    accepted_names: Option<Value>,
}

impl Names {
    /// Adds the accepted names of a CRD.
    pub fn add(&mut self, definition: &Object) {
        let accepted = definition.decode::<Accepted>().ok().and_then(|accepted| accepted.status?.accepted_names);
        let names = accepted.unwrap_or_default();
        let owned = |field: &str| strings(&names[field]).into_iter().filter(|name| !name.is_empty()).map(str::to_owned);
        ["plural", "singular", "shortNames"]
            .into_iter()
            .for_each(|field| self.resources.extend(owned(field).collect::<Vec<_>>()));
        ["kind", "listKind"].into_iter().for_each(|field| self.kinds.extend(owned(field).collect::<Vec<_>>()));
    }

    /// Iterates over the names, each with its category (`resource` or `kind`).
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let resources = self.resources.iter().map(|name| ("resource", name.as_str()));
        resources.chain(self.kinds.iter().map(|name| ("kind", name.as_str())))
    }
}

/// Updates the status of a CRD: accepted names, the `NamesAccepted` and `Established` conditions, and stored versions.
/// `others` holds the names of the other CRDs in the group; `now` is RFC 3339.
///
/// An established CRD stays established, because its objects may exist.
pub fn establish(definition: &mut Value, others: &Names, now: &str) {
    let conflict = accept(definition, others);
    let accepted = match &conflict {
        Some((reason, detail)) => condition("NamesAccepted", false, reason, detail),
        None => condition("NamesAccepted", true, "NoConflicts", "no conflicts found"),
    };
    conditions::set(definition, accepted, now);
    if conflict.is_none() {
        let established_condition =
            condition("Established", true, "InitialNamesAccepted", "the initial names have been accepted");
        conditions::set(definition, established_condition, now);
    } else if !conditions::is_true(definition, "Established") {
        conditions::set(definition, condition("Established", false, "NotAccepted", "not all names are accepted"), now);
    }
    stored_versions(definition);
}

/// Accepts the names that are not in use. Returns the last conflict, if any.
fn accept(definition: &mut Value, others: &Names) -> Option<(&'static str, String)> {
    let wanted = definition.pointer("/spec/names").cloned().unwrap_or_default();
    let mut names = definition.pointer("/status/acceptedNames").cloned().unwrap_or_else(|| json!({}));
    let mut conflict = None;
    let checks = [
        ("plural", &others.resources, "PluralConflict"),
        ("singular", &others.resources, "SingularConflict"),
        ("shortNames", &others.resources, "ShortNamesConflict"),
        ("kind", &others.kinds, "KindConflict"),
        ("listKind", &others.kinds, "ListKindConflict"),
    ];
    for (field, taken, reason) in checks {
        let requested = strings(&wanted[field]);
        let already_accepted = strings(&names[field]);
        let conflicting: Vec<&str> =
            requested.into_iter().filter(|name| !already_accepted.contains(name) && taken.contains(*name)).collect();
        match conflicting.is_empty() {
            true => accept_field(&mut names, &wanted, field),
            false => conflict = Some((reason, in_use(&conflicting))),
        }
    }
    accept_field(&mut names, &wanted, "categories");
    definition["status"]["acceptedNames"] = names;
    conflict
}

/// Returns a string or a list of strings as a list.
fn strings(value: &Value) -> Vec<&str> {
    let listed = value.as_array().into_iter().flatten().filter_map(Value::as_str);
    value.as_str().into_iter().chain(listed).collect()
}

fn accept_field(names: &mut Value, wanted: &Value, field: &str) {
    match wanted.get(field) {
        Some(wanted) => names[field] = wanted.clone(),
        None => drop(names.as_object_mut().and_then(|names| names.remove(field))),
    }
}

fn in_use(names: &[&str]) -> String {
    let messages: Vec<String> = names.iter().map(|name| format!("\"{name}\" is already in use")).collect();
    if let [only] = messages.as_slice() { only.clone() } else { format!("[{}]", messages.join(", ")) }
}

/// Sets the `Terminating` condition of a CRD that is being deleted with its objects. `now` is RFC 3339.
pub fn terminate(definition: &mut Value, now: &str) {
    let detail = "CustomResource deletion is in progress";
    conditions::set(definition, condition("Terminating", true, "InstanceDeletionInProgress", detail), now);
}

fn condition<'a>(condition_type: &'a str, is_true: bool, reason: &'a str, message: &'a str) -> Condition<'a> {
    Condition { condition_type, status: if is_true { "True" } else { "False" }, reason, message }
}

fn stored_versions(definition: &mut Value) {
    let storage = list(definition, "/spec/versions").iter().find(|version| version["storage"] == true);
    let Some(storage) = storage.and_then(|version| version.get("name")).cloned() else { return };
    let mut stored = list(definition, "/status/storedVersions").to_vec();
    if !stored.contains(&storage) {
        stored.push(storage);
    }
    definition["status"]["storedVersions"] = json!(stored);
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: &str = "2030-01-01T00:00:00Z";

    fn definition(plural: &str, kind: &str, short: &[&str]) -> Value {
        let names = json!({"plural": plural, "singular": kind.to_lowercase(), "kind": kind, "listKind": format!("{kind}List"),
            "shortNames": short, "categories": ["all"]});
        let versions = json!([{"name": "v1", "served": true, "storage": true}]);
        json!({"metadata": {"name": format!("{plural}.shop.example")}, "spec": {"names": names, "versions": versions},
            "status": {"acceptedNames": {"kind": "", "plural": ""}}})
    }

    fn names_of(definitions: &[&Value]) -> Names {
        let mut names = Names::default();
        for definition in definitions {
            names.add(&Object::from_value((*definition).clone()).unwrap());
        }
        names
    }

    fn established(mut definition: Value, others: &[&Value]) -> Value {
        establish(&mut definition, &names_of(others), NOW);
        definition
    }

    fn status_summary(definition: &Value) -> (bool, String, String) {
        let accepted = conditions::find(definition, "NamesAccepted").unwrap();
        let word = |field: &str| accepted[field].as_str().unwrap_or_default().to_owned();
        (conditions::is_true(definition, "Established"), word("reason"), word("message"))
    }

    #[test]
    fn each_name_is_accepted_independently() {
        let first = established(definition("carts", "Cart", &["ct"]), &[]);
        assert!(status_summary(&first).0);
        let second = established(definition("trolleys", "Trolley", &["tr", "ct"]), &[&first]);
        let expected = (false, "ShortNamesConflict".to_owned(), "\"ct\" is already in use".to_owned());
        assert_eq!(status_summary(&second), expected);
        let names = &second["status"]["acceptedNames"];
        assert_eq!(
            (&names["plural"], &names["kind"], names.get("shortNames")),
            (&json!("trolleys"), &json!("Trolley"), None)
        );
        let third = established(definition("tr", "Cart", &[]), &[&first, &second]);
        assert_eq!(status_summary(&third).1, "ListKindConflict");
        assert_eq!(
            third["status"]["acceptedNames"],
            json!({"plural": "tr", "kind": "", "shortNames": [], "categories": ["all"]})
        );
    }

    #[test]
    fn plural_singular_and_short_names_share_a_namespace() {
        let first = established(definition("carts", "Cart", &["trolleys"]), &[]);
        assert_eq!(status_summary(&established(definition("trolleys", "Trolley", &[]), &[&first])).1, "PluralConflict");
        assert_eq!(status_summary(&established(definition("cart", "Carts", &[]), &[&first])).1, "SingularConflict");
    }

    #[test]
    fn established_crd_keeps_accepted_names_on_conflict() {
        let first = established(definition("carts", "Cart", &["ct"]), &[]);
        let mut second = established(definition("trolleys", "Trolley", &["tr"]), &[&first]);
        second["spec"]["names"]["shortNames"] = json!(["tr", "ct"]);
        let second = established(second, &[&first]);
        assert_eq!((status_summary(&second).0, status_summary(&second).1), (true, "ShortNamesConflict".to_owned()));
        assert_eq!(second["status"]["acceptedNames"]["shortNames"], json!(["tr"]));
        let after = established(second, &[]);
        assert_eq!(after["status"]["acceptedNames"]["shortNames"], json!(["tr", "ct"]));
    }
}
