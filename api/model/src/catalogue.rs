//! The current set of kinds, as the controllers see it.
//!
//! Reading a CRD needs its structural schema, which is in `xebec-kinds`. That crate implements the trait.

use serde_json::Value;

use crate::kinds::{KindDescriptor, find_api_version, kinds};
use crate::workloads::scale::Replicas;

/// A type error in an admission policy's expression, for at least one matched kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeWarning {
    /// The field path of the expression.
    pub field: String,
    /// The kinds and their errors.
    pub text: String,
}

/// The built-in kinds and those of the established CRDs.
pub trait KindCatalogue: Send + Sync {
    /// Adds or updates the CRD with this name, or removes it if `definition` is `None`.
    fn update(&mut self, name: &str, definition: Option<&Value>);

    /// Returns the kinds whose objects are persisted in the store.
    fn persisted(&self) -> Box<dyn Iterator<Item = &'static KindDescriptor> + '_>;

    /// Returns the storage version kind of a resource.
    fn resource(&self, group: &str, plural: &str) -> Option<&'static KindDescriptor>;

    /// Returns the storage version kind of the CRD with this name.
    fn defined_by(&self, name: &str) -> Option<&'static KindDescriptor>;

    /// Looks up a kind by an object's `apiVersion` and `kind`, including storage versions that are not served.
    fn find_api_version(&self, api_version: &str, kind: &str) -> Option<&'static KindDescriptor>;

    /// Returns the `autoscaling/v1` Scale of a stored object of a scalable kind.
    fn scale(&self, kind: &KindDescriptor, object: &Value) -> Value;

    /// Type-checks the validations of a ValidatingAdmissionPolicy against each kind that it matches.
    fn type_warnings(&self, policy: &Value) -> Vec<TypeWarning>;
}

/// A catalogue without schemas: it ignores CRDs and reports no type warnings.
#[derive(Clone, Copy, Debug, Default)]
pub struct BuiltinKinds;

impl KindCatalogue for BuiltinKinds {
    fn update(&mut self, _: &str, _: Option<&Value>) {}

    fn persisted(&self) -> Box<dyn Iterator<Item = &'static KindDescriptor> + '_> {
        Box::new(kinds().iter().copied().filter(|kind| kind.is_storage_version()))
    }

    fn resource(&self, group: &str, plural: &str) -> Option<&'static KindDescriptor> {
        self.persisted().find(|kind| kind.group == group && kind.plural == plural)
    }

    fn defined_by(&self, _: &str) -> Option<&'static KindDescriptor> {
        None
    }

    fn find_api_version(&self, api_version: &str, kind: &str) -> Option<&'static KindDescriptor> {
        find_api_version(api_version, kind)
    }

    fn scale(&self, _: &KindDescriptor, object: &Value) -> Value {
        Replicas::of_builtin(object).into_scale(object)
    }

    fn type_warnings(&self, _: &Value) -> Vec<TypeWarning> {
        Vec::new()
    }
}
