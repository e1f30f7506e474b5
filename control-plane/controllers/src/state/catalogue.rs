//! The kinds that a cluster state knows.

use std::ops::Deref;

use serde_json::Value;
use xebec_kinds::Catalogue;
use xebec_model::KindDescriptor;
use xebec_model::catalogue::{KindCatalogue, TypeWarning};

/// A [`KindCatalogue`] that dereferences to the [`Catalogue`] of the same CRDs, whose lookups return whole `Kind`s.
pub trait StateCatalogue: KindCatalogue + Deref<Target = Catalogue> {}

#[derive(Default)]
pub(super) struct KnownKinds {
    catalogue: Catalogue,
    /// Answers the controllers in place of `catalogue`.
    pub(super) replacement: Option<Box<dyn KindCatalogue>>,
}

impl KnownKinds {
    fn active(&self) -> &dyn KindCatalogue {
        self.replacement.as_deref().unwrap_or(&self.catalogue)
    }
}

impl StateCatalogue for KnownKinds {}

impl Deref for KnownKinds {
    type Target = Catalogue;

    fn deref(&self) -> &Catalogue {
        &self.catalogue
    }
}

impl KindCatalogue for KnownKinds {
    fn update(&mut self, name: &str, definition: Option<&Value>) {
        self.catalogue.update(name, definition);
        if let Some(replacement) = &mut self.replacement {
            replacement.update(name, definition);
        }
    }

    fn persisted(&self) -> Box<dyn Iterator<Item = &'static KindDescriptor> + '_> {
        self.active().persisted()
    }

    fn resource(&self, group: &str, plural: &str) -> Option<&'static KindDescriptor> {
        self.active().resource(group, plural)
    }

    fn defined_by(&self, name: &str) -> Option<&'static KindDescriptor> {
        self.active().defined_by(name)
    }

    fn find_api_version(&self, api_version: &str, kind: &str) -> Option<&'static KindDescriptor> {
        self.active().find_api_version(api_version, kind)
    }

    fn scale(&self, kind: &KindDescriptor, object: &Value) -> Value {
        self.active().scale(kind, object)
    }

    fn type_warnings(&self, policy: &Value) -> Vec<TypeWarning> {
        self.active().type_warnings(policy)
    }
}
