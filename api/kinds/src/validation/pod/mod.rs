//! Validation of pods, and of the pod templates of workloads.

pub mod claims;
pub mod container;
pub mod env;
pub mod handler;
pub mod host_users;
pub mod ports;
pub mod resources;
pub mod rules;
pub mod scheduling;
pub mod security;
pub mod spec;
pub mod subresources;
pub mod unsupported;
pub mod update;
pub mod volume;

use k8s_openapi::api::core::v1::Pod;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

/// Validates a pod, excluding its metadata.
pub fn validate(pod: &Pod, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    match &pod.spec {
        Some(spec) => spec::validate(spec, &path, errors),
        None => errors.push(FieldError::required(&path.child("containers"), "")),
    }
}
