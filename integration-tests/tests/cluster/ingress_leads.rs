//! An Ingress leads who asks a worker for the shop by its name to a till, by HTTP and, where there is a certificate, by HTTPS. The proxy
//! comes with the first Ingress and goes with the last.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command::run;
use xebec_integration_tests::{shop, wait};

/// Has a certificate.
const HOST: &str = "shop.example";
/// Has none.
const PLAIN: &str = "market.example";
/// Each worker makes an image of a debug build first.
const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let certified = rcgen::generate_simple_self_signed([HOST.to_owned()]).context("make a certificate")?;
    let authority = cluster.plan.directory().join("ingress.pem");
    std::fs::write(&authority, certified.cert.pem()).with_context(|| format!("write {}", authority.display()))?;
    let objects = objects(&certified.cert.pem(), &certified.signing_key.serialize_pem());
    client.run_with_input(&["apply", "-f", "-"], &objects)?;
    let led = leads(cluster, &client, &authority).and_then(|()| keeps_its_host(cluster, &client, &authority));
    client.run_with_input(&["delete", "-f", "-"], &objects)?;
    led?;
    wait::until("the proxy to go with its last Ingress", PATIENCE, || {
        let sets = client.list(&["daemonsets", "-n", "kube-system"])?;
        ensure!(sets.iter().all(|set| set["metadata"]["name"] != "ingress"), "it is still there");
        Ok(())
    })
}

/// An Ingress that names no class, and its certificate.
fn objects(certificate: &str, key: &str) -> String {
    let metadata = json!({"name": "door", "namespace": shop::NAMESPACE});
    let backend = json!({"service": {"name": "till", "port": {"name": "http"}}});
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate, "tls.key": key},
    });
    let rules = [HOST, PLAIN].map(|host| json!({"host": host, "http": {"paths": paths}}));
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
        "spec": {"rules": rules, "tls": [{"hosts": [HOST], "secretName": "door"}]},
    });
    format!("{secret}\n---\n{ingress}\n")
}

fn leads(cluster: &Cluster, client: &Client, authority: &Path) -> Result<()> {
    let workers: BTreeSet<String> = cluster.workers.iter().map(|worker| worker.host.address.to_string()).collect();
    wait::until("the Ingress to have the workers' addresses", PATIENCE, || {
        let status = client.get(&["ingress", "door", "-n", shop::NAMESPACE])?["status"].take();
        let points = status["loadBalancer"]["ingress"].as_array().into_iter().flatten();
        let named: BTreeSet<String> = points.filter_map(|point| Some(point["ip"].as_str()?.to_owned())).collect();
        ensure!(named == workers, "it has {named:?}");
        Ok(())
    })?;
    for worker in &workers {
        for (scheme, host) in [("http", PLAIN), ("https", HOST)] {
            wait::until("a till to answer", PATIENCE, || {
                let greeting = ask(scheme, host, worker, authority)?;
                ensure!(shop::till_of(&greeting).is_some(), "{scheme}://{host} at {worker} says {greeting:?}");
                Ok(())
            })?;
        }
        ensure!(ask("http", "elsewhere.example", worker, authority).is_err(), "another name leads to the shop too");
    }
    Ok(())
}

/// An Ingress of another namespace does not get the host's requests, and is told why.
fn keeps_its_host(cluster: &Cluster, client: &Client, authority: &Path) -> Result<()> {
    let backend = json!({"service": {"name": "none", "port": {"number": 80}}});
    let rule = json!({"host": HOST, "http": {"paths": [{"path": "/", "pathType": "Exact", "backend": backend}]}});
    let intruder = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "intruder", "namespace": "default"},
        "spec": {"rules": [rule]},
    });
    client.run_with_input(&["apply", "-f", "-"], &intruder.to_string())?;
    let kept = wait::until("the other Ingress to be refused", PATIENCE, || {
        let events = client.list(&["events", "-n", "default"])?;
        ensure!(events.iter().any(|event| event["reason"] == "HostTaken"), "it has no event HostTaken");
        let record = client.get(&["configmap", "xebec-hosts", "-n", "kube-system"])?;
        ensure!(record["data"][HOST] == shop::NAMESPACE, "the owners are {}", record["data"]);
        let mut workers = cluster.workers.iter().map(|worker| worker.host.address.to_string());
        workers.try_for_each(|worker| ask("https", HOST, &worker, authority).map(drop))
    });
    client.run(&["delete", "ingress", "intruder", "-n", "default"])?;
    kept
}

/// What a node answers to who takes it for `host`.
fn ask(scheme: &str, host: &str, node: &str, authority: &Path) -> Result<String> {
    let authority = authority.display().to_string();
    let (to, url) = (format!("{host}::{node}:"), format!("{scheme}://{host}/"));
    let fixed = ["--silent", "--show-error", "--fail", "--location", "--max-time", "5", "--noproxy", "*"];
    run("curl", &[&fixed[..], &["--cacert", &authority, "--connect-to", &to, &url]].concat())
}
