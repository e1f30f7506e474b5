//! Tests of `xebec why`: for each common problem, checks the explanation and the advice derived from the objects.

use serde_json::{Value, json};

use super::finding::{Finding, Health};
use super::pod_context::PodContext;
use super::{claim, pod, workload};

/// A pod of Deployment `web` on node `n1`, with one container `app`.
fn scheduled_pod(phase: &str, status: Value) -> Value {
    let owner = json!({"kind": "ReplicaSet", "name": "web-5f", "controller": true});
    let labels = json!({"pod-template-hash": "5f"});
    let readiness = json!({"httpGet": {"path": "/healthz", "port": 8080}});
    let app = json!({"name": "app", "image": "shop/web:2", "readinessProbe": readiness, "resources": {"limits": {"memory": "64Mi"}}});
    let ready = json!({"type": "Ready", "status": "False"});
    json!({
        "kind": "Pod",
        "metadata": {"name": "web-5f-x", "labels": labels, "ownerReferences": [owner]},
        "spec": {"nodeName": "n1", "containers": [app]},
        "status": {"phase": phase, "conditions": [ready], "containerStatuses": [status]},
    })
}

fn waiting(reason: &str, message: &str) -> Value {
    json!({"name": "app", "ready": false, "state": {"waiting": {"reason": reason, "message": message}}})
}

fn crashing(terminated: &Value) -> Value {
    let mut status = waiting("CrashLoopBackOff", "back-off 20s restarting failed container=app");
    status["lastState"] = json!({"terminated": terminated});
    status
}

fn event(reason: &str, message: &str) -> Value {
    json!({"reason": reason, "message": message, "involvedObject": {"kind": "Pod", "name": "web-5f-x"}})
}

/// Checks the explanation and the prefix of the advice.
fn check(context: &PodContext<'_>, explanation: &str, advice: &str) {
    assert_finding(&pod::explain(context), explanation, advice);
}

fn assert_finding(found: &Finding, explanation: &str, advice: &str) {
    assert_eq!(found.explanation, explanation);
    assert!(found.advice.starts_with(advice) && found.advice.is_empty() == advice.is_empty(), "{:?}", found.advice);
}

fn check_waiting(reason: &str, message: &str, explanation: &str, advice: &str) {
    check(&PodContext::from_pod(&scheduled_pod("Pending", waiting(reason, message))), explanation, advice);
}

#[test]
fn image_pull_errors_are_explained() {
    let check = |message: &str, explanation: &str, advice: &str| {
        let back_off = format!("Back-off pulling image \"shop/web:2\": ErrImagePull: {message}");
        let explanation =
            format!("is not running: image \"shop/web:2\" of container app cannot be pulled: {explanation}");
        check_waiting("ErrImagePull", message, &explanation, advice);
        check_waiting("ImagePullBackOff", &back_off, &explanation, advice);
    };
    let fix_name = "Fix the image name: `xebec set image deployment/web app=IMAGE`";
    check("docker.io/shop/web:2: not found", "the registry has no such image or tag", fix_name);
    check(
        "https://r.example/v2/: pull access denied, repository does not exist or may require authorization",
        "the image does not exist or requires authentication",
        "Fix the image name, or add an image pull Secret",
    );
    check("cannot reach https://r.example/v2/", "its node cannot reach the registry", "Check the registry's hostname");
    check("the disk is on fire", "the disk is on fire", "Run `xebec describe`");
}

#[test]
fn invalid_image_name_and_pull_policy_never_are_explained() {
    let prefix = "is not running: image \"shop/web:2\" of container app cannot be pulled:";
    check_waiting("InvalidImageName", "", &format!("{prefix} the image name is invalid"), "Fix the image name");
    let never = format!("{prefix} the image is not on the node and imagePullPolicy is Never");
    check_waiting("ErrImageNeverPull", "", &never, "Put an image archive");
}

fn check_scheduler(message: &str, explanation: &str, advice: &str) {
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    let pod = json!({"metadata": {"name": "a"}, "spec": {}, "status": {"phase": "Pending", "conditions": [condition]}});
    check(&PodContext::from_pod(&pod), &format!("is not scheduled: {explanation}"), advice);
}

#[test]
fn each_unschedulable_reason_is_explained() {
    let check = |reason: &str, description: &str, advice: &str| {
        let message = format!(
            "0/1 nodes are available: 1 {reason}. preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod."
        );
        check_scheduler(&message, &format!("0 of 1 nodes fit: 1 {description}"), advice);
    };
    check("Insufficient cpu", "with insufficient cpu", "Lower its cpu request");
    check("Too many pods", "at the pod limit", "Add a node");
    check("node(s) were unschedulable", "cordoned", "Uncordon");
    check("node(s) were not ready", "not ready", "List them with `xebec get nodes`");
    check("node(s) had untolerated taint {gpu: yes}", "with the taint gpu=yes", "Give the pod a toleration for gpu");
    check(
        "node(s) had untolerated taint {node.kubernetes.io/unreachable: }",
        "unreachable",
        "List them with `xebec get nodes`",
    );
    check("node(s) didn't match Pod's node affinity/selector", "without the required labels", "Label a node");
    check(
        "node(s) didn't have free ports for the requested pod ports",
        "with its host port already in use",
        "Remove hostPort",
    );
    check("node(s) didn't support user namespaces", "without support for user namespaces", "Remove hostUsers");
    check(
        "node(s) didn't match pod anti-affinity rules",
        "violating pod anti-affinity rules",
        "Add a node, or make the anti-affinity preferred",
    );
    check("node(s) didn't match pod affinity rules", "without the pods that its affinity requires", "Start those pods");
    check("node(s) didn't match PersistentVolume's node affinity", "without access to its volume", "Free up capacity");
    check("node(s) had no available volume zone", "outside its volume's zone", "Free up capacity in the volume's zone");
    check("cannot allocate all claims", "without free devices for its claims", "Stop pods that use such devices");
    check("node(s) hummed", "node(s) hummed", "Run `xebec describe`");
}

#[test]
fn missing_resource_claim_is_explained() {
    let claims =
        json!([{"name": "disk", "resourceClaimName": "disk"}, {"name": "gpu", "resourceClaimTemplateName": "gpu"}]);
    let pod = json!({"metadata": {"name": "a"}, "spec": {"resourceClaims": claims}, "status": {"phase": "Pending"}});
    let explanation = "is not scheduled yet: no claim has been created from ResourceClaimTemplate gpu";
    check(&PodContext::from_pod(&pod), explanation, "Create that template");
    let missing = "0/2 nodes are available: resourceclaim \"disk\" not found.";
    check_scheduler(missing, "the required claim \"disk\" does not exist", "Create the ResourceClaim disk");
    let class = "request gpu: device class gpu.example.com does not exist";
    let message = format!("0/2 nodes are available: {class}.");
    check_scheduler(&message, &format!("0 of 2 nodes fit: {class}"), "`xebec get deviceclasses`");
}

#[test]
fn advice_addresses_the_reason_that_affects_most_nodes() {
    let message = "0/3 nodes are available: 1 Insufficient memory, 2 node(s) were unschedulable. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
    check_scheduler(message, "0 of 3 nodes fit: 1 with insufficient memory, 2 cordoned", "Uncordon");
    check_scheduler("no nodes available to schedule pods", "the cluster has no nodes that run pods", "Join a node");
}

#[test]
fn missing_or_unbound_volume_claim_is_explained() {
    let missing = "0/2 nodes are available: persistentvolumeclaim \"data\" not found.";
    check_scheduler(missing, "the required claim \"data\" does not exist", "Create the PersistentVolumeClaim data");
    let message = "0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.";
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    let pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending", "conditions": [condition]}});
    let claims = [json!({"metadata": {"name": "data"}, "status": {"phase": "Pending"}})];
    let involved = json!({"kind": "PersistentVolumeClaim", "name": "data"});
    let detail = "no persistent volumes available for this claim and no storage class is set";
    let events = [json!({"reason": "FailedBinding", "message": detail, "involvedObject": involved})];
    let context = PodContext { claims: &claims, events: &events, ..PodContext::from_pod(&pod) };
    check(&context, &format!("is not scheduled: its claim data is not bound: {detail}"), "Set storageClassName");
    assert_finding(&claim::explain(&claims[0], &[]), "is not bound yet", "Wait");
}

#[test]
fn crash_is_explained_by_its_exit_code() {
    let check = |terminated: Value, explanation: &str, advice: &str| {
        check(
            &PodContext::from_pod(&scheduled_pod("Running", crashing(&terminated))),
            &format!("is crashing: container app {explanation}"),
            advice,
        );
    };
    let code = |code: i32| json!({"exitCode": code, "reason": "Error"});
    let memory = "was killed because it exceeded its memory limit of 64Mi";
    check(json!({"exitCode": 137, "reason": "OOMKilled"}), memory, "Raise the limit");
    check(
        code(137),
        "exited with code 137: it was killed (SIGKILL)",
        "Check its logs: `xebec logs web-5f-x -c app --previous`",
    );
    check(code(127), "exited with code 127: its command was not found", "Fix the command");
    check(code(126), "exited with code 126: its command cannot be executed", "Make the file executable");
    check(code(1), "exited with code 1", "Check its logs");
    check(json!({"exitCode": 1, "message": "no DB_URL\nbye"}), "exited with code 1: no DB_URL", "Check its logs");
    check(
        json!({"exitCode": 0, "reason": "Completed"}),
        "exited with code 0 but is expected to keep running",
        "Keep the process in the foreground",
    );
    let start_error = "exec: \"srv\": executable file not found in $PATH";
    let explanation = format!("exited with code 128: its command was not found: {start_error}");
    let long = format!("runc create failed: unable to start container process: {start_error}: unknown");
    check(json!({"exitCode": 128, "reason": "StartError", "message": long}), &explanation, "Fix the command");
}

#[test]
fn log_line_is_quoted_when_there_is_no_other_explanation() {
    let check = |pod: &Value, explanation: &str, advice: &str| {
        let log_lines = [("app".to_owned(), "Error: DATABASE_URL is not set".to_owned())];
        check(&PodContext { log_lines: &log_lines, ..PodContext::from_pod(pod) }, explanation, advice);
    };
    let crashes = |terminated: Value| scheduled_pod("Running", crashing(&terminated));
    let prefix = "is crashing: container app exited with code";
    let read = "See the earlier log lines: `xebec logs web-5f-x -c app --previous`";
    check(&crashes(json!({"exitCode": 1})), &format!("{prefix} 1: Error: DATABASE_URL is not set"), read);
    let detail = json!({"exitCode": 1, "message": "no DB_URL"});
    check(&crashes(detail), &format!("{prefix} 1: no DB_URL"), "Check its logs");
    let mut failed = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 2}}});
    let explanation = "has failed: container app exited with code 2: Error: DATABASE_URL is not set";
    check(
        &scheduled_pod("Failed", failed.clone()),
        explanation,
        "See the earlier log lines: `xebec logs web-5f-x -c app`",
    );
    failed["state"]["terminated"]["reason"] = json!("OOMKilled");
    let memory = "has failed: container app was killed because it exceeded its memory limit of 64Mi";
    check(&scheduled_pod("Failed", failed), memory, "Raise the limit");
}

#[test]
fn failing_probe_is_explained() {
    let running = json!({"name": "app", "ready": false, "started": true, "state": {"running": {}}});
    let pod = scheduled_pod("Running", running);
    let events = [event("Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 503")];
    let explanation =
        "is not ready: the readiness probe of container app is failing: HTTP probe failed with statuscode: 503";
    check(
        &PodContext { events: &events, ..PodContext::from_pod(&pod) },
        explanation,
        "Make the container respond to `GET /healthz` on port 8080",
    );
    let explanation = "is not ready yet: container app is running, but its readiness probe has not succeeded";
    check(&PodContext::from_pod(&pod), explanation, "Wait");
    let pod = scheduled_pod("Running", crashing(&json!({"exitCode": 143})));
    let events = [event("Killing", "Container app failed liveness probe, will be restarted")];
    let explanation = "is crashing: container app was killed because its liveness probe failed";
    check(&PodContext { events: &events, ..PodContext::from_pod(&pod) }, explanation, "Make the container respond");
}

#[test]
fn missing_config_map_or_secret_is_explained() {
    let map = "is not running: the required ConfigMap \"conf\" does not exist";
    check_waiting(
        "CreateContainerConfigError",
        "configmap \"conf\" not found",
        map,
        "Create it (`xebec create configmap conf",
    );
    let key = "is not running: secret db lacks the required key \"password\"";
    check_waiting("CreateContainerConfigError", "couldn't find key password in secret db", key, "Add the key");
    let mut pod = scheduled_pod("Pending", waiting("ContainerCreating", ""));
    pod["status"]["message"] = json!("MountVolume.SetUp failed for volume \"tls\" : secret \"cert\" not found");
    let explanation = "is not running: the required Secret \"cert\" does not exist";
    check(&PodContext::from_pod(&pod), explanation, "Create it (`xebec create secret generic cert");
}

#[test]
fn unreachable_or_deleted_node_is_explained() {
    let mut pod = scheduled_pod("Running", json!({"name": "app", "ready": true, "state": {"running": {}}}));
    let ready = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let mut node = json!({"status": {"conditions": [ready]}});
    let explanation = "its node n1 has been unreachable since 2026-01-01T00:00:00Z";
    let advice = "Check that the machine is up and `xebec agent` is running on it.";
    check(
        &PodContext { node: Some(&node), ..PodContext::from_pod(&pod) },
        &format!("is not ready: {explanation}"),
        advice,
    );
    let toleration = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 10});
    pod["spec"]["tolerations"] = json!([toleration]);
    let delayed =
        format!("{advice} While several nodes in its zone are down, eviction of the pod is delayed or suspended");
    check(
        &PodContext { node: Some(&node), ..PodContext::from_pod(&pod) },
        &format!("is not ready: {explanation}"),
        &delayed,
    );
    node["spec"]["taints"] = json!([{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]);
    check(
        &PodContext { node: Some(&node), ..PodContext::from_pod(&pod) },
        &format!("is not ready: {explanation}"),
        &format!("{advice} The pod may still be running. By default it is evicted after about six minutes"),
    );
    pod["metadata"]["annotations"] = json!({"xebec.dev/own-tolerations": "true"});
    let advice = format!("{advice} If the node stays down, the pod is evicted after 10 s");
    check(
        &PodContext { node: Some(&node), ..PodContext::from_pod(&pod) },
        &format!("is not ready: {explanation}"),
        &advice,
    );
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:05:00Z");
    let context = PodContext { node: Some(&node), ..PodContext::from_pod(&pod) };
    check(&context, &format!("is being deleted, and {explanation}"), "Bring the node back");
    let context = PodContext { node: Some(&Value::Null), ..context };
    check(&context, "is being deleted, and its node n1 is no longer in the cluster", "Bring the node back");
}

#[test]
fn completed_failed_and_evicted_pods_are_explained() {
    let done = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 0}}});
    check(
        &PodContext::from_pod(&scheduled_pod("Succeeded", done)),
        "has completed: all its containers exited with code 0",
        "",
    );
    let failed = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 2}}});
    let mut pod = scheduled_pod("Failed", failed);
    check(&PodContext::from_pod(&pod), "has failed: container app exited with code 2", "Check its logs");
    pod["status"]["reason"] = json!("Evicted");
    pod["status"]["message"] = json!("The node was low on resource: memory.");
    check(&PodContext::from_pod(&pod), "was evicted: The node was low on resource: memory.", "Set resources.requests");
}

#[test]
fn rejection_by_the_node_is_explained() {
    let check = |reason: &str, detail: &str, advice: &str| {
        let status = json!({"phase": "Failed", "reason": reason, "message": format!("Pod was rejected: {detail}")});
        let pod = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": status});
        check(&PodContext::from_pod(&pod), &format!("was rejected by its node: {detail}"), advice);
    };
    check("OutOfcpu", "cpu: 1600m requested, 1500m of the node's 2000m are free", "Remove nodeName");
    check("NodePorts", "port 80/TCP of the node is another pod's", "Remove hostPort");
    check("SysctlForbidden", "securityContext.sysctls: kernel.sem is not allowed on this node", "Remove that sysctl");
}

#[test]
fn starting_pod_reports_its_progress() {
    let wait = |status: Value, explanation: &str| {
        check(&PodContext::from_pod(&scheduled_pod("Pending", status)), explanation, "Wait")
    };
    wait(waiting("ContainerCreating", ""), "is not running yet: container app is being created");
    let mut pod = scheduled_pod("Pending", waiting("PodInitializing", ""));
    pod["spec"]["initContainers"] = json!([{"name": "migrate"}]);
    pod["status"]["initContainerStatuses"] = json!([{"name": "migrate", "ready": false, "state": {"running": {}}}]);
    check(&PodContext::from_pod(&pod), "is not running yet: its init container migrate has not finished", "Wait");
    pod["status"]["initContainerStatuses"][0]["state"] = json!({"terminated": {"exitCode": 3}});
    check(&PodContext::from_pod(&pod), "is crashing: container migrate exited with code 3", "Check its logs");
    let bare = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": {"phase": "Pending"}});
    check(&PodContext::from_pod(&bare), "is not running yet: node n1 has not started it", "Wait");
}

#[test]
fn running_pod_reports_its_restarts() {
    let mut status = json!({"name": "app", "ready": true, "restartCount": 0, "state": {"running": {}}});
    let running = |status: &Value| {
        let mut pod = scheduled_pod("Running", status.clone());
        pod["status"]["conditions"][0]["status"] = json!("True");
        pod
    };
    check(&PodContext::from_pod(&running(&status)), "runs", "");
    status["restartCount"] = json!(4);
    status["lastState"] = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    let explanation = "runs, after 4 restarts: container app was killed because it exceeded its memory limit of 64Mi";
    check(&PodContext::from_pod(&running(&status)), explanation, "Raise the limit");
}

fn deployment(replicas: u32, ready: u32, conditions: Value) -> Value {
    let status = json!({"readyReplicas": ready, "conditions": conditions});
    json!({"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas}, "status": status})
}

#[test]
fn workload_reports_its_worst_pod() {
    let unhealthy = || Some(("web-1", Finding::unhealthy("crashes: x", "Do y")));
    let healthy = || Some(("web-1", Finding::healthy("runs")));
    let check = |object: &Value, worst, explanation: &str, advice: &str| {
        assert_finding(&workload::explain(object, &[], worst), explanation, advice)
    };
    check(&deployment(3, 1, json!([])), unhealthy(), "has 1 of 3 pods ready: pod web-1 crashes: x", "Do y");
    check(&deployment(3, 3, json!([])), healthy(), "runs: 3 of 3 pods are ready", "");
    check(&deployment(3, 0, json!([])), None, "has no pods yet", "Wait");
    check(
        &deployment(0, 0, json!([])),
        None,
        "has no pods: it is scaled to 0",
        "`xebec scale deployment/web --replicas=1`",
    );
    let job = |kind: &str| json!({"kind": "Job", "status": {"conditions": [{"type": kind, "status": "True", "message": "m"}]}});
    check(&job("Complete"), healthy(), "has completed", "");
    check(&job("Failed"), unhealthy(), "has failed: m; pod web-1 crashes: x", "Do y");
    let service = json!({"kind": "Service", "spec": {"selector": {"app": "web"}}});
    check(&service, unhealthy(), "has an unhealthy pod: pod web-1 crashes: x", "Do y");
    check(&service, None, "has no pods: no running pod matches its selector", "Fix its selector");
}

#[test]
fn pods_that_were_replaced_do_not_count() {
    let (web, job) = (deployment(1, 1, json!([])), json!({"kind": "Job"}));
    let evicted = json!({"status": {"phase": "Failed"}});
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let counted = [(&web, &evicted), (&job, &evicted), (&web, &terminating)]
        .map(|(owner, pod)| workload::is_relevant(owner, pod));
    assert_eq!(counted, [false, true, false]);
}

#[test]
fn exceeded_quota_is_explained() {
    let quota = "exceeded quota: team, requested: pods=1, used: pods=2, limited: pods=2";
    let message = format!("pods \"web-5f-z\" is forbidden: {quota}");
    let explanation = "cannot create pods: quota team is exceeded (requested: pods=1, used: pods=2, limited: pods=2)";
    let failure = json!([{"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message}]);
    assert_finding(
        &workload::explain(&deployment(3, 2, failure), &[], None),
        explanation,
        "Raise the quota (`xebec edit resourcequota team`)",
    );
    let set = json!({"kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"replicas": 1}, "status": {}});
    assert_finding(&workload::explain(&set, &[event("FailedCreate", &message)], None), explanation, "Raise the quota");
}

#[test]
fn first_of_the_worst_findings_is_reported() {
    let all =
        [Finding::healthy("a"), Finding::unhealthy("b", ""), Finding::pending("c", ""), Finding::unhealthy("d", "")];
    let worst = Finding::worst(all).map(|found| (found.state, found.explanation));
    assert_eq!(worst, Some((Health::Unhealthy, "b".to_owned())));
}

#[test]
fn advice_for_immutable_specs_is_to_recreate() {
    let killed = json!({"name": "app", "state": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}});
    for (owners, owner) in
        [(json!([]), "pod/web-5f-x"), (json!([{"kind": "Job", "name": "j", "controller": true}]), "job/j")]
    {
        let misconfigured_pod = scheduled_pod("Pending", waiting("CreateContainerConfigError", "runs as root"));
        for mut pod in [scheduled_pod("Failed", killed.clone()), misconfigured_pod] {
            pod["metadata"]["ownerReferences"] = owners.clone();
            let advice = pod::explain(&PodContext::from_pod(&pod)).advice;
            let recreate =
                format!("change the manifest of {owner} and recreate it with `xebec replace --force -f FILE`");
            assert!(advice.ends_with(&recreate), "{advice}");
        }
    }
}

#[test]
fn unready_stateful_set_and_recreate_deployment_wait_for_a_terminating_pod() {
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let set = |ready: u32| json!({"kind": "StatefulSet", "spec": {"replicas": 1}, "status": {"readyReplicas": ready}});
    let mut recreating = deployment(1, 0, json!([]));
    recreating["spec"]["strategy"] = json!({"type": "Recreate"});
    let waits = [set(0), set(1), recreating, deployment(1, 0, json!([]))]
        .map(|object| workload::waits_for(&object, &terminating));
    assert_eq!(waits, [true, false, true, false]);
}

#[test]
fn pod_waiting_for_an_external_provisioner_is_explained() {
    let pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending"}});
    let claims = [json!({"metadata": {"name": "data"}, "status": {"phase": "Pending"}})];
    let detail = "Waiting for a volume to be created by the external provisioner";
    let events = [json!({"message": detail, "involvedObject": {"kind": "PersistentVolumeClaim", "name": "data"}})];
    let context = PodContext { claims: &claims, events: &events, ..PodContext::from_pod(&pod) };
    check(
        &context,
        &format!("is not scheduled: its claim data is not bound: {detail}"),
        "Check that the provisioner is running",
    );
}

#[test]
fn pod_that_waits_for_a_volume_is_not_blamed() {
    let cases = [
        ("volume \"v\" is still in use by pod a: this pod starts when that one has stopped", "Wait"),
        ("cannot open /d of volume \"v\": the directory is missing", "Check the volume's directory or disk on node n1"),
    ];
    for (message, advice) in cases {
        let pod = json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Running", "message": message}});
        check(&PodContext::from_pod(&pod), &format!("is not running: {message}"), advice);
    }
}

#[test]
fn failed_pod_explains_its_workload_until_it_is_replaced() {
    for (existing, is_relevant) in [(0, true), (1, false)] {
        let deployment = json!({"kind": "Deployment", "spec": {"replicas": 1}, "status": {"replicas": existing}});
        assert_eq!(super::workload::is_relevant(&deployment, &json!({"status": {"phase": "Failed"}})), is_relevant);
    }
}
