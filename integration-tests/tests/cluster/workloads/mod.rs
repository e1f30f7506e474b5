//! Scenarios for workload controllers and scheduling: Jobs, StatefulSets, DaemonSets, autoscaling and preemption.

pub(crate) mod cronjob_dst;
pub(crate) mod hpa;
pub(crate) mod jobs;
pub(crate) mod preemption;
pub(crate) mod stateful_and_daemon_sets;
