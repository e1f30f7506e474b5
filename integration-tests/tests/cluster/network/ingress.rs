//! An Ingress routes requests by host name from a worker's address to the shop, over HTTP and, if it has a certificate,
//! HTTPS. The proxy is deployed with the first Ingress and deleted with the last.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command;
use xebec_integration_tests::{shop, wait};

/// A host with a TLS certificate.
const TLS_HOST: &str = "shop.example";
/// A host without a TLS certificate.
const PLAIN_HOST: &str = "market.example";
/// Each worker first builds the proxy's image from a debug binary.
const PROXY_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let certified = rcgen::generate_simple_self_signed([TLS_HOST.to_owned()]).context("generate a certificate")?;
    let ca_file = cluster.plan.directory().join("ingress.pem");
    std::fs::write(&ca_file, certified.cert.pem()).with_context(|| format!("write {}", ca_file.display()))?;
    let objects = objects(&certified.cert.pem(), &certified.signing_key.serialize_pem());
    client.run_with_input(&["apply", "-f", "-"], &objects)?;
    let result = check_routing(cluster, &client, &ca_file)
        .and_then(|()| check_host_ownership(cluster, &client, &ca_file))
        .and_then(|()| check_class_takeover(cluster, &client, &ca_file));
    client.run_with_input(&["delete", "-f", "-"], &objects)?;
    result?;
    wait::until("the proxy to be deleted with the last Ingress", PROXY_TIMEOUT, || {
        let sets = client.list(&["daemonsets", "-n", "kube-system"])?;
        ensure!(sets.iter().all(|set| set["metadata"]["name"] != "ingress"), "the ingress DaemonSet still exists");
        Ok(())
    })
}

/// Returns an Ingress without a class, and its TLS Secret.
fn objects(certificate: &str, key: &str) -> String {
    let metadata = json!({"name": "door", "namespace": shop::NAMESPACE});
    let backend = json!({"service": {"name": "till", "port": {"name": "http"}}});
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate, "tls.key": key},
    });
    let rules = [TLS_HOST, PLAIN_HOST].map(|host| json!({"host": host, "http": {"paths": paths}}));
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
        "spec": {"rules": rules, "tls": [{"hosts": [TLS_HOST], "secretName": "door"}]},
    });
    format!("{secret}\n---\n{ingress}\n")
}

fn check_routing(cluster: &Cluster, client: &Client, ca_file: &Path) -> Result<()> {
    let workers: BTreeSet<String> = cluster.workers.iter().map(|worker| worker.host.address.to_string()).collect();
    wait::until("the Ingress to have the workers' addresses", PROXY_TIMEOUT, || {
        let status = client.get(&["ingress", "door", "-n", shop::NAMESPACE])?["status"].take();
        let ingress_entries = status["loadBalancer"]["ingress"].as_array().into_iter().flatten();
        let reported: BTreeSet<String> =
            ingress_entries.filter_map(|point| Some(point["ip"].as_str()?.to_owned())).collect();
        ensure!(reported == workers, "the Ingress has addresses {reported:?}");
        Ok(())
    })?;
    for worker in &workers {
        for (scheme, host) in [("http", PLAIN_HOST), ("https", TLS_HOST)] {
            wait::until("a shop pod to respond", PROXY_TIMEOUT, || {
                let greeting = fetch(scheme, host, worker, ca_file)?;
                ensure!(shop::pod_name_in(&greeting).is_some(), "{scheme}://{host} at {worker} returned {greeting:?}");
                Ok(())
            })?;
        }
        ensure!(
            fetch("http", "elsewhere.example", worker, ca_file).is_err(),
            "an unknown host name is also routed to the shop"
        );
    }
    Ok(())
}

/// Checks that an Ingress in another namespace cannot take over the host, and gets an event with the reason.
fn check_host_ownership(cluster: &Cluster, client: &Client, ca_file: &Path) -> Result<()> {
    let backend = json!({"service": {"name": "none", "port": {"number": 80}}});
    let rule = json!({"host": TLS_HOST, "http": {"paths": [{"path": "/", "pathType": "Exact", "backend": backend}]}});
    let intruder = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "intruder", "namespace": "default"},
        "spec": {"rules": [rule]},
    });
    client.run_with_input(&["apply", "-f", "-"], &intruder.to_string())?;
    let result = wait::until("the other Ingress to be rejected", PROXY_TIMEOUT, || {
        let events = client.list(&["events", "-n", "default"])?;
        ensure!(events.iter().any(|event| event["reason"] == "HostTaken"), "there is no HostTaken event");
        let record = client.get(&["configmap", "xebec-hosts", "-n", "kube-system"])?;
        ensure!(record["data"][TLS_HOST] == shop::NAMESPACE, "the host owners are {}", record["data"]);
        let mut workers = cluster.workers.iter().map(|worker| worker.host.address.to_string());
        workers.try_for_each(|worker| fetch("https", TLS_HOST, &worker, ca_file).map(drop))
    });
    client.run(&["delete", "ingress", "intruder", "-n", "default"])?;
    result
}

/// Checks that Ingresses of the class `nginx` are explained until the administrator gives that class to Xebec.
fn check_class_takeover(cluster: &Cluster, client: &Client, ca_file: &Path) -> Result<()> {
    let run = |line: &str| client.run(&Vec::from_iter(["-n", shop::NAMESPACE].into_iter().chain(line.split(' '))));
    let prints = |line: &str, expected: &str| {
        wait::until(expected, PROXY_TIMEOUT, || {
            let output = run(line)?;
            ensure!(output.contains(expected), "{output}");
            Ok(())
        })
    };
    let set_controller = |controller: &str| {
        let class = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "nginx"},
            "spec": {"controller": controller},
        });
        client.run_with_input(&["replace", "--force", "-f", "-"], &class.to_string())
    };
    let ingresses = [("field", "--class=nginx"), ("legacy", "--annotation=kubernetes.io/ingress.class=nginx")];
    for (name, class) in ingresses {
        run(&format!("create ingress {name} {class} --rule={name}.example/=till:80"))?;
        prints(&format!("describe ingress {name}"), "NoIngressClass")?;
        prints(&format!("why ingress/{name}"), "IngressClass nginx does not exist")?;
    }
    set_controller("k8s.io/ingress-nginx")?;
    prints("why ingress/legacy", "recreate IngressClass nginx")?;
    set_controller("xebec.io/ingress")?;
    let worker = cluster.workers.first().context("there is no worker")?.host.address.to_string();
    for (name, _) in ingresses {
        let host = format!("{name}.example");
        wait::until("the class nginx to be served", PROXY_TIMEOUT, || fetch("http", &host, &worker, ca_file))?;
        prints(&format!("why ingress/{name}"), "is served at")?;
    }
    run("delete ingress/field ingress/legacy ingressclass/nginx").map(drop)
}

/// Sends a request for `host` to the node's address and returns the response body.
fn fetch(scheme: &str, host: &str, node: &str, ca_file: &Path) -> Result<String> {
    let ca_file = ca_file.display().to_string();
    let (to, url) = (format!("{host}::{node}:"), format!("{scheme}://{host}/"));
    let common_args = ["--silent", "--show-error", "--fail", "--location", "--max-time", "5", "--noproxy", "*"];
    command::run("curl", &[&common_args[..], &["--cacert", &ca_file, "--connect-to", &to, &url]].concat())
}
