//! The certificate authorities replaced all the way, while clients write, visitors come and pods run: nobody notices, and in the end what
//! the old ones have signed is refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, shop, wait};

use crate::leader_killed::visit;

const SETTLED: Duration = Duration::from_secs(60);
const LABEL: &str = "of=authorities-test";
/// Goes on until the last command tells it to end.
const WAITING: &str = "until [ -e /replaced ]; do sleep 1; done; rm /replaced; echo still here";

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let visitor = ["exec", "visitor", "-n", shop::NAMESPACE, "--"];
    let mut open = client.follow(&[&visitor[..], &["sh", "-c", WAITING]].concat())?;
    let before = containers::running(&shop::tills(&client)?);
    let over = Arc::new(AtomicBool::new(false));
    let last = u8::try_from(cluster.masters.len()).context("few masters")?;
    let writers: Vec<_> = (1..=last).map(|index| write(cluster.client_of(index), index, Arc::clone(&over))).collect();
    let guest = visit(cluster.workers[0].host.address, Arc::clone(&over));
    let story = replace(cluster, &client);
    over.store(true, Ordering::Relaxed);
    let mut failed = guest.join().map_err(|_| anyhow!("the visitor panicked"))?;
    for writer in writers {
        let (written, refused) = writer.join().map_err(|_| anyhow!("a writer panicked"))?;
        ensure!(written > 0 || !refused.is_empty(), "a writer wrote nothing");
        failed.extend(refused);
    }
    story?;
    ensure!(failed.is_empty(), "{} requests failed, the first: {}", failed.len(), failed[0]);
    client.run(&[&visitor[..], &["touch", "/replaced"]].concat())?;
    open.line_with("still here")?;
    client.run(&["delete", "configmaps", "-n", shop::NAMESPACE, "-l", LABEL])?;
    cluster.wait_until_nodes_are_ready(SETTLED)?;
    let after = containers::running(&shop::tills(&client)?);
    let restarted: Vec<_> = before.iter().filter(|(name, since)| after.get(*name) != Some(*since)).collect();
    ensure!(restarted.is_empty(), "not the same containers any more: {restarted:?}");
    Ok(())
}

fn replace(cluster: &Cluster, client: &Client) -> Result<()> {
    let copy = cluster.plan.directory().join("of-old-authorities.kubeconfig");
    std::fs::copy(client.kubeconfig(), &copy).context("keep a kubeconfig")?;
    let old = Client::new(cluster.program(), &copy).with("HOME", "/dev/null");
    let invitation = cluster.token("agent")?;
    let old_header = token_header(client)?;

    let renewed = client.run(&["certificate", "rotate-authority"])?;
    ensure!(renewed.contains("Stage 1 of 3") && renewed.contains("--finish"), "{renewed}");
    ensure!(stage(client)? == "renew", "{}", stage(client)?);
    ensure!(token_header(client)? != old_header, "the pod's token is still by the old key");
    old.run(&["get", "nodes"]).context("with a kubeconfig of before")?;
    let refused = old.ask(&["certificate", "rotate-authority", "--finish", "--timeout=1s"])?;
    ensure!(refused.code != 0 && refused.errors.contains("of-old-authorities"), "{}", refused.errors);

    let finished = client.run(&["certificate", "rotate-authority", "--finish"])?;
    ensure!(finished.contains("the old ones are refused"), "{finished}");
    ensure!(stage(client)?.is_null(), "{}", stage(client)?);
    ensure!(old.ask(&["get", "nodes"])?.code != 0, "the old authorities are still trusted");
    ensure!(
        cluster.token("agent")?.split("::").next() != invitation.split("::").next(),
        "tokens name the old authority"
    );
    wait::until("all nodes to have certificates by the new authorities", SETTLED, || {
        let listed: Value = serde_json::from_str(&client.run(&["certificate", "list", "-o", "json"])?)?;
        let certificates = listed["certificates"].as_array().context("a list")?;
        let is_new = |one: &&Value| one["issuer"].as_str().is_some_and(|issuer| issuer.contains("-ca-2@"));
        let old: Vec<_> = certificates.iter().filter(|one| !is_new(one)).collect();
        ensure!(old.is_empty(), "{old:?}");
        Ok(())
    })
}

/// The first part of a pod's token, which names the key that signed it.
fn token_header(client: &Client) -> Result<String> {
    let read = "IFS=. read -r header rest < /var/run/secrets/kubernetes.io/serviceaccount/token; echo $header";
    client.run(&["exec", "visitor", "-n", shop::NAMESPACE, "--", "sh", "-c", read])
}

fn stage(client: &Client) -> Result<Value> {
    let status: Value = serde_json::from_str(&client.run(&["cluster", "status", "-o", "json"])?)?;
    Ok(status["authorityStage"].clone())
}

/// One small object after the other, each on a connection of its own. How many there are, and what was refused.
fn write(client: Client, writer: u8, over: Arc<AtomicBool>) -> JoinHandle<(usize, Vec<String>)> {
    std::thread::spawn(move || {
        let (mut written, mut refused) = (0, Vec::new());
        while !over.load(Ordering::Relaxed) {
            let name = format!("authorities-{writer}-{written}");
            let manifest = format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: {}, labels: {{{}}}}}\n",
                shop::NAMESPACE,
                LABEL.replace('=', ": ")
            );
            match client.run_with_input(&["create", "-f", "-"], &manifest) {
                Ok(_) => written += 1,
                Err(error) => refused.push(format!("{error:#}")),
            }
        }
        (written, refused)
    })
}
