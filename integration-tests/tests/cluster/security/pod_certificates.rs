//! A pod requests a certificate and the test acts as its signer. The pod starts with the issued chain and the matching
//! key.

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

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const REQUESTS: &str = "podcertificaterequests";
const HOUR: u64 = 3600;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], &pod().to_string())?;
    // A user who may write the status of any request, but may not sign for any signer.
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
    wait::until("the request to be deleted with its pod", WAIT_TIMEOUT, || {
        ensure!(client.list(&[REQUESTS])?.is_empty(), "the request still exists");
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
    let request = wait::until("the node to create a PodCertificateRequest", WAIT_TIMEOUT, || {
        client.list(&[REQUESTS, "--field-selector=spec.podName=badge"])?.pop().context("no request exists")
    })?;
    let public_key = STANDARD.decode(request["spec"]["pkixPublicKey"].as_str().unwrap_or_default())?;
    let name = request["metadata"]["name"].as_str().unwrap_or_default();
    let patch = ["patch", REQUESTS, name, "--subresource=status", "--type=merge", "-p"];
    let now = Duration::from_secs(Timestamp::now().as_second().unsigned_abs());
    let stale = json!({ "status": issued_status(&public_key, now - Duration::from_mins(6))? }).to_string();
    let error = client.run(&[&patch[..], &[&stale]].concat()).err().context("a backdated certificate was accepted")?;
    ensure!(format!("{error:#}").contains("within 5 minutes"), error);

    let status = issued_status(&public_key, now)?;
    let fresh = json!({ "status": status }).to_string();
    let issue_command = [&patch[..], &[&fresh]].concat();
    wait::until("the user without sign permission to be rejected", WAIT_TIMEOUT, || {
        let error = client
            .run(&[&issue_command[..], &["--as=clerk"]].concat())
            .err()
            .context("a user without sign permission issued the certificate")?;
        ensure!(format!("{error:#}").contains("not permitted to sign"), error);
        Ok(())
    })?;
    client.run(&issue_command)?;

    let pod = shop::ready_pod(client, &["badge"], WAIT_TIMEOUT)?;
    let process = containers::pids(&pod, "sleep")?.pop_first().context("the pod has no process")?;
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{process}/root/identity/{file}"));
    ensure!(status["certificateChain"] == read("chain")?, "the pod's chain differs from the issued one");
    ensure!(
        KeyPair::from_pem(&read("key")?)?.subject_public_key_info() == public_key,
        "the pod's key does not match the request"
    );
    Ok(())
}

/// Builds a request status with a certificate that is valid for two hours, starting at `from` after the Unix epoch.
fn issued_status(public_key: &[u8], from: Duration) -> Result<Value> {
    let [start, renewal, end] = [0, HOUR, 2 * HOUR].map(|offset| from + Duration::from_secs(offset));
    let mut leaf = CertificateParams::new(["badge.shop.example".to_owned()])?;
    (leaf.not_before, leaf.not_after) = (date_time_ymd(1970, 1, 1) + start, date_time_ymd(1970, 1, 1) + end);
    let ca = Issuer::new(CertificateParams::default(), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?);
    let chain = leaf.signed_by(&SubjectPublicKeyInfo::from_der(public_key)?, &ca)?.pem();
    let [start, renewal, end] = [start, renewal, end].map(|time| (Timestamp::UNIX_EPOCH + time).to_string());
    let condition =
        json!({"type": "Issued", "status": "True", "reason": "Staff", "message": "", "lastTransitionTime": start});
    Ok(json!({
        "conditions": [condition], "certificateChain": chain, "notBefore": start, "beginRefreshAt": renewal, "notAfter": end,
    }))
}
