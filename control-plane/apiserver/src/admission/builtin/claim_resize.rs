//! A claim may be expanded only once it is bound, and only if its StorageClass allows volume expansion.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::kinds::{PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS};
use xebec_model::value::text;
use xebec_model::{Quantity, Status};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// The `PersistentVolumeClaimResize` admission plugin.
pub struct ClaimResize {
    cache: Arc<Cache>,
}

impl ClaimResize {
    /// Looks up StorageClasses in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn allows_expansion(&self, claim: &Value) -> bool {
        let beta_annotation = "/metadata/annotations/volume.beta.kubernetes.io~1storage-class";
        let name = text(claim, beta_annotation).or_else(|| text(claim, "/spec/storageClassName"));
        let class = name.and_then(|name| self.cache.get(&STORAGE_CLASS, None, name));
        class.is_some_and(|class| class.object.to_value()["allowVolumeExpansion"] == true)
    }
}

impl Admission for ClaimResize {
    fn name(&self) -> &'static str {
        "PersistentVolumeClaimResize"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let is_change = request.operation == Operation::Update && request.subresource.is_none();
        let Some(old) = request.old.filter(|_| is_change && *request.kind == PERSISTENT_VOLUME_CLAIM) else {
            return Ok(());
        };
        let size = |claim: &Value| Quantity::parse(text(claim, "/spec/resources/requests/storage")?).ok();
        if size(request.object) <= size(old) {
            return Ok(());
        }
        let reject = |message: &str| Err(Status::forbidden(request.kind, request.name, message));
        if text(old, "/status/phase") != Some("Bound") {
            return reject("Only bound persistent volume claims can be expanded");
        }
        match self.allows_expansion(old) {
            true => Ok(()),
            false => reject(
                "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize",
            ),
        }
    }
}
