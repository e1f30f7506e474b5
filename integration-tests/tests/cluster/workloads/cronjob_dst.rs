//! CronJobs in the Europe/Berlin time zone that last ran on the evening before the latest daylight saving change. Each
//! catches up on that night's run exactly once, although the hour from 02:00 was skipped or repeated.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::civil::{Weekday, date};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

/// The run takes seconds. The rest is margin for a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The cron minute and hour, and the expected run time in minutes after the clock change, in March and in October.
const SCHEDULES: [(&str, [i64; 2]); 3] = [("15 1", [-45, -105]), ("30 2", [30, -30]), ("45 3", [45, 105])];
const SELECTOR: &str = "scenario=summer-time";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let (client, change) = (cluster.client(), last_change(Timestamp::now())?);
    let result = (0..SCHEDULES.len()).try_for_each(|index| check_schedule(&client, index, &change));
    client.run(&["delete", "cronjobs", "-n", "default", "-l", SELECTOR, "--cascade=foreground"])?;
    result
}

/// Returns the latest clock change whose night is over. Changes are at 01:00 UTC on the last Sundays of March and
/// October.
fn last_change(now: Timestamp) -> Result<Zoned> {
    let year = now.to_zoned(TimeZone::UTC).year();
    let change = |(year, month)| {
        let sunday = date(year, month, 1).nth_weekday_of_month(-1, Weekday::Sunday).ok()?;
        sunday.at(1, 0, 0, 0).to_zoned(TimeZone::UTC).ok()
    };
    let mut changes = [(year, 10), (year, 3), (year - 1, 10)].into_iter().filter_map(change);
    changes
        .find(|change| change.timestamp() + SignedDuration::from_hours(2) < now)
        .context("found no past clock change")
}

fn check_schedule(client: &Client, index: usize, change: &Zoned) -> Result<()> {
    let ((time, minutes), name) = (SCHEDULES[index], format!("bell-{index}"));
    let schedule = format!("{time} {} {} *", change.day(), change.month());
    client.run_with_input(&["apply", "-f", "-"], &cron_job(&name, &schedule).to_string())?;
    let evening = change.timestamp() - SignedDuration::from_hours(6);
    let status = json!({"status": {"lastScheduleTime": evening.to_string()}}).to_string();
    client.run(&["patch", "cronjob", &name, "-n", "default", "--subresource=status", "--type=merge", "-p", &status])?;
    let due = change.timestamp() + SignedDuration::from_mins(minutes[usize::from(change.month() == 10)]);
    wait::until(&format!("the Job of `{schedule}`"), WAIT_TIMEOUT, || {
        let status = client.get(&["cronjob", &name, "-n", "default"])?["status"].take();
        ensure!(status["lastScheduleTime"] == due.to_string(), "expected a run at {due}: {status}");
        ensure!(status["lastSuccessfulTime"].is_string(), "{status}");
        Ok(())
    })?;
    let jobs = client.list(&["jobs", "-n", "default", "-l", &format!("bell={name}")])?;
    ensure!(jobs.len() == 1, "`{schedule}` created {} Jobs", jobs.len());
    Ok(())
}

fn cron_job(name: &str, schedule: &str) -> Value {
    let container = json!({"name": "bell", "image": images::BUSYBOX, "command": ["echo", "all is well"]});
    let pod = json!({"spec": {"restartPolicy": "OnFailure", "containers": [container]}});
    let job = json!({"metadata": {"labels": {"bell": name}}, "spec": {"template": pod}});
    json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": {"name": name, "namespace": "default", "labels": {"scenario": "summer-time"}},
        "spec": {"schedule": schedule, "timeZone": "Europe/Berlin", "jobTemplate": job},
    })
}
