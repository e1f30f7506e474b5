//! Validation of `hostUsers: false`: a pod in a user namespace cannot use host namespaces or raw devices.

use k8s_openapi::api::core::v1::PodSpec;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use crate::checks::containers_at;

const FORBIDDEN_MESSAGE: &str = "when `hostUsers` is false";

/// Rejects settings that require the host's user namespace.
pub fn validate(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    if spec.host_users != Some(false) {
        return;
    }
    for (field, uses_host) in
        [("hostNetwork", spec.host_network), ("hostPID", spec.host_pid), ("hostIPC", spec.host_ipc)]
    {
        errors.require(uses_host != Some(true), || FieldError::forbidden(&path.child(field), FORBIDDEN_MESSAGE));
    }
    for (path, container) in containers_at(spec, path) {
        let has_none = container.volume_devices.as_ref().is_none_or(Vec::is_empty);
        errors.require(has_none, || FieldError::forbidden(&path.child("volumeDevices"), FORBIDDEN_MESSAGE));
    }
}
