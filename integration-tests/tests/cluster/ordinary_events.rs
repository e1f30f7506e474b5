//! Everyday events on real machines, one after the other, while the shop is under load. No request may fail, except while a node is
//! really cut off, and no node may count as lost.

mod tenants;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command::{run, words};
use xebec_integration_tests::customers::Customers;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::{shop, wait};

const NAMESPACE: &str = "ordinary";
const TIMEOUT: Duration = Duration::from_secs(90);
/// Within this time a node restores what another program has removed.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the 4 s after which a silent node counts as lost.
const BEYOND_NODE_GRACE: Duration = Duration::from_secs(6);

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run(&["create", "namespace", NAMESPACE])?;
    let ready_since = ready_times(&client)?;
    let mut customers = Customers::start(cluster)?;
    let played = events(cluster, &mut customers, &ready_since);
    let (table, failures) = customers.finish()?;
    eprint!("{table}");
    client.run(&["delete", "namespace", NAMESPACE])?;
    played?;
    ensure!(
        failures.is_empty(),
        "{} requests failed:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    Ok(())
}

fn events(cluster: &mut Cluster, customers: &mut Customers, ready_since: &[Value]) -> Result<()> {
    let client = cluster.client();
    customers.during("a manifest file is emptied", |_| empty_manifest(cluster))?;
    customers.during("the firewall is reloaded", |_| flush_ruleset(cluster))?;
    customers.during("two containers log without pause", |_| flood_logs(&client))?;
    customers.during("a LoadBalancer asks for the cluster's ports", |_| tenants::take_reserved_ports(cluster))?;
    customers.during("a tenant claims the shop's host", |_| tenants::take_host(cluster))?;
    customers.during("a Parallel StatefulSet is updated", |_| update_parallel_stateful_set(&client))?;
    customers.during("a restore is tried beside a majority", |_| restore_beside_majority(cluster))?;
    customers.during("workers cannot reach the leader", |_| hide_leader(cluster))?;
    ensure!(ready_times(&client)? == ready_since, "a node was not Ready for a while: {ready_since:?}");
    customers.during("a node loses its address for a second", |customers| remove_address(cluster, customers))?;
    customers.during("a rollout behind a webhook that hangs", |_| roll_out_behind_webhook(cluster))?;
    customers.during("each agent is restarted", |_| restart_agents(cluster))
}

/// When each node last became Ready.
fn ready_times(client: &Client) -> Result<Vec<Value>> {
    let ready = |node: &Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        conditions.find(|one| one["type"] == "Ready").map(|one| json!([one["status"], one["lastTransitionTime"]]))
    };
    Ok(client.list(&["nodes"])?.iter().filter_map(ready).collect())
}

fn nft(host: &Host, script: &str) -> Result<String> {
    run("ip", &["netns", "exec", &host.namespace, "nft", script])
}

fn apply(client: &Client, object: &Value) -> Result<()> {
    client.run_with_input(&["apply", "-f", "-"], &object.to_string()).map(drop)
}

fn wait_for_event(client: &Client, object: &str, text: &str) -> Result<()> {
    wait::until(&format!("an event of {object} with {text:?}"), TIMEOUT, || {
        let events = client.run(&["events", "-A", "--for", object])?;
        ensure!(events.contains(text), "there are: {events}");
        Ok(())
    })
}

fn pod(name: &str, image: &str, command: &[&str]) -> Value {
    let container = json!({"name": name, "image": image, "imagePullPolicy": "IfNotPresent", "command": command});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": NAMESPACE, "labels": {"app": name}},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]}})
}

fn start_pod(client: &Client, pod: &Value) -> Result<Value> {
    apply(client, pod)?;
    shop::ready_pod(client, &[pod["metadata"]["name"].as_str().context("a pod has a name")?, "-n", NAMESPACE], TIMEOUT)
}

/// As `helm template … > FILE` does while helm runs.
fn empty_manifest(cluster: &Cluster) -> Result<()> {
    let (client, directory) = (cluster.client(), cluster.masters[0].directory().join("manifests"));
    let file = directory.join("db.yaml");
    let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "db", "namespace": NAMESPACE}});
    std::fs::create_dir_all(&directory)?;
    std::fs::write(&file, settings.to_string())?;
    let get = || client.get(&["configmap", "db", "-n", NAMESPACE]);
    let before = wait::until("the manifest to be applied", TIMEOUT, get)?;
    std::fs::write(&file, "")?;
    let reported = wait::until("the empty file to be reported", TIMEOUT, || {
        let status = client.run(&["cluster", "status"])?;
        ensure!(status.contains("db.yaml"), "{status}");
        Ok(())
    });
    let after = get();
    std::fs::remove_file(&file)?;
    reported?;
    ensure!(after?["metadata"]["uid"] == before["metadata"]["uid"], "the file's object was deleted");
    Ok(())
}

/// As `systemctl reload nftables` does, with a pod that a NetworkPolicy closes.
fn flush_ruleset(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    let closed = start_pod(&client, &pod("closed", "localhost/till:1", &[]))?;
    let url = format!("http://{}:8080/", closed["status"]["podIP"].as_str().context("a ready pod has an address")?);
    let is_open = || {
        let fetch = ["exec", "visitor", "-n", shop::NAMESPACE, "--", "timeout", "3", "wget", "-q", "-O", "-", &url];
        client.ask(&fetch).map(|answer| answer.code == 0)
    };
    wait::until("the pod to answer", TIMEOUT, || is_open()?.then_some(()).context("it does not"))?;
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": "closed", "namespace": NAMESPACE}, "spec": {"podSelector": {"matchLabels": {"app": "closed"}}}});
    apply(&client, &policy)?;
    wait::until("the policy to hold", TIMEOUT, || (!is_open()?).then_some(()).context("the pod answers"))?;
    for worker in &cluster.workers {
        let tables =
            |host| nft(host, "list tables").map(|list| list.lines().map(str::to_owned).collect::<BTreeSet<_>>());
        let before = tables(&worker.host)?;
        nft(&worker.host, "flush ruleset")?;
        ensure!(!is_open()?, "the policy is open after a flush on {}", worker.host.name);
        wait::until("the tables to be back", REPAIR_TIMEOUT, || {
            let now = tables(&worker.host)?;
            ensure!(now == before, "there are {now:?}");
            Ok(())
        })?;
        wait_for_event(&client, &format!("node/{}", worker.host.name), "NetworkRepaired")?;
    }
    Ok(())
}

fn flood_logs(client: &Client) -> Result<()> {
    for name in ["flood-1", "flood-2"] {
        let mut flood = pod(name, "localhost/busybox:1", &["yes"]);
        flood["spec"]["nodeName"] = json!("w1");
        start_pod(client, &flood)?;
    }
    sleep(BEYOND_NODE_GRACE);
    client.run(&["delete", "pod", "flood-1", "flood-2", "-n", NAMESPACE]).map(drop)
}

/// A restore that would leave two clusters running is refused.
fn restore_beside_majority(cluster: &mut Cluster) -> Result<()> {
    let (client, index) = (cluster.client(), cluster.masters.len() - 1);
    let file = cluster.plan.directory().join("ordinary.snap").display().to_string();
    client.run(&["snapshot", "save", &file])?;
    cluster.masters[index].end(TIMEOUT)?;
    let data_dir = cluster.masters[index].directory().display().to_string();
    let answer = client.ask(&["snapshot", "restore", &file, "--data-dir", &data_dir])?;
    cluster.restart_master(index)?;
    ensure!(answer.code != 0 && answer.errors.contains("stop all masters first"), "{answer:?}");
    cluster.wait_until_all_masters_serve()
}

/// Its pods are ready and not yet available, so only one of them may be replaced.
fn update_parallel_stateful_set(client: &Client) -> Result<()> {
    let template = pod("db", "localhost/busybox:1", &["sleep", "1000000"]);
    let template = json!({"metadata": {"labels": {"app": "db"}}, "spec": template["spec"]});
    let spec = json!({"replicas": 3, "podManagementPolicy": "Parallel", "minReadySeconds": 600, "template": template,
        "selector": {"matchLabels": {"app": "db"}}});
    let metadata = json!({"name": "db", "namespace": NAMESPACE});
    apply(client, &json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}))?;
    let ready_uids = || {
        wait::until("three pods to be ready", TIMEOUT, || {
            let pods = client.list(&["pods", "-n", NAMESPACE, "-l", "app=db"])?;
            let ready = pods.iter().filter(|pod| shop::is_ready(pod)).map(|pod| pod["metadata"]["uid"].to_string());
            Some(ready.collect::<BTreeSet<_>>()).filter(|ready| ready.len() == 3).context("they are not")
        })
    };
    let before = ready_uids()?;
    client.run(&["rollout", "restart", "statefulset/db", "-n", NAMESPACE])?;
    wait::until("the controller to see the new template", TIMEOUT, || {
        let set = client.get(&["statefulset", "db", "-n", NAMESPACE])?;
        ensure!(set["status"]["observedGeneration"] == 2, "{}", set["status"]);
        Ok(())
    })?;
    let replaced = before.difference(&ready_uids()?).count();
    ensure!(replaced <= 1, "{replaced} ready pods were deleted at once");
    Ok(())
}

fn hide_leader(cluster: &Cluster) -> Result<()> {
    let leader = &cluster.masters[cluster.leader()?].host;
    let workers: Vec<String> = cluster.workers.iter().map(|worker| worker.host.address.to_string()).collect();
    let rule = format!("type filter hook input priority 0; ip saddr {{ {} }} drop;", workers.join(", "));
    nft(leader, &format!("table ip hidden {{ chain input {{ {rule} }}; }}"))?;
    sleep(2 * BEYOND_NODE_GRACE);
    nft(leader, "delete table ip hidden").map(drop)
}

/// As systemd-networkd does when a link loses its carrier. It restores only its own address and default route.
fn remove_address(cluster: &Cluster, customers: &mut Customers) -> Result<()> {
    let Host { namespace, address, .. } = &cluster.workers[1].host;
    let gateway = cluster.plan.machine_addresses().next().context("the hosts have no gateway")?;
    customers.outage(|| {
        words(&format!("ip -n {namespace} address delete {address}/24 dev eth0"))?;
        sleep(Duration::from_secs(1));
        words(&format!("ip -n {namespace} address add {address}/24 dev eth0"))?;
        words(&format!("ip -n {namespace} route replace default via {gateway}")).map(drop)
    })?;
    let tills = shop::tills(&cluster.client())?;
    wait::until("the visitor to reach every till", REPAIR_TIMEOUT, || {
        let mut addresses = tills.iter().filter_map(|till| till["status"]["podIP"].as_str());
        addresses
            .try_for_each(|till| shop::visit_address_from_pod(&cluster.client(), &format!("{till}:8080")).map(drop))
    })
}

fn roll_out_behind_webhook(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    // The kernel accepts connections, and nobody answers them.
    let silent =
        TcpListener::bind((cluster.plan.machine_addresses().next().context("the machine has no address")?, 0))?;
    let webhook = json!({"name": "hangs.example.com", "failurePolicy": "Ignore", "timeoutSeconds": 6, "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": {"url": format!("https://{}/", silent.local_addr()?)},
        "objectSelector": {"matchLabels": {"app": "till"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]});
    let kind = "MutatingWebhookConfiguration";
    let configuration = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "hangs"},
        "webhooks": [webhook]});
    apply(&client, &configuration)?;
    let rollout = |verb| client.run(&["rollout", verb, "deployment/till", "-n", shop::NAMESPACE]);
    let rolled = rollout("restart").and_then(|_| {
        wait::until("the rollout to end", TIMEOUT, || {
            client.run(&["rollout", "status", "deployment/till", "-n", shop::NAMESPACE, "--timeout=10s"])?;
            let tills = shop::tills(&client)?;
            ensure!(tills.len() == shop::TILLS, "there are {} tills", tills.len());
            Ok(tills)
        })
    });
    client.run(&["delete", kind, "hangs"])?;
    let on_first = rolled?.iter().filter(|till| till["spec"]["nodeName"] == "w1").count();
    ensure!((2..=4).contains(&on_first), "{on_first} of {} tills are on w1", shop::TILLS);
    Ok(())
}

fn restart_agents(cluster: &mut Cluster) -> Result<()> {
    let program = cluster.program().to_owned();
    for index in 0..cluster.workers.len() {
        cluster.exchange_worker(index, &program)?;
        // Only an agent that has its session again serves logs.
        let tills = shop::tills(&cluster.client())?;
        let node = json!(cluster.workers[index].host.name);
        let till = tills.iter().find(|till| till["spec"]["nodeName"] == node).context("the node has no till")?;
        let name = till["metadata"]["name"].as_str().context("a pod has a name")?;
        wait::until("the agent to serve logs", TIMEOUT, || {
            cluster.client().run(&["logs", name, "-n", shop::NAMESPACE])
        })?;
        cluster.wait_until_nodes_are_ready(TIMEOUT)?;
    }
    Ok(())
}
