//! Controllers that maintain the status of policies: PodDisruptionBudgets, ResourceQuotas, ValidatingAdmissionPolicies
//! and FlowSchemas. The API server enforces these policies.

pub(crate) mod disruption;
pub(crate) mod flow_schema;
pub(crate) mod policy_types;
pub(crate) mod resource_quota;
