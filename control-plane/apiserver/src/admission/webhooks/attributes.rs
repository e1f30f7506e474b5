//! The attributes of a write that are passed to admission webhooks and policies.

use std::borrow::Cow;

use serde_json::{Value, json};
use xebec_kinds::apply::TypeRef;
use xebec_kinds::kinds::NAMESPACE;
use xebec_kinds::{Catalogue, Kind, scale};
use xebec_model::{Status, StringMap};

use crate::admission::Operation;
use crate::admission::matching::MatchRequest;
use crate::cache::Cache;
use crate::conversion::Conversions;
use crate::request::{RequestContext, Target, WriteOptions};

/// How the object of a request is presented to webhooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectView {
    /// As the full object, in any version of its kind.
    Whole,
    /// As its `Scale` subresource.
    Scale,
    /// As the body of a subresource call, such as a Binding. Holds its group, version and kind.
    Call(&'static str, &'static str, &'static str),
}

/// A write request, as seen by admission webhooks and policies.
pub struct AdmissionAttributes<'a> {
    /// The user and the deadline.
    pub cx: &'a RequestContext,
    /// The target, in the API version of the request.
    pub target: &'a Target,
    pub operation: Operation,
    /// How the object is presented to webhooks.
    pub view: ObjectView,
    /// The object as it would be stored, or the body of the call. `None` for deletes.
    pub object: Option<Cow<'a, Value>>,
    /// The stored object. `None` for creates and calls.
    pub old: Option<&'a Value>,
    pub dry_run: bool,
    /// The request's options, as a `meta.k8s.io/v1` object.
    pub options: Value,
}

/// The new and the old object, converted to the version that a webhook requested.
pub(in crate::admission) struct VersionedObjects<'a> {
    pub(in crate::admission) object: Option<Cow<'a, Value>>,
    pub(in crate::admission) old: Option<Cow<'a, Value>>,
}

/// The options of a create or an update.
pub fn write_options(kind: &str, options: &WriteOptions) -> Value {
    let mut out = json!({"apiVersion": "meta.k8s.io/v1", "kind": kind});
    if options.dry_run {
        out["dryRun"] = json!(["All"]);
    }
    if !options.field_manager.is_empty() {
        out["fieldManager"] = json!(options.field_manager);
    }
    out
}

impl AdmissionAttributes<'_> {
    /// Calls `f` with the request in the form that rules and selectors match on.
    pub(in crate::admission) fn with_match_request<T>(
        &self,
        cache: &Cache,
        f: impl FnOnce(&MatchRequest<'_>) -> T,
    ) -> T {
        let catalogue: &Catalogue = &cache.catalogue();
        let namespaces = |name: &str| -> StringMap {
            let namespace = cache.get(&NAMESPACE, None, name);
            namespace.map(|namespace| namespace.object.meta().labels.clone()).unwrap_or_default()
        };
        f(&MatchRequest {
            operation: self.operation,
            kind: self.target.kind,
            subresource: self.subresource(),
            namespace: self.target.namespace.as_deref(),
            name: &self.target.name,
            object: self.object.as_deref(),
            old: self.old,
            namespaces: &namespaces,
            catalogue,
        })
    }

    pub(in crate::admission) fn subresource(&self) -> &'static str {
        self.target.subresource.map_or("", xebec_model::Subresource::as_str)
    }

    /// The group, version and kind of the presented object. Full objects are presented as `presented_kind`.
    pub(in crate::admission) fn group_version_kind(&self, presented_kind: &Kind) -> Value {
        let (group, version, kind) = match self.view {
            ObjectView::Whole => (presented_kind.group, presented_kind.version, presented_kind.kind),
            ObjectView::Scale => ("autoscaling", "v1", "Scale"),
            ObjectView::Call(group, version, kind) => (group, version, kind),
        };
        json!({"group": group, "version": version, "kind": kind})
    }

    /// The schema used to merge patches into the presented object. Full objects are presented as `version`.
    pub(in crate::admission) fn type_ref(&self, version: &Kind) -> TypeRef<'static> {
        match self.view {
            ObjectView::Whole => TypeRef::of_kind(version),
            ObjectView::Scale => TypeRef::of("autoscaling", "v1", "Scale"),
            ObjectView::Call(group, version, kind) => TypeRef::of(group, version, kind),
        }
    }

    /// Converts the new and the old object for presentation as `version`.
    pub(in crate::admission) async fn versioned_objects(
        &self,
        versions: &Conversions,
        version: &Kind,
    ) -> Result<VersionedObjects<'_>, Status> {
        Ok(VersionedObjects {
            object: self.convert_object(versions, version, self.object.as_deref()).await?,
            old: self.convert_object(versions, version, self.old).await?,
        })
    }

    async fn convert_object<'b>(
        &self,
        versions: &Conversions,
        version: &Kind,
        stored: Option<&'b Value>,
    ) -> Result<Option<Cow<'b, Value>>, Status> {
        let Some(stored) = stored else { return Ok(None) };
        Ok(Some(match self.view {
            ObjectView::Call(..) => Cow::Borrowed(stored),
            ObjectView::Scale => Cow::Owned(scale::read(version.stored(), stored)),
            ObjectView::Whole => versions.to_served_version(version, stored, self.cx.deadline).await?,
        }))
    }

    /// Converts the mutated object `changed` from its presented form back to the stored form.
    pub(in crate::admission) async fn convert_back(
        &self,
        versions: &Conversions,
        version: &Kind,
        changed: Value,
    ) -> Result<Value, Status> {
        match (self.view, &self.object) {
            (ObjectView::Scale, Some(object)) => {
                let mut object = object.clone().into_owned();
                scale::write(version.stored(), &mut object, &changed)?;
                Ok(object)
            }
            (ObjectView::Whole, _) => versions.to_storage_version(version, changed, self.cx.deadline).await,
            _ => Ok(changed),
        }
    }
}
