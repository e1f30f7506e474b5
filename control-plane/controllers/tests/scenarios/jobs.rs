//! Jobs: each pod counts once, whenever the leader dies; and every way to succeed and to fail.

use std::cell::RefCell;

use serde_json::Value;

use super::support::crash::{play, same_end};
use super::*;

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

fn import() -> ObjectRef {
    ObjectRef::new(Resource::JOBS, "default", "import")
}

/// A pod of it.
fn worker(name: &str, with_what: Value) -> Value {
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "import", "uid": "uid-of-import",
        "controller": true, "blockOwnerDeletion": true});
    let metadata = json!({"uid": format!("uid-of-{name}"), "labels": {UID: "uid-of-import"}, "ownerReferences": [owner],
        "finalizers": ["batch.kubernetes.io/job-tracking"]});
    with(pod(name, "import", json!({ "metadata": metadata })), with_what)
}

/// Does what the controller would.
fn act(cluster: &mut Cluster) {
    let actions = cluster.look(&Key::new(Controller::Job, import())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
}

#[test]
fn creates_as_many_pods_as_may_run_at_a_time() {
    let cluster = Cluster::of([job(json!({"parallelism": 2, "completions": 3}))]);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        create pods/default/import-8bkhn {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import"}},"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}
        then tell jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-8bkhn
        create pods/default/import-llzqh {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import"}},"spec":{"containers":[{"image":"shop","name":"main"}],"restartPolicy":"Never"}}
        then tell jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-llzqh
        patch status jobs.batch/default/import@2 {"status":{"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0}}
    "#]],
    );
}

#[test]
fn a_pod_of_an_index_knows_it() {
    let cluster = Cluster::of([job(json!({"completionMode": "Indexed"}))]);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        create pods/default/import-0-llzqh {"metadata":{"annotations":{"batch.kubernetes.io/job-completion-index":"0"},"finalizers":["batch.kubernetes.io/job-tracking"],"labels":{"batch.kubernetes.io/controller-uid":"uid-of-import","batch.kubernetes.io/job-completion-index":"0"}},"spec":{"containers":[{"env":[{"name":"JOB_COMPLETION_INDEX","valueFrom":{"fieldRef":{"fieldPath":"metadata.labels['batch.kubernetes.io/job-completion-index']"}}}],"image":"shop","name":"main"}],"hostname":"import-0","restartPolicy":"Never"}}
        then tell jobs.batch/default/import Normal SuccessfulCreate: Created pod: import-0-llzqh
        patch status jobs.batch/default/import@2 {"status":{"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0}}
    "#]],
    );
}

#[test]
fn a_pod_is_named_then_let_go_then_counted() {
    let mut cluster = Cluster::of([job(json!({})), worker("import-a", json!({"status": {"phase": "Succeeded"}}))]);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        patch status jobs.batch/default/import@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"SuccessCriteriaMet"}],"ready":0,"startTime":"2030-01-01T00:00:00Z","terminating":0,"uncountedTerminatedPods":{"succeeded":["uid-of-import-a"]}}}
    "#]],
    );
    act(&mut cluster);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        patch pods/default/import-a@3 {"metadata":{"finalizers":null}}
    "#]],
    );
    act(&mut cluster);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        patch status jobs.batch/default/import@4 {"status":{"completionTime":"2030-01-01T00:00:00Z","conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"SuccessCriteriaMet"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Reached expected number of succeeded pods","reason":"CompletionsReached","status":"True","type":"Complete"}],"succeeded":1,"uncountedTerminatedPods":null}}
        then tell jobs.batch/default/import Normal Completed: Job completed
    "#]],
    );
}

#[test]
fn adopts_pods_with_the_finalizer_and_releases_them_without() {
    let orphan = with(worker("orphan", json!({})), json!({"metadata": {"ownerReferences": null, "finalizers": null}}));
    let stranger = worker("stranger", json!({"metadata": {"labels": {UID: "another"}}}));
    check(
        &Cluster::of([job(json!({})), orphan, stranger]),
        Controller::Job,
        &import(),
        expect![[r#"
        patch pods/default/stranger@4 {"metadata":{"finalizers":null,"ownerReferences":null}}
        patch pods/default/orphan@3 {"metadata":{"finalizers":["batch.kubernetes.io/job-tracking"],"ownerReferences":[{"apiVersion":"batch/v1","blockOwnerDeletion":true,"controller":true,"kind":"Job","name":"import","uid":"uid-of-import"}]}}
    "#]],
    );
}

#[test]
fn a_pod_that_is_too_much_does_not_count() {
    let cluster = Cluster::of([
        with(job(json!({"completions": 2})), json!({"status": {"startTime": START}})),
        worker("import-a", running("n1", "10.42.0.1")),
        worker("import-b", json!({"spec": {"nodeName": "n1"}})),
    ]);
    check(
        &cluster,
        Controller::Job,
        &import(),
        expect![[r#"
        patch pods/default/import-b@4 {"metadata":{"finalizers":null}}
        and then delete pods/default/import-b
        then tell jobs.batch/default/import Normal SuccessfulDelete: Deleted pod: import-b
        patch status jobs.batch/default/import@2 {"status":{"active":2,"ready":1,"terminating":0}}
    "#]],
    );
}

#[test]
fn others_look_after_jobs_that_name_them() {
    let managed = |by: &str| Cluster::of([job(json!({ "managedBy": by }))]).would(Controller::Job, &import());
    assert_eq!(managed("example.com/queue"), "nothing\n");
    assert!(managed("kubernetes.io/job-controller").starts_with("create pods"));
}

/// With which code a pod ends that runs; `None`: it goes on.
type End = Box<dyn Fn(&Value) -> Option<i64>>;

/// Stands in for scheduler and node: a pod runs a second after it was made, and ends a second later at the earliest.
fn tick(cluster: &mut Cluster, end: &dyn Fn(&Value) -> Option<i64>) {
    let key = cluster.world.heard("n1", at(cluster.now).uptime);
    cluster.due.extend(key);
    let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
    for pod in pods {
        let name = reference(&pod);
        let is_deleting = pod["metadata"]["deletionTimestamp"].is_string();
        let is_held = pod["metadata"]["finalizers"].as_array().is_some_and(|all| !all.is_empty());
        match pod["status"]["phase"].as_str().unwrap_or("Pending") {
            "Succeeded" | "Failed" if is_deleting && !is_held => cluster.remove(&name),
            "Succeeded" | "Failed" => {}
            _ if is_deleting => cluster.edit(&name, ended(137, cluster.now)),
            "Pending" => cluster.edit(&name, running("n1", "10.42.0.1")),
            _ => end(&pod).into_iter().for_each(|code| cluster.edit(&name, ended(code, cluster.now))),
        }
    }
}

fn ended(code: i64, now: u64) -> Value {
    let terminated = json!({"exitCode": code, "finishedAt": at(now).stamp()});
    let phase = if code == 0 { "Succeeded" } else { "Failed" };
    json!({"status": {"phase": phase, "conditions": [], "containerStatuses": [
        {"name": "main", "image": "shop", "restartCount": 0, "ready": false, "state": {"terminated": terminated}}]}})
}

fn index(pod: &Value) -> Option<&str> {
    pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"].as_str()
}

/// Runs a Job for so many seconds, with a crash after each action in turn. It ends the same way each time, with a status that `holds`.
fn run(spec: Value, seconds: u64, end: &dyn Fn() -> End, holds: &dyn Fn(&Value)) {
    let objects = || vec![node("n1", "True"), job(spec.clone())];
    same_end(&[Resource::JOBS], &objects, &|cluster| {
        let end = end();
        cluster.settle();
        cluster.pass(seconds, |cluster| tick(cluster, &*end));
        holds(&cluster.get(&import()).unwrap()["status"]);
    });
}

/// The conditions that hold, with their reasons.
fn conditions(status: &Value) -> Vec<String> {
    let holding = status["conditions"].as_array().into_iter().flatten().filter(|one| one["status"] == "True");
    holding.map(|one| format!("{}: {}", one["type"].as_str().unwrap(), one["reason"].as_str().unwrap())).collect()
}

/// How many have succeeded and failed, of which none may be left uncounted.
fn counted(status: &Value) -> [i64; 2] {
    assert_eq!(status["uncountedTerminatedPods"], Value::Null);
    assert_eq!((&status["active"], &status["terminating"]), (&Value::Null, &json!(0)));
    ["succeeded", "failed"].map(|field| status[field].as_i64().unwrap_or(0))
}

/// The first pod fails, all others succeed.
fn first_fails() -> End {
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
fn a_job_without_a_number_is_done_when_one_has_succeeded_and_all_have_ended() {
    run(json!({"completions": null, "parallelism": 3}), 20, &first_fails, &|status| {
        assert_eq!(counted(status), [2, 1]);
        assert_eq!(conditions(status).len(), 2);
    });
}

#[test]
fn a_job_that_fails_too_often_fails() {
    run(json!({"backoffLimit": 2}), 45, &|| Box::new(|_| Some(1)), &|status| {
        assert_eq!(counted(status), [0, 3]);
        assert_eq!(conditions(status), ["FailureTarget: BackoffLimitExceeded", "Failed: BackoffLimitExceeded"]);
        assert_eq!(status["completionTime"], Value::Null);
    });
}

#[test]
fn failed_pods_are_replaced_later_each_time() {
    let mut cluster = Cluster::of([node("n1", "True"), job(json!({}))]);
    let mut made = Vec::new();
    cluster.settle();
    cluster.pass(80, |cluster| {
        tick(cluster, &|_| Some(1));
        made.push(cluster.all(Resource::PODS).len());
    });
    let since = |count: usize| made.iter().position(|pods| *pods == count).unwrap();
    assert_eq!([since(3) - since(2), since(4) - since(3)], [22, 42], "20 s and 40 s, and two to run");
}

#[test]
fn an_index_has_a_limit_of_its_own() {
    let spec = json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3, "backoffLimitPerIndex": 1,
        "backoffLimit": i32::MAX});
    let end = || -> End { Box::new(|pod| Some(i64::from(index(pod) == Some("1")))) };
    run(spec, 30, &end, &|status| {
        assert_eq!(counted(status), [2, 2]);
        assert_eq!((&status["completedIndexes"], &status["failedIndexes"]), (&json!("0,2"), &json!("1")));
        assert_eq!(conditions(status), ["FailureTarget: FailedIndexes", "Failed: FailedIndexes"]);
    });
}

#[test]
fn too_many_failed_indexes_end_a_job_and_what_still_runs() {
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
fn a_policy_says_what_a_failure_means() {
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
    let ignored = || -> End {
        let first = first_fails();
        Box::new(move |pod| first(pod).map(|code| code * 3))
    };
    run(spec, 20, &ignored, &|status| {
        assert_eq!(counted(status), [1, 0]);
        assert_eq!(conditions(status)[1], "Complete: CompletionsReached");
    });
}

#[test]
fn a_policy_may_name_the_codes_that_it_does_not_mean() {
    let rule = json!({"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [1]}});
    let spec = json!({"podFailurePolicy": {"rules": [rule]}});
    run(spec.clone(), 20, &|| Box::new(|_| Some(2)), &|status| {
        assert_eq!(conditions(status)[1], "Failed: PodFailurePolicy");
    });
    run(spec, 30, &first_fails, &|status| assert_eq!(counted(status), [1, 1]));
}

#[test]
fn a_pod_that_was_disrupted_need_not_count() {
    let ends = |rules: Value| {
        let disrupted = json!({"phase": "Failed", "conditions": [{"type": "DisruptionTarget", "status": "True"}]});
        let spec = json!({"podFailurePolicy": {"rules": rules}, "backoffLimit": 0});
        let mut cluster = Cluster::of([node("n1", "True"), job(spec), worker("a", json!({ "status": disrupted }))]);
        cluster.pass(30, |cluster| tick(cluster, &|_| Some(0)));
        conditions(&cluster.get(&import()).unwrap()["status"]).pop().unwrap()
    };
    let rule = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]});
    assert_eq!(
        [ends(json!([rule])), ends(json!([]))],
        ["Complete: CompletionsReached", "Failed: BackoffLimitExceeded"]
    );
}

#[test]
fn a_job_may_succeed_by_a_part_of_its_indexes() {
    let policy = json!({"rules": [{"succeededIndexes": "1-3", "succeededCount": 2}]});
    let spec = json!({"completionMode": "Indexed", "completions": 5, "parallelism": 5, "successPolicy": policy});
    let ends = |pod: &Value| index(pod).is_some_and(|index| ["0", "1", "3"].contains(&index)).then_some(0);
    run(spec, 20, &|| Box::new(ends), &|status| {
        assert_eq!(counted(status), [3, 0], "the others were stopped, which is no failure");
        assert_eq!(conditions(status), ["SuccessCriteriaMet: SuccessPolicy", "Complete: SuccessPolicy"]);
    });
}

#[test]
fn a_job_that_takes_too_long_fails() {
    run(json!({"activeDeadlineSeconds": 5}), 20, &|| Box::new(|_| None), &|status| {
        assert_eq!(counted(status), [0, 1]);
        assert_eq!(conditions(status)[1], "Failed: DeadlineExceeded");
    });
}

#[test]
fn a_suspended_job_has_no_pods_and_goes_on_when_it_is_resumed() {
    let objects = || vec![node("n1", "True"), job(json!({"parallelism": 2, "completions": 2}))];
    play(&objects, &|cluster| {
        cluster.settle();
        cluster.pass(3, |cluster| tick(cluster, &|_| None));
        cluster.edit(&import(), json!({"spec": {"suspend": true}}));
        cluster.settle();
        cluster.pass(5, |cluster| tick(cluster, &|_| None));
        let status = &cluster.get(&import()).unwrap()["status"];
        assert_eq!((counted(status), conditions(status)), ([0, 0], vec!["Suspended: JobSuspended".to_owned()]));
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
        cluster.edit(&import(), json!({"spec": {"suspend": false}}));
        cluster.settle();
        let status = &cluster.get(&import()).unwrap()["status"];
        assert_eq!(status["startTime"], json!(at(8).stamp()), "it begins anew");
        cluster.pass(10, |cluster| tick(cluster, &|_| Some(0)));
        let status = &cluster.get(&import()).unwrap()["status"];
        assert_eq!((counted(status), conditions(status).len()), ([2, 0], 2));
    });
}

#[test]
fn a_deleted_pod_is_replaced_at_once_or_when_it_has_ended() {
    let pods_after_deletion = |policy: &str| {
        let spec = json!({"podReplacementPolicy": policy});
        let mut cluster = Cluster::of([node("n1", "True"), job(spec)]);
        cluster.settle();
        cluster.pass(3, |cluster| tick(cluster, &|_| None));
        let pod = reference(cluster.all(Resource::PODS)[0]);
        cluster.delete(&pod, None, None);
        cluster.settle();
        let at_once = cluster.all(Resource::PODS).len();
        cluster.pass(20, |cluster| tick(cluster, &|_| Some(0)));
        assert_eq!(counted(&cluster.get(&import()).unwrap()["status"]), [1, 1]);
        at_once
    };
    assert_eq!([pods_after_deletion("TerminatingOrFailed"), pods_after_deletion("Failed")], [2, 1]);
}

#[test]
fn a_job_that_has_ended_goes_with_its_pods_after_its_time() {
    let objects = || vec![node("n1", "True"), job(json!({"ttlSecondsAfterFinished": 5}))];
    play(&objects, &|cluster| {
        cluster.settle();
        cluster.pass(6, |cluster| tick(cluster, &|_| Some(0)));
        assert!(cluster.get(&import()).is_some());
        cluster.pass(10, |cluster| tick(cluster, &|_| Some(0)));
        assert!(cluster.get(&import()).is_none());
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
    });
}

#[test]
fn pods_of_a_deleted_job_are_not_held() {
    let objects = || vec![node("n1", "True"), job(json!({"parallelism": 2, "completions": 2}))];
    play(&objects, &|cluster| {
        cluster.settle();
        cluster.pass(3, |cluster| tick(cluster, &|_| None));
        cluster.remove(&import());
        cluster.settle();
        cluster.pass(5, |cluster| tick(cluster, &|_| None));
        assert_eq!(cluster.all(Resource::PODS).len(), 0);
    });
}
