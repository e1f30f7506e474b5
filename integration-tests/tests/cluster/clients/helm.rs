//! Installs, upgrades, rolls back and uninstalls a Helm chart with a CRD, hooks and a test, each time waiting for real
//! pods.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, ClientIdentity, HELM_3, HELM_4, KUBECTL};
use xebec_integration_tests::cluster::Cluster;

const CHART: [(&str, &str); 6] = [
    ("Chart.yaml", "apiVersion: v2\nname: kiosk\nversion: 1.0.0\n"),
    ("values.yaml", "replicas: 2\ngreeting: ahoy\n"),
    ("crds/anchors.yaml", include_str!("../testdata/helm/crd.yaml")),
    ("templates/kiosk.yaml", include_str!("../testdata/helm/kiosk.yaml")),
    ("templates/hooks.yaml", include_str!("../testdata/helm/hooks.yaml")),
    ("templates/NOTES.txt", "{{ .Values.greeting }} from the kiosk\n"),
];

pub(crate) fn version_3(cluster: &mut Cluster) -> Result<()> {
    run(cluster, "helm", &clients::ensure(HELM_3)?)
}

pub(crate) fn version_4(cluster: &mut Cluster) -> Result<()> {
    run(cluster, "helm-4", &clients::ensure(HELM_4)?)
}

fn run(cluster: &mut Cluster, name: &str, binary: &Path) -> Result<()> {
    let caller = ClientIdentity::create(cluster, name)?;
    let chart = caller.home.join("kiosk");
    CHART.iter().try_for_each(|(name, text)| write(&chart.join(name), text))?;
    let helm = Helm { helm: caller.client_for(binary)?, chart: chart.display().to_string() };
    let kubectl = caller.client_for(&clients::ensure(KUBECTL)?)?;
    helm.check_install(&kubectl)?;
    helm.check_upgrade(&kubectl)?;
    helm.check_uninstall(&kubectl)
}

fn write(path: &Path, text: &str) -> Result<()> {
    let dir = path.parent().context("the path has no parent directory")?;
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    std::fs::write(path, text).with_context(|| format!("write {}", path.display()))
}

struct Helm {
    helm: Client,
    chart: String,
}

impl Helm {
    /// Runs a helm command whose output must contain `expected`. The word `CHART` is replaced by the chart's directory.
    fn expect_output(&self, command: &str, expected: &str) -> Result<()> {
        let arguments: Vec<&str> =
            command.split(' ').map(|word| if word == "CHART" { self.chart.as_str() } else { word }).collect();
        let output = self.helm.run(&arguments)?;
        ensure!(output.contains(expected), "the output of `helm {command}` does not contain {expected:?}: {output}");
        Ok(())
    }

    fn check_install(&self, kubectl: &Client) -> Result<()> {
        self.expect_output("lint CHART", "0 chart(s) failed")?;
        self.expect_output("template kiosk CHART", "kind: Deployment")?;
        self.expect_output("install kiosk CHART --wait --timeout 90s", "ahoy from the kiosk")?;
        self.expect_output("list", "kiosk-1.0.0")?;
        self.expect_output("status kiosk", "STATUS: deployed")?;
        // The hook pod has run and was deleted; the CRD and its custom resource exist.
        expect_kubectl_output(kubectl, "get pods -l hook=before -o name", "")?;
        expect_kubectl_output(kubectl, "get anchors.helm.example.com -o jsonpath={.items[0].spec.weight}", "7")?;
        expect_kubectl_output(kubectl, "get deployment kiosk -o jsonpath={.status.readyReplicas}", "2")?;
        self.expect_output("test kiosk --timeout 60s", "Phase:          Succeeded")
    }

    fn check_upgrade(&self, kubectl: &Client) -> Result<()> {
        let get_greeting = "get configmap kiosk -o jsonpath={.data.greeting}";
        self.expect_output("upgrade kiosk CHART --set greeting=dry --dry-run=server", "dry from the kiosk")?;
        self.expect_output("upgrade kiosk CHART --set greeting=moin --wait --timeout 90s", "moin from the kiosk")?;
        expect_kubectl_output(kubectl, get_greeting, "moin")?;
        self.expect_output("get values kiosk", "greeting: moin")?;
        let rejected = self.helm.try_run(&["upgrade", "kiosk", &self.chart, "--set", "replicas=-1"])?;
        ensure!(
            rejected.code != 0 && rejected.errors.contains("spec.replicas"),
            "an upgrade with invalid values was not rejected: {rejected:?}"
        );
        self.expect_output("history kiosk", "failed")?;
        self.expect_output("rollback kiosk 1 --wait --timeout 90s", "Rollback was a success")?;
        expect_kubectl_output(kubectl, get_greeting, "ahoy")?;
        self.expect_output("upgrade --install kiosk CHART --reuse-values --atomic --timeout 90s", "ahoy from the kiosk")
    }

    fn check_uninstall(&self, kubectl: &Client) -> Result<()> {
        self.expect_output("uninstall kiosk --wait --timeout 90s", "uninstalled")?;
        let wait_for_deletion = ["wait", "pod", "-l", "app=kiosk", "--for=delete", "--timeout=60s"];
        kubectl.run(&wait_for_deletion)?;
        expect_kubectl_output(kubectl, "get deployments,secrets,pods,services -l app=kiosk -o name", "")?;
        // helm does not delete CRDs.
        kubectl.run(&["get", "crd", "anchors.helm.example.com"])?;
        ensure!(kubectl.run(&["get", "crds"])?.contains("anchors.helm.example.com"), "the CRD is not listed");
        kubectl.run(&["delete", "crd", "anchors.helm.example.com"]).map(drop)
    }
}

fn expect_kubectl_output(kubectl: &Client, command: &str, expected: &str) -> Result<()> {
    let output = kubectl.run(&command.split(' ').collect::<Vec<_>>())?;
    ensure!(output.trim() == expected, "`kubectl {command}` printed {output:?}, expected {expected:?}");
    Ok(())
}
