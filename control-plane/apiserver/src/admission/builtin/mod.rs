//! The built-in admission plugins. [`plugins`](super::plugins) lists them in order.

pub(super) mod advice;
pub(super) mod certificate_requester;
pub(super) mod certificate_signers;
pub(super) mod claim_resize;
pub(super) mod cluster_settings;
pub(super) mod default_class;
pub(super) mod default_tolerations;
pub(super) mod device_admin;
pub(super) mod external_ips;
pub(super) mod limit_ranger;
mod mountable_secrets;
pub(super) mod namespace_lifecycle;
pub(super) mod no_escalation;
pub(super) mod node_restriction;
pub(super) mod pod_certificates;
pub(super) mod pod_security;
pub(super) mod priority;
pub(super) mod runtime_class;
pub(super) mod service_account;
pub(super) mod storage_protection;
pub(super) mod topology_labels;
pub(super) mod trust_bundle_signers;
