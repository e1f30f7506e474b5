//! Scenarios that kill containers, agents, masters or whole workers, and check that the cluster recovers.

pub(crate) mod address_lost;
pub(crate) mod agent_killed;
pub(crate) mod api_endpoints;
pub(crate) mod container_killed;
pub(crate) mod database_outage;
pub(crate) mod leader_killed;
pub(crate) mod masters_restarted;
pub(crate) mod quorum_loss;
pub(crate) mod worker_lost;
