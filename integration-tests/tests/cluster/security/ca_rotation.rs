//! Rotates the cluster's CAs completely while API clients write, HTTP clients send requests and pods run. Nothing is
//! disrupted, and afterwards certificates signed by the old CAs are rejected.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, shop, wait};

use crate::failures::leader_killed::spawn_http_client;

const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
const LABEL: &str = "of=authorities-test";
/// A script that keeps an exec session open until the test creates `/replaced`.
const WAIT_SCRIPT: &str = "until [ -e /replaced ]; do sleep 1; done; rm /replaced; echo still here";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let exec_args = ["exec", "visitor", "-n", shop::NAMESPACE, "--"];
    let mut session = client.follow(&[&exec_args[..], &["sh", "-c", WAIT_SCRIPT]].concat())?;
    let before = containers::running(&shop::server_pods(&client)?);
    let stop = Arc::new(AtomicBool::new(false));
    let last = u8::try_from(cluster.masters.len()).context("too many masters")?;
    let writers: Vec<_> =
        (1..=last).map(|index| spawn_writer(cluster.client_of(index), index, Arc::clone(&stop))).collect();
    let http_client = spawn_http_client(cluster.workers[0].host.address, Arc::clone(&stop));
    let result = rotate_cas(cluster, &client);
    stop.store(true, Ordering::Relaxed);
    let mut failed = http_client.join().map_err(|_| anyhow!("the HTTP client thread panicked"))?;
    for writer in writers {
        let (written, errors) = writer.join().map_err(|_| anyhow!("a writer panicked"))?;
        ensure!(written > 0 || !errors.is_empty(), "a writer wrote nothing");
        failed.extend(errors);
    }
    result?;
    ensure!(failed.is_empty(), "{} requests failed; first error: {}", failed.len(), failed[0]);
    client.run(&[&exec_args[..], &["touch", "/replaced"]].concat())?;
    session.line_with("still here")?;
    client.run(&["delete", "configmaps", "-n", shop::NAMESPACE, "-l", LABEL])?;
    cluster.wait_until_nodes_are_ready(SETTLE_TIMEOUT)?;
    let after = containers::running(&shop::server_pods(&client)?);
    let restarted: Vec<_> = before.iter().filter(|(name, since)| after.get(*name) != Some(*since)).collect();
    ensure!(restarted.is_empty(), "containers were restarted: {restarted:?}");
    Ok(())
}

fn rotate_cas(cluster: &Cluster, client: &Client) -> Result<()> {
    let copy = cluster.plan.directory().join("of-old-authorities.kubeconfig");
    std::fs::copy(client.kubeconfig(), &copy).context("copy the kubeconfig")?;
    let old = Client::new(cluster.binary(), &copy).with_env("HOME", "/dev/null");
    let old_join_token = cluster.token("agent")?;
    let old_header = token_header(client)?;

    let renewed = client.run(&["certificate", "rotate-authority"])?;
    ensure!(renewed.contains("Stage 1 of 3") && renewed.contains("--finish"), "{renewed}");
    ensure!(stage(client)? == "renew", "{}", stage(client)?);
    ensure!(token_header(client)? != old_header, "the pod's token is still signed by the old key");
    old.run(&["get", "nodes"]).context("use the old kubeconfig during the rotation")?;
    let rejected = old.try_run(&["certificate", "rotate-authority", "--finish", "--timeout=1s"])?;
    ensure!(rejected.code != 0 && rejected.errors.contains("of-old-authorities"), "{}", rejected.errors);

    let finished = client.run(&["certificate", "rotate-authority", "--finish"])?;
    ensure!(finished.contains("the old CAs are no longer trusted"), "{finished}");
    ensure!(stage(client)?.is_null(), "{}", stage(client)?);
    ensure!(old.try_run(&["get", "nodes"])?.code != 0, "the old CAs are still trusted");
    ensure!(
        cluster.token("agent")?.split("::").next() != old_join_token.split("::").next(),
        "join tokens still pin the old CA"
    );
    wait::until("all nodes to have certificates from the new CAs", SETTLE_TIMEOUT, || {
        let listed: Value = serde_json::from_str(&client.run(&["certificate", "list", "-o", "json"])?)?;
        let certificates = listed["certificates"].as_array().context("the output has no certificate list")?;
        let is_new =
            |certificate: &&Value| certificate["issuer"].as_str().is_some_and(|issuer| issuer.contains("-ca-2@"));
        let old: Vec<_> = certificates.iter().filter(|certificate| !is_new(certificate)).collect();
        ensure!(old.is_empty(), "{old:?}");
        Ok(())
    })
}

/// Returns the JWT header of a pod's service account token, which identifies the signing key.
fn token_header(client: &Client) -> Result<String> {
    let read = "IFS=. read -r header rest < /var/run/secrets/kubernetes.io/serviceaccount/token; echo $header";
    client.run(&["exec", "visitor", "-n", shop::NAMESPACE, "--", "sh", "-c", read])
}

fn stage(client: &Client) -> Result<Value> {
    let status: Value = serde_json::from_str(&client.run(&["cluster", "status", "-o", "json"])?)?;
    Ok(status["authorityStage"].clone())
}

/// Creates small objects in a loop, each over a new connection. The thread returns the number created and the errors.
fn spawn_writer(client: Client, writer: u8, stop: Arc<AtomicBool>) -> JoinHandle<(usize, Vec<String>)> {
    std::thread::spawn(move || {
        let (mut written, mut errors) = (0, Vec::new());
        while !stop.load(Ordering::Relaxed) {
            let name = format!("authorities-{writer}-{written}");
            let manifest = format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: {}, labels: {{{}}}}}\n",
                shop::NAMESPACE,
                LABEL.replace('=', ": ")
            );
            match client.run_with_input(&["create", "-f", "-"], &manifest) {
                Ok(_) => written += 1,
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
        (written, errors)
    })
}
