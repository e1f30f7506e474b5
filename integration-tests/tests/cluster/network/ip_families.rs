//! Dual-stack and IPv6-only clusters. A pod reaches a pod on another node over each IP family: by pod IP, through its
//! Service and by DNS name. External clients reach it through node ports, load balancer addresses and an Ingress. A
//! NetworkPolicy blocks both families. The second node joins late and gets a DaemonSet pod.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::ClusterPlan;
use xebec_integration_tests::{http, images, plans, shop, skip, wait};

use crate::workloads::stateful_and_daemon_sets;

/// Pods start and nodes program a change within a second; the rest is slack for a loaded machine.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(60);
/// Each worker first builds the proxy's image from a debug binary.
const PROXY_TIMEOUT: Duration = Duration::from_secs(120);
const PORT: u16 = 8080;
const NODE_PORT: u16 = 30081;

pub(crate) fn dual_stack(cluster: &mut Cluster) -> Result<()> {
    run("network::ip_families::dual_stack", cluster, plans::dual_stack())
}

pub(crate) fn ipv6_only(cluster: &mut Cluster) -> Result<()> {
    run("network::ip_families::ipv6_only", cluster, plans::ipv6_only())
}

fn run(scenario: &str, cluster: &Cluster, plan: ClusterPlan) -> Result<()> {
    if !Path::new("/proc/sys/net/ipv6").exists() {
        return skip::named(scenario, "IPv6");
    }
    let mut other = cluster.prepare_another(plan)?;
    let result = join(&mut other).and_then(|()| check_connectivity(&other));
    other.finish(result, &|output| eprintln!("  {output}"))
}

fn join(cluster: &mut Cluster) -> Result<()> {
    (0..cluster.plan.masters).try_for_each(|_| cluster.add_master())?;
    cluster.add_worker()?;
    cluster.wait_until_nodes_are_ready(NETWORK_TIMEOUT)?;
    stateful_and_daemon_sets::daemon_set_on_new_worker(cluster)
}

fn check_connectivity(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], &objects().to_string())?;
    let families = cluster.workers.first().context("the cluster has no worker")?.host.addresses().count();
    let pod_ips = wait::until("two pods with an address of each family", NETWORK_TIMEOUT, || {
        ["w1", "w2"].into_iter().map(|name| addresses(&client, name, families)).collect::<Result<Vec<_>>>()
    })?;
    let service = client.get(&["service", "pages"])?;
    let cluster_ips = strings(&service["spec"]["clusterIPs"]);
    ensure!(cluster_ips.len() == families, "the Service has cluster IPs {cluster_ips:?}");
    for address in &pod_ips[1] {
        wait_for_reachability(&client, *address, PORT, true).context("a pod on another node")?;
    }
    for address in &cluster_ips {
        wait_for_reachability(&client, address.parse()?, 80, true).context("the Service")?;
    }
    for worker in &cluster.workers {
        for address in worker.host.addresses() {
            let page = || http::get(SocketAddr::new(address, NODE_PORT), "/").map(drop);
            wait::until("the node port", NETWORK_TIMEOUT, page).with_context(|| address.to_string())?;
        }
    }
    check_dns(&client, &cluster_ips)?;
    check_load_balancers(cluster, &client)?;
    check_ingress(cluster)?;

    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed"},
        "spec": {"podSelector": {"matchLabels": {"app": "pages"}}, "policyTypes": ["Ingress"]}});
    client.run_with_input(&["apply", "-f", "-"], &policy.to_string())?;
    pod_ips[1]
        .iter()
        .try_for_each(|address| wait_for_reachability(&client, *address, PORT, false))
        .context("a deny-all NetworkPolicy")
}

/// Returns a web server pod for each worker, with a Service and an Ingress in front of both.
fn objects() -> Value {
    let script = format!("mkdir /www; hostname > /www/index.html; exec httpd -f -p {PORT} -h /www");
    let pod = |name: &str| {
        let container = json!({"name": "page", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", script]});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": "pages"}}, "spec": {
            "nodeSelector": {"kubernetes.io/hostname": name}, "terminationGracePeriodSeconds": 1, "containers": [container]}})
    };
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "pages"}, "spec": {
        "type": "NodePort", "ipFamilyPolicy": "PreferDualStack", "selector": {"app": "pages"},
        "ports": [{"port": 80, "targetPort": PORT, "nodePort": NODE_PORT}]}});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "pages"},
        "spec": {"defaultBackend": {"service": {"name": "pages", "port": {"number": 80}}}}});
    json!({"apiVersion": "v1", "kind": "List", "items": [pod("w1"), pod("w2"), service, ingress]})
}

/// Returns a pod's IP addresses, after checking that it has one per family and that its `/etc/hosts` lists them.
fn addresses(client: &Client, pod: &str, families: usize) -> Result<Vec<IpAddr>> {
    let object = client.get(&["pod", pod])?;
    ensure!(shop::is_ready(&object), "{pod} is not ready: {}", object["status"]);
    let listed =
        |field: &str| object["status"][field].as_array().into_iter().flatten().filter_map(|entry| entry["ip"].as_str());
    let (pod_ips, host_ip_count) = (listed("podIPs").collect::<Vec<_>>(), listed("hostIPs").count());
    ensure!(
        pod_ips.len() == families && host_ip_count == families,
        "{pod} has pod IPs {pod_ips:?} and {host_ip_count} host IPs"
    );
    let hosts = client.run(&["exec", pod, "--", "cat", "/etc/hosts"])?;
    ensure!(
        pod_ips.iter().all(|address| hosts.contains(address)),
        "/etc/hosts of {pod} does not list {pod_ips:?}: {hosts}"
    );
    pod_ips.into_iter().map(|address| address.parse().context("parse the pod IP")).collect()
}

/// Waits until a request from the first pod succeeds, or until its connection is refused if `reachable` is false.
fn wait_for_reachability(client: &Client, address: IpAddr, port: u16, reachable: bool) -> Result<()> {
    let url = format!("http://{}/", SocketAddr::new(address, port));
    wait::until(&url, NETWORK_TIMEOUT, || {
        let output = client.try_run(&["exec", "w1", "--", "timeout", "3", "wget", "-q", "-O", "-", &url])?;
        let is_refused = output.errors.contains("refused");
        ensure!((output.code == 0) == reachable && is_refused != reachable, "{output:?}");
        Ok(())
    })
}

/// Checks that the Service's DNS name resolves to its IPv6 address.
fn check_dns(client: &Client, cluster_ips: &[String]) -> Result<()> {
    let v6 = cluster_ips
        .iter()
        .find_map(|address| address.parse::<Ipv6Addr>().ok())
        .context("the Service has no IPv6 address")?;
    wait::until("the Service's name to resolve", NETWORK_TIMEOUT, || {
        let name = "pages.default.svc.cluster.local";
        let output = client.run(&["exec", "w1", "--", "timeout", "10", "nslookup", "-type=aaaa", name])?;
        let mut found =
            output.lines().filter_map(|line| line.strip_prefix("Address:")?.trim().parse::<Ipv6Addr>().ok());
        ensure!(found.any(|address| address == v6), "{output}");
        Ok(())
    })
}

/// Checks that the Service and the ingress proxy get load balancer addresses that belong to no host, and are reachable
/// at them.
fn check_load_balancers(cluster: &Cluster, client: &Client) -> Result<()> {
    let free =
        cluster.workers.first().context("the cluster has no worker")?.host.addresses().map(|address| match address {
            IpAddr::V4(address) => [0x80, 0x82].map(|bits| Ipv4Addr::from_bits(address.to_bits() | bits).to_string()),
            IpAddr::V6(address) => {
                [0xff00, 0xfe00].map(|bits| Ipv6Addr::from_bits(address.to_bits() | bits).to_string())
            }
        });
    let free: Vec<[String; 2]> = free.collect();
    let listed = free.concat();
    let addresses = format!("--from-literal=load-balancer-addresses={}", listed.join(", "));
    client.run(&["create", "configmap", "xebec-network", "-n", "kube-system", &addresses])?;
    client.run(&["patch", "service", "pages", "-p", r#"{"spec": {"type": "LoadBalancer"}}"#])?;
    for (namespace, name) in [("default", "pages"), ("kube-system", "ingress")] {
        let assigned = wait::until("an address of each family", NETWORK_TIMEOUT, || {
            let service = client.get(&["service", name, "-n", namespace])?;
            let ingress_points = service["status"]["loadBalancer"]["ingress"].as_array().into_iter().flatten();
            let assigned: Vec<IpAddr> = ingress_points.filter_map(|point| point["ip"].as_str()?.parse().ok()).collect();
            let is_free = assigned.iter().all(|address| listed.contains(&address.to_string()));
            ensure!(assigned.len() == free.len() && is_free, "{name} has addresses {assigned:?}");
            Ok(assigned)
        })?;
        for address in assigned {
            let page = || http::get(SocketAddr::new(address, 80), "/").map(drop);
            wait::until("the load balancer", PROXY_TIMEOUT, page).with_context(|| format!("{name} at {address}"))?;
        }
    }
    Ok(())
}

/// Checks that the Ingress is reachable at the nodes' own addresses. Its proxy runs in a pod and connects to the
/// masters from there.
fn check_ingress(cluster: &Cluster) -> Result<()> {
    cluster.workers.iter().flat_map(|worker| worker.host.addresses()).try_for_each(|address| {
        let page = || http::get(SocketAddr::new(address, 80), "/").map(drop);
        wait::until("the Ingress", PROXY_TIMEOUT, page).with_context(|| address.to_string())
    })
}

fn strings(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}
