//! Custom resources: kinds added at runtime by a CustomResourceDefinition (CRD).
//!
//! A CRD becomes one row of the kind table per version ([`crate::catalogue::rows()`]), so all code that reads the table
//! serves it like a built-in kind. The CRD-specific parts are in [`CustomResourceInfo`]: a structural schema that
//! detects unknown fields, applies defaults and validates.
//!
//! ```text
//!  CRD ──check──▶ field errors       CRD ──rows──▶ Catalogue ──▶ paths, discovery, cache, controllers
//!                                         (interned: identical CRDs share their rows)
//! ```

mod apply;
mod cel;
mod definition;
mod fields;
mod names;
mod read;
mod structural;
mod validate;

pub use cel::escape;
pub use definition::check;
pub use names::{Names, establish, terminate};
use serde_json::Value;
use structural::Structural;
pub use xebec_jsonpath::JsonPath;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{list, text};

use crate::schema::{Schema, SchemaError, TypeId, UnknownField};

/// The CRD-specific data of a custom resource kind.
pub struct CustomResourceInfo {
    structural: Structural,
    pub(crate) has_defaults: bool,
    /// The schema for server-side apply.
    pub(crate) schema: Schema,
    /// The root type in `schema`.
    pub(crate) root: TypeId,
    /// The OpenAPI schema as written in the CRD.
    pub(crate) openapi: Value,
    /// Field paths for the scale subresource.
    pub(crate) scale: Option<ScalePaths>,
    /// The CRD's `spec.conversion.webhook`. Without a webhook, versions differ only in name.
    pub(crate) conversion: Option<&'static Value>,
    /// The fields that field selectors may use.
    selectable: Vec<(&'static str, JsonPath)>,
}

/// Paths to the desired and current replica counts of a custom resource.
#[derive(Clone, Debug)]
pub(crate) struct ScalePaths {
    pub(crate) spec_replicas: JsonPath,
    pub(crate) status_replicas: JsonPath,
    /// Path to the label selector string.
    pub(crate) selector: Option<JsonPath>,
}

impl CustomResourceInfo {
    /// Reads one version of a CRD. Returns `None` if its schema is invalid.
    pub(crate) fn new(version: &Value, conversion: Option<&'static Value>) -> Option<Self> {
        let openapi = version.pointer("/schema/openAPIV3Schema")?;
        let structural: Structural = read::read(openapi, &FieldPath::default()).ok()?;
        let (schema, root) = apply::schema(&structural);
        let path = |pointer: &str| text(version, pointer).and_then(|path| JsonPath::parse(path).ok());
        let scale = path("/subresources/scale/specReplicasPath").zip(path("/subresources/scale/statusReplicasPath"));
        let selector = path("/subresources/scale/labelSelectorPath");
        let selectable = list(version, "/selectableFields").iter().filter_map(|field| {
            let path = text(field, "/jsonPath")?;
            Some((&*path.trim_start_matches('.').to_owned().leak(), JsonPath::parse(path).ok()?))
        });
        Some(Self {
            has_defaults: structural.has_defaults(),
            schema,
            root,
            openapi: openapi.clone(),
            scale: scale.map(|(wanted, present)| ScalePaths {
                spec_replicas: wanted,
                status_replicas: present,
                selector,
            }),
            conversion,
            selectable: selectable.collect(),
            structural,
        })
    }

    pub(crate) fn apply_defaults(&self, object: &mut Value) {
        fields::apply_defaults(&self.structural, object);
    }

    /// Returns the violations of the structural schema.
    pub(crate) fn schema_errors(&self, object: &Value) -> FieldErrors {
        validate::validate(&self.structural, object)
    }

    /// Whether the schema has CEL validation rules.
    pub(crate) fn has_rules(&self) -> bool {
        self.structural.cel.has_rules
    }

    /// Returns the fields that are not in the schema.
    pub(crate) fn unknown(&self, object: &Value) -> Result<Vec<UnknownField>, SchemaError> {
        fields::unknown_fields(&self.structural, object)
    }

    /// Returns the values of the selectable fields. A missing field is an empty string.
    pub(crate) fn selectable(&self, object: &Value) -> Vec<(&'static str, String)> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let value = |path: &JsonPath| path.first(object).map(text).unwrap_or_default();
        self.selectable.iter().map(|(name, path)| (*name, value(path))).collect()
    }

    /// Runs the CEL validation rules, but only if schema validation found no errors. `old` is `None` on create.
    pub(crate) fn check_rules(&self, object: &Value, old: Option<&Value>, schema_errors: &FieldErrors) -> FieldErrors {
        if schema_errors.is_empty() {
            return cel::run(&self.structural, object, old);
        }
        let mut errors = FieldErrors::new();
        errors.require(!self.structural.cel.has_rules, || {
            let detail = "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation";
            FieldError::invalid(&FieldPath::default(), Value::Null, detail)
        });
        errors
    }

    /// Returns the CEL type of the objects for admission policies, using the given metadata type.
    pub(crate) fn cel_type(&self, metadata: xebec_model::cel::Type) -> xebec_model::cel::Type {
        cel::object_type(&self.structural, metadata)
    }

    /// Applies defaults to an object that was stored before the schema had them. Returns whether it changed.
    pub(crate) fn upgrade_stored(&self, object: &mut Value) -> bool {
        if !self.has_defaults {
            return false;
        }
        let before = object.clone();
        fields::apply_defaults(&self.structural, object);
        *object != before
    }
}
