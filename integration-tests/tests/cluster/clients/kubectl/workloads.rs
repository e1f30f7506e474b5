//! The lifecycle of a Deployment on real nodes: rollout, watch, update, rollback and scaling.

use anyhow::Result;

use super::KubectlFixture;

fn deployment(name: &str) -> String {
    format!(
        "apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  replicas: 2
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: localhost/busybox:1
        imagePullPolicy: IfNotPresent
        command: [httpd, -f, -p, '8080', -h, /etc]
        ports: [{{containerPort: 8080}}]
"
    )
}

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    roll_out(fixture)?;
    read(fixture)?;
    update(fixture)?;
    if fixture.is_newest {
        resize(fixture)?;
    }
    scale(fixture)
}

/// Resizes a running pod in place. A request beyond the node's capacity is infeasible. Only newer kubectl releases know
/// this subresource.
fn resize(fixture: &KubectlFixture) -> Result<()> {
    // Pods of the previous rollout may still be terminating.
    let template = "get rs -l app=web -o jsonpath={.items[?(@.spec.replicas==2)].metadata.labels.pod-template-hash}";
    let template = fixture.expect_output(template, "")?;
    let pod = format!("get pods -l pod-template-hash={} -o jsonpath={{.items[0].metadata.name}}", template.trim());
    let pod = fixture.expect_output(&pod, "web-")?;
    let pod = pod.trim();
    // On cgroup v1, Debian 12's crun cannot resize a container that has no CPU limit.
    let on_crun = std::env::var("XEBEC_RUNTIME").is_ok_and(|runtime| runtime == "crun");
    let limits = if on_crun { r#","limits":{"cpu":"1000"}"# } else { "" };
    let resize_patch = r#"{"spec":{"containers":[{"name":"app","resources":{"requests":{"cpu":"2m"}LIMITS}}]}}"#;
    let resize_patch = resize_patch.replace("LIMITS", limits);
    fixture.expect_output(&format!("patch pod {pod} --subresource=resize -p {resize_patch}"), "patched")?;
    let status = |field: &str| format!("get pod {pod} -o jsonpath={{.status.containerStatuses[0].{field}}}");
    let resized_condition = "--for=jsonpath={.status.containerStatuses[0].resources.requests.cpu}=2m --timeout=30s";
    fixture.expect_output(&format!("wait pod {pod} {resized_condition}"), "condition met")?;
    fixture.expect_exact_output(&status("allocatedResources.cpu"), "2m")?;
    fixture.expect_exact_output(&status("restartCount"), "0")?;
    let too_much = resize_patch.replace("2m", "1000");
    fixture.expect_output(&format!("patch pod {pod} --subresource=resize -p {too_much}"), "patched")?;
    fixture
        .expect_output(&format!("wait pod {pod} --for=condition=PodResizePending --timeout=30s"), "condition met")?;
    let reason = format!(r#"get pod {pod} -o jsonpath={{.status.conditions[?(@.type=="PodResizePending")].reason}}"#);
    fixture.expect_exact_output(&reason, "Infeasible")?;
    fixture.expect_exact_output(&status("resources.requests.cpu"), "2m")?;
    fixture.expect_output(&format!("patch pod {pod} --subresource=resize -p {resize_patch}"), "patched")?;
    let generation = fixture.expect_output(&format!("get pod {pod} -o jsonpath={{.metadata.generation}}"), "")?;
    let observed_condition = format!("--for=jsonpath={{.status.observedGeneration}}={}", generation.trim());
    fixture.expect_output(&format!("wait pod {pod} {observed_condition} --timeout=30s"), "condition met")?;
    fixture.expect_exact_output(&reason, "")
}

fn roll_out(fixture: &KubectlFixture) -> Result<()> {
    let mut watch = fixture.follow("get pods -w --output-watch-events")?;
    fixture.expect_output_with_stdin(&deployment("web"), "apply -f -", "deployment.apps/web created")?;
    fixture.expect_output("rollout status deployment/web --timeout=90s", "successfully rolled out")?;
    watch.line_with("ADDED")?;
    watch.line_with("Running")?;
    fixture.expect_output("wait deployment/web --for=condition=Available --timeout=30s", "condition met")?;
    fixture.expect_output("wait pod -l app=web --for=condition=Ready --timeout=30s", "condition met")?;
    fixture
        .expect_output("wait deployment/web --for=jsonpath={.status.readyReplicas}=2 --timeout=30s", "condition met")?;
    fixture.expect_output("expose deployment web --port=80 --target-port=8080", "service/web exposed").map(drop)
}

fn read(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_outputs(&[
        ("get deployment web -o wide", "2/2"),
        ("get all", "deployment.apps/web"),
        ("get pods -l app=web -o wide", "Running"),
        ("get endpointslices", "web-"),
        ("describe deployment web", "2 desired"),
        ("describe pod -l app=web", "Node:"),
        ("describe service web", "Endpoints:"),
        ("events --for deployment/web", "ScalingReplicaSet"),
        ("get events --field-selector involvedObject.kind=Deployment", "ScalingReplicaSet"),
        ("logs deployment/web", ""),
    ])?;
    let dump = format!("cluster-info dump --namespaces={}", fixture.caller.name);
    fixture.expect_output(&dump, "START logs for container app of pod").map(drop)
}

fn update(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_outputs(&[
        ("set env deployment/web COLOR=red", "env updated"),
        ("rollout status deployment/web --timeout=90s", "successfully rolled out"),
        ("rollout history deployment/web", "REVISION"),
        ("rollout history deployment/web --revision=2", "COLOR"),
        ("rollout undo deployment/web", "rolled back"),
        ("rollout status deployment/web --timeout=90s", "successfully rolled out"),
        ("rollout pause deployment/web", "paused"),
        ("set resources deployment/web --requests=cpu=1m", "resource requirements updated"),
        ("set image deployment/web app=localhost/busybox:1", ""),
        ("set serviceaccount deployment/web sa", "serviceaccount updated"),
        ("rollout resume deployment/web", "resumed"),
        ("rollout restart deployment/web", "restarted"),
        ("rollout status deployment/web --timeout=90s", "successfully rolled out"),
    ])?;
    fixture.expect_exact_output("get deployment web -o jsonpath={.spec.template.spec.containers[0].env}", "")?;
    fixture.expect_exact_output("get deployment web -o jsonpath={.spec.template.spec.serviceAccountName}", "sa")
}

fn scale(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_outputs(&[
        ("scale deployment web --replicas=1 --current-replicas=2", "scaled"),
        (r#"patch deployment web --subresource=scale --type=merge -p {"spec":{"replicas":2}}"#, "patched"),
        (r#"patch deployment web --subresource=status --type=merge -p {"status":{"observedGeneration":1}}"#, "patched"),
        ("get deployment web --subresource=scale", "DESIRED"),
        ("autoscale deployment web --max=3 --cpu-percent=50", "autoscaled"),
        ("get hpa", "Deployment/web"),
        ("describe hpa web", "resource cpu on pods"),
        ("delete hpa web", "deleted"),
    ])?;
    fixture.expect_error("scale deployment web --replicas=1 --current-replicas=7", "Expected replicas to be 7")?;
    fixture.expect_output_with_stdin(
        &deployment("orphaned").replace("replicas: 2", "replicas: 1"),
        "create -f -",
        "created",
    )?;
    fixture.expect_output("rollout status deployment/orphaned --timeout=90s", "successfully rolled out").map(drop)
}
