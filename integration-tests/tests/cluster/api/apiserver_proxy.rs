//! Masters are not on the pod network, but each can proxy requests to pods, by pod and by Service.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::rest::{self, RestClient};
use xebec_integration_tests::{shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const SERVICE: &str = "/api/v1/namespaces/shop/services/till:http/proxy/";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let shop_pods: BTreeSet<String> = shop::server_pods(&client)?
        .iter()
        .filter_map(|pod| Some(pod["metadata"]["name"].as_str()?.to_owned()))
        .collect();
    let identity = rest::identity(client.kubeconfig())?;
    for master in &cluster.masters {
        let rest = RestClient::new(master.api_address(), &identity)?;
        shop_pods.iter().try_for_each(|pod| check_pod_proxy(&rest, pod))?;
    }
    let rest = RestClient::new(cluster.masters[1].api_address(), &identity)?;
    check_service_proxy(&rest, &shop_pods)?;
    check_errors(&rest)?;
    check_with_kubectl(&Client::new(&clients::ensure(KUBECTL)?, client.kubeconfig()))
}

fn fetch(rest: &RestClient, path: &str) -> Result<String> {
    let reply = rest.send("GET", path, "application/json", "")?;
    ensure!(reply.code == 200, "{path}: {} {}", reply.code, reply.text);
    Ok(reply.text)
}

fn check_pod_proxy(rest: &RestClient, pod: &str) -> Result<()> {
    let page = fetch(rest, &format!("/api/v1/namespaces/shop/pods/{pod}/proxy/"))?;
    ensure!(shop::pod_name_in(&page) == Some(pod), "{pod} returned {page:?}");
    Ok(())
}

/// The Service proxy reaches every endpoint, on both workers.
fn check_service_proxy(rest: &RestClient, shop_pods: &BTreeSet<String>) -> Result<()> {
    let mut reached = BTreeSet::new();
    wait::until("every shop pod to respond through the Service", WAIT_TIMEOUT, || {
        let page = fetch(rest, SERVICE)?;
        reached.insert(shop::pod_name_in(&page).context("the response has no pod name")?.to_owned());
        ensure!(reached == *shop_pods, "reached {reached:?} of {shop_pods:?}");
        Ok(())
    })
}

fn check_errors(rest: &RestClient) -> Result<()> {
    let cases = [
        ("/api/v1/namespaces/shop/services/till:81/proxy/", 503, "no service port 81"),
        ("/api/v1/namespaces/shop/pods/visitor:9/proxy/", 503, "cannot connect to port 9"),
    ];
    for (path, code, expected) in cases {
        let reply = rest.send("GET", path, "application/json", "")?;
        ensure!(reply.code == code && reply.text.contains(expected), "{path}: {} {}", reply.code, reply.text);
    }
    Ok(())
}

fn check_with_kubectl(kubectl: &Client) -> Result<()> {
    let page = kubectl.run(&["get", "--raw", "/api/v1/namespaces/shop/services/till:80/proxy/"])?;
    ensure!(shop::pod_name_in(&page).is_some(), "kubectl fetched {page:?}");
    kubectl.run(&["cluster-info"])?;
    let services = kubectl.run(&["get", "apiservices"])?;
    let apps = services.lines().find(|line| line.starts_with("v1.apps ")).unwrap_or_default();
    ensure!(apps.contains("Local") && apps.contains("True"), "the APIServices are:\n{services}");
    let node = kubectl.get(&["nodes"])?["items"][0]["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let pods = kubectl.run(&["get", "--raw", &format!("/api/v1/nodes/{node}/proxy/pods")])?;
    ensure!(pods.contains("PodList"), "unexpected response for a node's pods: {pods}");
    Ok(())
}
