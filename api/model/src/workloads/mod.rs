//! Formats in the specs of workloads: cron schedules, completion indexes and replica counts.

pub mod cron;
pub mod indexes;
pub mod rollback;
pub mod scale;
