//! The behavior of a kind that depends on whether a CRD defines it.

use serde_json::Value;
use xebec_model::field::FieldErrors;
use xebec_model::kinds::Subresource;
use xebec_model::value;

use super::{Kind, Strategy};
use crate::custom::{CustomResourceInfo, ScalePaths};

impl Strategy for CustomResourceInfo {
    fn default(&self, object: &mut Value) {
        self.apply_defaults(object);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        self.schema_errors(object)
    }
}

impl Kind {
    /// Drops `null` values that are equivalent to absent fields. For custom resources this applies only to metadata,
    /// because their schemas distinguish the two.
    pub fn drop_nulls(&self, object: &mut Value) {
        match (self.custom, object.get_mut("metadata")) {
            (None, _) => value::drop_nulls(object),
            (Some(_), Some(metadata)) => value::drop_nulls(metadata),
            (Some(_), None) => {}
        }
    }

    /// Defaults and validates an object that was submitted in a version other than the storage version, since each
    /// version has its own schema. `old` is the existing object in the submitted version.
    pub fn check_version(&self, object: &mut Value, old: Option<&Value>) -> FieldErrors {
        let (Some(custom), Some(_)) = (self.custom, self.kept_as) else { return FieldErrors::new() };
        custom.default(object);
        let mut errors = match old {
            Some(old) => self.ratcheted_errors(object, old),
            None => custom.validate(object),
        };
        errors.extend(custom.check_rules(object, old, &errors));
        errors
    }

    /// Whether validating an object evaluates or compiles CEL expressions, and so may be slow.
    pub fn runs_expressions(&self) -> bool {
        let compiles =
            matches!(self.group, "admissionregistration.k8s.io" | "apiextensions.k8s.io" | "resource.k8s.io");
        self.custom.map_or(compiles, CustomResourceInfo::has_rules)
    }

    /// Upgrades a stored custom resource to the CRD's current storage version and applies defaults added since it was
    /// written. Returns `None` if nothing changes, or if a conversion webhook is required.
    pub fn upgrade_stored(&self, stored: &xebec_model::Object) -> Option<Value> {
        let custom = self.custom?;
        let version = self.api_version();
        let version_differs = stored.meta().api_version != version;
        if (version_differs && custom.conversion.is_some()) || (!version_differs && !custom.has_defaults) {
            return None;
        }
        let mut object = stored.to_value();
        object["apiVersion"] = version.into();
        let filled = custom.upgrade_stored(&mut object);
        (version_differs || filled).then_some(object)
    }

    /// Returns the conversion webhook configuration of a custom resource kind.
    pub fn conversion_webhook(&self) -> Option<&'static Value> {
        self.custom?.conversion
    }

    /// Whether the kind supports strategic merge patch, which needs list merge strategies in the schema.
    pub fn supports_strategic_merge(&self) -> bool {
        self.custom.is_none()
    }

    /// Returns the paths of the replica counts and pod selector, if this is a custom resource with a scale subresource.
    pub(crate) fn scale_paths(&self) -> Option<&'static ScalePaths> {
        self.custom.filter(|_| self.has(Subresource::Scale))?.scale.as_ref()
    }
}
