//! Each tool that waits for a rollout fails when it is rolled back, and works again with the next version.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, HELM_3, HELM_4, KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images::BUSYBOX;

struct Pipeline<'a> {
    /// Also the namespace.
    name: &'a str,
    tool: Client,
    /// Commands, in which `DIR` stands for the chart.
    deploy: &'a [&'a str],
    go_back: &'a [&'a str],
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let xebec = cluster.client();
    let tool = |client| anyhow::Ok(Client::new(&clients::ensure(client)?, xebec.kubeconfig()));
    let up = &["up -f DIR/templates"];
    let apply = &["apply -f DIR/templates", "rollout status deployment/web --timeout=90s"];
    let upgrade = &["upgrade --install web DIR --wait --timeout=TIME"];
    let rollback = &["rollback web --wait --timeout=90s"];
    let pipelines = [
        Pipeline { name: "by-xebec", tool: cluster.client(), deploy: up, go_back: up },
        Pipeline { name: "by-kubectl", tool: tool(KUBECTL)?, deploy: apply, go_back: apply },
        Pipeline { name: "by-helm-3", tool: tool(HELM_3)?, deploy: upgrade, go_back: rollback },
        Pipeline { name: "by-helm-4", tool: tool(HELM_4)?, deploy: upgrade, go_back: rollback },
    ];
    std::thread::scope(|scope| {
        let running = pipelines
            .each_ref()
            .map(|pipeline| scope.spawn(|| pipeline.check(&xebec).context(pipeline.name.to_owned())));
        late_crash(&xebec)?;
        running.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a pipeline has panicked"))?)
    })
}

fn late_crash(xebec: &Client) -> Result<()> {
    let status = ["rollout", "status", "deployment/late", "--timeout=150s"];
    xebec.run(&["create", "deployment", "late", "--image", BUSYBOX, "--", "sleep", "3600"])?;
    xebec.run(&["annotate", "deployment/late", "xebec.dev/safe-rollout=true"])?;
    xebec.run(&status)?;
    let patch = json!([
        {"op": "add", "path": "/metadata/annotations/xebec.dev~1safe-rollout-timeout", "value": "5s"},
        {"op": "replace", "path": "/spec/template/spec/containers/0/command/1", "value": "4"},
    ]);
    xebec.run(&["patch", "deployment/late", "--type=json", "-p", &patch.to_string()])?;
    let failed = xebec.try_run(&status)?;
    ensure!(failed.code == 1 && !failed.errors.contains("timed out"), "{}{}", failed.output, failed.errors);
    xebec.run(&["delete", "deployment/late"]).map(drop)
}

impl Pipeline<'_> {
    fn check(&self, xebec: &Client) -> Result<()> {
        let chart = tempfile::tempdir()?;
        std::fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: web, version: 1.0.0}")?;
        std::fs::create_dir(chart.path().join("templates"))?;
        let status = || xebec.try_run(&["rollout", "status", "deployment/web", "--timeout=90s", "-n", self.name]);
        xebec.run(&["create", "namespace", self.name])?;
        self.run(self.deploy, chart.path(), BUSYBOX, "FIRST")?;
        for (broken, commands, variable) in
            [("localhost/absent:1", self.go_back, "FIRST"), ("localhost/absent:2", self.deploy, "LAST")]
        {
            ensure!(self.run(self.deploy, chart.path(), broken, "BROKEN").is_err(), "the broken version is a success");
            let failed = status()?;
            ensure!(
                failed.code == 1 && failed.errors.contains("was rolled back"),
                "{}{}",
                failed.output,
                failed.errors
            );
            self.run(commands, chart.path(), BUSYBOX, variable)?;
            ensure!(status()?.code == 0, "the rollback is still shown");
            let deployment = xebec.get(&["deployment", "web", "-n", self.name])?;
            let variables = &deployment["spec"]["template"]["spec"]["containers"][0]["env"];
            ensure!(*variables == json!([{"name": variable, "value": "1"}]), "{variables}");
        }
        xebec.run(&["delete", "namespace", self.name]).map(drop)
    }

    fn run(&self, commands: &[&str], chart: &Path, image: &str, variable: &str) -> Result<()> {
        let container = json!({"name": "web", "image": image, "command": ["sleep", "3600"], "env": [{"name": variable, "value": "1"}]});
        let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]}});
        let timeout = if image == BUSYBOX { "90s" } else { "3s" };
        let annotations = json!({"xebec.dev/safe-rollout": "true", "xebec.dev/safe-rollout-timeout": timeout});
        let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "annotations": annotations}, "spec": spec});
        std::fs::write(chart.join("templates/web.yaml"), deployment.to_string())?;
        // helm 3 fails only at its timeout.
        for command in
            commands.iter().map(|command| command.replace("TIME", if image == BUSYBOX { "90s" } else { "12s" }))
        {
            let words: Vec<String> =
                command.split(' ').map(|word| word.replace("DIR", &chart.display().to_string())).collect();
            self.tool.run(&words.iter().map(String::as_str).chain(["-n", self.name]).collect::<Vec<_>>())?;
        }
        Ok(())
    }
}
