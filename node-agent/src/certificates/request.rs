//! One certificate: a new key, a PodCertificateRequest for it, and the wait for its signer.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_api::Kind;
use xebec_api::kinds::{NODE, POD_CERTIFICATE_REQUEST, SERVICE_ACCOUNT};
use xebec_api::value::text;
use xebec_node_plan::certificates::{Answer, Credential};

use super::key::PodKey;
use crate::steps::PodContext;

/// Between two looks at a request, at first and at most.
const LOOKS: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(5)];
/// A request that nobody has answered by then is made anew, before the masters drop it.
const PATIENCE: Duration = Duration::from_secs(600);

/// The certificate and how long it need not be renewed; or why there is none.
pub(super) async fn obtain(
    pod: &PodContext,
    source: &PodCertificateProjection,
) -> Result<(Credential, Duration), String> {
    // Before the key, which may be costly and is in vain without masters.
    let account = pod.desired.spec().service_account_name.as_deref().unwrap_or("default");
    let account = get(pod, &SERVICE_ACCOUNT, pod.namespace(), account).await?;
    let node = get(pod, &NODE, "", &pod.node.config.node_name).await?;
    let (key_type, uid) = (source.key_type.clone(), pod.uid().to_owned());
    let key = tokio::task::spawn_blocking(move || PodKey::generate(&key_type, &uid));
    let key = key.await.map_err(|error| error.to_string())??;
    let request = request(pod, source, &key, [&account["metadata"], &node["metadata"]]);
    let made = pod.node.objects.create(&POD_CERTIFICATE_REQUEST, pod.namespace(), &request).await;
    let made = made.map_err(|error| error.to_string())?;
    let name = text(&made, "/metadata/name").unwrap_or_default();
    answer(pod, name, &key).await.map_err(|why| format!("PodCertificateRequest {name}: {why}"))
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

/// Masters that are away meanwhile cost no request.
async fn answer(pod: &PodContext, name: &str, key: &PodKey) -> Result<(Credential, Duration), String> {
    let (deadline, mut pause) = (Instant::now() + PATIENCE, LOOKS[0]);
    loop {
        sleep(pause).await;
        let request = get(pod, &POD_CERTIFICATE_REQUEST, pod.namespace(), name).await;
        let lacks = match request.map(|request| Answer::read(&request, &key.private)) {
            Ok(Answer::Issued(credential, fresh)) => return Ok((credential, fresh)),
            Ok(Answer::Refused(why)) => return Err(why),
            Ok(Answer::Pending) => "nobody has answered it; does the signer run?".to_owned(),
            Err(why) => why,
        };
        if Instant::now() >= deadline {
            return Err(lacks);
        }
        pause = (pause * 2).min(LOOKS[1]);
    }
}

async fn get(pod: &PodContext, kind: &'static Kind, namespace: &str, name: &str) -> Result<Value, String> {
    pod.node.objects.get(kind, namespace, name).await.map_err(|error| error.to_string())
}
