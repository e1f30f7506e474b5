//! CustomResourceDefinitions: the registry is the only writer of their status, and rejects new objects while their CRD
//! is terminating.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::custom::{self, Names};
use xebec_kinds::kinds::CUSTOM_RESOURCE_DEFINITION;
use xebec_model::{Reason, Status};

use super::storage::Storage;
use crate::cache::{Cache, Stored};
use crate::environment::{Environment, rfc3339};
use crate::request::{RequestContext, Target};

/// Returns the group of a CRD named `PLURAL.GROUP`.
pub(super) fn group_of(definition: &str) -> &str {
    definition.split_once('.').map_or("", |(_, group)| group)
}

/// The registry's rules for CustomResourceDefinitions.
pub(super) struct Definitions {
    pub(super) storage: Arc<Storage>,
    pub(super) cache: Arc<Cache>,
    pub(super) environment: Arc<dyn Environment>,
}

impl Definitions {
    /// Sets the status of a CRD. If its names are free, the custom resource is served as of the write that marks it
    /// established.
    pub(super) fn establish(&self, target: &Target, object: &mut Value) -> Result<(), Status> {
        if *target.kind != CUSTOM_RESOURCE_DEFINITION || !custom::check(object).is_empty() {
            return Ok(());
        }
        custom::establish(object, &self.names_of_others(target), &rfc3339(self.environment.now()));
        let full = |error| Status::new(Reason::InsufficientStorage, format!("nothing was written: {error}"));
        xebec_kinds::catalogue::rows(object).map_err(full).map(drop)
    }

    /// Returns the names used by the other CRDs of the group.
    fn names_of_others(&self, definition: &Target) -> Names {
        let mut names = Names::default();
        let mut others = self.cache.list(&CUSTOM_RESOURCE_DEFINITION, None);
        others.retain(|other| {
            let name = &other.object.meta().name;
            *name != definition.name && group_of(name) == group_of(&definition.name)
        });
        others.iter().for_each(|other| names.add(&other.object));
        names
    }

    /// Returns the CRD of a custom resource, which must not be terminating when an object is created.
    pub(super) async fn definition_of(&self, cx: &RequestContext, kind: &Kind) -> Result<Option<Stored>, Status> {
        if kind.custom.is_none() {
            return Ok(None);
        }
        let definition = Target::new(&CUSTOM_RESOURCE_DEFINITION, None, &kind.resource());
        let mut found = self.storage.cached(&definition);
        if found.is_none() {
            self.storage.read_barrier(cx.deadline).await?;
            found = self.storage.cached(&definition);
        }
        let found = found.ok_or_else(Status::no_such_resource)?;
        if found.object.meta().deletion_timestamp.is_none() {
            return Ok(Some(found));
        }
        let reason = "create not allowed while custom resource definition is terminating";
        Err(Status::new(Reason::MethodNotAllowed, reason))
    }
}
