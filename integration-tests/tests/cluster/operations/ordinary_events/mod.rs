//! Runs everyday operational events in sequence on real nodes while the shop (the sample application) is under load. No
//! request may fail unless a node is actually disconnected, and no node may be considered lost.

mod tenants;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::load::shop_traffic::ShopTraffic;
use xebec_integration_tests::{shop, wait};

use crate::failures::address_lost::without_address;

const NAMESPACE: &str = "ordinary";
const TIMEOUT: Duration = Duration::from_secs(90);
/// The time within which a node must restore what another process removed.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the 4 s without heartbeats after which a node is considered lost.
const BEYOND_NODE_GRACE: Duration = Duration::from_secs(6);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run(&["create", "namespace", NAMESPACE])?;
    let ready_since = ready_times(&client)?;
    let mut load = ShopTraffic::start(cluster)?;
    let result = events(cluster, &mut load, &ready_since);
    let (table, failures) = load.finish()?;
    eprint!("{table}");
    client.run(&["delete", "namespace", NAMESPACE])?;
    result?;
    ensure!(
        failures.is_empty(),
        "{} requests failed:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    Ok(())
}

fn events(cluster: &mut Cluster, load: &mut ShopTraffic, ready_since: &[Value]) -> Result<()> {
    let client = cluster.client();
    load.during("a manifest file is emptied", |_| empty_manifest(cluster))?;
    load.during("the firewall is reloaded", |_| flush_ruleset(cluster))?;
    load.during("two containers log without pause", |_| flood_logs(&client))?;
    load.during("a LoadBalancer requests reserved ports", |_| tenants::take_reserved_ports(cluster))?;
    load.during("a tenant claims the shop's host", |_| tenants::take_host(cluster))?;
    load.during("a Parallel StatefulSet is updated", |_| update_parallel_stateful_set(&client))?;
    load.during("a restore is attempted while a quorum runs", |_| restore_while_quorum_runs(cluster))?;
    load.during("workers cannot reach the leader", |_| partition_workers_from_leader(cluster))?;
    ensure!(ready_times(&client)? == ready_since, "a node was not Ready for a while: {ready_since:?}");
    load.during("a node loses its address for a second", |load| remove_address(cluster, load))?;
    load.during("a rollout behind a webhook that hangs", |_| roll_out_behind_webhook(cluster))?;
    load.during("each agent is restarted", |_| restart_agents(cluster))
}

/// Returns the status and last transition time of each node's Ready condition.
fn ready_times(client: &Client) -> Result<Vec<Value>> {
    let ready = |node: &Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        conditions
            .find(|condition| condition["type"] == "Ready")
            .map(|condition| json!([condition["status"], condition["lastTransitionTime"]]))
    };
    Ok(client.list(&["nodes"])?.iter().filter_map(ready).collect())
}

fn nft(host: &Host, script: &str) -> Result<String> {
    command::run("ip", &["netns", "exec", &host.namespace, "nft", script])
}

fn apply(client: &Client, object: &Value) -> Result<()> {
    client.run_with_input(&["apply", "-f", "-"], &object.to_string()).map(drop)
}

fn wait_for_event(client: &Client, object: &str, text: &str) -> Result<()> {
    wait::until(&format!("an event of {object} with {text:?}"), TIMEOUT, || {
        let events = client.run(&["events", "-A", "--for", object])?;
        ensure!(events.contains(text), "events: {events}");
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
    shop::ready_pod(
        client,
        &[pod["metadata"]["name"].as_str().context("the pod has no name")?, "-n", NAMESPACE],
        TIMEOUT,
    )
}

/// Truncates a manifest file, as `helm template … > FILE` does while helm runs.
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

/// Flushes the ruleset as `systemctl reload nftables` does, and checks that a pod isolated by a NetworkPolicy stays
/// isolated.
fn flush_ruleset(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    let isolated = start_pod(&client, &pod("closed", "localhost/till:1", &[]))?;
    let url = format!("http://{}:8080/", isolated["status"]["podIP"].as_str().context("the ready pod has no IP")?);
    let is_reachable = || {
        let fetch = ["exec", "visitor", "-n", shop::NAMESPACE, "--", "timeout", "3", "wget", "-q", "-O", "-", &url];
        client.try_run(&fetch).map(|answer| answer.code == 0)
    };
    wait::until("the pod to respond", TIMEOUT, || is_reachable()?.then_some(()).context("the pod does not respond"))?;
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": "closed", "namespace": NAMESPACE}, "spec": {"podSelector": {"matchLabels": {"app": "closed"}}}});
    apply(&client, &policy)?;
    wait::until("the policy to be enforced", TIMEOUT, || {
        (!is_reachable()?).then_some(()).context("the pod still responds")
    })?;
    for worker in &cluster.workers {
        let tables =
            |host| nft(host, "list tables").map(|list| list.lines().map(str::to_owned).collect::<BTreeSet<_>>());
        let before = tables(&worker.host)?;
        nft(&worker.host, "flush ruleset")?;
        ensure!(!is_reachable()?, "the policy is not enforced after a flush on {}", worker.host.name);
        wait::until("the tables to be restored", REPAIR_TIMEOUT, || {
            let now = tables(&worker.host)?;
            ensure!(now == before, "current tables: {now:?}");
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

/// A restore that would leave two clusters running is rejected.
fn restore_while_quorum_runs(cluster: &mut Cluster) -> Result<()> {
    let (client, index) = (cluster.client(), cluster.masters.len() - 1);
    let file = cluster.plan.directory().join("ordinary.snap").display().to_string();
    client.run(&["snapshot", "save", &file])?;
    cluster.masters[index].stop(TIMEOUT)?;
    let data_dir = cluster.masters[index].directory().display().to_string();
    let answer = client.try_run(&["snapshot", "restore", &file, "--data-dir", &data_dir])?;
    cluster.restart_master(index)?;
    ensure!(answer.code != 0 && answer.errors.contains("stop all masters first"), "{answer:?}");
    cluster.wait_until_all_masters_serve()
}

/// The pods are ready but not yet available, so at most one of them may be replaced.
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
            Some(ready.collect::<BTreeSet<_>>())
                .filter(|ready| ready.len() == 3)
                .context("the number of ready pods is not three")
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

fn partition_workers_from_leader(cluster: &Cluster) -> Result<()> {
    let leader = &cluster.masters[cluster.leader()?].host;
    let workers: Vec<String> = cluster.workers.iter().map(|worker| worker.host.address.to_string()).collect();
    let rule = format!("type filter hook input priority 0; ip saddr {{ {} }} drop;", workers.join(", "));
    nft(leader, &format!("table ip hidden {{ chain input {{ {rule} }}; }}"))?;
    sleep(2 * BEYOND_NODE_GRACE);
    nft(leader, "delete table ip hidden").map(drop)
}

fn remove_address(cluster: &Cluster, load: &mut ShopTraffic) -> Result<()> {
    load.outage(|| without_address(cluster, &cluster.workers[1].host, || sleep(Duration::from_secs(1))))?;
    let shop_pods = shop::server_pods(&cluster.client())?;
    wait::until("the client pod to reach every shop pod", REPAIR_TIMEOUT, || {
        let mut addresses = shop_pods.iter().filter_map(|shop_pod| shop_pod["status"]["podIP"].as_str());
        addresses.try_for_each(|shop_pod| {
            shop::get_address_from_pod(&cluster.client(), &format!("{shop_pod}:8080")).map(drop)
        })
    })
}

fn roll_out_behind_webhook(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    // The kernel accepts connections, but nothing responds on them.
    let unresponsive =
        TcpListener::bind((cluster.plan.machine_addresses().next().context("the machine has no address")?, 0))?;
    let webhook = json!({"name": "hangs.example.com", "failurePolicy": "Ignore", "timeoutSeconds": 6, "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": {"url": format!("https://{}/", unresponsive.local_addr()?)},
        "objectSelector": {"matchLabels": {"app": "till"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]});
    let kind = "MutatingWebhookConfiguration";
    let configuration = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "hangs"},
        "webhooks": [webhook]});
    apply(&client, &configuration)?;
    let rollout = |verb| client.run(&["rollout", verb, "deployment/till", "-n", shop::NAMESPACE]);
    let rollout_result = rollout("restart").and_then(|_| {
        wait::until("the rollout to complete", TIMEOUT, || {
            client.run(&["rollout", "status", "deployment/till", "-n", shop::NAMESPACE, "--timeout=10s"])?;
            let shop_pods = shop::server_pods(&client)?;
            ensure!(shop_pods.len() == shop::REPLICAS, "the shop has {} pods", shop_pods.len());
            Ok(shop_pods)
        })
    });
    client.run(&["delete", kind, "hangs"])?;
    let on_first = rollout_result?.iter().filter(|shop_pod| shop_pod["spec"]["nodeName"] == "w1").count();
    ensure!((2..=4).contains(&on_first), "{on_first} of {} shop pods are on w1", shop::REPLICAS);
    Ok(())
}

fn restart_agents(cluster: &mut Cluster) -> Result<()> {
    let binary = cluster.binary().to_owned();
    for index in 0..cluster.workers.len() {
        cluster.replace_worker_binary(index, &binary)?;
        // An agent serves logs only after it has re-established its session.
        let shop_pods = shop::server_pods(&cluster.client())?;
        let node = json!(cluster.workers[index].host.name);
        let shop_pod = shop_pods
            .iter()
            .find(|shop_pod| shop_pod["spec"]["nodeName"] == node)
            .context("the node has no shop pod")?;
        let name = shop_pod["metadata"]["name"].as_str().context("the pod has no name")?;
        wait::until("the agent to serve logs", TIMEOUT, || {
            cluster.client().run(&["logs", name, "-n", shop::NAMESPACE])
        })?;
        cluster.wait_until_nodes_are_ready(TIMEOUT)?;
    }
    Ok(())
}
