//! A pod asks for a certificate. The test is its signer, and the pod starts with the chain and the key that belongs to it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use rcgen::{CertificateParams, Issuer, KeyPair, PublicKeyData, SubjectPublicKeyInfo, date_time_ymd};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, images, shop, wait};

const PATIENCE: Duration = Duration::from_secs(60);
const REQUESTS: &str = "podcertificaterequests";
const HOUR: u64 = 3600;

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], &pod().to_string())?;
    // Who may write the status of any request, and sign for nobody.
    client.run(&[
        "create",
        "role",
        "clerk",
        "--verb=get,patch",
        &format!("--resource={REQUESTS},{REQUESTS}/status"),
    ])?;
    client.run(&["create", "rolebinding", "clerk", "--role=clerk", "--user=clerk"])?;
    let signed = sign(&client);
    client.run(&["delete", "pod/badge", "role/clerk", "rolebinding/clerk", "--now"])?;
    signed?;
    wait::until("the request to go with its pod", PATIENCE, || {
        ensure!(client.list(&[REQUESTS])?.is_empty(), "it is there");
        Ok(())
    })
}

fn pod() -> Value {
    let container = json!({"name": "badge", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "1000000"], "volumeMounts": [{"name": "identity", "mountPath": "/identity"}]});
    let source = json!({"signerName": "shop.example/staff", "keyType": "ECDSAP384", "keyPath": "key", "certificateChainPath": "chain"});
    let volumes = json!([{"name": "identity", "projected": {"sources": [{"podCertificate": source}]}}]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "badge"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": volumes}})
}

fn sign(client: &Client) -> Result<()> {
    let request = wait::until("the node to ask", PATIENCE, || {
        client.list(&[REQUESTS, "--field-selector=spec.podName=badge"])?.pop().context("there is no request")
    })?;
    let public_key = STANDARD.decode(request["spec"]["pkixPublicKey"].as_str().unwrap_or_default())?;
    let name = request["metadata"]["name"].as_str().unwrap_or_default();
    let patch = ["patch", REQUESTS, name, "--subresource=status", "--type=merge", "-p"];
    let now = Duration::from_secs(Timestamp::now().as_second().unsigned_abs());
    let stale = json!({ "status": issued(&public_key, now - Duration::from_mins(6))? }).to_string();
    let refusal = client.run(&[&patch[..], &[&stale]].concat()).err().context("an old certificate was taken")?;
    ensure!(format!("{refusal:#}").contains("within 5 minutes"), refusal);

    let status = issued(&public_key, now)?;
    let fresh = json!({ "status": status }).to_string();
    let answer = [&patch[..], &[&fresh]].concat();
    wait::until("the clerk to be refused", PATIENCE, || {
        let refusal = client.run(&[&answer[..], &["--as=clerk"]].concat()).err().context("the clerk has signed")?;
        ensure!(format!("{refusal:#}").contains("not permitted to sign"), refusal);
        Ok(())
    })?;
    client.run(&answer)?;

    let pod = shop::ready_pod(client, &["badge"], PATIENCE)?;
    let process = containers::pids(&pod, "sleep")?.pop_first().context("the pod has a process")?;
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{process}/root/identity/{file}"));
    ensure!(status["certificateChain"] == read("chain")?, "the pod has another chain");
    ensure!(KeyPair::from_pem(&read("key")?)?.subject_public_key_info() == public_key, "the pod has another key");
    Ok(())
}

/// The status of a request with a certificate for two hours, `from` so long after 1970.
fn issued(public_key: &[u8], from: Duration) -> Result<Value> {
    let [begin, renewal, end] = [0, HOUR, 2 * HOUR].map(|later| from + Duration::from_secs(later));
    let mut leaf = CertificateParams::new(["badge.shop.example".to_owned()])?;
    (leaf.not_before, leaf.not_after) = (date_time_ymd(1970, 1, 1) + begin, date_time_ymd(1970, 1, 1) + end);
    let authority = Issuer::new(CertificateParams::default(), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?);
    let chain = leaf.signed_by(&SubjectPublicKeyInfo::from_der(public_key)?, &authority)?.pem();
    let [begin, renewal, end] = [begin, renewal, end].map(|time| (Timestamp::UNIX_EPOCH + time).to_string());
    let condition =
        json!({"type": "Issued", "status": "True", "reason": "Staff", "message": "", "lastTransitionTime": begin});
    Ok(json!({
        "conditions": [condition], "certificateChain": chain, "notBefore": begin, "beginRefreshAt": renewal, "notAfter": end,
    }))
}
