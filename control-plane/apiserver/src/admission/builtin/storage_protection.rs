//! Adds a finalizer to new PersistentVolumeClaims and PersistentVolumes, so that they are not deleted while in use. A
//! controller removes it.

use serde_json::json;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, VOLUME_ATTRIBUTES_CLASS};
use xebec_model::Status;
use xebec_model::storage::{ATTRIBUTES_CLASS_PROTECTION, CLAIM_PROTECTION, VOLUME_PROTECTION};
use xebec_model::value::list;

use crate::admission::{Admission, AdmissionRequest, Operation};

/// The `StorageObjectInUseProtection` admission plugin.
pub struct StorageProtection;

impl Admission for StorageProtection {
    fn name(&self) -> &'static str {
        "StorageObjectInUseProtection"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        let is_new = request.operation == Operation::Create && request.subresource.is_none();
        let Some(finalizer) = finalizer(request.kind).filter(|_| is_new) else { return Ok(()) };
        let mut finalizers = list(request.object, "/metadata/finalizers").to_vec();
        if !finalizers.iter().any(|name| name == finalizer) {
            finalizers.push(json!(finalizer));
            request.object["metadata"]["finalizers"] = finalizers.into();
        }
        Ok(())
    }
}

/// Returns the protection finalizer of a kind, if it has one.
fn finalizer(kind: &Kind) -> Option<&'static str> {
    let finalizers = [
        (&PERSISTENT_VOLUME_CLAIM, CLAIM_PROTECTION),
        (&PERSISTENT_VOLUME, VOLUME_PROTECTION),
        (&VOLUME_ATTRIBUTES_CLASS, ATTRIBUTES_CLASS_PROTECTION),
    ];
    let is_kind = |protected: &Kind| (protected.group, protected.plural) == (kind.group, kind.plural);
    finalizers.into_iter().find(|(protected, _)| is_kind(protected)).map(|(_, finalizer)| finalizer)
}
