//! Admission webhooks in a pod: mutation, denial, and the failure policy when the webhook is unavailable.

use std::time::Duration;

use anyhow::{Result, ensure};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::rest::{self, Reply, RestClient};
use xebec_integration_tests::wait;

use super::Extension;

const MANIFESTS: &str = include_str!("../../testdata/extension/webhooks.yaml");
const CONFIG_MAPS: &str = "/api/v1/namespaces/guarded/configmaps";
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let extension = Extension::deploy(cluster)?;
    extension.apply(&MANIFESTS.replace("POLICY", "Fail"))?;
    let identity = rest::identity(cluster.client().kubeconfig())?;
    let addresses = cluster.masters.iter().map(|master| master.api_address());
    let masters = addresses.map(|address| RestClient::new(address, &identity)).collect::<Result<Vec<_>>>()?;
    for (number, master) in masters.iter().enumerate() {
        check_webhooks_called(&extension, master, number)?;
    }
    check_failure_policies(&extension, &masters)?;
    extension.run("delete mutatingwebhookconfiguration,validatingwebhookconfiguration harbour")?;
    extension.run("delete namespace guarded --wait=false")?;
    extension.remove()
}

fn create(master: &RestClient, name: &str, cargo: &str) -> Result<Reply> {
    let object = format!("{{metadata: {{name: {name}}}, data: {{cargo: {cargo}}}}}");
    master.send("POST", CONFIG_MAPS, "application/yaml", &object)
}

/// Checks that one master calls both the mutating and the validating webhook. The validating webhook sees the mutated
/// object.
fn check_webhooks_called(extension: &Extension, master: &RestClient, number: usize) -> Result<()> {
    let pod = extension.run("get pods -n harbour -l app=extension -o jsonpath={.items[0].metadata.name}")?;
    let created = create(master, &format!("salt-{number}"), "salt")?;
    ensure!(
        created.code == 201 && created.body["metadata"]["labels"]["seen-by"] == pod.trim(),
        "salt: {}",
        created.text
    );
    let rejected = create(master, &format!("powder-{number}"), "gunpowder")?;
    let expected = "admission webhook \"look.harbour.example.com\" denied the request: gunpowder stays ashore";
    ensure!(rejected.code == 403 && rejected.body["message"] == expected, "gunpowder: {}", rejected.text);
    Ok(())
}

fn check_failure_policies(extension: &Extension, masters: &[RestClient]) -> Result<()> {
    extension.run("scale deployment extension -n harbour --replicas=0")?;
    extension.run("wait pod -n harbour -l app=extension --for=delete --timeout=60s")?;
    for master in masters {
        wait::until("a write to be rejected", PROPAGATION_TIMEOUT, || {
            let rejected = create(master, "rum", "rum")?;
            let message = rejected.body["message"].as_str().unwrap_or_default();
            let expected = "failed calling webhook \"mark.harbour.example.com\"";
            ensure!(rejected.code == 500 && message.contains(expected), "Fail: {}", rejected.text);
            Ok(())
        })?;
    }
    extension.apply(&MANIFESTS.replace("POLICY", "Ignore"))?;
    for (number, master) in masters.iter().enumerate() {
        wait::until("a write to be admitted", PROPAGATION_TIMEOUT, || {
            let created = create(master, &format!("rum-{number}"), "rum")?;
            ensure!(created.code == 201 && created.body["metadata"]["labels"].is_null(), "Ignore: {}", created.text);
            Ok(())
        })?;
    }
    Ok(())
}
