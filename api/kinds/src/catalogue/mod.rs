//! The current kind table: the built-in rows plus those of the established CRDs.

mod rows;
mod type_check;

use std::collections::BTreeMap;

pub use rows::{InternLimitError, MAX_BYTES, Rows, rows};
use serde_json::Value;
pub use type_check::type_warnings;
use xebec_model::catalogue::{KindCatalogue, TypeWarning};
use xebec_model::kinds::{CORE_GROUP, KindDescriptor};
use xebec_model::meta::conditions;
use xebec_model::value;
use xebec_model::workloads::scale::Replicas;

use crate::kind::Kind;
use crate::kinds::KINDS;
use crate::scale;

/// A snapshot of all kinds. Cheap enough to clone for every CRD change.
#[derive(Clone, Default)]
pub struct Catalogue {
    /// Keyed by CRD name.
    defined: BTreeMap<String, &'static Rows>,
}

impl Catalogue {
    /// Adds or updates a CRD. Its kind is served once it is established.
    pub fn define(&mut self, definition: &Value) -> Result<(), InternLimitError> {
        let name = value::text(definition, "/metadata/name").unwrap_or_default();
        self.forget(name);
        if !conditions::is_true(definition, "Established") {
            return Ok(());
        }
        if let Some(rows) = rows(definition)? {
            self.defined.insert(name.to_owned(), rows);
        }
        Ok(())
    }

    /// Removes the CRD with this name.
    pub fn forget(&mut self, name: &str) {
        self.defined.remove(name);
    }

    /// Returns all kinds in discovery order, custom resources last.
    pub fn kinds(&self) -> impl Iterator<Item = &'static Kind> {
        KINDS.iter().copied().chain(self.custom())
    }

    /// Returns the custom resource kinds in every served version.
    pub fn custom(&self) -> impl Iterator<Item = &'static Kind> {
        self.defined.values().flat_map(|rows| rows.served.iter()).copied()
    }

    /// Returns the custom resource kinds in their storage versions.
    pub fn stored_custom(&self) -> impl Iterator<Item = &'static Kind> {
        self.defined.values().map(|rows| rows.stored)
    }

    /// Returns the kinds whose objects are persisted in the store.
    pub fn persisted(&self) -> impl Iterator<Item = &'static Kind> {
        KINDS.iter().copied().filter(|kind| kind.is_storage_version()).chain(self.stored_custom())
    }

    /// Returns the storage version kind of the CRD with this name.
    pub fn defined_by(&self, name: &str) -> Option<&'static Kind> {
        self.defined.get(name).map(|rows| rows.stored)
    }

    /// Looks up a kind by the parts of a path such as `/apis/apps/v1/deployments`.
    pub fn find(&self, group: &str, version: &str, plural: &str) -> Option<&'static Kind> {
        self.kinds().find(|k| k.group == group && k.version == version && k.plural == plural)
    }

    /// Looks up a kind by an object's `apiVersion` and `kind`, including storage versions that are not served.
    pub fn find_api_version(&self, api_version: &str, kind: &str) -> Option<&'static Kind> {
        let (group, version) = api_version.split_once('/').unwrap_or((CORE_GROUP, api_version));
        self.kinds().chain(self.stored_custom()).find(|k| k.group == group && k.version == version && k.kind == kind)
    }

    /// Returns the storage version kind of a resource.
    pub fn resource(&self, group: &str, plural: &str) -> Option<&'static Kind> {
        self.persisted().find(|kind| kind.group == group && kind.plural == plural)
    }
}

impl KindCatalogue for Catalogue {
    fn update(&mut self, name: &str, definition: Option<&Value>) {
        match definition {
            // A definition that exceeds the process's capacity is not served, so it has no objects either.
            Some(definition) => drop(self.define(definition)),
            None => self.forget(name),
        }
    }

    fn persisted(&self) -> Box<dyn Iterator<Item = &'static KindDescriptor> + '_> {
        Box::new(Catalogue::persisted(self).map(|kind| kind.descriptor))
    }

    fn resource(&self, group: &str, plural: &str) -> Option<&'static KindDescriptor> {
        Catalogue::resource(self, group, plural).map(|kind| kind.descriptor)
    }

    fn defined_by(&self, name: &str) -> Option<&'static KindDescriptor> {
        Catalogue::defined_by(self, name).map(|kind| kind.descriptor)
    }

    fn find_api_version(&self, api_version: &str, kind: &str) -> Option<&'static KindDescriptor> {
        Catalogue::find_api_version(self, api_version, kind).map(|kind| kind.descriptor)
    }

    fn scale(&self, kind: &KindDescriptor, object: &Value) -> Value {
        match Catalogue::resource(self, kind.group, kind.plural) {
            Some(kind) => scale::read(kind, object),
            None => Replicas::of_builtin(object).into_scale(object),
        }
    }

    fn type_warnings(&self, policy: &Value) -> Vec<TypeWarning> {
        type_warnings(policy, self)
    }
}
