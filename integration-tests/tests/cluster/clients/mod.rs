//! Scenarios for API clients: kubectl, Helm, client libraries, and failover between masters.

pub(crate) mod client_coverage;
pub(crate) mod client_failover;
pub(crate) mod client_libraries;
pub(crate) mod helm;
pub(crate) mod kubectl;
