//! Scenarios for operating a cluster: installation, restarts, pod churn and routine events on nodes.

pub(crate) mod agent_restarts;
pub(crate) mod failed_pipelines;
pub(crate) mod install;
pub(crate) mod ordinary_events;
pub(crate) mod pod_churn;
pub(crate) mod real_networks;
pub(crate) mod rolling_restart;
pub(crate) mod safe_rollouts;
