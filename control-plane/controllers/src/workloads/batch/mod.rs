//! The Job and CronJob controllers.

pub(crate) mod cron_job;
pub(crate) mod job;
