//! Sets up the pod's volumes, through CSI drivers where needed, and keeps their contents up to date.

use std::sync::Arc;

use xebec_node_client::{GrantedToken, PodTokenRequest, TokenError};
use xebec_node_host::clock::now;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::tokens::{TokenKey, Tokens};
use xebec_node_plan::pod::event::{PodEvent, Problem};
use xebec_node_plan::storage::access::size_limit;
use xebec_proto::task;

use super::{PodContext, local_disks, nfs};
pub use crate::compat::deprecated_steps_volumes_aliases::*;
use crate::volumes::csi::VolumeSelection;
use crate::volumes::{self, VolumeError, VolumeRoots};

/// The result of mounting some of the pod's CSI volumes.
pub struct MountOutcome {
    /// The volumes that were selected.
    pub wanted: VolumeSelection,
    /// `true` if they are mounted, `false` if the drivers must be called again at once, or the error of a volume.
    pub outcome: Result<bool, VolumeError>,
}

/// Mounts the pod's CSI volumes, which can take minutes.
pub async fn mount(pod: PodContext, tokens: Tokens, selection: VolumeSelection) -> MountOutcome {
    let pod = with_tokens(&pod, &tokens);
    MountOutcome { wanted: selection, outcome: pod.node.csi.mount(&pod.desired, selection).await }
}

/// Emits a FailedMount event, and returns the matching pod event.
pub fn failed(pod: &PodContext, error: &VolumeError) -> PodEvent {
    pod.node.warning_event(&pod.desired.pod, "FailedMount", &error.to_string());
    PodEvent::VolumesFailed(Problem { reason: "FailedMount".to_owned(), message: error.to_string() })
}

/// Sets up all volumes, after the CSI volumes are mounted. `tokens` are the pod's current tokens.
pub async fn prepare(pod: &PodContext, tokens: &Tokens) -> PodEvent {
    let worker = with_tokens(pod, tokens);
    let prepared = blocking(move || {
        let directory = worker.volumes();
        std::fs::create_dir_all(&directory).map_err(|source| VolumeError::Io {
            volume: String::new(),
            operation: "create",
            path: directory.clone(),
            source,
        })?;
        let volumes_dir = worker.node.layout.local_volumes();
        let roots = VolumeRoots { kept: &volumes_dir, drivers: worker.node.csi.directories(), uid: worker.uid() };
        volumes::prepare(&directory, &roots, &worker.desired, &worker.downward_api_context())
    });
    match nfs::mount(pod).await.and(local_disks::mount(pod).await).and(prepared.await) {
        Ok(()) => {
            enforce_sizes(pod).await;
            PodEvent::VolumesReady
        }
        Err(error) => failed(pod, &error),
    }
}

async fn enforce_sizes(pod: &PodContext) {
    for volume in pod.desired.spec().volumes.iter().flatten() {
        if let Some(limit) = size_limit(&pod.desired, volume)
            && let Err(error) = volumes::quota::enforce(&pod.volumes().join(&volume.name), limit).await
        {
            let message = format!("the size of volume {:?} is not enforced: {error}", volume.name);
            pod.node.warning_event(&pod.desired.pod, "SizeNotEnforced", &message);
        }
    }
}

/// The result of a token request.
pub type TokenResult = (TokenKey, Result<GrantedToken, TokenError>);

/// Requests these tokens for the pod's volumes, one at a time.
pub async fn request_tokens(pod: PodContext, keys: Vec<TokenKey>) -> Vec<TokenResult> {
    let mut results = Vec::new();
    for key in keys {
        let result = request_token(&pod, &key).await;
        results.push((key, result));
    }
    results
}

/// Stores the granted tokens, and returns whether there is a new one. A failed request is reported in an event, leaves
/// the old token in place, and is retried after a delay.
pub fn store_tokens(pod: &PodContext, tokens: &mut Tokens, results: Vec<TokenResult>) -> bool {
    let mut has_new_token = false;
    for (key, result) in results {
        match result {
            Ok(GrantedToken { token, life }) => {
                tokens.put(key, token, life, now());
                has_new_token = true;
            }
            Err(error) => {
                let message = format!("failed to get a service account token: {error}");
                pod.node.warning_event(&pod.desired.pod, "FailedToken", &message);
                tokens.record_failure(key, now());
            }
        }
    }
    has_new_token
}

async fn request_token(pod: &PodContext, key: &TokenKey) -> Result<GrantedToken, TokenError> {
    let account = pod.desired.spec().service_account_name.as_deref().unwrap_or("default");
    let request = PodTokenRequest {
        namespace: pod.namespace(),
        account,
        pod: pod.name(),
        uid: pod.uid(),
        audience: &key.audience,
        seconds: key.seconds,
    };
    pod.node.tokens.token(&request).await
}

/// Returns the pod with the tokens for its volumes.
pub(crate) fn with_tokens(pod: &PodContext, tokens: &Tokens) -> PodContext {
    let desired = &pod.desired;
    let references = desired.references.with_tokens(tokens.clone());
    PodContext { desired: Arc::new(Desired { references, ..Desired::clone(desired) }), ..pod.clone() }
}

/// Updates the contents of ConfigMap, Secret and token volumes.
pub async fn refresh(pod: &PodContext, tokens: &Tokens) {
    let worker = with_tokens(pod, tokens);
    let refreshed =
        blocking(move || volumes::refresh(&worker.volumes(), &worker.desired, &worker.downward_api_context())).await;
    if let Err(error) = refreshed {
        pod.node.warning_event(&pod.desired.pod, "FailedMount", &error.to_string());
    }
}

async fn blocking(work: impl FnOnce() -> Result<(), VolumeError> + Send + 'static) -> Result<(), VolumeError> {
    task::spawn_blocking(work).await.expect("the volume task neither panics nor is cancelled")
}
