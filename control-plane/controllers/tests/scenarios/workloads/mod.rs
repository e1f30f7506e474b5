//! Scenarios for the workload controllers.

mod autoscalers;
mod cron_jobs;
mod daemon_sets;
mod deployments;
mod jobs;
mod replica_sets;
mod replication_controllers;
mod stateful_sets;
mod update_strategies;

use super::*;
