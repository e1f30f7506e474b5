//! `xebec why` and `xebec wait` on real pods: common mistakes are named, and a Job is seen although it is deleted at once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images::BUSYBOX;
use xebec_test_support::wait;

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let run = |line: &str| client.run(&format!("-n mistakes {line}").split(' ').collect::<Vec<_>>());
    let says = |object: &str, expected: &str| {
        wait::until(expected, TIMEOUT, || {
            let output = run(&format!("why {object}"))?;
            ensure!(output.contains(expected), "{output}");
            Ok(output)
        })
    };
    run("create namespace mistakes")?;
    run(&format!("create deployment web --image={BUSYBOX} --replicas=0 -- httpd -f -p 8080"))?;
    run(r#"patch deployment web -p {"spec":{"template":{"spec":{"terminationGracePeriodSeconds":0}}}}"#)?;
    run("set resources deployment/web --limits=memory=128m")?;
    for problem in ["scaled to 0", "128 thousandths of a byte"] {
        let advice = says("deployment/web", problem)?;
        let command = advice.split('`').nth(1).context("a command is suggested")?;
        client.run(&command.split(' ').skip(1).collect::<Vec<_>>())?;
    }
    run("rollout status deployment/web")?;
    run("expose deployment web --port=80 --name=wrong")?;
    says("service/wrong", "refuses connections")?;
    run("expose deployment web --port=80 --target-port=8080")?;
    says("service/web", "service/web runs")?;
    says("nodes", "is ready")?;
    run("create ingress a --class=mistakes --rule=/=absent:80")?;
    says("ingress/a", "IngressClass mistakes does not exist")?;
    run("create ingress reserved --class=none --rule=reserved.mistakes.example/=absent:80")?;
    says("ingress/reserved", "only reserves its hosts")?;
    let class = "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: mistakes}, spec: {controller: a.example/b}}";
    client.run_with_input(&["create", "-f", "-"], class)?;
    says("ingress/a", "Service absent, which does not exist")?;
    for (name, backend, problem) in
        [("b", "web:8080", "has no port 8080"), ("c", "wrong:80", "targetPort 80"), ("d", "web:80,tls=t", "Secret t")]
    {
        run(&format!("create ingress {name} --class=mistakes --rule={name}.mistakes.example/={backend}"))?;
        says(&format!("ingress/{name}"), problem)?;
    }
    let pod =
        json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": BUSYBOX, "command": ["sleep", "3"]}]});
    let spec = json!({"ttlSecondsAfterFinished": 0, "template": {"spec": pod}});
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "once"}, "spec": spec});
    client.run_with_input(&["create", "-n", "mistakes", "-f", "-"], &job.to_string())?;
    run("wait --for=condition=Complete job/once")?;
    run("delete namespace/mistakes ingressclass/mistakes").map(drop)
}
