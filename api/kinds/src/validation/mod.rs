//! Object validation: the rules of each kind, built from [`crate::checks`].
//!
//! Rules are checked on typed objects (`k8s-openapi`) after defaulting. Each check appends its errors and continues, so
//! that a client gets all errors at once.

pub mod admission;
pub mod autoscaler;
pub mod budget;
pub mod certificate;
pub mod cron_job;
pub mod data;
pub mod definition;
pub mod devices;
pub mod flow_control;
pub mod job;
pub mod limits;
pub mod networking;
pub mod node;
pub mod pod;
pub mod pod_certificate;
pub mod priority_class;
pub mod quota;
pub mod rbac;
pub mod storage;
pub mod trust_bundle;
pub mod workload;
