//! Assigns the default class to objects without one: a StorageClass to claims, an IngressClass to Ingresses. If there
//! are several defaults, the newest wins, so that the default can be replaced without a gap.

use std::sync::Arc;

use serde_json::json;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{self, INGRESS_CLASS, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS};
use xebec_model::Status;
use xebec_model::provisioning::default_of;
use xebec_model::storage::DEFAULT_CLASS;
use xebec_model::value::text;

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// Describes a kind that gets a default class.
struct ClassedKind {
    plugin: &'static str,
    /// The kind of the objects.
    kind: &'static Kind,
    /// The spec field that names the class.
    field: &'static str,
    /// The legacy annotation that named the class before the field existed.
    legacy_annotation: &'static str,
    /// The kind of the classes.
    class: &'static Kind,
    /// The annotation that marks the default class.
    default_annotation: &'static str,
}

static STORAGE: ClassedKind = ClassedKind {
    plugin: "DefaultStorageClass",
    kind: &PERSISTENT_VOLUME_CLAIM,
    field: "storageClassName",
    legacy_annotation: "/metadata/annotations/volume.beta.kubernetes.io~1storage-class",
    class: &STORAGE_CLASS,
    default_annotation: DEFAULT_CLASS,
};

static INGRESS: ClassedKind = ClassedKind {
    plugin: "DefaultIngressClass",
    kind: &kinds::INGRESS,
    field: "ingressClassName",
    legacy_annotation: "/metadata/annotations/kubernetes.io~1ingress.class",
    class: &INGRESS_CLASS,
    default_annotation: "ingressclass.kubernetes.io/is-default-class",
};

/// The `DefaultStorageClass` and `DefaultIngressClass` admission plugins.
pub struct DefaultClass {
    classed: &'static ClassedKind,
    cache: Arc<Cache>,
}

impl DefaultClass {
    /// Returns the plugin for claims.
    pub fn storage(cache: Arc<Cache>) -> Self {
        Self { classed: &STORAGE, cache }
    }

    /// Returns the plugin for Ingresses.
    pub fn ingress(cache: Arc<Cache>) -> Self {
        Self { classed: &INGRESS, cache }
    }

    fn default_class(&self) -> Option<String> {
        let stored = self.cache.list(self.classed.class, None);
        let metas = stored.iter().map(|stored| stored.object.meta());
        default_of(metas, self.classed.default_annotation).map(|meta| meta.name.clone())
    }
}

impl Admission for DefaultClass {
    fn name(&self) -> &'static str {
        self.classed.plugin
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        let is_new = request.operation == Operation::Create && request.subresource.is_none();
        if !is_new || request.kind != self.classed.kind {
            return Ok(());
        }
        // An empty name counts as set: it explicitly requests no class.
        let has_class = request.object["spec"].get(self.classed.field).is_some_and(|name| !name.is_null());
        if has_class || text(request.object, self.classed.legacy_annotation).is_some() {
            return Ok(());
        }
        if let Some(class) = self.default_class() {
            request.object["spec"][self.classed.field] = json!(class);
        }
        Ok(())
    }
}
