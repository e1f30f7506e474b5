//! Jobs: each pod is counted exactly once, whenever the leader crashes; and every way to succeed or fail.

use std::cell::RefCell;

use serde_json::Value;

use super::*;
use crate::support::crash::{assert_crash_consistent, run_with_crashes};

const UID: &str = "batch.kubernetes.io/controller-uid";

fn job(spec: Value) -> Value {
    let labels = json!({UID: "uid-of-import"});
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": "import", "namespace": "default", "uid": "uid-of-import"},
        "spec": {
            "parallelism": 1, "completions": 1, "backoffLimit": 6, "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "shop"}]},
            },
        },
    });
    with(job, json!({ "spec": spec }))
}

fn job_ref() -> ObjectRef {
    ObjectRef::new(Resource::JOBS, "default", "import")
}

/// Returns a pod of the Job.
fn job_pod(name: &str, overrides: Value) -> Value {
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "import", "uid": "uid-of-import",
        "controller": true, "blockOwnerDeletion": true});
    let metadata = json!({"uid": format!("uid-of-{name}"), "labels": {UID: "uid-of-import"}, "ownerReferences": [owner],
        "finalizers": ["batch.kubernetes.io/job-tracking"]});
    with(pod(name, "import", json!({ "metadata": metadata })), overrides)
}

/// Reconciles the Job once and applies the actions.
fn reconcile_job(cluster: &mut Cluster) {
    let actions = cluster.reconcile_key(&Key::new(Controller::Job, job_ref())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
}

#[test]
fn creates_pods_up_to_parallelism() {
    let cluster = Cluster::of([job(json!({"parallelism": 2, "completions": 3}))]);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        create pods/default/import-8bkhn {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import"}},"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}
        then emit event jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-8bkhn
        create pods/default/import-llzqh {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import"}},"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}
        then emit event jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-llzqh
        patch status jobs.batch/default/import@2 {"status":{"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0}}
    "#]],
    );
}

#[test]
fn indexed_pod_gets_its_completion_index() {
    let cluster = Cluster::of([job(json!({"completionMode": "Indexed"}))]);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        create pods/default/import-0-llzqh {"metadata":{"annotations":{"batch.kubernetes.io/job-completion-index":"0"},"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import","batch.kubernetes.io/job-completion-index":"0"}},"spec":{"containers":[{"env":[{"name":"JOB_COMPLETION_INDEX","valueFrom":{"fieldRef":{"fieldPath":"metadata.labels['batch.kubernetes.io/job-completion-index']"}}}],"image":"shop","name":"main"}],"hostname":"import-0","restartPolicy":"Never"}}
        then emit event jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-0-llzqh
        patch status jobs.batch/default/import@2 {"status":{"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0}}
    "#]],
    );
}

#[test]
fn finished_pod_is_listed_then_untracked_then_counted() {
    let mut cluster = Cluster::of([job(json!({})), job_pod("import-a", json!({"status": {"phase": "Succeeded"}}))]);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        patch status jobs.batch/default/import@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"SuccessCriteriaMet"}],"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0,"uncountedTerminatedPods":{"succeeded":["uid-of-import-a"]}}}
    "#]],
    );
    reconcile_job(&mut cluster);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        patch pods/default/import-a@3 {"metadata":{"finalizers":null}}
    "#]],
    );
    reconcile_job(&mut cluster);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        patch status jobs.batch/default/import@4 {"status":{"completionTime":"2030-01-01T00:00:00Z","conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"SuccessCriteriaMet"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"Complete"}],"succeeded":1,"uncountedTerminatedPods":null}}
        then emit event jobs.batch/default/import Normal Completed: Job completed
    "#]],
    );
}

#[test]
fn adopts_pods_with_the_finalizer_and_releases_them_without() {
    let orphan = with(job_pod("orphan", json!({})), json!({"metadata": {"ownerReferences": null, "finalizers": null}}));
    let mismatched = job_pod("stranger", json!({"metadata": {"labels": {UID: "another"}}}));
    check(
        &Cluster::of([job(json!({})), orphan, mismatched]),
        Controller::Job,
        &job_ref(),
        expect![[r#"
        patch pods/default/stranger@4 {"metadata":{"finalizers":null,"ownerReferences":null}}
        patch pods/default/orphan@3 {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"ownerReferences":[{"apiVersion":"batch/v1","blockOwnerDeletion":true,"controller":true,"kind":"Job","name":"import","uid":"uid-of-import"}]}}
    "#]],
    );
}

#[test]
fn excess_pod_is_deleted_without_being_counted() {
    let cluster = Cluster::of([
        with(job(json!({"completions": 2})), json!({"status": {"startTime": START}})),
        job_pod("import-a", running("n1", "10.42.0.1")),
        job_pod("import-b", json!({"spec": {"nodeName": "n1"}})),
    ]);
    check(
        &cluster,
        Controller::Job,
        &job_ref(),
        expect![[r#"
        patch pods/default/import-b@4 {"metadata":{"finalizers":null}}
        and then delete pods/default/import-b
        then emit event jobs.batch/default/import Normal SuccessfulDelete: Deleted pod: import-b
        patch status jobs.batch/default/import@2 {"status":{"active":2,"ready":1,"terminating":0}}
    "#]],
    );
}

#[test]
fn job_managed_by_another_controller_is_ignored() {
    let managed = |manager: &str| {
        Cluster::of([job(json!({ "managedBy": manager }))]).describe_reconcile(Controller::Job, &job_ref())
    };
    assert_eq!(managed("example.com/queue"), "nothing\n");
    assert!(managed("kubernetes.io/job-controller").starts_with("create pods"));
}

/// Decides the exit code of a running pod; `None` lets it keep running.
type ExitCodeFn = Box<dyn Fn(&Value) -> Option<i64>>;

/// Simulates the scheduler and the node: a pod starts one second after its creation, and exits one second later at the
/// earliest.
fn tick(cluster: &mut Cluster, exit_code: &dyn Fn(&Value) -> Option<i64>) {
    let key = cluster.state.record_heartbeat("n1", at(cluster.now).uptime);
    cluster.due.extend(key);
    let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
    for pod in pods {
        let name = reference(&pod);
        let is_deleting = pod["metadata"]["deletionTimestamp"].is_string();
        let has_finalizer = pod["metadata"]["finalizers"].as_array().is_some_and(|finalizers| !finalizers.is_empty());
        match pod["status"]["phase"].as_str().unwrap_or("Pending") {
            "Succeeded" | "Failed" if is_deleting && !has_finalizer => cluster.remove(&name),
            "Succeeded" | "Failed" => {}
            _ if is_deleting => cluster.edit(&name, terminated_status(137, cluster.now)),
            "Pending" => cluster.edit(&name, running("n1", "10.42.0.1")),
            _ => exit_code(&pod).into_iter().for_each(|code| cluster.edit(&name, terminated_status(code, cluster.now))),
        }
    }
}

fn terminated_status(code: i64, now: u64) -> Value {
    let terminated = json!({"exitCode": code, "finishedAt": at(now).rfc3339()});
    let phase = if code == 0 { "Succeeded" } else { "Failed" };
    json!({"status": {"phase": phase, "conditions": [], "containerStatuses": [
        {"name": "main", "image": "shop", "restartCount": 0, "ready": false, "state": {"terminated": terminated}}]}})
}

fn index(pod: &Value) -> Option<&str> {
    pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"].as_str()
}

/// Runs a Job for `seconds`, once for each possible leader crash after an action. Every run must end in the same state,
/// whose status is checked by `check_status`.
fn run(spec: Value, seconds: u64, exit_code: &dyn Fn() -> ExitCodeFn, check_status: &dyn Fn(&Value)) {
    let objects = || vec![node("n1", "True"), job(spec.clone())];
    assert_crash_consistent(&[Resource::JOBS], &objects, &|cluster| {
        let exit_code = exit_code();
        cluster.settle();
        cluster.advance_time(seconds, |cluster| tick(cluster, &*exit_code));
        check_status(&cluster.get(&job_ref()).unwrap()["status"]);
    });
}

/// Returns the true conditions with their reasons.
fn conditions(status: &Value) -> Vec<String> {
    let true_conditions =
        status["conditions"].as_array().into_iter().flatten().filter(|condition| condition["status"] == "True");
    true_conditions
        .map(|condition| format!("{}: {}", condition["type"].as_str().unwrap(), condition["reason"].as_str().unwrap()))
        .collect()
}

/// Returns the succeeded and failed counts, and asserts that no pod is left uncounted.
fn counted(status: &Value) -> [i64; 2] {
    assert_eq!(status["uncountedTerminatedPods"], Value::Null);
    assert_eq!((&status["active"], &status["terminating"]), (&Value::Null, &json!(0)));
    ["succeeded", "failed"].map(|field| status[field].as_i64().unwrap_or(0))
}

/// The first pod fails, all others succeed.
fn first_fails() -> ExitCodeFn {
    let first = RefCell::new(None);
    Box::new(move |pod| {
        let uid = pod["metadata"]["uid"].clone();
        Some(i64::from(*first.borrow_mut().get_or_insert(uid.clone()) == uid))
    })
}

#[test]
fn each_pod_counts_once() {
    run(json!({"completions": 4, "parallelism": 2}), 30, &first_fails, &|status| {
        assert_eq!(counted(status), [4, 1]);
        assert_eq!(conditions(status), ["SuccessCriteriaMet: CompletionsReached", "Complete: CompletionsReached"]);
        assert!(status["completionTime"].is_string());
    });
}

#[test]
fn each_index_is_done_once() {
    let spec = json!({"completionMode": "Indexed", "completions": 5, "parallelism": 3});
    run(spec, 30, &first_fails, &|status| {
        assert_eq!(counted(status), [5, 1]);
        assert_eq!(status["completedIndexes"], "0-4");
    });
}

#[test]
fn job_without_completions_completes_after_one_success_once_all_pods_end() {
    run(json!({"completions": null, "parallelism": 3}), 20, &first_fails, &|status| {
        assert_eq!(counted(status), [2, 1]);
        assert_eq!(conditions(status).len(), 2);
    });
}

#[test]
fn job_fails_at_the_backoff_limit() {
    run(json!({"backoffLimit": 2}), 45, &|| Box::new(|_| Some(1)), &|status| {
        assert_eq!(counted(status), [0, 3]);
        assert_eq!(conditions(status), ["FailureTarget: BackoffLimitExceeded", "Failed: BackoffLimitExceeded"]);
        assert_eq!(status["completionTime"], Value::Null);
    });
}

#[test]
fn failed_pods_are_replaced_with_exponential_backoff() {
    let mut cluster = Cluster::of([node("n1", "True"), job(json!({}))]);
    let mut pod_counts = Vec::new();
    cluster.settle();
    cluster.advance_time(80, |cluster| {
        tick(cluster, &|_| Some(1));
        pod_counts.push(cluster.all(Resource::PODS).len());
    });
    let since = |count: usize| pod_counts.iter().position(|pods| *pods == count).unwrap();
    assert_eq!([since(3) - since(2), since(4) - since(3)], [22, 42], "backoffs of 20 s and 40 s, plus 2 s of run time");
}

#[test]
fn backoff_limit_per_index_fails_only_that_index() {
    let spec = json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3, "backoffLimitPerIndex": 1,
        "backoffLimit": i32::MAX});
    let exit_code = || -> ExitCodeFn { Box::new(|pod| Some(i64::from(index(pod) == Some("1")))) };
    run(spec, 30, &exit_code, &|status| {
        assert_eq!(counted(status), [2, 2]);
        assert_eq!((&status["completedIndexes"], &status["failedIndexes"]), (&json!("0,2"), &json!("1")));
        assert_eq!(conditions(status), ["FailureTarget: FailedIndexes", "Failed: FailedIndexes"]);
    });
}

#[test]
fn max_failed_indexes_fails_the_job_and_stops_its_pods() {
    let spec = json!({"completionMode": "Indexed", "completions": 4, "parallelism": 4, "backoffLimitPerIndex": 0,
        "maxFailedIndexes": 1, "backoffLimit": i32::MAX});
    let fails = |pod: &Value| index(pod).is_some_and(|index| index < "2").then_some(1);
    run(spec, 20, &|| Box::new(fails), &|status| {
        assert_eq!(counted(status), [0, 4]);
        assert_eq!(status["failedIndexes"], "0,1");
        assert_eq!(conditions(status)[1], "Failed: MaxFailedIndexesExceeded");
    });
}

#[test]
fn pod_failure_policy_ignores_or_fails_by_exit_code() {
    let rule = |action: &str, code: i64| json!({"action": action, "onExitCodes": {"operator": "In", "values": [code]}});
    let policy = json!({"rules": [rule("Ignore", 3), rule("FailJob", 42)]});
    let spec = json!({"podFailurePolicy": policy, "backoffLimit": 0});
    run(spec.clone(), 20, &|| Box::new(|_| Some(42)), &|status| {
        assert_eq!(counted(status), [0, 1]);
        let failed = &status["conditions"][1];
        assert_eq!((&failed["type"], &failed["reason"]), (&json!("Failed"), &json!("PodFailurePolicy")));
        let message = failed["message"].as_str().unwrap();
        assert!(message.ends_with("failed with exit code 42 matching FailJob rule at index 1"), "{message}");
    });
    let ignored = || -> ExitCodeFn {
        let first = first_fails();
        Box::new(move |pod| first(pod).map(|code| code * 3))
    };
    run(spec, 20, &ignored, &|status| {
        assert_eq!(counted(status), [1, 0]);
        assert_eq!(conditions(status)[1], "Complete: CompletionsReached");
    });
}

#[test]
fn pod_failure_policy_supports_the_not_in_operator() {
    let rule = json!({"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [1]}});
    let spec = json!({"podFailurePolicy": {"rules": [rule]}});
    run(spec.clone(), 20, &|| Box::new(|_| Some(2)), &|status| {
        assert_eq!(conditions(status)[1], "Failed: PodFailurePolicy");
    });
    run(spec, 30, &first_fails, &|status| assert_eq!(counted(status), [1, 1]));
}

#[test]
fn pod_failure_policy_can_ignore_disruptions() {
    let ends = |rules: Value| {
        let disrupted = json!({"phase": "Failed", "conditions": [{"type": "DisruptionTarget", "status": "True"}]});
        let spec = json!({"podFailurePolicy": {"rules": rules}, "backoffLimit": 0});
        let mut cluster = Cluster::of([node("n1", "True"), job(spec), job_pod("a", json!({ "status": disrupted }))]);
        cluster.advance_time(30, |cluster| tick(cluster, &|_| Some(0)));
        conditions(&cluster.get(&job_ref()).unwrap()["status"]).pop().unwrap()
    };
    let rule = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]});
    assert_eq!(
        [ends(json!([rule])), ends(json!([]))],
        ["Complete: CompletionsReached", "Failed: BackoffLimitExceeded"]
    );
}

#[test]
fn success_policy_completes_a_job_with_some_indexes() {
    let policy = json!({"rules": [{"succeededIndexes": "1-3", "succeededCount": 2}]});
    let spec = json!({"completionMode": "Indexed", "completions": 5, "parallelism": 5, "successPolicy": policy});
    let ends = |pod: &Value| index(pod).is_some_and(|index| ["0", "1", "3"].contains(&index)).then_some(0);
    run(spec, 20, &|| Box::new(ends), &|status| {
        assert_eq!(counted(status), [3, 0], "the remaining pods were stopped and do not count as failed");
        assert_eq!(conditions(status), ["SuccessCriteriaMet: SuccessPolicy", "Complete: SuccessPolicy"]);
    });
}

#[test]
fn job_fails_after_its_active_deadline() {
    run(json!({"activeDeadlineSeconds": 5}), 20, &|| Box::new(|_| None), &|status| {
        assert_eq!(counted(status), [0, 1]);
        assert_eq!(conditions(status)[1], "Failed: DeadlineExceeded");
    });
}

#[test]
fn suspended_job_has_no_pods_and_continues_when_resumed() {
    let objects = || vec![node("n1", "True"), job(json!({"parallelism": 2, "completions": 2}))];
    run_with_crashes(&objects, &|cluster| {
        cluster.settle();
        cluster.advance_time(3, |cluster| tick(cluster, &|_| None));
        cluster.edit(&job_ref(), json!({"spec": {"suspend": true}}));
        cluster.settle();
        cluster.advance_time(5, |cluster| tick(cluster, &|_| None));
        let status = &cluster.get(&job_ref()).unwrap()["status"];
        assert_eq!((counted(status), conditions(status)), ([0, 0], vec!["Suspended: JobSuspended".to_owned()]));
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
        cluster.edit(&job_ref(), json!({"spec": {"suspend": false}}));
        cluster.settle();
        let status = &cluster.get(&job_ref()).unwrap()["status"];
        assert_eq!(status["startTime"], json!(at(8).rfc3339()), "resuming resets startTime");
        cluster.advance_time(10, |cluster| tick(cluster, &|_| Some(0)));
        let status = &cluster.get(&job_ref()).unwrap()["status"];
        assert_eq!((counted(status), conditions(status).len()), ([2, 0], 2));
    });
}

#[test]
fn pod_replacement_policy_decides_when_a_deleted_pod_is_replaced() {
    let pods_after_deletion = |policy: &str| {
        let spec = json!({"podReplacementPolicy": policy});
        let mut cluster = Cluster::of([node("n1", "True"), job(spec)]);
        cluster.settle();
        cluster.advance_time(3, |cluster| tick(cluster, &|_| None));
        let pod = reference(cluster.all(Resource::PODS)[0]);
        cluster.delete(&pod, None, None);
        cluster.settle();
        let at_once = cluster.all(Resource::PODS).len();
        cluster.advance_time(20, |cluster| tick(cluster, &|_| Some(0)));
        assert_eq!(counted(&cluster.get(&job_ref()).unwrap()["status"]), [1, 1]);
        at_once
    };
    assert_eq!([pods_after_deletion("TerminatingOrFailed"), pods_after_deletion("Failed")], [2, 1]);
}

#[test]
fn finished_job_and_its_pods_are_deleted_after_the_ttl() {
    let objects = || vec![node("n1", "True"), job(json!({"ttlSecondsAfterFinished": 5}))];
    run_with_crashes(&objects, &|cluster| {
        cluster.settle();
        cluster.advance_time(6, |cluster| tick(cluster, &|_| Some(0)));
        assert!(cluster.get(&job_ref()).is_some());
        cluster.advance_time(10, |cluster| tick(cluster, &|_| Some(0)));
        assert!(cluster.get(&job_ref()).is_none());
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
    });
}

#[test]
fn pods_of_a_deleted_job_lose_their_finalizer() {
    let objects = || vec![node("n1", "True"), job(json!({"parallelism": 2, "completions": 2}))];
    run_with_crashes(&objects, &|cluster| {
        cluster.settle();
        cluster.advance_time(3, |cluster| tick(cluster, &|_| None));
        cluster.remove(&job_ref());
        cluster.settle();
        cluster.advance_time(5, |cluster| tick(cluster, &|_| None));
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
    });
}
