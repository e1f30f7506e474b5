//! Example commands to try next, with this cluster's addresses.

use std::path::Path;

use anyhow::Result;
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{command, shop};

/// Returns the text that `up` prints once the cluster is ready.
pub(super) fn text(cluster: &Cluster, console: &str) -> Result<String> {
    let client = cluster.client();
    let xebec = cluster.binary().display();
    let node = cluster.workers[0].host.address;
    let kubectl = if command::is_installed("kubectl") {
        "kubectl get nodes,pods -A"
    } else {
        "kubectl would work too, if it were installed"
    };
    Ok(format!(
        "
{pods}
Three masters, {workers} workers, {tills} till pods. In another terminal, as root:

  export KUBECONFIG={kubeconfig}
  alias xebec={xebec}
  xebec cluster status                            show the leader, which holds the API's address {api}
  xebec get pods -n shop -o wide -w               watch the pods while you
  xebec delete pod -n shop -l app=till --no-wait  delete all till pods; they are replaced
  xebec scale deployment/till -n shop --replicas=12
  xebec logs -n shop visitor; xebec exec -n shop visitor -- wget -qO- http://{service}/
  xebec events -n shop; xebec top nodes; xebec describe deployment/till -n shop
  xebec apply -f {autoscaler}
  xebec exec -it -n shop visitor -- sh -c 'while :; do wget -qO- http://till/ >/dev/null; done'
                                                  the autoscaler adds pods until you press Ctrl-C there
  {kubectl}
  curl http://{node}:{port}/                  the shop's NodePort
  curl http://{service}/                        the shop's cluster IP

The web console (the link works once; `xebec console` makes another):

  {console}

Ctrl-C stops everything.",
        pods = client.run(&["get", "pods", "-n", shop::NAMESPACE, "-o", "wide"])?,
        workers = cluster.workers.len(),
        api = cluster.plan.api_address(),
        tills = shop::REPLICAS,
        kubeconfig = client.kubeconfig().display(),
        autoscaler = workspace().join("examples/shop/autoscaler.yaml").display(),
        service = shop::cluster_address(&client)?,
        port = shop::NODE_PORT,
    ))
}

/// Like [`text`], for a machine that lacks something to run pods.
pub(super) fn without_workers(client: &Client, xebec: &Path, missing: &str, console: &str) -> Result<String> {
    Ok(format!(
        "
{status}
Three masters and NO WORKERS, so the shop's pods stay Pending: this machine lacks {missing}.
For workers, run `cargo xtask up --yes` as root, on a machine or in a privileged container.
In another terminal:

  export KUBECONFIG={kubeconfig}
  alias xebec={xebec}
  xebec cluster status
  xebec get deployments,pods -n shop
  xebec why deployment/till -n shop
  xebec scale deployment/till -n shop --replicas=12; xebec history -n shop

The web console (the link works once; `xebec console` makes another):

  {console}

Ctrl-C stops the masters and deletes their data.",
        status = client.run(&["cluster", "status"])?,
        kubeconfig = client.kubeconfig().display(),
        xebec = xebec.display(),
    ))
}
