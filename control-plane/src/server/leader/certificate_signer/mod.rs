//! Signs approved CertificateSigningRequests, auto-approves those of authorized nodes, and deletes old ones. Runs only
//! on the leader. There are few requests, so any change triggers a pass over all of them.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{CertificateSigningRequest, CertificateSigningRequestSpec};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::authn::credentials::BoundKey;
use xebec_apiserver::authn::csr::{Signer, SigningError, Subject};
use xebec_apiserver::authn::{User, csr};
use xebec_apiserver::authz::{Attributes, Authorizer, Decision};
use xebec_apiserver::registry::{Patch, Registry, RequestContext, Stored, Target, WriteOptions, rfc3339};
use xebec_kinds::Kind;
use xebec_kinds::kinds::CERTIFICATE_SIGNING_REQUEST;
use xebec_kinds::patch::PatchKind;
use xebec_model::{Status, Subresource};
use xebec_store::Leadership;

use super::certificate_requests::{CsrAction, next_action};
use crate::bootstrap::names::Names;
use crate::pki::Pki;
use crate::pki::signing::{self, Signable, SigningRequest};

const GROUP: &str = "certificates.k8s.io";
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The interval between passes when nothing is due.
const RESYNC_INTERVAL: Duration = Duration::from_secs(600);

/// Processes CertificateSigningRequests while this master is the leader.
pub(in crate::server) struct CertificateSigner {
    pub(in crate::server) registry: Registry,
    pub(in crate::server) authorizer: Arc<dyn Authorizer>,
    pub(in crate::server) pki: Arc<Pki>,
    pub(in crate::server) names: Names,
    pub(in crate::server) leadership: watch::Receiver<Leadership>,
}

impl CertificateSigner {
    /// Runs until shutdown.
    pub(in crate::server) async fn run(mut self, shutdown: CancellationToken) {
        let kind = &CERTIFICATE_SIGNING_REQUEST;
        let work = async {
            while self.leadership.wait_for(|now| now.is_leader).await.is_ok() {
                let seen = self.registry.cache().kind_revision(kind);
                let delay = self.sync_all(kind).await;
                // Both a change and the timeout lead to another pass.
                let cache = self.registry.cache();
                let changed = cache.wait_until(|| cache.kind_revision(kind) != seen);
                drop(tokio::time::timeout(delay, changed).await);
            }
        };
        shutdown.run_until_cancelled(work).await;
    }

    /// Performs the actions that are due, and returns the delay until the next pass.
    async fn sync_all(&self, kind: &'static Kind) -> Duration {
        let mut delay = RESYNC_INTERVAL;
        for stored in self.registry.cache().list(kind, None) {
            let target = Target::new(kind, None, &stored.object.meta().name);
            match self.sync_request(&target, &stored).await {
                Ok(wait) => delay = delay.min(wait),
                Err(status) => {
                    tracing::warn!(name = target.name, %status, "failed to process CertificateSigningRequest; retrying");
                    delay = delay.min(RETRY_DELAY);
                }
            }
        }
        delay
    }

    async fn sync_request(&self, target: &Target, stored: &Stored) -> Result<Duration, Status> {
        let request = stored.to_value();
        match next_action(&request, self.registry.now()) {
            CsrAction::Wait(wait) => return Ok(wait),
            CsrAction::Remove => self.registry.delete_if_exists(&RequestContext::internal(), target).await?,
            CsrAction::AutoApprove => self.auto_approve(target, stored).await?,
            CsrAction::Sign(signer) => self.sign(target, stored, signer).await?,
        }
        Ok(RESYNC_INTERVAL)
    }

    /// Approves a node's request if the requester is authorized to obtain a node certificate (`nodeclient`) or to renew
    /// its own (`selfnodeclient`).
    async fn auto_approve(&self, target: &Target, stored: &Stored) -> Result<(), Status> {
        let spec = spec(stored)?;
        let Ok(subject) = csr::subject(&spec.request.0) else { return Ok(()) };
        let user = User {
            name: spec.username.clone().unwrap_or_default(),
            uid: spec.uid.clone(),
            groups: spec.groups.clone().unwrap_or_default(),
            extra: spec.extra.clone().unwrap_or_default(),
        };
        let subresource = if subject.common_name == user.name { "selfnodeclient" } else { "nodeclient" };
        let resource = "certificatesigningrequests";
        let attributes = Attributes { group: GROUP, resource, subresource, ..Attributes::blank(&user, "create") };
        if self.authorizer.authorize(&attributes) != Decision::Allow || signable(&spec, Signer::KubeletClient).is_err()
        {
            return Ok(());
        }
        let condition = self.condition(
            "Approved",
            "AutoApproved",
            "Auto approving kubelet client certificate after SubjectAccessReview.",
        );
        self.add_condition(target, stored, Subresource::Approval, condition).await
    }

    async fn sign(&self, target: &Target, stored: &Stored, signer: Signer) -> Result<(), Status> {
        let spec = spec(stored)?;
        let signed = match signable(&spec, signer) {
            Ok(signable) => self.bind_and_sign(&spec, signer, &signable).await?,
            Err(error) => Err(error.to_string()),
        };
        match signed {
            Ok(chain) => {
                let certificate = json!(ByteString(chain.into_bytes()));
                tracing::info!(name = target.name, signer = spec.signer_name, "signed CertificateSigningRequest");
                self.patch(target, stored, Subresource::Status, json!({ "certificate": certificate })).await
            }
            Err(why) => {
                let condition = self.condition("Failed", "SignerValidationFailure", &why);
                self.add_condition(target, stored, Subresource::Status, condition).await
            }
        }
    }

    /// Binds the node name to the key, then signs. A node name is tied to one key, so a certificate for another key
    /// would be rejected.
    async fn bind_and_sign(
        &self,
        spec: &CertificateSigningRequestSpec,
        signer: Signer,
        signable: &Signable,
    ) -> Result<Result<String, String>, Status> {
        let names = Some(&signable.subject).filter(|_| signer == Signer::KubeletClient);
        if let Some(node) = names.and_then(Subject::node_name) {
            let is_own = spec.username.as_deref() == Some(signable.subject.common_name.as_str());
            let deadline = Instant::now() + WRITE_TIMEOUT;
            let key = BoundKey { hash: signable.key_hash, until: signable.expires_at() };
            let bound = self.names.approve(node, &key, is_own, Timestamp::now(), deadline).await;
            match bound {
                Ok(()) => {}
                Err(error) if error.is_permanent() => return Ok(Err(error.to_string())),
                Err(error) => return Err(Status::service_unavailable(error.to_string())),
            }
        }
        Ok(self.pki.cas().client.sign_request(signable).map_err(|error| error.to_string()))
    }

    fn condition(&self, condition: &str, reason: &str, message: &str) -> Value {
        let now = rfc3339(self.registry.now());
        json!({
            "type": condition, "status": "True", "reason": reason, "message": message,
            "lastUpdateTime": now, "lastTransitionTime": now,
        })
    }

    async fn add_condition(
        &self,
        target: &Target,
        stored: &Stored,
        subresource: Subresource,
        condition: Value,
    ) -> Result<(), Status> {
        let current = stored.to_value();
        let mut conditions = current["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.push(condition);
        self.patch(target, stored, subresource, json!({ "conditions": conditions })).await
    }

    /// Patches the status only if the request has not changed since it was read.
    async fn patch(
        &self,
        target: &Target,
        stored: &Stored,
        subresource: Subresource,
        status: Value,
    ) -> Result<(), Status> {
        let version = stored.revision.to_string();
        let body = json!({"metadata": {"resourceVersion": version}, "status": status});
        let patch = Patch { kind: PatchKind::Merge, body };
        let target = target.clone().subresource(subresource);
        self.registry.patch(&RequestContext::internal(), &target, &patch, &WriteOptions::default()).await.map(drop)
    }
}

fn spec(stored: &Stored) -> Result<CertificateSigningRequestSpec, Status> {
    let decoded = stored.object.decode::<CertificateSigningRequest>();
    decoded
        .map(|request| request.spec)
        .map_err(|error| Status::internal(format!("failed to decode CertificateSigningRequest: {error}")))
}

fn signable(spec: &CertificateSigningRequestSpec, signer: Signer) -> Result<Signable, SigningError> {
    let request = SigningRequest {
        signer,
        request: &spec.request.0,
        usages: spec.usages.as_deref().unwrap_or_default(),
        username: spec.username.as_deref().unwrap_or_default(),
        expiration_seconds: spec.expiration_seconds.map(i64::from),
    };
    signing::check(&request, Timestamp::now())
}

#[cfg(test)]
mod tests;
