//! A row of the kind table, and the behavior shared by all kinds.
//!
//! The registry calls [`Kind`]'s methods. They handle what is common to every kind (metadata, generation, separating
//! status from spec) and then delegate to the row's [`Strategy`].

mod custom;
mod descriptor;
pub mod metadata;
mod strategy;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
pub use strategy::{NoopStrategy, Strategy};
pub use version::StoredAs;
use xebec_model::field::FieldErrors;
use xebec_model::kinds::{KindDescriptor, Subresource};
use xebec_model::value;

use crate::checks::rule;
use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::custom::CustomResourceInfo;
use crate::defaults::{self, FieldDefault};
use crate::schema::{self, TypeId, UnknownField};

/// A row of the kind table.
pub struct Kind {
    /// The names, scope, verbs and subresources. A `Kind` dereferences to it.
    pub descriptor: &'static KindDescriptor,
    /// Validates object names.
    pub name_rule: fn(&str) -> xebec_model::names::NameResult,
    /// Whether `metadata.generation` counts changes to the desired state.
    pub generation: bool,
    /// Whether an update must specify a `resourceVersion`.
    pub needs_version: bool,
    /// The warning sent to clients if this version is deprecated.
    pub deprecation: Option<&'static str>,
    /// Whether the client's status is kept on create.
    pub creates_with_status: bool,
    /// Whether a delete returns the deleted object instead of a success Status. Kubernetes does this for some kinds,
    /// for historical reasons only.
    pub shown_deleted: bool,
    /// Whether dependents are orphaned when a delete specifies no propagation policy.
    pub orphans: bool,
    /// How long after its last change an object expires. `None` means never.
    pub time_to_live: Option<Duration>,
    /// The columns of the table output.
    pub columns: &'static [Column],
    /// Returns the field selector values of a stored object, other than name and namespace.
    pub selectable: fn(&Value) -> Vec<(&'static str, String)>,
    /// Defaults for individual fields.
    pub defaults: &'static [FieldDefault],
    /// Validation rules for individual fields.
    pub rules: &'static [FieldRule],
    /// Kind-specific behavior.
    pub strategy: &'static dyn Strategy,
    /// CRD-specific data; `None` for built-in kinds.
    pub custom: Option<&'static CustomResourceInfo>,
    /// The storage version, if objects of this kind are stored in another version or group.
    pub kept_as: Option<&'static StoredAs>,
}

impl Kind {
    /// Returns a row with no special behavior.
    pub(crate) const fn new(descriptor: &'static KindDescriptor) -> Self {
        Self {
            descriptor,
            name_rule: xebec_model::names::dns_subdomain,
            generation: false,
            needs_version: false,
            deprecation: None,
            creates_with_status: false,
            shown_deleted: false,
            orphans: false,
            time_to_live: None,
            columns: &[],
            selectable: |_| Vec::new(),
            defaults: &[],
            rules: &[],
            strategy: &NoopStrategy,
            custom: None,
            kept_as: None,
        }
    }

    /// Returns the values that field selectors can match.
    pub fn selectable_fields(&self, object: &Value) -> BTreeMap<&'static str, String> {
        let mut fields: BTreeMap<_, _> = (self.selectable)(object).into_iter().collect();
        fields.extend(self.custom.iter().flat_map(|custom| custom.selectable(object)));
        fields.insert("metadata.name", value::text(object, "/metadata/name").unwrap_or_default().to_owned());
        if self.is_namespaced() {
            fields.insert(
                "metadata.namespace",
                value::text(object, "/metadata/namespace").unwrap_or_default().to_owned(),
            );
        }
        fields
    }

    /// Canonicalizes all values, then fills in `apiVersion`, `kind`, always-present fields and all defaults.
    pub fn apply_defaults(&self, object: &mut Value) {
        self.canonicalize(object);
        value::fill(object, "apiVersion", self.api_version());
        value::fill(object, "kind", self.kind);
        if let Some(type_id) = self.builtin_type() {
            schema::complete(schema::builtin(), type_id, object);
        }
        defaults::fill(self.defaults, object);
        self.strategy.default(object);
    }

    /// Prepares a new object for storage: drops the client's status and sets the first generation.
    pub fn prepare_create(&self, object: &mut Value) {
        if self.has(Subresource::Status) && !self.creates_with_status {
            match self.empty_status() {
                Some(status) => object["status"] = status,
                None => remove(object, "status"),
            }
        }
        if let Some(metadata) = value::child(object, "metadata") {
            ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"]
                .iter()
                .for_each(|key| remove(metadata, key));
            remove(metadata, "generation");
            if self.generation {
                metadata["generation"] = json!(1);
            }
        }
        self.strategy.prepare_create(object);
    }

    /// Returns the type in the built-in schema, or `None` for custom resources.
    fn builtin_type(&self) -> Option<TypeId> {
        schema::builtin().of_kind(self.group, self.version, self.kind).filter(|_| self.custom.is_none())
    }

    /// Returns the initial status of an object, or `None` if it starts without one.
    fn empty_status(&self) -> Option<Value> {
        let schema = schema::builtin();
        let status = schema.get(self.builtin_type()?).field("status").filter(|status| status.always)?;
        schema::empty(schema, status)
    }

    /// Prepares an update for storage: preserves system metadata and the status, and increments the generation if the
    /// desired state changed.
    pub fn prepare_update(&self, new: &mut Value, old: &Value) {
        keep_system_metadata(new, old);
        if self.has(Subresource::Status) {
            copy(new, old, "status");
        }
        self.strategy.prepare_update(new, old);
        // A status subresource is identical on both sides by now. Without one, the status counts as desired state.
        let is_desired_state = |key: &str| !["apiVersion", "kind", "metadata"].contains(&key);
        let changed = keys(new, old).iter().any(|key| is_desired_state(key) && new.get(key) != old.get(key));
        if self.generation && (changed || self.strategy.wants_changed(new, old)) {
            increment_generation(new, old);
        }
    }

    /// Prepares a status update for storage. Only the status, labels, annotations and finalizers may change; for custom
    /// resources, only the status.
    pub fn prepare_status_update(&self, new: &mut Value, old: &Value) {
        keep_system_metadata(new, old);
        if let (Some(to), Some(from)) = (value::child(new, "metadata"), old.get("metadata")) {
            copy(to, from, "ownerReferences");
            // For an apply, `new` carries the updated `managedFields`.
            let is_preserved = |key: &&String| self.custom.is_some() && *key != "managedFields";
            keys(to, from).iter().filter(is_preserved).for_each(|key| copy(to, from, key));
        }
        for key in keys(new, old).iter().filter(|k| *k != "status" && *k != "metadata") {
            copy(new, old, key);
        }
        self.strategy.prepare_status_update(new, old);
    }

    /// Prepares a subresource update for storage. Only that subresource's fields may change, plus the metadata if the
    /// subresource allows it.
    pub fn prepare_subresource_update(&self, subresource: Subresource, new: &mut Value, old: &Value) {
        if subresource == Subresource::Status {
            return self.prepare_status_update(new, old);
        }
        let proposed = std::mem::replace(new, old.clone());
        if subresource.may_change_metadata() {
            copy(new, &proposed, "metadata");
            keep_system_metadata(new, old);
        }
        self.strategy.take_part(subresource, new, &proposed);
        if self.generation && new.get("spec") != old.get("spec") {
            increment_generation(new, old);
        }
    }

    /// Returns all validation errors of a new object.
    pub fn validate_create(&self, object: &Value) -> FieldErrors {
        let mut errors = metadata::validate(self, object);
        rule::check(self.rules, object, &mut errors);
        errors.extend(self.strategy.validate(object));
        errors.extend(self.check_rules(object, None, &errors));
        errors
    }

    /// Runs the CEL validation rules of a custom resource.
    fn check_rules(&self, object: &Value, old: Option<&Value>, schema_errors: &FieldErrors) -> FieldErrors {
        self.custom.map(|custom| custom.check_rules(object, old, schema_errors)).unwrap_or_default()
    }

    /// Returns all validation errors of an update, including a status update.
    pub fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        let mut errors = self.validate_changed(new, old);
        errors.extend(self.strategy.validate_update(new, old));
        errors
    }

    /// Returns all validation errors of a subresource update.
    pub fn validate_part_update(&self, subresource: Subresource, new: &Value, old: &Value) -> FieldErrors {
        let mut errors = self.validate_changed(new, old);
        errors.extend(self.strategy.validate_part_update(subresource, new, old));
        errors
    }

    fn validate_changed(&self, new: &Value, old: &Value) -> FieldErrors {
        let mut errors = metadata::validate(self, new);
        errors.extend(metadata::validate_update(new, old));
        rule::check(self.rules, new, &mut errors);
        rule::check_update(self.rules, new, old, &mut errors);
        errors.extend(self.ratcheted_errors(new, old));
        errors.extend(self.check_rules(new, Some(old), &errors));
        errors
    }

    /// Returns the strategy's validation errors, with ratcheting. CRD schemas can become stricter while objects exist,
    /// so errors that the old object already had are ignored. Built-in validation can tighten between releases, so the
    /// same applies to other kinds if only metadata and status change.
    pub(crate) fn ratcheted_errors(&self, new: &Value, old: &Value) -> FieldErrors {
        let found = self.strategy.validate_again(new, old);
        let is_unchanged = |key: &String| key == "metadata" || key == "status" || new.get(key) == old.get(key);
        let is_ratcheted = found.iter().all(|error| self.strategy.is_ratcheted(&error.path.to_string()));
        if found.is_empty() || !(is_ratcheted || self.custom.is_some() || keys(new, old).iter().all(is_unchanged)) {
            return found;
        }
        let before = self.strategy.validate(old);
        found.into_iter().filter(|error| before.iter().all(|known| known != error)).collect()
    }

    /// Whether the object has nothing running, so that it is deleted immediately regardless of the requested grace
    /// period.
    pub fn has_ended(&self, object: &Value) -> bool {
        self.strategy.has_ended(object)
    }

    /// Returns the default deletion grace period, or `None` if objects are deleted immediately.
    pub fn grace_seconds(&self, object: &Value) -> Option<i64> {
        self.strategy.grace_seconds(object)
    }

    /// Drops meaningless values and converts the rest to canonical form. For custom resources, this applies only to
    /// metadata.
    pub fn canonicalize(&self, object: &mut Value) {
        self.drop_nulls(object);
        self.canonicalize_values(object);
    }

    /// Like [`Self::canonicalize`], but keeps `null` values.
    pub(crate) fn canonicalize_values(&self, object: &mut Value) {
        let schema = schema::builtin();
        if let Some(type_id) = self.builtin_type() {
            schema::canonicalize(schema, type_id, object);
        } else if let (Some(type_id), Some(metadata)) = (schema.named(schema::OBJECT_META), object.get_mut("metadata"))
        {
            schema::canonicalize(schema, type_id, metadata);
        }
    }

    /// Replaces `null` map entries with the zero value that Go clients mean by them.
    pub fn fill_null_entries(&self, object: &mut Value) {
        let schema = schema::builtin();
        if let Some(type_id) = self.builtin_type() {
            schema::fill_null_entries(schema, type_id, object);
        } else if let (Some(type_id), Some(metadata)) = (schema.named(schema::OBJECT_META), object.get_mut("metadata"))
        {
            schema::fill_null_entries(schema, type_id, metadata);
        }
    }

    /// Returns the unknown fields of an object. Fails if a field has the wrong type.
    pub fn check_schema(&self, object: &Value) -> Result<Vec<UnknownField>, xebec_model::Status> {
        if let Some(custom) = self.custom {
            return custom.unknown(object).map_err(|error| schema::to_status(self, &error));
        }
        let Some(type_id) = self.builtin_type() else { return Ok(Vec::new()) };
        schema::check(schema::builtin(), type_id, object).map_err(|error| schema::to_status(self, &error))
    }
}

/// Returns the union of the keys of both objects.
fn keys(new: &Value, old: &Value) -> BTreeSet<String> {
    [new, old].into_iter().flat_map(|v| value::entries(v, "")).map(|entry| entry.0.clone()).collect()
}

fn increment_generation(new: &mut Value, old: &Value) {
    let generation = value::number(old, "/metadata/generation").unwrap_or(0);
    new["metadata"]["generation"] = json!(generation + 1);
}

fn remove(object: &mut Value, key: &str) {
    if let Some(map) = object.as_object_mut() {
        map.remove(key);
    }
}

fn copy(to: &mut Value, from: &Value, key: &str) {
    match from.get(key) {
        // Comparing is much cheaper than cloning, and a status update usually repeats the spec.
        Some(value) if to.get(key) == Some(value) => {}
        Some(value) => to[key] = value.clone(),
        None => remove(to, key),
    }
}

fn keep_system_metadata(new: &mut Value, old: &Value) {
    const SYSTEM: [&str; 6] =
        ["uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation", "selfLink"];
    let (Some(to), Some(from)) = (value::child(new, "metadata"), old.get("metadata")) else { return };
    for key in SYSTEM {
        copy(to, from, key);
    }
}
