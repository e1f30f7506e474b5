//! Replaces the tokens in Secrets of type `kubernetes.io/service-account-token` while their signing key is rotated.
//! Runs only on the leader.
//!
//! Each token is overwritten in one write. Removing it and letting the controller refill the Secret would briefly leave
//! pods without a token.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::ByteString;
use serde_json::json;
use tokio::time::{Instant, sleep};
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::service_account::request::MAX_SECONDS;
use xebec_apiserver::authn::token_secrets::{OutdatedSecret, outdated};
use xebec_apiserver::blocking::run_blocking;
use xebec_apiserver::registry::{Registry, RequestContext, Target, WriteOptions};
use xebec_kinds::kinds::{SECRET, SERVICE_ACCOUNT};
use xebec_model::value::text;
use xebec_model::{Status, Subresource};
use xebec_store::Store;

use super::{POLL_INTERVAL, RETRY_DELAY};
use crate::pki::Pki;
use crate::pki::rotation::CaRotation;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// Covers both writes, each of which may wait for webhooks.
const WRITE_TIMEOUT: Duration = Duration::from_secs(70);

/// Runs until the store stops.
pub(super) async fn run(store: &Store, registry: &Registry, pki: &Pki) {
    let mut leadership = store.leadership();
    while leadership.wait_for(|now| now.is_leader).await.is_ok() {
        let mut delay = POLL_INTERVAL;
        let secrets = if signs_with_new_key(store) {
            run_blocking(true, || outdated(registry.cache(), &pki.token_keys()))
        } else {
            Vec::new()
        };
        for secret in secrets {
            if let Err(status) = renew(registry, &secret).await {
                tracing::warn!(namespace = secret.namespace, secret = secret.name, %status, "failed to renew the token in a Secret");
                delay = RETRY_DELAY;
            }
        }
        sleep(delay).await;
    }
}

/// Whether this master signs with the new key, and the old one is still accepted.
fn signs_with_new_key(store: &Store) -> bool {
    let state = store.state();
    let Ok(Some((rotation, _))) = CaRotation::read(&state) else { return false };
    rotation.stage.is_renewing_clients() && rotation.is_applied_by(&state, store.status().node_id)
}

async fn renew(registry: &Registry, secret: &OutdatedSecret) -> Result<(), Status> {
    let cx = RequestContext::new(Arc::new(User::controller_manager()), Instant::now() + WRITE_TIMEOUT);
    let account =
        Target::new(&SERVICE_ACCOUNT, Some(&secret.namespace), &secret.account).subresource(Subresource::Token);
    let bound = json!({"apiVersion": "v1", "kind": "Secret", "name": secret.name, "uid": secret.uid});
    let request = json!({"spec": {"expirationSeconds": MAX_SECONDS, "boundObjectRef": bound}});
    let issued = registry.create(&cx, &account, request, &WriteOptions::by(FIELD_MANAGER)).await?.to_value();
    let token = text(&issued, "/status/token").ok_or_else(|| Status::internal("the TokenRequest returned no token"))?;
    let patch = json!({
        "metadata": {"resourceVersion": secret.revision.to_string()},
        "data": {"token": ByteString(token.as_bytes().to_vec())},
    });
    registry.merge(&cx, &Target::new(&SECRET, Some(&secret.namespace), &secret.name), patch, FIELD_MANAGER).await
}
