//! CronJobs: exactly one Job per scheduled time, and the handling of missed schedules.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn cron_job(spec: Value) -> Value {
    let cron_job = json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": {"name": "tidy", "namespace": "default", "uid": "uid-of-tidy"},
        "spec": {
            "schedule": "*/5 * * * *", "concurrencyPolicy": "Allow", "successfulJobsHistoryLimit": 3,
            "failedJobsHistoryLimit": 1,
            "jobTemplate": {"metadata": {"labels": {"app": "tidy"}}, "spec": {"completions": 1,
                "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "shop"}]}}}},
        },
        "status": {},
    });
    with(cron_job, json!({ "spec": spec }))
}

fn tidy() -> ObjectRef {
    ObjectRef::new(Resource::CRON_JOBS, "default", "tidy")
}

/// The start time of the tests, in minutes since 1970.
const START_MINUTE: u64 = 31_557_600;

fn check_at(cluster: &mut Cluster, seconds: u64, expected: Expect) {
    cluster.now = seconds;
    check(cluster, Controller::CronJob, &tidy(), expected);
}

/// Finishes a Job with the condition `condition_type`: `Complete` or `Failed`.
fn finish_job(cluster: &mut Cluster, minute: u64, condition_type: &str) {
    let name = ObjectRef::new(Resource::JOBS, "default", &format!("tidy-{}", START_MINUTE + minute));
    let now = at(cluster.now).rfc3339();
    let condition = json!({"type": condition_type, "status": "True", "lastTransitionTime": now});
    let status = json!({"conditions": [condition], "startTime": now});
    let completed = if condition_type == "Complete" { json!({ "completionTime": now }) } else { json!({}) };
    cluster.edit(&name, json!({"status": with(status, completed)}));
}

fn jobs(cluster: &Cluster) -> Vec<u64> {
    let number = |job: &&Value| job["metadata"]["name"].as_str()?.strip_prefix("tidy-")?.parse::<u64>().ok();
    cluster.all(Resource::JOBS).iter().filter_map(number).map(|minute| minute - START_MINUTE).collect()
}

#[test]
fn due_schedule_creates_a_job_named_after_its_time() {
    let mut cluster = Cluster::of([cron_job(json!({"timeZone": "Europe/Berlin"}))]);
    check_at(
        &mut cluster,
        280,
        expect![[r#"
            again in 20s
        "#]],
    );
    check_at(
        &mut cluster,
        300,
        expect![[r#"
            create jobs.batch/default/tidy-31557605 {"metadata":{"annotations":{"batch.kubernetes.io/cronjob-scheduled-timestamp":"2030-01-01T01:05:00+01:00"},"labels":{"app":"tidy"}},"spec":{"completions":1,"template":{"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}}}
            then emit event cronjobs.batch/default/tidy Normal SuccessfulCreate: Created job tidy-31557605
            and then patch status cronjobs.batch/default/tidy@2 {"status":{"lastScheduleTime":"2030-01-01T00:05:00Z"}}
            again in 60s
        "#]],
    );
}

#[test]
fn latest_missed_schedule_runs_unless_past_the_starting_deadline() {
    let missed = |spec: Value, seconds: u64| {
        let mut cluster = Cluster::of([cron_job(spec)]);
        cluster.now = seconds;
        cluster.describe_reconcile(Controller::CronJob, &tidy())
    };
    let few = missed(json!({}), 3600 + 30);
    assert!(few.starts_with(&format!("create jobs.batch/default/tidy-{} ", START_MINUTE + 60)), "{few}");
    assert!(!few.contains("TooManyMissedTimes"));
    let many = missed(json!({}), 3600 * 24 + 30);
    assert!(many.contains(&format!("create jobs.batch/default/tidy-{} ", START_MINUTE + 24 * 60)), "{many}");
    assert!(many.contains("Warning TooManyMissedTimes: too many missed start times"));
    assert!(missed(json!({"startingDeadlineSeconds": 30}), 3600 + 30).starts_with("create"));
    assert_eq!(missed(json!({"startingDeadlineSeconds": 29}), 3600 + 30), "again in 60s\n");
}

#[test]
fn clock_jump_creates_no_duplicate_job() {
    let mut cluster = Cluster::of([cron_job(json!({}))]);
    cluster.now = 3600;
    cluster.due.extend([Key::new(Controller::CronJob, tidy())]);
    cluster.settle();
    assert_eq!(jobs(&cluster), [60]);
    finish_job(&mut cluster, 60, "Complete");
    cluster.settle();
    for seconds in [1800, 3599, 3600, 3601] {
        cluster.now = seconds;
        cluster.due.extend([Key::new(Controller::CronJob, tidy())]);
        cluster.settle();
        assert_eq!(jobs(&cluster), [60], "at {seconds}");
    }
}

/// Returns the scheduled times of the Jobs created in the two days after `start`, in Berlin time.
fn two_days_in_berlin(start: &str) -> Vec<String> {
    let cron_job = cron_job(json!({"schedule": "0 1-3 * * *", "timeZone": "Europe/Berlin"}));
    let mut cluster = Cluster::of([with(cron_job, json!({"metadata": {"creationTimestamp": start}}))]);
    let start: jiff::Timestamp = start.parse().unwrap();
    cluster.now = u64::try_from(start.as_second() - at(0).wall.as_second()).unwrap();
    for _ in 0..2 * 24 * 60 {
        cluster.now += 60;
        cluster.due.insert(Key::new(Controller::CronJob, tidy()));
        cluster.settle();
    }
    let time = |job: &Value| job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"].clone();
    cluster.all(Resource::JOBS).into_iter().map(|job| time(job).as_str().unwrap().to_owned()).collect()
}

/// In Berlin, 2030-03-31 skips from 02:00 to 03:00, and 2030-10-27 repeats the hour from 02:00.
#[test]
fn daylight_saving_transitions_create_one_job_per_scheduled_time() {
    let spring = [
        "2030-03-31T01:00:00+01:00",
        "2030-03-31T03:00:00+02:00",
        "2030-04-01T01:00:00+02:00",
        "2030-04-01T02:00:00+02:00",
        "2030-04-01T03:00:00+02:00",
    ];
    assert_eq!(two_days_in_berlin("2030-03-30T12:00:00Z"), spring);
    let autumn = [
        "2030-10-27T01:00:00+02:00",
        "2030-10-27T02:00:00+02:00",
        "2030-10-27T03:00:00+01:00",
        "2030-10-28T01:00:00+01:00",
        "2030-10-28T02:00:00+01:00",
        "2030-10-28T03:00:00+01:00",
    ];
    assert_eq!(two_days_in_berlin("2030-10-26T12:00:00Z"), autumn);
}

#[test]
fn leader_change_creates_no_duplicate_job() {
    let objects = || vec![cron_job(json!({}))];
    assert_crash_consistent(&[Resource::CRON_JOBS], &objects, &|cluster| {
        cluster.settle();
        cluster.advance_time(620, |_| {});
        assert_eq!(jobs(cluster), [5, 10]);
        let status = &cluster.get(&tidy()).unwrap()["status"];
        assert_eq!(status["lastScheduleTime"], "2030-01-01T00:10:00Z");
        assert_eq!(status["active"].as_array().unwrap().len(), 2);
    });
}

#[test]
fn concurrency_policy_and_history_limit_survive_leader_changes() {
    let scenario = |policy: &str, remaining: &[u64]| {
        let objects = || vec![cron_job(json!({"concurrencyPolicy": policy, "successfulJobsHistoryLimit": 0}))];
        assert_crash_consistent(&[Resource::CRON_JOBS], &objects, &|cluster| {
            cluster.settle();
            cluster.advance_time(610, |_| {});
            finish_job(cluster, jobs(cluster)[0], "Complete");
            cluster.advance_time(5, |_| {});
            assert_eq!(jobs(cluster), remaining, "{policy}");
        });
    };
    scenario("Replace", &[]);
    scenario("Forbid", &[10]);
}

/// Runs for ten minutes without finishing the first Job, and returns the cluster and its Jobs.
fn run_with_unfinished_job(policy: &str) -> (Cluster, Vec<u64>) {
    let mut cluster = Cluster::of([cron_job(json!({ "concurrencyPolicy": policy }))]);
    cluster.settle();
    cluster.advance_time(610, |_| {});
    let jobs = jobs(&cluster);
    (cluster, jobs)
}

#[test]
fn concurrency_policy_allows_forbids_or_replaces_a_running_job() {
    assert_eq!(run_with_unfinished_job("Allow").1, [5, 10]);
    assert_eq!(run_with_unfinished_job("Replace").1, [10]);
    let (mut cluster, jobs_before) = run_with_unfinished_job("Forbid");
    assert_eq!(jobs_before, [5]);
    assert!(cluster.describe_reconcile(Controller::CronJob, &tidy()).contains("Normal JobAlreadyActive"));
    finish_job(&mut cluster, 5, "Complete");
    cluster.settle();
    assert_eq!(jobs(&cluster), [5, 10], "the postponed Job is created");
}

#[test]
fn finished_jobs_are_reported_and_pruned_to_the_history_limit() {
    let mut cluster = Cluster::of([cron_job(json!({"successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 0}))]);
    cluster.settle();
    cluster.advance_time(305, |_| {});
    finish_job(&mut cluster, 5, "Complete");
    check_at(
        &mut cluster,
        305,
        expect![[r#"
            patch status cronjobs.batch/default/tidy@5 {"status":{"active":null,"lastSuccessfulTime":"2030-01-01T00:05:05Z"}}
            emit event cronjobs.batch/default/tidy Normal SawCompletedJob: Saw completed job: tidy-31557605, condition: Complete
            again in 60s
        "#]],
    );
    cluster.settle();
    cluster.advance_time(300, |_| {});
    finish_job(&mut cluster, 10, "Complete");
    cluster.settle();
    assert_eq!(jobs(&cluster), [10]);
    cluster.advance_time(300, |_| {});
    finish_job(&mut cluster, 15, "Failed");
    cluster.settle();
    assert_eq!(jobs(&cluster), [10]);
}

#[test]
fn suspended_cron_job_does_nothing_and_ignores_manual_jobs() {
    let mut cluster = Cluster::of([cron_job(json!({"suspend": true}))]);
    let owner =
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "tidy", "uid": "uid-of-tidy", "controller": true});
    let manual_job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "now", "namespace": "default",
        "ownerReferences": [owner], "annotations": {"cronjob.kubernetes.io/instantiate": "manual"}}, "spec": {}});
    cluster.create(manual_job).unwrap();
    check_at(
        &mut cluster,
        3600,
        expect![[r#"
            nothing
        "#]],
    );
}
