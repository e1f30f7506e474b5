//! Pods resolve Services, endpoints and other pods through cluster DNS, and external names through their node's
//! resolvers. A node that is partitioned from the masters keeps answering.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::fakes::upstream_dns::FakeUpstreamDns;
use xebec_integration_tests::{shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const EXTERNAL_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 33);
const SERVICE_NAME: &str = "till.shop.svc.cluster.local";

/// A headless Service for the shop's pods, an ExternalName Service, and a pod with a hostname and subdomain.
const MANIFESTS: &str = "
apiVersion: v1
kind: Service
metadata: {name: tills, namespace: shop}
spec: {clusterIP: None, selector: {app: till}}
---
apiVersion: v1
kind: Service
metadata: {name: crew, namespace: shop}
spec: {clusterIP: None, selector: {app: crew}}
---
apiVersion: v1
kind: Service
metadata: {name: harbour, namespace: shop}
spec: {type: ExternalName, externalName: harbour.example}
---
apiVersion: v1
kind: Pod
metadata: {name: captain, namespace: shop, labels: {app: crew}}
spec:
  hostname: ahab
  subdomain: crew
  terminationGracePeriodSeconds: 1
  containers: [{name: c, image: localhost/busybox:1, imagePullPolicy: IfNotPresent, command: [sleep, '1000000']}]
";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], MANIFESTS)?;
    let client_pod = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
    let worker_index =
        cluster.workers.iter().position(|worker| client_pod["spec"]["nodeName"] == worker.host.name.as_str());
    let worker_index = worker_index.context("the client pod is not on a worker")?;
    let outcome = check_cluster_names(&client)
        .and_then(|()| check_external_names(&client, cluster, worker_index))
        .and_then(|()| check_partitioned_node(&client, cluster, worker_index));
    client.run_with_input(&["delete", "-f", "-"], MANIFESTS)?;
    outcome
}

fn check_cluster_names(client: &Client) -> Result<()> {
    let greeting = exec_in_client_pod(client, "timeout 5 wget -q -O - http://till/")?;
    ensure!(shop::pod_name_in(&greeting).is_some(), "a request to the Service's short name returned {greeting:?}");
    let address = shop::cluster_address(client)?;
    ensure!(
        resolve(client, SERVICE_NAME)? == BTreeSet::from([address.clone()]),
        "the Service name does not resolve to its cluster IP"
    );
    other_records(client, &address)?;
    let pod_ips: BTreeSet<String> = shop::server_pods(client)?.iter().filter_map(ip_of).collect();
    wait::until("the headless Service to resolve to all shop pods", WAIT_TIMEOUT, || {
        let found = resolve(client, "tills.shop.svc.cluster.local")?;
        ensure!(found == pod_ips, "resolved {found:?}, expected {pod_ips:?}");
        Ok(())
    })?;
    wait::until("the pod's hostname to resolve", WAIT_TIMEOUT, || {
        let pod_ip = ip_of(&client.get(&["pod", "captain", "-n", shop::NAMESPACE])?);
        let found = resolve(client, "ahab.crew.shop.svc.cluster.local")?;
        ensure!(pod_ip.is_some() && found == pod_ip.into_iter().collect(), "resolved {found:?}");
        Ok(())
    })
}

/// Checks SRV, PTR and CNAME records.
fn other_records(client: &Client, address: &str) -> Result<()> {
    for (query, expected) in [
        (format!("-type=srv _http._tcp.{SERVICE_NAME}"), format!("service = 0 100 80 {SERVICE_NAME}")),
        (address.to_owned(), format!("name = {SERVICE_NAME}")),
        ("-type=cname harbour.shop.svc.cluster.local".to_owned(), "canonical name = harbour.example".to_owned()),
    ] {
        wait::until(&query, WAIT_TIMEOUT, || {
            let output = exec_in_client_pod(client, &format!("timeout 10 nslookup {query}"))?;
            ensure!(output.contains(&expected), "{output}");
            Ok(())
        })?;
    }
    Ok(())
}

fn check_external_names(client: &Client, cluster: &Cluster, worker_index: usize) -> Result<()> {
    let _upstream_dns = FakeUpstreamDns::start(&cluster.workers[worker_index].host, EXTERNAL_ADDRESS)?;
    for name in ["harbour.example", "harbour.shop.svc.cluster.local"] {
        let found = resolve(client, name)?;
        ensure!(found == BTreeSet::from([EXTERNAL_ADDRESS.to_string()]), "{name} resolves to {found:?}");
    }
    if let Ok(found) = resolve(client, "harbour.example.cluster.local") {
        bail!("a nonexistent cluster name resolves to {found:?}");
    }
    Ok(())
}

/// While the node is disconnected it reaches no master and exec into its pods is impossible, so the query is sent from
/// the node itself.
fn check_partitioned_node(client: &Client, cluster: &Cluster, worker_index: usize) -> Result<()> {
    let server = client.get(&["service", "kube-dns", "-n", "kube-system"])?;
    let server = server["spec"]["clusterIP"].as_str().context("the DNS Service has no cluster IP")?;
    let worker = &cluster.workers[worker_index];
    worker.cable.unplug()?;
    let namespace = worker.host.namespace_path();
    let lookup = format!("nsenter --net={} busybox nslookup -type=a {SERVICE_NAME} {server}", namespace.display());
    let answer = run_line(&lookup);
    worker.cable.plug()?;
    let found = addresses(&answer.context("query DNS on the partitioned node")?);
    ensure!(found == BTreeSet::from([shop::cluster_address(client)?]), "the partitioned node resolved {found:?}");
    Ok(())
}

fn exec_in_client_pod(client: &Client, command: &str) -> Result<String> {
    let command: Vec<&str> = command.split(' ').collect();
    client.run(&[&["exec", "visitor", "-n", shop::NAMESPACE, "--"], command.as_slice()].concat())
}

fn resolve(client: &Client, name: &str) -> Result<BTreeSet<String>> {
    Ok(addresses(&exec_in_client_pod(client, &format!("timeout 10 nslookup -type=a {name}"))?))
}

/// Parses the addresses from the output of busybox nslookup. The server's own address is skipped because it has a port.
fn addresses(output: &str) -> BTreeSet<String> {
    let addresses = output.lines().filter_map(|line| line.strip_prefix("Address:")).map(str::trim);
    addresses.filter(|address| address.parse::<Ipv4Addr>().is_ok()).map(str::to_owned).collect()
}

fn ip_of(pod: &Value) -> Option<String> {
    pod["status"]["podIP"].as_str().map(str::to_owned)
}
