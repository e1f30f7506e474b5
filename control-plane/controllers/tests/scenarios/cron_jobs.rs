//! CronJobs: a Job for each time that is due, once; and what becomes of those that were missed.

use serde_json::Value;

use super::support::crash::same_end;
use super::*;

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

/// Minutes since 1970 at the start of all.
const MINUTE: u64 = 31_557_600;

fn would_at(cluster: &mut Cluster, seconds: u64, wanted: Expect) {
    cluster.now = seconds;
    check(cluster, Controller::CronJob, &tidy(), wanted);
}

/// Lets a Job end well, or badly.
fn end(cluster: &mut Cluster, minute: u64, how: &str) {
    let name = ObjectRef::new(Resource::JOBS, "default", &format!("tidy-{}", MINUTE + minute));
    let now = at(cluster.now).stamp();
    let condition = json!({"type": how, "status": "True", "lastTransitionTime": now});
    let status = json!({"conditions": [condition], "startTime": now});
    let completed = if how == "Complete" { json!({ "completionTime": now }) } else { json!({}) };
    cluster.edit(&name, json!({"status": with(status, completed)}));
}

fn jobs(cluster: &Cluster) -> Vec<u64> {
    let number = |job: &&Value| job["metadata"]["name"].as_str()?.strip_prefix("tidy-")?.parse::<u64>().ok();
    cluster.all(Resource::JOBS).iter().filter_map(number).map(|minute| minute - MINUTE).collect()
}

#[test]
fn a_time_that_is_due_gets_a_job_that_is_named_for_it() {
    let mut cluster = Cluster::of([cron_job(json!({"timeZone": "Europe/Berlin"}))]);
    would_at(
        &mut cluster,
        280,
        expect![[r#"
            again in 20s
        "#]],
    );
    would_at(
        &mut cluster,
        300,
        expect![[r#"
            create jobs.batch/default/tidy-31557605 {"metadata":{"annotations":{"batch.kubernetes.io/cronjob-scheduled-timestamp":"2030-01-01T01:05:00+01:00"},"labels":{"app":"tidy"}},"spec":{"completions":1,"template":{"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}}}
            then tell cronjobs.batch/default/tidy Normal SuccessfulCreate: Created job tidy-31557605
            and then patch status cronjobs.batch/default/tidy@2 {"status":{"lastScheduleTime":"2030-01-01T00:05:00Z"}}
            again in 60s
        "#]],
    );
}

#[test]
fn of_those_that_were_missed_the_last_is_made_good_unless_it_is_too_old() {
    let missed = |spec: Value, seconds: u64| {
        let mut cluster = Cluster::of([cron_job(spec)]);
        cluster.now = seconds;
        cluster.would(Controller::CronJob, &tidy())
    };
    let few = missed(json!({}), 3600 + 30);
    assert!(few.starts_with(&format!("create jobs.batch/default/tidy-{} ", MINUTE + 60)), "{few}");
    assert!(!few.contains("TooManyMissedTimes"));
    let many = missed(json!({}), 3600 * 24 + 30);
    assert!(many.contains(&format!("create jobs.batch/default/tidy-{} ", MINUTE + 24 * 60)), "{many}");
    assert!(many.contains("Warning TooManyMissedTimes: too many missed start times"));
    assert!(missed(json!({"startingDeadlineSeconds": 30}), 3600 + 30).starts_with("create"));
    assert_eq!(missed(json!({"startingDeadlineSeconds": 29}), 3600 + 30), "again in 60s\n");
}

#[test]
fn a_clock_that_jumps_runs_nothing_twice() {
    let mut cluster = Cluster::of([cron_job(json!({}))]);
    cluster.now = 3600;
    cluster.due.extend([Key::new(Controller::CronJob, tidy())]);
    cluster.settle();
    assert_eq!(jobs(&cluster), [60]);
    end(&mut cluster, 60, "Complete");
    cluster.settle();
    for seconds in [1800, 3599, 3600, 3601] {
        cluster.now = seconds;
        cluster.due.extend([Key::new(Controller::CronJob, tidy())]);
        cluster.settle();
        assert_eq!(jobs(&cluster), [60], "at {seconds}");
    }
}

/// The times that Jobs are made for in the two days after `start`, by the clocks of Berlin.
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

/// On 2030-03-31 in Berlin 02:00 is followed by 03:00, on 2030-10-27 the hour from 02:00 comes twice.
#[test]
fn over_changes_of_summer_time_each_time_gets_one_job() {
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
fn whoever_takes_over_makes_no_second_job() {
    let objects = || vec![cron_job(json!({}))];
    same_end(&[Resource::CRON_JOBS], &objects, &|cluster| {
        cluster.settle();
        cluster.pass(620, |_| {});
        assert_eq!(jobs(cluster), [5, 10]);
        let status = &cluster.get(&tidy()).unwrap()["status"];
        assert_eq!(status["lastScheduleTime"], "2030-01-01T00:10:00Z");
        assert_eq!(status["active"].as_array().unwrap().len(), 2);
    });
}

#[test]
fn whoever_takes_over_replaces_waits_and_forgets_alike() {
    let story = |policy: &str, left: &[u64]| {
        let objects = || vec![cron_job(json!({"concurrencyPolicy": policy, "successfulJobsHistoryLimit": 0}))];
        same_end(&[Resource::CRON_JOBS], &objects, &|cluster| {
            cluster.settle();
            cluster.pass(610, |_| {});
            end(cluster, jobs(cluster)[0], "Complete");
            cluster.pass(5, |_| {});
            assert_eq!(jobs(cluster), left, "{policy}");
        });
    };
    story("Replace", &[]);
    story("Forbid", &[10]);
}

/// Jobs after ten minutes of which the first never ends.
fn with_one_that_does_not_end(policy: &str) -> (Cluster, Vec<u64>) {
    let mut cluster = Cluster::of([cron_job(json!({ "concurrencyPolicy": policy }))]);
    cluster.settle();
    cluster.pass(610, |_| {});
    let jobs = jobs(&cluster);
    (cluster, jobs)
}

#[test]
fn a_job_that_still_runs_is_joined_respected_or_replaced() {
    assert_eq!(with_one_that_does_not_end("Allow").1, [5, 10]);
    assert_eq!(with_one_that_does_not_end("Replace").1, [10]);
    let (mut cluster, jobs_before) = with_one_that_does_not_end("Forbid");
    assert_eq!(jobs_before, [5]);
    assert!(cluster.would(Controller::CronJob, &tidy()).contains("Normal JobAlreadyActive"));
    end(&mut cluster, 5, "Complete");
    cluster.settle();
    assert_eq!(jobs(&cluster), [5, 10], "what was put off is made good");
}

#[test]
fn jobs_that_have_ended_are_told_of_and_the_oldest_go() {
    let mut cluster = Cluster::of([cron_job(json!({"successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 0}))]);
    cluster.settle();
    cluster.pass(305, |_| {});
    end(&mut cluster, 5, "Complete");
    would_at(
        &mut cluster,
        305,
        expect![[r#"
            patch status cronjobs.batch/default/tidy@5 {"status":{"active":null,"lastSuccessfulTime":"2030-01-01T00:05:05Z"}}
            tell cronjobs.batch/default/tidy Normal SawCompletedJob: Saw completed job: tidy-31557605, condition: Complete
            again in 60s
        "#]],
    );
    cluster.settle();
    cluster.pass(300, |_| {});
    end(&mut cluster, 10, "Complete");
    cluster.settle();
    assert_eq!(jobs(&cluster), [10]);
    cluster.pass(300, |_| {});
    end(&mut cluster, 15, "Failed");
    cluster.settle();
    assert_eq!(jobs(&cluster), [10]);
}

#[test]
fn a_suspended_one_rests_and_jobs_made_by_hand_are_not_its_runs() {
    let mut cluster = Cluster::of([cron_job(json!({"suspend": true}))]);
    let owner =
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "tidy", "uid": "uid-of-tidy", "controller": true});
    let by_hand = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "now", "namespace": "default",
        "ownerReferences": [owner], "annotations": {"cronjob.kubernetes.io/instantiate": "manual"}}, "spec": {}});
    cluster.create(by_hand).unwrap();
    would_at(
        &mut cluster,
        3600,
        expect![[r#"
            nothing
        "#]],
    );
}
