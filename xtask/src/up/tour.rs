//! Example commands to try next, with this cluster's addresses.

use anyhow::Result;
use xebec_integration_tests::artifacts::workspace;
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
