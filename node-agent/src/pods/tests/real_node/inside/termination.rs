//! Tests how containers terminate or fail to start, and the status that is reported for them.

use super::*;

/// A pod and its expected final status.
struct StatusCase {
    pod: Pod,
    expected_status: Vec<StatusField>,
}

fn status_case(
    name: &str,
    script: &str,
    container: &Value,
    spec: &Value,
    expected_status: &[(&'static str, Value)],
) -> StatusCase {
    StatusCase { pod: build_pod(name, shell(script), container, spec), expected_status: expected_status.to_vec() }
}

const IMAGE_CHANGE_POD: &str = "renewed";
const PHASE: &str = "/phase";
const CODE: &str = "/containerStatuses/0/state/terminated/exitCode";
const REASON: &str = "/containerStatuses/0/state/terminated/reason";
const TERMINATION_MESSAGE: &str = "/containerStatuses/0/state/terminated/message";
const RESTARTS: &str = "/containerStatuses/0/restartCount";
const WAITING_REASON: &str = "/containerStatuses/0/state/waiting/reason";
const WAITING_MESSAGE: &str = "/containerStatuses/0/state/waiting/message";

/// Has a child process OOM-killed, and exits with its own code if the kernel gives it time to.
const OOM_SCRIPT: &str = "sh -c 'x=a; while true; do x=$x$x; done'; exit 1";

fn exit_cases() -> Vec<StatusCase> {
    let none = json!({});
    let to_logs = json!({"terminationMessagePolicy": "FallbackToLogsOnError"});
    vec![
        status_case(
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
        status_case(
            "badly",
            "exit 3",
            &none,
            &none,
            &[(PHASE, json!("Failed")), (CODE, json!(3)), (REASON, json!("Error")), (TERMINATION_MESSAGE, Value::Null)],
        ),
        status_case(
            "spoke",
            "echo -n 'no space' > /dev/termination-log; exit 1",
            &none,
            &none,
            &[(TERMINATION_MESSAGE, json!("no space"))],
        ),
        status_case(
            "elsewhere",
            "echo -n so > /last/words",
            &json!({"terminationMessagePath": "/last/words"}),
            &none,
            &[(TERMINATION_MESSAGE, json!("so")), (CODE, json!(0))],
        ),
        status_case(
            "logged",
            "echo first; echo last; exit 1",
            &to_logs,
            &none,
            &[(TERMINATION_MESSAGE, json!("first\nlast\n"))],
        ),
        status_case(
            "logged-well",
            "echo first",
            &to_logs,
            &none,
            &[(CODE, json!(0)), (TERMINATION_MESSAGE, Value::Null)],
        ),
        status_case(
            "no-program",
            "",
            &json!({"command": ["/no/such/program"]}),
            &none,
            &[(CODE, json!(128)), (REASON, json!("StartError")), (PHASE, json!("Failed"))],
        ),
    ]
}

/// Containers that are killed for exceeding a memory limit or a deadline.
fn killed_cases() -> Vec<StatusCase> {
    let none = json!({});
    vec![
        status_case(
            "starved",
            OOM_SCRIPT,
            &json!({"resources": {"limits": {"memory": "16Mi"}}}),
            &none,
            &[(REASON, json!("OOMKilled"))],
        ),
        status_case(
            "starved-as-a-whole",
            OOM_SCRIPT,
            &none,
            &json!({"resources": {"limits": {"memory": "16Mi"}}}),
            &[(REASON, json!("OOMKilled"))],
        ),
        status_case(
            "late",
            "sleep 1000",
            &none,
            &json!({"activeDeadlineSeconds": 1, "terminationGracePeriodSeconds": 0}),
            &[(PHASE, json!("Failed")), ("/reason", json!("DeadlineExceeded"))],
        ),
    ]
}

/// Fails on the first run and succeeds on the second.
const FAILS_ONCE: &str = "[ -e /job/tried ] && exit 0; echo > /job/tried; exit 42";

fn restart_cases() -> Vec<StatusCase> {
    let spec = |policy: &str| json!({"restartPolicy": policy, "volumes": [{"name": "work", "emptyDir": {}}]});
    let mut work = json!({"volumeMounts": [{"name": "work", "mountPath": "/job"}]});
    let expected_status = [
        (PHASE, json!("Succeeded")),
        (CODE, json!(0)),
        (RESTARTS, json!(1)),
        ("/containerStatuses/0/lastState/terminated/exitCode", json!(42)),
    ];
    let by_policy = status_case("again", FAILS_ONCE, &work, &spec("OnFailure"), &expected_status);
    work["restartPolicy"] = json!("Never");
    work["restartPolicyRules"] = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]);
    vec![by_policy, status_case("by-rule", FAILS_ONCE, &work, &spec("Never"), &expected_status)]
}

/// Returns cases whose container cannot be created.
fn create_error_cases() -> Vec<StatusCase> {
    let case = |name: &str, container: Value, reason: &str, message: Value| {
        let mut expected_status = vec![(PHASE, json!("Pending")), (WAITING_REASON, json!(reason))];
        expected_status.extend((!message.is_null()).then_some((WAITING_MESSAGE, message)));
        status_case(name, "", &container, &json!({}), &expected_status)
    };
    let env_from_night_key = |map: &str| {
        let source = json!({"configMapKeyRef": {"name": map, "key": "night"}});
        json!({"env": [{"name": "A", "valueFrom": source}]})
    };
    let config_error = "CreateContainerConfigError";
    let root = json!("container has runAsNonRoot and image will run as root");
    let no_key = json!("couldn't find key night in configmap colours");
    vec![
        case("not-root", json!({"securityContext": {"runAsNonRoot": true}}), config_error, root),
        case("no-map", env_from_night_key("none"), config_error, json!("configmap \"none\" not found")),
        case("no-key", env_from_night_key("colours"), config_error, no_key),
        case("never", json!({"image": "busybox:none", "imagePullPolicy": "Never"}), "ErrImageNeverPull", Value::Null),
        case("misnamed", json!({"image": "UPPER"}), "InvalidImageName", Value::Null),
    ]
}

/// Returns cases that fail before their main container is reached.
fn setup_error_cases() -> Vec<StatusCase> {
    let case = |name: &str, spec: Value, message: &str| {
        let expected_status =
            [(PHASE, json!("Pending")), (WAITING_REASON, json!("ContainerCreating")), ("/message", json!(message))];
        status_case(name, "", &json!({}), &spec, &expected_status)
    };
    let secret = json!({"volumes": [{"name": "v", "secret": {"secretName": "none"}}]});
    let directory = json!({"volumes": [{"name": "v", "hostPath": {"path": "/etc/passwd", "type": "Directory"}}]});
    let init = json!({"name": "first", "image": IMAGE, "command": ["sh", "-c", "exit 2"]});
    let rejected = [
        (PHASE, json!("Failed")),
        ("/message", json!("Pod was rejected: the pod requires OS windows, but this node runs linux")),
    ];
    let init_failed = [
        (PHASE, json!("Failed")),
        ("/initContainerStatuses/0/state/terminated/exitCode", json!(2)),
        (WAITING_REASON, json!("PodInitializing")),
    ];
    vec![
        case("no-secret", secret, "MountVolume.SetUp failed for volume \"v\" : secret \"none\" not found"),
        case("no-directory", directory, "hostPath type check failed: /etc/passwd is not a Directory"),
        status_case("windows", "", &json!({}), &json!({"os": {"name": "windows"}}), &rejected),
        status_case("hindered", "", &json!({}), &json!({"initContainers": [init]}), &init_failed),
    ]
}

/// A pod that is deleted, with its container's expected output and exit code.
struct StopCase {
    pod: Pod,
    grace: i64,
    expected_output: &'static str,
    code: i32,
}

/// Prints `up` once it handles signals, and then the signal that it receives.
const SIGNAL_LOGGER: &str =
    "for one in TERM USR2 37; do trap \"echo $one; exit 5\" $one; done; echo up; while true; do sleep 0.05; done";

fn stop_cases() -> Vec<StopCase> {
    let stop_case = |name: &str, container: Value, spec: Value, grace: i64, expected_output, code: i32| {
        let main =
            shell(if code == 137 { "trap '' TERM; echo up; while true; do sleep 0.05; done" } else { SIGNAL_LOGGER });
        StopCase { pod: build_pod(name, main, &container, &spec), grace, expected_output, code }
    };
    let none = || json!({});
    let hook = json!({"lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "echo hook > /proc/1/fd/1"]}}}});
    let custom_signal = json!({"image": WEB_IMAGE, "lifecycle": {"stopSignal": "SIGUSR2"}});
    vec![
        stop_case("asked", none(), none(), 30, "up TERM", 5),
        stop_case("image-stop-signal", json!({"image": WEB_IMAGE}), none(), 30, "up 37", 5),
        stop_case("spec-stop-signal", custom_signal, json!({"os": {"name": "linux"}}), 30, "up USR2", 5),
        stop_case("after-its-hook", hook, none(), 30, "up hook TERM", 5),
        stop_case("deaf", none(), none(), 1, "up", 137),
    ]
}

impl StopCase {
    async fn failures(&self, fixture: &NodeFixture) -> Vec<String> {
        let uid = self.pod.metadata.uid.as_deref().unwrap();
        fixture.until(uid, "it has stopped", |observed| observed.reported_terminated).await;
        let mut mismatches = status_mismatches(fixture, uid, &[(CODE, json!(self.code))]).await;
        let output = normalize_whitespace(&logs(fixture, uid, LogStream::default()).await);
        if output != self.expected_output {
            mismatches.push(format!("{uid} printed {output:?}, expected {:?}", self.expected_output));
        }
        mismatches
    }
}

/// Deletes each pod as soon as it handles signals.
async fn stop(fixture: &mut NodeFixture, cases: &[StopCase]) {
    for StopCase { pod, .. } in cases {
        fixture.assign(pod).await;
    }
    for StopCase { pod, grace, .. } in cases {
        let uid = pod.metadata.uid.as_deref().unwrap();
        fixture.until(uid, "it runs", Observed::any_running).await;
        let following = LogStream { follow: true, ..LogStream::default() };
        let (_input, mut frames) = fixture.stream(open(uid, Kind::Logs(following)));
        next_frame(&mut frames).await.expect("the container reports that it handles signals");
        fixture.assign(&deleted(pod, *grace)).await;
    }
}

/// Changes a running container's image, which restarts it in the same pod.
async fn change_image(fixture: &mut NodeFixture) -> Vec<String> {
    let spec = json!({"terminationGracePeriodSeconds": 0});
    let pod_with_image =
        |image: &str| build_pod(IMAGE_CHANGE_POD, shell("sleep 1000"), &json!({"image": image}), &spec);
    fixture.assign(&pod_with_image(IMAGE)).await;
    fixture.until(IMAGE_CHANGE_POD, "it runs", Observed::any_running).await;
    fixture.assign(&pod_with_image(WEB_IMAGE)).await;
    let is_restarted = |observed: &Observed| observed.any_running() && observed.container("main").restart_count() == 1;
    fixture.until(IMAGE_CHANGE_POD, "it runs again", is_restarted).await;
    assert_eq!(exec(fixture, IMAGE_CHANGE_POD, "echo $COLOUR").await.0, "grey\n");
    status_mismatches(fixture, IMAGE_CHANGE_POD, &[("/containerStatuses/0/image", json!("docker.io/library/web:test"))])
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn real_container_termination_is_reported_as_kubernetes_specifies() {
    let Some(machine) = Machine::start("endings").await else { return };
    let mut fixture = populated_fixture(&machine).await;
    let cases: Vec<StatusCase> =
        [exit_cases(), killed_cases(), restart_cases(), create_error_cases(), setup_error_cases()]
            .into_iter()
            .flatten()
            .collect();
    for case in &cases {
        fixture.assign(&case.pod).await;
    }
    let stops = stop_cases();
    stop(&mut fixture, &stops).await;
    let mut mismatches = change_image(&mut fixture).await;
    for StatusCase { pod, expected_status } in &cases {
        mismatches.extend(status_mismatches(&fixture, pod.metadata.uid.as_deref().unwrap(), expected_status).await);
    }
    for stops in &stops {
        mismatches.extend(stops.failures(&fixture).await);
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    fixture.set_assigned_pods(&[]).await;
    for pod in cases.iter().map(|case| &case.pod).chain(stops.iter().map(|stops| &stops.pod)) {
        fixture.until_removed(pod.metadata.uid.as_deref().unwrap()).await;
    }
    fixture.until_removed(IMAGE_CHANGE_POD).await;
    machine.end(fixture).await;
}
