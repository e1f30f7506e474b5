//! The `batch` group: workloads that run to completion, once or on a schedule.

mod cron_job;
mod job;

pub use cron_job::CRON_JOB;
pub use job::JOB;
