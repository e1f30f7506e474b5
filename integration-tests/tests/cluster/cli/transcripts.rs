//! Compares the CLI's exact output with golden transcripts, masking values that vary between runs, and checks that
//! kubectl reads the same objects.
//!
//! `UPDATE_EXPECT=1` regenerates the transcripts.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{Context, Result, anyhow, ensure};
use expect_test::{ExpectFile, expect_file};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{mask, rest};

/// Read commands whose whole output is compared.
const READS: [&str; 8] = [
    "get namespaces",
    "get nodes",
    "get deployments -n shop",
    "get deployments -n shop -o wide",
    "get services -n shop",
    "get pods -n shop -l app=till",
    "get configmap till -n shop -o yaml",
    "get configmaps -n shop -o name",
];
/// Commands that fail with common user errors.
const ERRORS: [&str; 6] = [
    "get pdo",
    "get podmetrics",
    "get pod absent -n shop",
    "get pods --context elsewhere",
    "scale deployment/absent -n shop --replicas 1",
    "logs absent -n shop",
];
/// Read commands that must list the same names with `xebec` and kubectl.
const SHARED_READS: [&str; 6] = [
    "get namespaces -o name",
    "get nodes -o name",
    "get pods -A -o name",
    "get deployments,replicasets,services -n shop -o name",
    "get pods -n shop -l app=till -o name",
    "get pods -n shop --field-selector metadata.name=visitor -o name",
];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    compare(&transcript(&client, &READS)?, &expect_file!["../testdata/reads.txt"])?;
    compare(&transcript(&client, &ERRORS)?, &expect_file!["../testdata/errors.txt"])?;
    let kubectl = Client::new(&clients::ensure(KUBECTL)?, client.kubeconfig());
    SHARED_READS.iter().try_for_each(|command| expect_same_output(&client, &kubectl, command))?;
    check_kubectl_output(&kubectl)?;
    [&client, &kubectl].into_iter().try_for_each(|binary| check_system_trust_store(cluster, binary))
}

/// If a kubeconfig specifies no CA, the system trust store is used.
fn check_system_trust_store(cluster: &Cluster, binary: &Client) -> Result<()> {
    let file = |name: &str| cluster.plan.directory().join(name).display().to_string();
    let (ca_file, kubeconfig) = (file("authority.pem"), file("without-authority.kubeconfig"));
    std::fs::write(&ca_file, rest::identity(binary.kubeconfig())?.ca).context("write the CA certificate")?;
    let text = std::fs::read_to_string(binary.kubeconfig()).context("read the kubeconfig")?;
    let remaining_lines: Vec<&str> = text.lines().filter(|line| !line.contains("certificate-authority-data")).collect();
    std::fs::write(&kubeconfig, remaining_lines.join("\n")).context("write a kubeconfig without the CA")?;
    let command = ["get", "namespaces", "-o", "name", "--kubeconfig", kubeconfig.as_str()];
    let result = binary.try_run(&command)?;
    ensure!(result.code == 1, "a server with an untrusted certificate was accepted: {}", result.output);
    let names = binary.clone().with_env("SSL_CERT_FILE", &ca_file).run(&command)?;
    ensure!(names.contains("namespace/shop"), "the namespaces are {names}");
    Ok(())
}

fn transcript(client: &Client, commands: &[&str]) -> Result<String> {
    let mut text = String::new();
    for command in commands {
        let result = client.try_run(&split_arguments(command))?;
        let mut output = mask::transcript(&format!("xebec {command}"), &format!("{}{}", result.output, result.errors));
        if result.code != 0 {
            output.push_str(&format!("(exit code {})\n", result.code));
        }
        text.push_str(&output);
        text.push('\n');
    }
    Ok(text)
}

fn split_arguments(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// `expect-test` prints the diff itself.
fn compare(actual: &str, expected: &ExpectFile) -> Result<()> {
    catch_unwind(AssertUnwindSafe(|| expected.assert_eq(actual))).map_err(|_| anyhow!("a transcript differs"))
}

fn expect_same_output(client: &Client, kubectl: &Client, command: &str) -> Result<()> {
    let xebec_output = client.run(&split_arguments(command))?;
    let kubectl_output = kubectl.run(&split_arguments(command)).context("kubectl")?;
    let (xebec_output, kubectl_output): (BTreeSet<_>, BTreeSet<_>) =
        (xebec_output.lines().collect(), kubectl_output.lines().collect());
    ensure!(
        xebec_output == kubectl_output,
        "`{command}`: xebec printed {xebec_output:?}, kubectl printed {kubectl_output:?}"
    );
    Ok(())
}

fn check_kubectl_output(kubectl: &Client) -> Result<()> {
    let described = kubectl.run(&["describe", "deployment", "till", "-n", "shop"])?;
    ensure!(described.contains("6 desired"), "unexpected output of kubectl describe:\n{described}");
    let nodes = kubectl.run(&["get", "nodes"])?;
    ensure!(
        nodes.lines().filter(|line| line.contains(" Ready ")).count() == 2,
        "kubectl does not list two Ready nodes:\n{nodes}"
    );
    kubectl.run(&["logs", "-n", "shop", "deployment/till", "--tail", "1"]).map(drop)
}
