//! Combines NetworkPolicies of all kinds between pods on two nodes, and compares actual connectivity with a simple
//! reference model. Each round applies different policies and tests every pair of pods.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, shop, wait};

/// Pods start and nodes program a change within a second. The rest is margin for a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const NAMESPACES: [&str; 2] = ["red", "blue"];
/// Each namespace has one pod per app.
const APPS: [&str; 3] = ["a", "b", "c"];
/// The ports that every pod listens on. The second is a named port.
const PORTS: [u16; 2] = [80, 81];
const ROUNDS: usize = 8;
/// Policies per round, half of them in each namespace.
const POLICIES_PER_ROUND: usize = 4;

#[derive(Debug, PartialEq)]
struct Pod {
    namespace: &'static str,
    app: &'static str,
    address: String,
}

type PodMatcher = fn(&Pod) -> bool;
type PeerMatcher = fn(&str, &Pod) -> bool;
type PortMatcher = fn(u16) -> bool;

/// A policy with one rule, both as an API spec and as predicates that model the documented semantics.
struct Policy {
    namespace: &'static str,
    spec: Value,
    is_egress: bool,
    selects: PodMatcher,
    /// Whether a peer pod is allowed, given the policy's namespace.
    peer: PeerMatcher,
    port: PortMatcher,
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let nodes: Vec<&str> = cluster.workers.iter().map(|worker| worker.host.name.as_str()).collect();
    client.run_with_input(&["apply", "-f", "-"], &objects(&nodes).to_string())?;
    let result = pods(&client).and_then(|pods| (0..ROUNDS).try_for_each(|round| run_round(&client, &pods, round)));
    client.run(&["delete", "namespace", NAMESPACES[0], NAMESPACES[1]])?;
    result
}

fn objects(nodes: &[&str]) -> Value {
    let script = "mkdir /www; echo ahoy > /www/index.html; httpd -p 80 -h /www; exec httpd -f -p 81 -h /www";
    let ports = json!([{"containerPort": 80}, {"name": "second", "containerPort": 81}]);
    let container = json!({"name": "main", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", script], "ports": ports});
    let namespaces = NAMESPACES.map(|name| {
        let metadata = json!({"name": name, "labels": {"colour": name}});
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    });
    let pods = namespaces_and_apps().zip(nodes.iter().cycle()).map(|((namespace, app), node)| {
        let spec = json!({"nodeSelector": {"kubernetes.io/hostname": node}, "terminationGracePeriodSeconds": 1,
            "containers": [container]});
        let metadata = json!({"name": app, "namespace": namespace, "labels": {"app": app}});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    });
    list(namespaces.into_iter().chain(pods).collect())
}

fn namespaces_and_apps() -> impl Iterator<Item = (&'static str, &'static str)> {
    NAMESPACES.into_iter().flat_map(|namespace| APPS.map(|app| (namespace, app)))
}

fn list(items: Vec<Value>) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}

fn pods(client: &Client) -> Result<Vec<Pod>> {
    let get_ready_pod = |(namespace, app): (&'static str, &'static str)| {
        let pod = client.get(&["pod", app, "-n", namespace])?;
        ensure!(shop::is_ready(&pod), "{namespace}/{app} is not ready: {}", pod["status"]);
        let address = pod["status"]["podIP"].as_str().context("the ready pod has no IP")?;
        Ok(Pod { namespace, app, address: address.to_owned() })
    };
    wait::until("all pods to be ready", WAIT_TIMEOUT, || namespaces_and_apps().map(get_ready_pod).collect())
}

/// Replaces the previous round's policies and waits until every connection has the expected outcome.
fn run_round(client: &Client, pods: &[Pod], round: usize) -> Result<()> {
    let policies: Vec<Policy> =
        (0..POLICIES_PER_ROUND).map(|number| policy(round * POLICIES_PER_ROUND + number, pods)).collect();
    let object = |(number, policy): (usize, &Policy)| {
        let metadata = json!({"name": format!("p{number}"), "namespace": policy.namespace});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": policy.spec})
    };
    let objects = list(policies.iter().enumerate().map(object).collect());
    client.run_with_input(&["apply", "-f", "-"], &objects.to_string())?;
    let result = wait::until("the policies to be enforced", WAIT_TIMEOUT, || {
        pods.iter().try_for_each(|from| check_connections_from(client, &policies, from, pods))
    });
    result.with_context(|| format!("with {objects}"))
}

/// Connects from one pod to all others, in a single exec.
fn check_connections_from(client: &Client, policies: &[Policy], from: &Pod, pods: &[Pod]) -> Result<()> {
    let others = pods.iter().filter(|to| *to != from).flat_map(|to| PORTS.map(|port| (to, port)));
    let others: Vec<(&Pod, u16)> = others.collect();
    let request = |(to, port): &(&Pod, u16)| {
        let Pod { address, .. } = to;
        format!("timeout 3 wget -q -O /dev/null http://{address}:{port}/ 2>/dev/null && echo in || echo out")
    };
    let script = others.iter().map(request).collect::<Vec<_>>().join("; ");
    let output = client.run(&["exec", from.app, "-n", from.namespace, "--", "sh", "-c", &script])?;
    ensure!(output.lines().count() == others.len(), "{from:?} printed {output:?}");
    for ((to, port), actual) in others.into_iter().zip(output.lines()) {
        let expected = if allows(policies, from, to, port) { "in" } else { "out" };
        ensure!(actual == expected, "{from:?} to port {port} of {to:?}: got {actual}, expected {expected}");
    }
    Ok(())
}

/// Both ends must allow a connection. A pod that no policy selects for that direction allows all peers. Otherwise it
/// allows the peers that any selecting policy matches.
fn allows(policies: &[Policy], from: &Pod, to: &Pod, port: u16) -> bool {
    [(from, to, true), (to, from, false)].into_iter().all(|(pod, peer, is_egress)| {
        let in_namespace = policies.iter().filter(|policy| policy.namespace == pod.namespace);
        let selecting = in_namespace.filter(|policy| policy.is_egress == is_egress && (policy.selects)(pod));
        let selecting: Vec<&Policy> = selecting.collect();
        let permits = |policy: &&Policy| (policy.peer)(policy.namespace, peer) && (policy.port)(port);
        selecting.is_empty() || selecting.iter().any(permits)
    })
}

/// Generates one of 64 policy variants. Consecutive variants differ in more than one respect.
fn policy(number: usize, pods: &[Pod]) -> Policy {
    let (kind, namespace) = (number * 29 % 64, NAMESPACES[number % 2]);
    let not_in = |app: &str| json!({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": [app]}]});
    let subjects: [(Value, PodMatcher); 2] = [(json!({}), |_| true), (not_in("c"), |pod| pod.app != "c")];
    let all_but_first_pod = json!({"cidr": "0.0.0.0/0", "except": [format!("{}/32", pods[0].address)]});
    let peers: [(Value, PeerMatcher); 4] = [
        (json!({"podSelector": {"matchLabels": {"app": "a"}}}), |namespace_of_policy, pod| {
            pod.namespace == namespace_of_policy && pod.app == "a"
        }),
        (json!({"namespaceSelector": {"matchLabels": {"colour": "blue"}}}), |_, pod| pod.namespace == "blue"),
        (json!({"namespaceSelector": {}, "podSelector": not_in("a")}), |_, pod| pod.app != "a"),
        (json!({"ipBlock": all_but_first_pod}), |_, pod| (pod.namespace, pod.app) != (NAMESPACES[0], APPS[0])),
    ];
    let ports: [(Value, PortMatcher); 4] = [
        (json!([]), |_| true),
        (json!([{"port": 80}]), |port| port == 80),
        (json!([{"port": "second"}]), |port| port == 81),
        (json!([{"port": 81, "endPort": 90}]), |port| (81..=90).contains(&port)),
    ];
    let ((subject, selects), is_egress) = (&subjects[kind / 32], kind / 16 % 2 == 1);
    let ((peer_spec, peer), (ports_spec, port)) = (&peers[kind / 4 % 4], &ports[kind % 4]);
    let spec = match is_egress {
        true => {
            json!({"podSelector": subject, "policyTypes": ["Egress"], "egress": [{"to": [peer_spec], "ports": ports_spec}]})
        }
        false => {
            json!({"podSelector": subject, "policyTypes": ["Ingress"], "ingress": [{"from": [peer_spec], "ports": ports_spec}]})
        }
    };
    Policy { namespace, spec, is_egress, selects: *selects, peer: *peer, port: *port }
}
