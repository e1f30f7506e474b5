//! Obtains one certificate: generates a key, creates a PodCertificateRequest and waits for the signer.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_model::KindDescriptor;
use xebec_model::kinds::{NODE, POD_CERTIFICATE_REQUEST, SERVICE_ACCOUNT};
use xebec_model::value::text;
use xebec_node_plan::desired::certificates::{Credential, RequestOutcome};
use xebec_proto::task;

use super::key::PodKey;
use crate::steps::PodContext;

/// Initial and maximum interval for polling a request.
const POLL_INTERVALS: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(5)];
/// A request that is still pending after this time is replaced, before the masters delete it.
const SIGNER_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the certificate and the time until it needs renewal.
pub(super) async fn obtain(
    pod: &PodContext,
    source: &PodCertificateProjection,
) -> Result<(Credential, Duration), String> {
    // Fetch these first: key generation can be expensive and is wasted if no master is reachable.
    let account = pod.desired.spec().service_account_name.as_deref().unwrap_or("default");
    let account = get(pod, &SERVICE_ACCOUNT, pod.namespace(), account).await?;
    let node = get(pod, &NODE, "", &pod.node.config.node_name).await?;
    let (key_type, uid) = (source.key_type.clone(), pod.uid().to_owned());
    let key = task::spawn_blocking(move || PodKey::generate(&key_type, &uid));
    let key = key.await.map_err(|error| error.to_string())??;
    let request = request(pod, source, &key, [&account["metadata"], &node["metadata"]]);
    let created = pod.node.objects.create(&POD_CERTIFICATE_REQUEST, pod.namespace(), &request).await;
    let created = created.map_err(|error| error.to_string())?;
    let name = text(&created, "/metadata/name").unwrap_or_default();
    wait_for_signer(pod, name, &key).await.map_err(|cause| format!("PodCertificateRequest {name}: {cause}"))
}

fn request(pod: &PodContext, source: &PodCertificateProjection, key: &PodKey, [account, node]: [&Value; 2]) -> Value {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": pod.name(), "uid": pod.uid()});
    json!({
        "metadata": {"generateName": "req-", "ownerReferences": [owner]},
        "spec": {
            "signerName": source.signer_name, "maxExpirationSeconds": source.max_expiration_seconds,
            "unverifiedUserAnnotations": source.user_annotations,
            "podName": pod.name(), "podUID": pod.uid(),
            "serviceAccountName": account["name"], "serviceAccountUID": account["uid"],
            "nodeName": node["name"], "nodeUID": node["uid"],
            "pkixPublicKey": STANDARD.encode(&key.public), "proofOfPossession": STANDARD.encode(&key.proof),
        },
    })
}

/// Polls the request until the signer decides. A temporary master outage does not fail the request.
async fn wait_for_signer(pod: &PodContext, name: &str, key: &PodKey) -> Result<(Credential, Duration), String> {
    let (deadline, mut pause) = (Instant::now() + SIGNER_TIMEOUT, POLL_INTERVALS[0]);
    loop {
        sleep(pause).await;
        let request = get(pod, &POD_CERTIFICATE_REQUEST, pod.namespace(), name).await;
        let last_error = match request.map(|request| RequestOutcome::read(&request, &key.private)) {
            Ok(RequestOutcome::Issued(credential, refresh_after)) => return Ok((credential, refresh_after)),
            Ok(RequestOutcome::Refused(error)) => return Err(error),
            Ok(RequestOutcome::Pending) => "no signer has responded; check that the signer is running".to_owned(),
            Err(error) => error,
        };
        if Instant::now() >= deadline {
            return Err(last_error);
        }
        pause = xebec_backoff::next(POLL_INTERVALS[0], POLL_INTERVALS[1], pause);
    }
}

async fn get(pod: &PodContext, kind: &'static KindDescriptor, namespace: &str, name: &str) -> Result<Value, String> {
    pod.node.objects.get(kind, namespace, name).await.map_err(|error| error.to_string())
}
