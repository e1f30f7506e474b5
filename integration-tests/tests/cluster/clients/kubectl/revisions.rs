//! Rolls out, updates and rolls back DaemonSets and StatefulSets on real nodes. kubectl reads their history from
//! ControllerRevisions.

use anyhow::Result;

use super::KubectlFixture;

/// The kind, its additional spec fields, and the message that kubectl prints when its rollout is complete.
const KINDS: [(&str, &str, &str); 2] = [
    ("DaemonSet", "", "successfully rolled out"),
    ("StatefulSet", "  serviceName: keeper\n  replicas: 2\n", "roll out complete: 2 new pods"),
];

const STEPS: [(&str, &str); 11] = [
    ("rollout status", "DONE"),
    ("rollout history", "REVISION"),
    ("set env KEEPER COLOR=red", "env updated"),
    ("rollout status", "DONE"),
    ("rollout history KEEPER --revision=2", "COLOR"),
    ("rollout undo", "rolled back"),
    ("rollout status", "DONE"),
    ("rollout undo KEEPER --to-revision=2", "rolled back"),
    ("rollout restart", "restarted"),
    ("rollout status", "DONE"),
    ("delete", "deleted"),
];

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    KINDS.iter().try_for_each(|(kind, extra_spec, done)| {
        let workload = format!("{}/keeper", kind.to_lowercase());
        fixture.expect_output_with_stdin(&manifest(kind, extra_spec), "apply -f -", "keeper created")?;
        STEPS.iter().try_for_each(|(command, expected)| {
            let command = if command.contains("KEEPER") { (*command).to_owned() } else { format!("{command} KEEPER") };
            fixture.expect_output(&command.replace("KEEPER", &workload), &expected.replace("DONE", done)).map(drop)
        })
    })
}

fn manifest(kind: &str, extra_spec: &str) -> String {
    format!(
        "apiVersion: apps/v1
kind: {kind}
metadata: {{name: keeper}}
spec:
{extra_spec}  selector: {{matchLabels: {{app: keeper}}}}
  template:
    metadata: {{labels: {{app: keeper}}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {{name: app, image: 'localhost/busybox:1', imagePullPolicy: IfNotPresent, command: [sleep, '9999']}}
"
    )
}
