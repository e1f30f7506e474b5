//! Makes the pod's volumes, by storage drivers where these are to do it, and keeps them current.

use std::sync::Arc;

use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::{Event, Problem};
use xebec_node_plan::tokens::{TokenKey, Tokens};

use super::{PodContext, nfs};
use crate::csi::VolumeSelection;
use crate::link::{GrantedToken, TokenAsked, TokenError};
use crate::node::now;
use crate::volumes::{self, VolumeError, VolumeRoots};

/// What has come of asking storage drivers for some of the pod's volumes.
pub struct MountOutcome {
    /// For which.
    pub wanted: VolumeSelection,
    /// Whether they are there, or drivers are to be asked again at once; or which one cannot be had.
    pub outcome: Result<bool, VolumeError>,
}

/// Asks storage drivers for the pod's volumes. That may take minutes.
pub async fn mount(pod: PodContext, tokens: Tokens, wanted: VolumeSelection) -> MountOutcome {
    let pod = with_tokens(&pod, &tokens);
    MountOutcome { wanted, outcome: pod.node.csi.mount(&pod.desired, wanted).await }
}

/// Tells people of a volume that is not there.
pub fn failed(pod: &PodContext, error: &VolumeError) -> Event {
    pod.node.warning(&pod.desired.pod, "FailedMount", &error.to_string());
    Event::VolumesFailed(Problem { reason: "FailedMount".to_owned(), message: error.to_string() })
}

/// Makes all volumes, once storage drivers have done their part. `tokens` are those that the pod has.
pub async fn prepare(pod: &PodContext, tokens: &Tokens) -> Event {
    let worker = with_tokens(pod, tokens);
    let prepared = blocking(move || {
        let directory = worker.volumes();
        std::fs::create_dir_all(&directory).map_err(|source| VolumeError::Io {
            volume: String::new(),
            operation: "create",
            path: directory.clone(),
            source,
        })?;
        let kept = worker.node.layout.kept();
        let roots = VolumeRoots { kept: &kept, drivers: worker.node.csi.directories(), uid: worker.uid() };
        volumes::prepare(&directory, &roots, &worker.desired, &worker.surroundings())
    });
    match nfs::mount(pod).await.and(prepared.await) {
        Ok(()) => Event::VolumesReady,
        Err(error) => failed(pod, &error),
    }
}

/// A token that was asked for.
pub type Answer = (TokenKey, Result<GrantedToken, TokenError>);

/// Asks for these tokens of the pod's volumes, one after the other.
pub async fn ask_for(pod: PodContext, keys: Vec<TokenKey>) -> Vec<Answer> {
    let mut answers = Vec::new();
    for key in keys {
        let answer = ask(&pod, &key).await;
        answers.push((key, answer));
    }
    answers
}

/// Keeps what was granted. Whether there is a new token; one that could not be had is told of, left as it was, and not asked for again
/// at once.
pub fn take_tokens(pod: &PodContext, tokens: &mut Tokens, answers: Vec<Answer>) -> bool {
    let mut news = false;
    for (key, answer) in answers {
        match answer {
            Ok(GrantedToken { token, life }) => {
                tokens.put(key, token, life, now());
                news = true;
            }
            Err(error) => {
                let message = format!("no token of the service account: {error}");
                pod.node.warning(&pod.desired.pod, "FailedToken", &message);
                tokens.refused(key, now());
            }
        }
    }
    news
}

async fn ask(pod: &PodContext, key: &TokenKey) -> Result<GrantedToken, TokenError> {
    let account = pod.desired.spec().service_account_name.as_deref().unwrap_or("default");
    let asked = TokenAsked {
        namespace: pod.namespace(),
        account,
        pod: pod.name(),
        uid: pod.uid(),
        audience: &key.audience,
        seconds: key.seconds,
    };
    pod.node.tokens.token(&asked).await
}

/// The pod with the tokens that its volumes show.
pub(crate) fn with_tokens(pod: &PodContext, tokens: &Tokens) -> PodContext {
    let desired = &pod.desired;
    let references = desired.references.with_tokens(tokens.clone());
    PodContext { desired: Arc::new(Desired { references, ..Desired::clone(desired) }), ..pod.clone() }
}

/// Renews what volumes show of ConfigMaps, Secrets and tokens.
pub async fn refresh(pod: &PodContext, tokens: &Tokens) {
    let worker = with_tokens(pod, tokens);
    let refreshed =
        blocking(move || volumes::refresh(&worker.volumes(), &worker.desired, &worker.surroundings())).await;
    if let Err(error) = refreshed {
        pod.node.warning(&pod.desired.pod, "FailedMount", &error.to_string());
    }
}

async fn blocking(work: impl FnOnce() -> Result<(), VolumeError> + Send + 'static) -> Result<(), VolumeError> {
    tokio::task::spawn_blocking(work).await.expect("making volumes does not panic, and is not cancelled")
}
