//! Checks the environment that containers run in, and their reported status, against the behavior that Kubernetes
//! specifies.
//!
//! Each pod covers many checks: its container runs one shell command after another and prints the output.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use xebec_node_plan::pod::observed::Observed;
use xebec_proto::v1::Reference;
use xebec_test_support::wait;

use super::super::images::write_image;
use super::volumes::config_map;
use super::*;

mod environment;
mod files;
mod kernel_and_dns;
mod security_context;
mod termination;
mod user_namespaces;

/// A shell command and its expected output. Runs of whitespace count as one space.
type ShellCheck = (&'static str, &'static str);
/// A JSON pointer into the pod's status, and the value that it must eventually have.
type StatusField = (&'static str, Value);

/// An image with a fuller configuration: user, working directory, entrypoint and stop signal.
const WEB_IMAGE: &str = "web:test";
/// Printed before the output of each check.
const SEPARATOR: &str = "=====";
/// Shell functions for the checks. `of` prints a field of the process's status, `mounted` the file system at a path,
/// `limit` a cgroup limit (given its v2 and v1 file names), and `why` the error of a command, or nothing if it
/// succeeds.
const SHELL_HELPERS: &str = r#"
of() { sed -n "s/^$1:[[:blank:]]*//p" /proc/self/status; }
mounted() { awk -v at="$1" '$2 == at { split($4, how, ","); kind = $3 " " how[1] } END { print kind }' /proc/mounts; }
limit() { cat "/sys/fs/cgroup/$1" 2>/dev/null || cat "/sys/fs/cgroup/$2"; }
why() { (eval "$1") 2>&1 | sed 's/.*: //'; }
"#;

/// A pod whose container `main` runs shell checks.
struct CheckPod {
    pod: Pod,
    checks: &'static [ShellCheck],
    expected_status: Vec<StatusField>,
}

impl CheckPod {
    /// `container` and `spec` are merged into the pod.
    fn new(name: &str, container: &Value, spec: &Value, checks: &'static [ShellCheck]) -> CheckPod {
        let commands: String =
            checks.iter().map(|(line, _)| format!("echo; echo {SEPARATOR}; ({line}) 2>&1\n")).collect();
        // Escape `$`, since `$(…)` would be expanded as a reference to a pod variable.
        let script = format!("{SHELL_HELPERS}{commands}exit 0").replace('$', "$$");
        let mut container = container.clone();
        let extra_args = container["args"].as_array().cloned().unwrap_or_default();
        container["args"] = [vec![json!(script)], extra_args].concat().into();
        let main = json!({"name": "main", "image": IMAGE, "command": ["sh", "-c"]});
        CheckPod { pod: build_pod(name, main, &container, spec), checks, expected_status: Vec::new() }
    }

    fn with_status(self, expected_status: Vec<StatusField>) -> CheckPod {
        CheckPod { expected_status, ..self }
    }

    fn uid(&self) -> &str {
        self.pod.metadata.uid.as_deref().unwrap()
    }

    /// Returns the checks that failed.
    async fn failures(&self, fixture: &NodeFixture) -> Vec<String> {
        let uid = self.uid();
        let ended = |observed: &Observed| observed.container("main").exit().is_some();
        let exit = fixture.until(uid, "it has run its checks", ended).await.container("main").exit().cloned().unwrap();
        let logs = Kind::Logs(LogStream::default());
        let (_input, frames) = fixture.stream(OpenStream { container: "main".into(), ..open(uid, logs) });
        let output = collect(frames).await.0;
        let mut outputs = output.split(SEPARATOR).skip(1).map(normalize_whitespace);
        let mut mismatches = Vec::new();
        for (line, expected) in self.checks {
            let actual =
                outputs.next().unwrap_or_else(|| format!("no output, exited with {}: {}", exit.reason, exit.message));
            if actual != normalize_whitespace(expected) {
                mismatches.push(format!("{uid}: `{line}` printed {actual:?}, expected {expected:?}"));
            }
        }
        mismatches.extend(status_mismatches(fixture, uid, &self.expected_status).await);
        mismatches
    }
}

fn normalize_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Builds a pod from the container `main` with these extra fields, plus any containers in `spec`. Its restart policy is
/// Never unless `spec` sets one.
fn build_pod(name: &str, mut main: Value, container: &Value, spec: &Value) -> Pod {
    for (field, value) in container.as_object().unwrap() {
        main[field] = value.clone();
    }
    let mut spec = spec.clone();
    let others = spec["containers"].as_array().cloned().unwrap_or_default();
    spec["containers"] = [vec![main], others].concat().into();
    if spec["restartPolicy"].is_null() {
        spec["restartPolicy"] = json!("Never");
    }
    let mut pod = pod(name, &spec);
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    pod.metadata.labels = Some([("app", "till"), ("tier", "front")].map(owned).into());
    pod.metadata.annotations = Some([("note", "a \"quoted\" word")].map(owned).into());
    pod
}

/// Returns the status fields that still differ from their expected values after a timeout.
async fn status_mismatches(fixture: &NodeFixture, uid: &str, expected_status: &[StatusField]) -> Vec<String> {
    let mismatches = || {
        let status = serde_json::to_value(fixture.status(uid)).unwrap();
        let found = |pointer: &str| status.pointer(pointer).cloned().unwrap_or_default();
        let wrong = expected_status.iter().filter(|(pointer, expected)| found(pointer) != *expected);
        let describe =
            |(pointer, expected): &StatusField| format!("{uid}: {pointer} is {}, expected {expected}", found(pointer));
        wrong.map(describe).collect::<Vec<_>>()
    };
    fixture.until(uid, "its worker exists", |_| true).await;
    if wait::becomes_true_async(TEST_TIMEOUT, || mismatches().is_empty()).await { Vec::new() } else { mismatches() }
}

/// Returns a fixture with the image [`WEB_IMAGE`], the ConfigMap `colours` and the Secret `keys`.
async fn populated_fixture(machine: &Machine) -> NodeFixture {
    let config = json!({
        "User": "web", "WorkingDir": "/srv/app", "Entrypoint": ["sh", "-c"], "Cmd": ["echo nothing"],
        "Env": ["PATH=/bin", "COLOUR=grey", "SIZE=small"], "StopSignal": "SIGRTMIN+3",
    });
    write_image(&Layout::new(machine.directory.path()).images().join("web.tar"), WEB_IMAGE, &config);
    machine.import().await;
    let mut fixture = machine.fixture().await;
    let colours = config_map("colours", &json!({"sky": "blue", "sea": "green", "not-a-name": "x"}));
    // `sesame` in base64.
    let keys = Reference { kind: "Secret".into(), ..config_map("keys", &json!({"door": "c2VzYW1l"})) };
    fixture.references = vec![colours, keys];
    fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn real_container_environment_matches_the_pod_spec() {
    let Some(machine) = Machine::start("inside").await else { return };
    let mut fixture = populated_fixture(&machine).await;
    let host_dir = machine.directory.path().join("of-node");
    let check_pods = [
        environment::check_pods(),
        files::check_pods(&host_dir),
        security_context::check_pods(),
        user_namespaces::check_pods(),
        kernel_and_dns::check_pods(),
    ];
    let check_pods: Vec<CheckPod> = check_pods.into_iter().flatten().collect();
    for check_pod in &check_pods {
        fixture.assign(&check_pod.pod).await;
    }
    let mut mismatches = Vec::new();
    for check_pod in &check_pods {
        mismatches.extend(check_pod.failures(&fixture).await);
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    fixture.set_assigned_pods(&[]).await;
    for check_pod in &check_pods {
        fixture.until_removed(check_pod.uid()).await;
    }
    machine.end(fixture).await;
}
