//! The kind table: all resource types of the API.
//!
//! There is one row per kind, and one directory or file per API group. A row adds behavior to a descriptor in
//! [`xebec_model::kinds`]. Discovery, routing, the registry, the watch cache, the CLI and the printer all read this
//! table. A [`Catalogue`](crate::Catalogue) adds the kinds that CRDs define at runtime.
//! `docs/internals/adding-a-kind.md` has the checklist.

mod admission;
mod api_service;
mod apps;
mod batch;
mod certificate_signing_request;
mod cluster_trust_bundle;
mod core;
mod custom_resource_definition;
mod devices;
mod endpoint_slice;
mod events;
mod flow_control;
mod horizontal_pod_autoscaler;
mod lease;
mod networking;
mod pod_certificate_request;
mod pod_disruption_budget;
mod priority_class;
mod rbac;
mod review;
mod runtime_class;
mod storage;

pub use core::*;

pub use admission::*;
pub use api_service::API_SERVICE;
pub use apps::*;
pub use batch::*;
pub use certificate_signing_request::CERTIFICATE_SIGNING_REQUEST;
pub use cluster_trust_bundle::{CLUSTER_TRUST_BUNDLE, CLUSTER_TRUST_BUNDLE_V1ALPHA1};
pub use custom_resource_definition::CUSTOM_RESOURCE_DEFINITION;
pub use devices::{DEVICE_CLASS, RESOURCE_CLAIM, RESOURCE_CLAIM_TEMPLATE, RESOURCE_SLICE};
pub use endpoint_slice::ENDPOINT_SLICE;
pub use events::EVENT_V1;
pub use flow_control::{FLOW_SCHEMA, PRIORITY_LEVEL_CONFIGURATION};
pub use horizontal_pod_autoscaler::{HORIZONTAL_POD_AUTOSCALER, HORIZONTAL_POD_AUTOSCALER_V1};
pub use lease::LEASE;
pub use networking::*;
pub use pod_certificate_request::POD_CERTIFICATE_REQUEST;
pub use pod_disruption_budget::POD_DISRUPTION_BUDGET;
pub use priority_class::PRIORITY_CLASS;
pub use rbac::*;
pub use review::{
    LOCAL_SUBJECT_ACCESS_REVIEW, SELF_SUBJECT_ACCESS_REVIEW, SELF_SUBJECT_REVIEW, SELF_SUBJECT_RULES_REVIEW,
    SUBJECT_ACCESS_REVIEW, TOKEN_REVIEW,
};
pub use runtime_class::RUNTIME_CLASS;
pub use storage::*;
use xebec_model::kinds::{self as descriptors, KindDescriptor};

use crate::kind::Kind;

/// For kinds with several versions, the preferred version comes first.
pub(crate) static KINDS: &[&Kind] = &[
    &NAMESPACE,
    &NODE,
    &POD,
    &SERVICE,
    &CONFIG_MAP,
    &SECRET,
    &SERVICE_ACCOUNT,
    &EVENT,
    &ENDPOINTS,
    &LIMIT_RANGE,
    &PERSISTENT_VOLUME,
    &PERSISTENT_VOLUME_CLAIM,
    &POD_TEMPLATE,
    &REPLICATION_CONTROLLER,
    &RESOURCE_QUOTA,
    &BINDING,
    &COMPONENT_STATUS,
    &DEPLOYMENT,
    &REPLICA_SET,
    &STATEFUL_SET,
    &DAEMON_SET,
    &CONTROLLER_REVISION,
    &JOB,
    &CRON_JOB,
    &HORIZONTAL_POD_AUTOSCALER,
    &HORIZONTAL_POD_AUTOSCALER_V1,
    &POD_DISRUPTION_BUDGET,
    &ENDPOINT_SLICE,
    &INGRESS,
    &INGRESS_CLASS,
    &NETWORK_POLICY,
    &IP_ADDRESS,
    &SERVICE_CIDR,
    &STORAGE_CLASS,
    &VOLUME_ATTACHMENT,
    &CSI_DRIVER,
    &CSI_NODE,
    &CSI_STORAGE_CAPACITY,
    &VOLUME_ATTRIBUTES_CLASS,
    &EVENT_V1,
    &LEASE,
    &PRIORITY_CLASS,
    &RUNTIME_CLASS,
    &ROLE,
    &ROLE_BINDING,
    &CLUSTER_ROLE,
    &CLUSTER_ROLE_BINDING,
    &CERTIFICATE_SIGNING_REQUEST,
    &CLUSTER_TRUST_BUNDLE,
    &POD_CERTIFICATE_REQUEST,
    &CLUSTER_TRUST_BUNDLE_V1ALPHA1,
    &FLOW_SCHEMA,
    &PRIORITY_LEVEL_CONFIGURATION,
    &DEVICE_CLASS,
    &RESOURCE_CLAIM,
    &RESOURCE_CLAIM_TEMPLATE,
    &RESOURCE_SLICE,
    &MUTATING_WEBHOOK_CONFIGURATION,
    &VALIDATING_WEBHOOK_CONFIGURATION,
    &VALIDATING_ADMISSION_POLICY,
    &VALIDATING_ADMISSION_POLICY_BINDING,
    &MUTATING_ADMISSION_POLICY,
    &MUTATING_ADMISSION_POLICY_BINDING,
    &CUSTOM_RESOURCE_DEFINITION,
    &API_SERVICE,
    &SELF_SUBJECT_ACCESS_REVIEW,
    &SUBJECT_ACCESS_REVIEW,
    &LOCAL_SUBJECT_ACCESS_REVIEW,
    &SELF_SUBJECT_RULES_REVIEW,
    &SELF_SUBJECT_REVIEW,
    &TOKEN_REVIEW,
];

/// Returns all built-in kinds, in discovery order.
pub fn kinds() -> &'static [&'static Kind] {
    KINDS
}

/// Looks up a built-in kind by the parts of a path such as `/apis/apps/v1/deployments`.
pub fn find(group: &str, version: &str, plural: &str) -> Option<&'static Kind> {
    KINDS.iter().copied().find(|k| k.group == group && k.version == version && k.plural == plural)
}

/// Looks up a built-in kind by group, version and kind.
pub fn find_kind(group: &str, version: &str, kind: &str) -> Option<&'static Kind> {
    KINDS.iter().copied().find(|k| k.group == group && k.version == version && k.kind == kind)
}

/// Returns the row of a built-in kind.
pub fn row_of(descriptor: &KindDescriptor) -> Option<&'static Kind> {
    find_kind(descriptor.group, descriptor.version, descriptor.kind)
}

/// Looks up a built-in kind by an object's `apiVersion` and `kind`.
pub fn find_api_version(api_version: &str, kind: &str) -> Option<&'static Kind> {
    row_of(descriptors::find_api_version(api_version, kind)?)
}

/// Resolves a user-supplied resource name to a built-in kind. Accepts a plural, singular, kind or short name in any
/// case, optionally followed by the group (`deployments.apps`) or by version and group (`deployments.v1.apps`).
pub fn resolve(word: &str) -> Option<&'static Kind> {
    row_of(descriptors::resolve(word)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_descriptor_has_a_row_in_the_same_order() {
        let described: Vec<_> = kinds().iter().map(|kind| kind.descriptor).collect();
        assert_eq!(described, descriptors::kinds());
    }

    #[test]
    fn rows_and_descriptors_agree_on_the_storage_version() {
        for kind in kinds() {
            assert_eq!(kind.kept_as.map(|storage| storage.kind.descriptor), kind.stored_as, "{kind:?}");
        }
    }
}
