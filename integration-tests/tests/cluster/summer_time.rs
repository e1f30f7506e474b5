//! CronJobs in Berlin that last ran the evening before its clocks were last changed. Each makes up for its time of that night, once: the
//! hour from 02:00 was left out, or came twice.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::civil::{Weekday, date};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

/// It takes seconds; the rest is for a busy machine.
const SOON: Duration = Duration::from_secs(60);
/// Minute and hour, and how many minutes after the change that is in March and in October.
const BELLS: [(&str, [i64; 2]); 3] = [("15 1", [-45, -105]), ("30 2", [30, -30]), ("45 3", [45, 105])];
const SELECTOR: &str = "story=summer-time";

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let (client, change) = (cluster.client(), last_change(Timestamp::now())?);
    let rung = (0..BELLS.len()).try_for_each(|bell| ring(&client, bell, &change));
    client.run(&["delete", "cronjobs", "-n", "default", "-l", SELECTOR, "--cascade=foreground"])?;
    rung
}

/// The last one whose night is over. They are at 01:00 UTC on the last Sundays of March and October.
fn last_change(now: Timestamp) -> Result<Zoned> {
    let year = now.to_zoned(TimeZone::UTC).year();
    let change = |(year, month)| {
        let sunday = date(year, month, 1).nth_weekday_of_month(-1, Weekday::Sunday).ok()?;
        sunday.at(1, 0, 0, 0).to_zoned(TimeZone::UTC).ok()
    };
    let mut changes = [(year, 10), (year, 3), (year - 1, 10)].into_iter().filter_map(change);
    changes.find(|change| change.timestamp() + SignedDuration::from_hours(2) < now).context("clocks were changed")
}

fn ring(client: &Client, bell: usize, change: &Zoned) -> Result<()> {
    let ((time, minutes), name) = (BELLS[bell], format!("bell-{bell}"));
    let schedule = format!("{time} {} {} *", change.day(), change.month());
    client.run_with_input(&["apply", "-f", "-"], &cron_job(&name, &schedule).to_string())?;
    let evening = change.timestamp() - SignedDuration::from_hours(6);
    let status = json!({"status": {"lastScheduleTime": evening.to_string()}}).to_string();
    client.run(&["patch", "cronjob", &name, "-n", "default", "--subresource=status", "--type=merge", "-p", &status])?;
    let due = change.timestamp() + SignedDuration::from_mins(minutes[usize::from(change.month() == 10)]);
    wait::until(&format!("the Job of `{schedule}`"), SOON, || {
        let status = client.get(&["cronjob", &name, "-n", "default"])?["status"].take();
        ensure!(status["lastScheduleTime"] == due.to_string(), "it was due at {due}: {status}");
        ensure!(status["lastSuccessfulTime"].is_string(), "{status}");
        Ok(())
    })?;
    let jobs = client.list(&["jobs", "-n", "default", "-l", &format!("bell={name}")])?;
    ensure!(jobs.len() == 1, "`{schedule}` has made {} Jobs", jobs.len());
    Ok(())
}

fn cron_job(name: &str, schedule: &str) -> Value {
    let container = json!({"name": "bell", "image": images::BUSYBOX, "command": ["echo", "all is well"]});
    let pod = json!({"spec": {"restartPolicy": "OnFailure", "containers": [container]}});
    let job = json!({"metadata": {"labels": {"bell": name}}, "spec": {"template": pod}});
    json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": {"name": name, "namespace": "default", "labels": {"story": "summer-time"}},
        "spec": {"schedule": schedule, "timeZone": "Europe/Berlin", "jobTemplate": job},
    })
}
