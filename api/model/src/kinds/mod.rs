//! The built-in kinds, as plain descriptors.
//!
//! The crate `xebec-kinds` has a row for each of them, which adds defaults, validation and table columns. A
//! [`KindCatalogue`](crate::catalogue::KindCatalogue) adds the kinds that CRDs define at runtime.

mod access;
mod cluster;
mod core;
mod descriptor;
mod infrastructure;
mod subresource;
mod workloads;

pub use core::*;

pub use access::*;
pub use cluster::*;
pub use descriptor::{KindDescriptor, Scope, Verb};
pub use infrastructure::*;
pub use subresource::Subresource;
pub use workloads::*;

/// The name of the core group, which is empty. A literal `""` has a dangling pointer, on which glibc's AVX-512 `memcmp`
/// is forty times slower, and every request looks up kinds by group.
pub const CORE_GROUP: &str = "core".split_at(0).0;

/// The finalizer that keeps a deleted CRD until its custom resources are removed.
pub const CLEANUP_FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

/// For kinds with several versions, the preferred version comes first.
static KINDS: &[&KindDescriptor] = &[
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
pub fn kinds() -> &'static [&'static KindDescriptor] {
    KINDS
}

/// Looks up a built-in kind by the parts of a path such as `/apis/apps/v1/deployments`.
pub fn find(group: &str, version: &str, plural: &str) -> Option<&'static KindDescriptor> {
    KINDS.iter().copied().find(|k| k.group == group && k.version == version && k.plural == plural)
}

/// Looks up a built-in kind by group, version and kind.
pub fn find_kind(group: &str, version: &str, kind: &str) -> Option<&'static KindDescriptor> {
    KINDS.iter().copied().find(|k| k.group == group && k.version == version && k.kind == kind)
}

/// Looks up a built-in kind by an object's `apiVersion` and `kind`.
pub fn find_api_version(api_version: &str, kind: &str) -> Option<&'static KindDescriptor> {
    let (group, version) = api_version.split_once('/').unwrap_or((CORE_GROUP, api_version));
    find_kind(group, version, kind)
}

/// Resolves a user-supplied resource name to a built-in kind. Accepts a plural, singular, kind or short name in any
/// case, optionally followed by the group (`deployments.apps`) or by version and group (`deployments.v1.apps`).
pub fn resolve(word: &str) -> Option<&'static KindDescriptor> {
    let word = word.to_ascii_lowercase();
    KINDS.iter().copied().find(|k| k.matches_name(&word))
}
