//! How containers end, and what the API says then, or while they cannot begin.

use super::*;

/// A pod, and what becomes of it.
struct Ending {
    pod: Pod,
    shows: Vec<StatusField>,
}

fn ending(name: &str, script: &str, container: &Value, spec: &Value, shows: &[(&'static str, Value)]) -> Ending {
    Ending { pod: furnished(name, shell(script), container, spec), shows: shows.to_vec() }
}

const RENEWED: &str = "renewed";
const PHASE: &str = "/phase";
const CODE: &str = "/containerStatuses/0/state/terminated/exitCode";
const REASON: &str = "/containerStatuses/0/state/terminated/reason";
const SAID: &str = "/containerStatuses/0/state/terminated/message";
const RESTARTS: &str = "/containerStatuses/0/restartCount";
const WAITS: &str = "/containerStatuses/0/state/waiting/reason";
const WHY: &str = "/containerStatuses/0/state/waiting/message";

/// Loses a process for want of memory, and ends with a code of its own if the kernel leaves it the time.
const STARVED: &str = "sh -c 'x=a; while true; do x=$x$x; done'; exit 1";

fn by_themselves() -> Vec<Ending> {
    let none = json!({});
    let to_logs = json!({"terminationMessagePolicy": "FallbackToLogsOnError"});
    vec![
        ending(
            "well",
            "exit 0",
            &none,
            &none,
            &[
                (PHASE, json!("Succeeded")),
                (CODE, json!(0)),
                (REASON, json!("Completed")),
                (RESTARTS, json!(0)),
                ("/containerStatuses/0/ready", json!(false)),
            ],
        ),
        ending(
            "badly",
            "exit 3",
            &none,
            &none,
            &[(PHASE, json!("Failed")), (CODE, json!(3)), (REASON, json!("Error")), (SAID, Value::Null)],
        ),
        ending(
            "spoke",
            "echo -n 'no space' > /dev/termination-log; exit 1",
            &none,
            &none,
            &[(SAID, json!("no space"))],
        ),
        ending(
            "elsewhere",
            "echo -n so > /last/words",
            &json!({"terminationMessagePath": "/last/words"}),
            &none,
            &[(SAID, json!("so")), (CODE, json!(0))],
        ),
        ending("logged", "echo first; echo last; exit 1", &to_logs, &none, &[(SAID, json!("first\nlast\n"))]),
        ending("logged-well", "echo first", &to_logs, &none, &[(CODE, json!(0)), (SAID, Value::Null)]),
        ending(
            "no-program",
            "",
            &json!({"command": ["/no/such/program"]}),
            &none,
            &[(CODE, json!(128)), (REASON, json!("StartError")), (PHASE, json!("Failed"))],
        ),
        ending(
            "starved",
            STARVED,
            &json!({"resources": {"limits": {"memory": "16Mi"}}}),
            &none,
            &[(REASON, json!("OOMKilled"))],
        ),
        ending(
            "starved-as-a-whole",
            STARVED,
            &none,
            &json!({"resources": {"limits": {"memory": "16Mi"}}}),
            &[(REASON, json!("OOMKilled"))],
        ),
        ending(
            "late",
            "sleep 1000",
            &none,
            &json!({"activeDeadlineSeconds": 1, "terminationGracePeriodSeconds": 0}),
            &[(PHASE, json!("Failed")), ("/reason", json!("DeadlineExceeded"))],
        ),
    ]
}

/// Fails the first time, and not the second.
const SECOND: &str = "[ -e /job/tried ] && exit 0; echo > /job/tried; exit 42";

fn again() -> Vec<Ending> {
    let spec = |policy: &str| json!({"restartPolicy": policy, "volumes": [{"name": "work", "emptyDir": {}}]});
    let mut work = json!({"volumeMounts": [{"name": "work", "mountPath": "/job"}]});
    let shows = [
        (PHASE, json!("Succeeded")),
        (CODE, json!(0)),
        (RESTARTS, json!(1)),
        ("/containerStatuses/0/lastState/terminated/exitCode", json!(42)),
    ];
    let by_policy = ending("again", SECOND, &work, &spec("OnFailure"), &shows);
    work["restartPolicy"] = json!("Never");
    work["restartPolicyRules"] = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]);
    vec![by_policy, ending("by-rule", SECOND, &work, &spec("Never"), &shows)]
}

/// Containers that cannot be made.
fn never_begun() -> Vec<Ending> {
    let one = |name: &str, container: Value, waits: &str, why: Value| {
        let mut shows = vec![(PHASE, json!("Pending")), (WAITS, json!(waits))];
        shows.extend((!why.is_null()).then_some((WHY, why)));
        ending(name, "", &container, &json!({}), &shows)
    };
    let night_of = |map: &str| {
        let source = json!({"configMapKeyRef": {"name": map, "key": "night"}});
        json!({"env": [{"name": "A", "valueFrom": source}]})
    };
    let config_error = "CreateContainerConfigError";
    let root = json!("container has runAsNonRoot and image will run as root");
    let no_key = json!("couldn't find key night in configmap colours");
    vec![
        one("not-root", json!({"securityContext": {"runAsNonRoot": true}}), config_error, root),
        one("no-map", night_of("none"), config_error, json!("configmap \"none\" not found")),
        one("no-key", night_of("colours"), config_error, no_key),
        one("never", json!({"image": "busybox:none", "imagePullPolicy": "Never"}), "ErrImageNeverPull", Value::Null),
        one("misnamed", json!({"image": "UPPER"}), "InvalidImageName", Value::Null),
    ]
}

/// Pods that do not come as far as their containers.
fn never_prepared() -> Vec<Ending> {
    let one = |name: &str, spec: Value, message: &str| {
        let shows = [(PHASE, json!("Pending")), (WAITS, json!("ContainerCreating")), ("/message", json!(message))];
        ending(name, "", &json!({}), &spec, &shows)
    };
    let secret = json!({"volumes": [{"name": "v", "secret": {"secretName": "none"}}]});
    let directory = json!({"volumes": [{"name": "v", "hostPath": {"path": "/etc/passwd", "type": "Directory"}}]});
    let init = json!({"name": "first", "image": IMAGE, "command": ["sh", "-c", "exit 2"]});
    let refused = [
        (PHASE, json!("Failed")),
        ("/message", json!("Pod was rejected: it is for windows, and this node runs linux")),
    ];
    let hindered = [
        (PHASE, json!("Failed")),
        ("/initContainerStatuses/0/state/terminated/exitCode", json!(2)),
        (WAITS, json!("PodInitializing")),
    ];
    vec![
        one("no-secret", secret, "MountVolume.SetUp failed for volume \"v\" : secret \"none\" not found"),
        one("no-directory", directory, "hostPath type check failed: /etc/passwd is not a Directory"),
        ending("windows", "", &json!({}), &json!({"os": {"name": "windows"}}), &refused),
        ending("hindered", "", &json!({}), &json!({"initContainers": [init]}), &hindered),
    ]
}

/// A pod that is deleted: what its container has said in the end, and its exit code.
struct Stopped {
    pod: Pod,
    grace: i64,
    says: &'static str,
    code: i32,
}

/// Says when it is ready for signals, and then which one came.
const LISTENS: &str =
    "for one in TERM USR2 37; do trap \"echo $one; exit 5\" $one; done; echo up; while true; do sleep 0.05; done";

fn stopped() -> Vec<Stopped> {
    let stopped = |name: &str, container: Value, spec: Value, grace: i64, says, code: i32| {
        let main = shell(if code == 137 { "trap '' TERM; echo up; while true; do sleep 0.05; done" } else { LISTENS });
        Stopped { pod: furnished(name, main, &container, &spec), grace, says, code }
    };
    let none = || json!({});
    let hook = json!({"lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "echo hook > /proc/1/fd/1"]}}}});
    let own = json!({"image": WEB, "lifecycle": {"stopSignal": "SIGUSR2"}});
    vec![
        stopped("asked", none(), none(), 30, "up TERM", 5),
        stopped("as-its-image-says", json!({"image": WEB}), none(), 30, "up 37", 5),
        stopped("as-it-says", own, json!({"os": {"name": "linux"}}), 30, "up USR2", 5),
        stopped("after-its-hook", hook, none(), 30, "up hook TERM", 5),
        stopped("deaf", none(), none(), 1, "up", 137),
    ]
}

impl Stopped {
    async fn faults(&self, stage: &Stage) -> Vec<String> {
        let uid = self.pod.metadata.uid.as_deref().unwrap();
        stage.until(uid, "it has stopped", |observed| observed.reported_terminated).await;
        let mut faults = misreported(stage, uid, &[(CODE, json!(self.code))]).await;
        let said = words(&logs(stage, uid, LogStream::default()).await);
        if said != self.says {
            faults.push(format!("{uid} says {said:?}, not {:?}", self.says));
        }
        faults
    }
}

/// Asks pods to stop as soon as each listens.
async fn stop(stage: &mut Stage, all: &[Stopped]) {
    for Stopped { pod, .. } in all {
        stage.assign(pod).await;
    }
    for Stopped { pod, grace, .. } in all {
        let uid = pod.metadata.uid.as_deref().unwrap();
        stage.until(uid, "it runs", Observed::any_running).await;
        let following = LogStream { follow: true, ..LogStream::default() };
        let (_input, mut frames) = stage.stream(open(uid, Kind::Logs(following)));
        next(&mut frames).await.expect("it says that it listens");
        stage.assign(&deleted(pod, *grace)).await;
    }
}

/// A running container gets another image, and starts again in the same pod.
async fn renew(stage: &mut Stage) -> Vec<String> {
    let spec = json!({"terminationGracePeriodSeconds": 0});
    let of = |image: &str| furnished(RENEWED, shell("sleep 1000"), &json!({"image": image}), &spec);
    stage.assign(&of(IMAGE)).await;
    stage.until(RENEWED, "it runs", Observed::any_running).await;
    stage.assign(&of(WEB)).await;
    let again = |observed: &Observed| observed.any_running() && observed.container("main").restart_count() == 1;
    stage.until(RENEWED, "it runs again", again).await;
    assert_eq!(exec(stage, RENEWED, "echo $COLOUR").await.0, "grey\n");
    misreported(stage, RENEWED, &[("/containerStatuses/0/image", json!("docker.io/library/web:test"))]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_end_as_the_api_says() {
    let Some(machine) = Machine::start("endings").await else { return };
    let mut stage = furnished_stage(&machine).await;
    let endings: Vec<Ending> =
        [by_themselves(), again(), never_begun(), never_prepared()].into_iter().flatten().collect();
    for ending in &endings {
        stage.assign(&ending.pod).await;
    }
    let stopped = stopped();
    stop(&mut stage, &stopped).await;
    let mut faults = renew(&mut stage).await;
    for Ending { pod, shows } in &endings {
        faults.extend(misreported(&stage, pod.metadata.uid.as_deref().unwrap(), shows).await);
    }
    for stopped in &stopped {
        faults.extend(stopped.faults(&stage).await);
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    stage.synced(&[]).await;
    for pod in endings.iter().map(|ending| &ending.pod).chain(stopped.iter().map(|stopped| &stopped.pod)) {
        stage.until_gone(pod.metadata.uid.as_deref().unwrap()).await;
    }
    stage.until_gone(RENEWED).await;
    machine.end(stage).await;
}
