//! Tests of server-side apply: field ownership when several managers write the same object.

mod ownership;
mod properties;
mod sets;

use serde_json::{Value, json};
use xebec_kinds::apply::{ManagedFields, Operation, Writer};
use xebec_kinds::{Kind, apply};
use xebec_model::{Status, Subresource};

use crate::kind;

/// An object that several field managers write.
struct SharedObject {
    kind: &'static Kind,
    object: Value,
    /// Seconds since the start of the test.
    clock: u32,
}

impl SharedObject {
    /// Starts with no object of the given kind.
    fn new(kind_name: &str) -> SharedObject {
        SharedObject { kind: kind(kind_name), object: json!({}), clock: 0 }
    }

    /// Applies `config` as `manager`, without force.
    fn apply(&mut self, manager: &str, config: Value) -> Result<&Value, Status> {
        self.apply_to_subresource(manager, None, config, false)
    }

    fn force(&mut self, manager: &str, config: Value) -> &Value {
        self.apply_to_subresource(manager, None, config, true).expect("a forced apply has no conflicts")
    }

    fn apply_to_subresource(
        &mut self,
        manager: &str,
        subresource: Option<Subresource>,
        config: Value,
        force: bool,
    ) -> Result<&Value, Status> {
        let now = self.now();
        let writer = Writer { manager, subresource, now: &now };
        self.object = apply::apply(self.kind, &self.object, &with_identity(self.kind, config), &writer, force)?;
        Ok(&self.object)
    }

    /// Changes the object with an Update operation by `manager`.
    fn update(&mut self, manager: &str, change: impl FnOnce(&mut Value)) -> &Value {
        let now = self.now();
        let mut new = with_identity(self.kind, self.object.clone());
        change(&mut new);
        let old = Some(&self.object).filter(|object| **object != json!({}));
        let writer = Writer { manager, subresource: None, now: &now };
        apply::track(self.kind, old, &mut new, &writer).expect("valid managedFields");
        self.object = new;
        &self.object
    }

    fn now(&mut self) -> String {
        self.clock += 1;
        format!("2030-01-01T00:{:02}:{:02}Z", self.clock / 60, self.clock % 60)
    }

    fn managed(&self) -> ManagedFields {
        ManagedFields::decode(self.object.pointer("/metadata/managedFields")).expect("valid managedFields")
    }

    /// Returns the fields that a manager owns as `fieldsV1`, or null if it owns none.
    fn owned_fields(&self, manager: &str, operation: Operation) -> Value {
        let managed = self.managed();
        let is_match =
            |entry: &&apply::ManagedFieldsEntry| entry.manager.name == manager && entry.manager.operation == operation;
        managed.entries().iter().find(is_match).map_or(Value::Null, |entry| entry.fields.encode())
    }

    /// Applies `config`, expects a conflict, and returns the conflicting fields.
    fn conflicts(&mut self, manager: &str, config: Value) -> Vec<String> {
        let status = self.apply(manager, config).expect_err("a conflict");
        assert_eq!((status.code, status.reason.as_str()), (409, "Conflict"), "{status}");
        let causes = status.details.expect("a conflict has details").causes;
        assert!(causes.iter().all(|cause| cause.reason == "FieldManagerConflict"), "{causes:?}");
        causes.into_iter().map(|cause| cause.field).collect()
    }
}

/// Adds `apiVersion`, `kind` and a name, as the registry does before it passes an object on.
fn with_identity(kind: &Kind, mut object: Value) -> Value {
    object["apiVersion"] = json!(kind.api_version());
    object["kind"] = json!(kind.kind);
    if object["metadata"].is_null() {
        object["metadata"] = json!({});
    }
    object["metadata"]["name"] = json!("it");
    object
}

fn config_map(data: Value) -> Value {
    json!({ "data": data })
}

fn pod_template(containers: Value) -> Value {
    json!({ "spec": { "template": { "spec": { "containers": containers } } } })
}
