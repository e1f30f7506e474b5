//! Runs openraft: adapters for its log and state machine, elections, and the tracking of leadership.
//!
//! The layers above use it through [`RaftNode`]. Its messages travel through `transport/`.

pub(crate) mod agreement;
mod config;
pub(crate) mod election;
pub(crate) mod leadership;
mod log;
mod machine;
pub(crate) mod metrics;
mod node;
#[cfg(test)]
mod suite;
pub(crate) mod watchdog;

pub(crate) use config::raft_config;
pub(crate) use log::RaftLog;
pub(crate) use machine::{StateMachineAdapter, replay};
pub(crate) use node::{ELECTION_TIMEOUTS, RaftNode};

use crate::protocol::types::TypeConfig;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachineAdapter>;
