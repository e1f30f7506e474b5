//! Authentication and authorization controllers: default ServiceAccounts, their token Secrets, the root CA ConfigMap,
//! and aggregated ClusterRoles.

pub(crate) mod cluster_role_aggregation;
pub(crate) mod root_ca;
pub(crate) mod service_account;
pub(crate) mod token_secret;
