//! A row for each reason why people ask: objects in, two sentences out.

use serde_json::{Value, json};

use super::finding::{Finding, State};
use super::pod_context::PodContext;
use super::{claim, pod, workload};

/// A pod of Deployment `web` on node `n1`, with one container `app`.
fn placed(phase: &str, status: Value) -> Value {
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

fn crashing(ended: &Value) -> Value {
    let mut status = waiting("CrashLoopBackOff", "back-off 20s restarting failed container=app");
    status["lastState"] = json!({"terminated": ended});
    status
}

fn event(reason: &str, message: &str) -> Value {
    json!({"reason": reason, "message": message, "involvedObject": {"kind": "Pod", "name": "web-5f-x"}})
}

/// What is said, and the first words of the advice.
fn check(seen: &PodContext<'_>, why: &str, todo: &str) {
    told(&pod::explain(seen), why, todo);
}

fn told(found: &Finding, why: &str, todo: &str) {
    assert_eq!(found.why, why);
    assert!(found.todo.starts_with(todo) && found.todo.is_empty() == todo.is_empty(), "{:?}", found.todo);
}

fn check_waiting(reason: &str, message: &str, why: &str, todo: &str) {
    check(&PodContext::alone(&placed("Pending", waiting(reason, message))), why, todo);
}

#[test]
fn an_image_that_cannot_be_pulled() {
    let check = |message: &str, why: &str, todo: &str| {
        let held = format!("Back-off pulling image \"shop/web:2\": ErrImagePull: {message}");
        let why = format!("does not run: image \"shop/web:2\" of container app cannot be pulled: {why}");
        check_waiting("ErrImagePull", message, &why, todo);
        check_waiting("ImagePullBackOff", &held, &why, todo);
    };
    let rename = "Correct the name: `xebec set image deployment/web app=IMAGE`";
    check("docker.io/shop/web:2: not found", "the registry has no such image or tag", rename);
    check(
        "https://r.example/v2/: pull access denied, repository does not exist or may require authorization",
        "the registry has no such image, or not for everybody",
        "Correct the name, or give the pod a pull Secret",
    );
    check("cannot reach https://r.example/v2/", "its node cannot reach the registry", "Check the registry's name");
    check("the disk is on fire", "the disk is on fire", "`xebec describe`");
}

#[test]
fn an_image_that_is_not_asked_for() {
    let begin = "does not run: image \"shop/web:2\" of container app cannot be pulled:";
    check_waiting("InvalidImageName", "", &format!("{begin} that is no name of an image"), "Correct the name");
    let never = format!("{begin} its node does not have it, and imagePullPolicy is Never");
    check_waiting("ErrImageNeverPull", "", &never, "Put an archive");
}

fn check_scheduler(message: &str, why: &str, todo: &str) {
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    let pod = json!({"metadata": {"name": "a"}, "spec": {}, "status": {"phase": "Pending", "conditions": [condition]}});
    check(&PodContext::alone(&pod), &format!("has no node: {why}"), todo);
}

#[test]
fn no_node_will_do() {
    let check = |reason: &str, how: &str, todo: &str| {
        let message = format!(
            "0/1 nodes are available: 1 {reason}. preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod."
        );
        check_scheduler(&message, &format!("0 of 1 will do: 1 {how}"), todo);
    };
    check("Insufficient cpu", "with too little cpu left", "Let it ask for less cpu");
    check("Too many pods", "full of pods", "Add a node");
    check("node(s) were unschedulable", "cordoned", "Uncordon");
    check("node(s) were not ready", "not ready", "`xebec get nodes`");
    check("node(s) had untolerated taint {gpu: yes}", "with the taint gpu=yes", "Give the pod a toleration for gpu");
    check("node(s) had untolerated taint {node.kubernetes.io/unreachable: }", "not heard of", "`xebec get nodes`");
    check("node(s) didn't match Pod's node affinity/selector", "without the labels that it asks for", "Label a node");
    check(
        "node(s) didn't have free ports for the requested pod ports",
        "with its host port taken",
        "Leave hostPort out",
    );
    check("node(s) didn't support user namespaces", "that cannot give it users of its own", "Leave hostUsers out");
    check("node(s) didn't match pod anti-affinity rules", "with pods that it must not meet", "Add a node, or prefer");
    check("node(s) didn't match pod affinity rules", "without the pods that it must be near", "Start those pods");
    check("node(s) didn't match PersistentVolume's node affinity", "without its volume", "Make room");
    check("node(s) had no available volume zone", "outside of its volume's zone", "Make room in the zone");
    check("cannot allocate all claims", "without free devices for its claims", "Stop pods that have such devices");
    check("node(s) hummed", "node(s) hummed", "`xebec describe`");
}

#[test]
fn a_claim_of_devices_that_is_not_made() {
    let claims =
        json!([{"name": "disk", "resourceClaimName": "disk"}, {"name": "gpu", "resourceClaimTemplateName": "gpu"}]);
    let pod = json!({"metadata": {"name": "a"}, "spec": {"resourceClaims": claims}, "status": {"phase": "Pending"}});
    let why = "has no node yet: it has no claim from ResourceClaimTemplate gpu";
    check(&PodContext::alone(&pod), why, "Create that template");
    let missing = "0/2 nodes are available: resourceclaim \"disk\" not found.";
    check_scheduler(missing, "there is no claim \"disk\", which it needs", "Create the ResourceClaim disk");
    let class = "request gpu: device class gpu.example.com does not exist";
    let message = format!("0/2 nodes are available: {class}.");
    check_scheduler(&message, &format!("0 of 2 will do: {class}"), "`xebec get deviceclasses`");
}

#[test]
fn the_advice_is_for_most_of_the_nodes() {
    let message = "0/3 nodes are available: 1 Insufficient memory, 2 node(s) were unschedulable. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
    check_scheduler(message, "0 of 3 will do: 1 with too little memory left, 2 cordoned", "Uncordon");
    check_scheduler("no nodes available to schedule pods", "the cluster has none that runs pods", "Join one");
}

#[test]
fn a_claim_without_a_volume() {
    let missing = "0/2 nodes are available: persistentvolumeclaim \"data\" not found.";
    check_scheduler(missing, "there is no claim \"data\", which it needs", "Create the PersistentVolumeClaim data");
    let message = "0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.";
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    let pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending", "conditions": [condition]}});
    let claims = [json!({"metadata": {"name": "data"}, "status": {"phase": "Pending"}})];
    let about = json!({"kind": "PersistentVolumeClaim", "name": "data"});
    let said = "no persistent volumes available for this claim and no storage class is set";
    let events = [json!({"reason": "FailedBinding", "message": said, "involvedObject": about})];
    let seen = PodContext { claims: &claims, events: &events, ..PodContext::alone(&pod) };
    check(&seen, &format!("has no node: its claim data has no volume: {said}"), "Name a class in storageClassName");
    told(&claim::explain(&claims[0], &[]), "has no volume yet", "Wait");
}

#[test]
fn a_crash_is_told_by_its_exit_code() {
    let check = |ended: Value, why: &str, todo: &str| {
        check(&PodContext::alone(&placed("Running", crashing(&ended))), &format!("crashes: container app {why}"), todo);
    };
    let code = |code: i32| json!({"exitCode": code, "reason": "Error"});
    let memory = "was killed because it used more memory than its limit of 64Mi";
    check(json!({"exitCode": 137, "reason": "OOMKilled"}), memory, "Raise the limit");
    check(
        code(137),
        "ended with exit code 137: it was killed (SIGKILL)",
        "Read its last words: `xebec logs web-5f-x -c app --previous`",
    );
    check(code(127), "ended with exit code 127: its command was not found", "Correct the command");
    check(code(126), "ended with exit code 126: its command cannot be executed", "Make the file executable");
    check(code(1), "ended with exit code 1", "Read its last words");
    check(
        json!({"exitCode": 1, "message": "no DB_URL\nbye"}),
        "ended with exit code 1: no DB_URL",
        "Read its last words",
    );
    check(
        json!({"exitCode": 0, "reason": "Completed"}),
        "ends with exit code 0 and is to run on",
        "Let the program stay",
    );
    let refused = "exec: \"srv\": executable file not found in $PATH";
    let why = format!("ended with exit code 128: its command was not found: {refused}");
    let long = format!("runc create failed: unable to start container process: {refused}: unknown");
    check(json!({"exitCode": 128, "reason": "StartError", "message": long}), &why, "Correct the command");
}

#[test]
fn a_container_is_quoted_where_nobody_else_says_why() {
    let check = |pod: &Value, why: &str, todo: &str| {
        let words = [("app".to_owned(), "Error: DATABASE_URL is not set".to_owned())];
        check(&PodContext { words: &words, ..PodContext::alone(pod) }, why, todo);
    };
    let crashes = |ended: Value| placed("Running", crashing(&ended));
    let begin = "crashes: container app ended with exit code";
    let read = "Read what it said before: `xebec logs web-5f-x -c app --previous`";
    check(&crashes(json!({"exitCode": 1})), &format!("{begin} 1: Error: DATABASE_URL is not set"), read);
    let said = json!({"exitCode": 1, "message": "no DB_URL"});
    check(&crashes(said), &format!("{begin} 1: no DB_URL"), "Read its last words");
    let mut failed = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 2}}});
    let why = "has failed: container app ended with exit code 2: Error: DATABASE_URL is not set";
    check(&placed("Failed", failed.clone()), why, "Read what it said before: `xebec logs web-5f-x -c app`");
    failed["state"]["terminated"]["reason"] = json!("OOMKilled");
    let memory = "has failed: container app was killed because it used more memory than its limit of 64Mi";
    check(&placed("Failed", failed), memory, "Raise the limit");
}

#[test]
fn a_probe_that_fails() {
    let running = json!({"name": "app", "ready": false, "started": true, "state": {"running": {}}});
    let pod = placed("Running", running);
    let events = [event("Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 503")];
    let why = "is not ready: the readiness probe of container app fails: HTTP probe failed with statuscode: 503";
    check(
        &PodContext { events: &events, ..PodContext::alone(&pod) },
        why,
        "Let the program answer `GET /healthz` on port 8080",
    );
    let why = "is not ready yet: container app runs, and its readiness probe has not succeeded";
    check(&PodContext::alone(&pod), why, "Wait");
    let pod = placed("Running", crashing(&json!({"exitCode": 143})));
    let events = [event("Killing", "Container app failed liveness probe, will be restarted")];
    let why = "crashes: container app is stopped because its liveness probe fails";
    check(&PodContext { events: &events, ..PodContext::alone(&pod) }, why, "Let the program answer");
}

#[test]
fn a_config_map_or_secret_that_is_missing() {
    let map = "does not run: there is no ConfigMap \"conf\", which it needs";
    check_waiting(
        "CreateContainerConfigError",
        "configmap \"conf\" not found",
        map,
        "Create it (`xebec create configmap conf",
    );
    let key = "does not run: secret db has no key \"password\", which it needs";
    check_waiting("CreateContainerConfigError", "couldn't find key password in secret db", key, "Add the key");
    let mut pod = placed("Pending", waiting("ContainerCreating", ""));
    pod["status"]["message"] = json!("MountVolume.SetUp failed for volume \"tls\" : secret \"cert\" not found");
    let why = "does not run: there is no Secret \"cert\", which it needs";
    check(&PodContext::alone(&pod), why, "Create it (`xebec create secret generic cert");
}

#[test]
fn a_node_that_is_lost() {
    let mut pod = placed("Running", json!({"name": "app", "ready": true, "state": {"running": {}}}));
    let ready = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let mut node = json!({"status": {"conditions": [ready]}});
    let why = "its node n1 has not been heard of since 2026-01-01T00:00:00Z";
    let todo = "Is the machine up, and does `xebec agent` run there?";
    check(&PodContext { node: Some(&node), ..PodContext::alone(&pod) }, &format!("is not ready: {why}"), todo);
    let waits = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 10});
    pod["spec"]["tolerations"] = json!([waits]);
    let held = format!("{todo} While several nodes of its zone are away, the pod is given up late or not at all");
    check(&PodContext { node: Some(&node), ..PodContext::alone(&pod) }, &format!("is not ready: {why}"), &held);
    node["spec"]["taints"] = json!([{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]);
    let todo = format!("{todo} If it stays away, the pod is given up after 10 s");
    check(&PodContext { node: Some(&node), ..PodContext::alone(&pod) }, &format!("is not ready: {why}"), &todo);
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:05:00Z");
    let seen = PodContext { node: Some(&node), ..PodContext::alone(&pod) };
    check(&seen, &format!("is being deleted, and {why}"), "Bring the node back");
    let seen = PodContext { node: Some(&Value::Null), ..seen };
    check(&seen, "is being deleted, and its node n1 is no longer in the cluster", "Bring the node back");
}

#[test]
fn what_is_over() {
    let done = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 0}}});
    check(
        &PodContext::alone(&placed("Succeeded", done)),
        "has finished: all its containers ended with exit code 0",
        "",
    );
    let failed = json!({"name": "app", "ready": false, "state": {"terminated": {"exitCode": 2}}});
    let mut pod = placed("Failed", failed);
    check(&PodContext::alone(&pod), "has failed: container app ended with exit code 2", "Read its last words");
    pod["status"]["reason"] = json!("Evicted");
    pod["status"]["message"] = json!("The node was low on resource: memory.");
    check(&PodContext::alone(&pod), "was evicted: The node was low on resource: memory.", "Let it ask");
}

#[test]
fn a_pod_that_its_node_refuses() {
    let check = |reason: &str, said: &str, todo: &str| {
        let status = json!({"phase": "Failed", "reason": reason, "message": format!("Pod was rejected: {said}")});
        let pod = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": status});
        check(&PodContext::alone(&pod), &format!("was refused by its node: {said}"), todo);
    };
    check("OutOfcpu", "cpu: 1600m requested, 1500m of the node's 2000m are free", "Leave nodeName out");
    check("NodePorts", "port 80/TCP of the node is another pod's", "Leave hostPort out");
    check("SysctlForbidden", "securityContext.sysctls: kernel.sem is not one", "Leave that sysctl out");
}

#[test]
fn what_begins() {
    let wait = |status: Value, why: &str| check(&PodContext::alone(&placed("Pending", status)), why, "Wait");
    wait(waiting("ContainerCreating", ""), "does not run yet: container app is being made");
    let mut pod = placed("Pending", waiting("PodInitializing", ""));
    pod["spec"]["initContainers"] = json!([{"name": "migrate"}]);
    pod["status"]["initContainerStatuses"] = json!([{"name": "migrate", "ready": false, "state": {"running": {}}}]);
    check(&PodContext::alone(&pod), "does not run yet: its init container migrate is at work", "Wait");
    pod["status"]["initContainerStatuses"][0]["state"] = json!({"terminated": {"exitCode": 3}});
    check(&PodContext::alone(&pod), "crashes: container migrate ended with exit code 3", "Read its last words");
    let bare = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": {"phase": "Pending"}});
    check(&PodContext::alone(&bare), "does not run yet: node n1 has not begun with it", "Wait");
}

#[test]
fn it_runs() {
    let mut status = json!({"name": "app", "ready": true, "restartCount": 0, "state": {"running": {}}});
    let running = |status: &Value| {
        let mut pod = placed("Running", status.clone());
        pod["status"]["conditions"][0]["status"] = json!("True");
        pod
    };
    check(&PodContext::alone(&running(&status)), "runs", "");
    status["restartCount"] = json!(4);
    status["lastState"] = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    let why = "runs, after 4 restarts: container app was killed because it used more memory than its limit of 64Mi";
    check(&PodContext::alone(&running(&status)), why, "Raise the limit");
}

fn deployment(replicas: u32, ready: u32, conditions: Value) -> Value {
    let status = json!({"readyReplicas": ready, "conditions": conditions});
    json!({"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas}, "status": status})
}

#[test]
fn a_workload_speaks_of_its_worst_pod() {
    let sick = || Some(("web-1", Finding::ill("crashes: x", "Do y")));
    let well = || Some(("web-1", Finding::well("runs")));
    let check = |object: &Value, worst, why: &str, todo: &str| told(&workload::explain(object, &[], worst), why, todo);
    check(&deployment(3, 1, json!([])), sick(), "has 1 of 3 pods ready: pod web-1 crashes: x", "Do y");
    check(&deployment(3, 3, json!([])), well(), "runs: 3 of 3 pods are ready", "");
    check(&deployment(3, 0, json!([])), None, "has no pods yet", "Wait");
    check(
        &deployment(0, 0, json!([])),
        None,
        "has no pods: it is scaled to 0",
        "`xebec scale deployment/web --replicas=1`",
    );
    let job = |kind: &str| json!({"kind": "Job", "status": {"conditions": [{"type": kind, "status": "True", "message": "m"}]}});
    check(&job("Complete"), well(), "has finished", "");
    check(&job("Failed"), sick(), "has failed: m; pod web-1 crashes: x", "Do y");
    let service = json!({"kind": "Service", "spec": {"selector": {"app": "web"}}});
    check(&service, sick(), "has a pod that is not well: pod web-1 crashes: x", "Do y");
    check(&service, None, "has no pods: none that runs has the labels that it selects", "Correct its selector");
}

#[test]
fn pods_that_were_replaced_do_not_count() {
    let (web, job) = (deployment(1, 1, json!([])), json!({"kind": "Job"}));
    let evicted = json!({"status": {"phase": "Failed"}});
    let going = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let counted =
        [(&web, &evicted), (&job, &evicted), (&web, &going)].map(|(made, pod)| workload::is_present(made, pod));
    assert_eq!(counted, [false, true, false]);
}

#[test]
fn a_quota_refuses() {
    let quota = "exceeded quota: team, requested: pods=1, used: pods=2, limited: pods=2";
    let message = format!("pods \"web-5f-z\" is forbidden: {quota}");
    let why = "cannot create pods: quota team allows no more (requested: pods=1, used: pods=2, limited: pods=2)";
    let failure = json!([{"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message}]);
    told(&workload::explain(&deployment(3, 2, failure), &[], None), why, "Raise it (`xebec edit resourcequota team`)");
    let set = json!({"kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"replicas": 1}, "status": {}});
    told(&workload::explain(&set, &[event("FailedCreate", &message)], None), why, "Raise it");
}

#[test]
fn the_first_of_the_worst_is_told() {
    let all = [Finding::well("a"), Finding::ill("b", ""), Finding::waits("c", ""), Finding::ill("d", "")];
    let worst = Finding::worst(all).map(|found| (found.state, found.why));
    assert_eq!(worst, Some((State::Ill, "b".to_owned())));
}

#[test]
fn no_command_is_advised_that_the_api_refuses() {
    let killed = json!({"name": "app", "state": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}});
    for (owners, maker) in
        [(json!([]), "pod/web-5f-x"), (json!([{"kind": "Job", "name": "j", "controller": true}]), "job/j")]
    {
        let unreadable = placed("Pending", waiting("CreateContainerConfigError", "runs as root"));
        for mut pod in [placed("Failed", killed.clone()), unreadable] {
            pod["metadata"]["ownerReferences"] = owners.clone();
            let todo = pod::explain(&PodContext::alone(&pod)).todo;
            let again =
                format!("change the manifest of {maker}, and create it again with `xebec replace --force -f FILE`");
            assert!(todo.ends_with(&again), "{todo}");
        }
    }
}

#[test]
fn a_terminating_pod_explains_a_workload_that_waits_for_it() {
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let set = |ready: u32| json!({"kind": "StatefulSet", "spec": {"replicas": 1}, "status": {"readyReplicas": ready}});
    let mut recreating = deployment(1, 0, json!([]));
    recreating["spec"]["strategy"] = json!({"type": "Recreate"});
    let waits =
        [set(0), set(1), recreating, deployment(1, 0, json!([]))].map(|one| workload::waits_for(&one, &terminating));
    assert_eq!(waits, [true, false, true, false]);
}

#[test]
fn a_pod_waits_for_a_provisioner_that_does_not_run() {
    let pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending"}});
    let claims = [json!({"metadata": {"name": "data"}, "status": {"phase": "Pending"}})];
    let said = "Waiting for a volume to be created by the external provisioner";
    let events = [json!({"message": said, "involvedObject": {"kind": "PersistentVolumeClaim", "name": "data"}})];
    let seen = PodContext { claims: &claims, events: &events, ..PodContext::alone(&pod) };
    check(&seen, &format!("has no node: its claim data has no volume: {said}"), "Is that provisioner running");
}
