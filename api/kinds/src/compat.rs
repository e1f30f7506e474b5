//! Deprecated aliases that keep renamed and moved exports working.

use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::Value;
use xebec_model::cel::{Bindings, Environment};
use xebec_model::field::FieldErrors;
use xebec_model::kinds::Subresource;

use crate::admission::policy::MatchConditions;
use crate::admission::policy::Policy;
use crate::apply::{ManagedFields, Manager, PathSet};
use crate::checks::rule::FieldRule;
use crate::{Catalogue, FieldSelector};

impl Catalogue {
    #[deprecated(note = "use `persisted`")]
    pub fn kept(&self) -> impl Iterator<Item = &'static crate::Kind> {
        self.persisted()
    }
}

impl FieldSelector {
    #[deprecated(note = "use `metadata_terms`")]
    pub fn of_metadata(&self) -> Self {
        self.metadata_terms()
    }
}

impl crate::Kind {
    #[deprecated(note = "use `prepare_subresource_update`")]
    pub fn prepare_part_update(&self, subresource: Subresource, new: &mut Value, old: &Value) {
        self.prepare_subresource_update(subresource, new, old)
    }
}

impl MatchConditions {
    #[deprecated(note = "use `matches`")]
    pub fn hold(&self, bindings: &dyn Bindings) -> Result<bool, String> {
        self.matches(bindings)
    }

    #[deprecated(note = "use `try_compile`")]
    pub fn read(listed: &[Value], environment: &Environment) -> Result<Self, FieldErrors> {
        Self::try_compile(listed, environment)
    }
}

impl ManagedFields {
    #[deprecated(note = "use `fields_of`")]
    pub fn of(&self, manager: &Manager) -> Option<&PathSet> {
        self.fields_of(manager)
    }
}

impl FieldRule {
    #[deprecated(note = "use `forbidden`")]
    pub const fn absent(at: &'static str, detail: &'static str) -> Self {
        Self::forbidden(at, detail)
    }

    #[deprecated(note = "use `max_items`")]
    pub const fn at_most(at: &'static str, max: usize) -> Self {
        Self::max_items(at, max)
    }

    #[deprecated(note = "use `max_length`")]
    pub const fn no_longer(at: &'static str, max: usize) -> Self {
        Self::max_length(at, max)
    }
}

impl crate::Kind {
    #[deprecated(note = "use `is_storage_version`")]
    pub fn is_kept(&self) -> bool {
        self.is_storage_version()
    }

    #[deprecated(note = "use `is_referenced_by`")]
    pub fn is_meant_by(&self, reference: &ObjectReference) -> bool {
        self.is_referenced_by(reference)
    }

    #[deprecated(note = "use `supports_strategic_merge`")]
    pub fn merges_strategically(&self) -> bool {
        self.supports_strategic_merge()
    }

    #[deprecated(note = "use `upgrade_stored`")]
    pub fn revive(&self, stored: &xebec_model::Object) -> Option<Value> {
        self.upgrade_stored(stored)
    }
}

impl Policy {
    #[deprecated(note = "use `mutation_count`")]
    pub fn changes(&self) -> usize {
        self.mutation_count()
    }
}
