//! Provides containers' images: finds them on the node, or pulls them while the rest of the pod proceeds.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use xebec_node_plan::desired::references::ReferenceKind;
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_node_plan::images::{
    ImageName, ImagePresence, InvalidImageName, PriorAccess, PullAction, PullPolicy, normalize,
};
use xebec_node_plan::pod::event::{ContainerEvent, PodEvent, Problem};
use xebec_node_plan::pod::image_pull::{ERR_IMAGE_PULL, IMAGE_PULL_BACK_OFF};
use xebec_proto::causes::chain;

use super::PodContext;
pub use crate::compat::deprecated_steps_image_aliases::*;
use crate::containerd::{Image, RuntimeError};
use crate::images::registry::{Pulled, credential_ids};

/// Delay before the first progress event of a pull.
const FIRST_PROGRESS_DELAY: Duration = Duration::from_secs(30);

/// Why a container's image is unavailable.
#[derive(Debug, thiserror::Error)]
pub(super) enum ImageFailure {
    #[error(transparent)]
    Name(#[from] InvalidImageName),
    #[error("Container image \"{0}\" is not present with pull policy of Never")]
    NeverPull(String),
    #[error(
        "Container image \"{0}\" is present with pull policy of Never but does not have the proper credentials to access the image"
    )]
    Forbidden(String),
    #[error("image \"{0}\" was pulled but is no longer present")]
    Vanished(String),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

impl ImageFailure {
    pub(super) fn reason(&self) -> &'static str {
        match self {
            ImageFailure::Name(_) => "InvalidImageName",
            ImageFailure::NeverPull(_) | ImageFailure::Forbidden(_) => "ErrImageNeverPull",
            ImageFailure::Vanished(_) => ERR_IMAGE_PULL,
            ImageFailure::Runtime(_) => "ImageInspectError",
        }
    }
}

/// Returns the image, or `None` if it has to be pulled first.
pub(super) async fn find(
    pod: &PodContext,
    reference: &str,
    policy: PullPolicy,
    claim: PriorAccess<'_>,
) -> Result<Option<Image>, ImageFailure> {
    let found = pod.node.runtime.image(&normalize(reference)).await?;
    let step = policy.action(present(pod, found.as_ref(), claim), claim);
    match (step, found) {
        (PullAction::Use, Some(image)) => {
            if claim != PriorAccess::Fetched {
                let message = format!("Container image \"{reference}\" already present on machine");
                pod.node.normal_event(&pod.desired.pod, "Pulled", &message);
            }
            Ok(Some(image))
        }
        (PullAction::Refuse, None) => Err(ImageFailure::NeverPull(reference.to_owned())),
        (PullAction::Refuse, Some(_)) => Err(ImageFailure::Forbidden(reference.to_owned())),
        // Prevents an endless loop of pulls.
        (PullAction::Use | PullAction::Pull, _) if claim == PriorAccess::Fetched => {
            Err(ImageFailure::Vanished(reference.to_owned()))
        }
        (PullAction::Use | PullAction::Pull, _) => {
            ImageName::parse(reference)?;
            Ok(None)
        }
    }
}

fn present(pod: &PodContext, image: Option<&Image>, claim: PriorAccess<'_>) -> ImagePresence {
    let Some(image) = image else { return ImagePresence::No };
    let credential_id_set: BTreeSet<String> = keyring(pod).0.all().flat_map(credential_ids).collect();
    ImagePresence::of_local(&image.id, image.origin.as_ref(), claim, &credential_id_set)
}

/// Returns the credentials of the pod's pull Secrets, and the names of those that are missing or invalid.
fn keyring(pod: &PodContext) -> (Keyring, Vec<&str>) {
    let (mut keyring, mut unusable) = (Keyring::default(), Vec::new());
    let references = &pod.desired.references;
    for secret in pod.desired.spec().image_pull_secrets.iter().flatten() {
        let (uid, data) = (references.secret_uid(&secret.name), references.get(ReferenceKind::Secret, &secret.name));
        if data.is_none_or(|data| keyring.add_secret(uid, data).is_err()) {
            unusable.push(secret.name.as_str());
        }
    }
    (keyring, unusable)
}

/// Pulls an image for a container.
pub async fn fetch(pod: PodContext, container: String, image: String) -> PodEvent {
    let normal = |reason: &str, message: &str| pod.node.normal_event(&pod.desired.pod, reason, message);
    let warning = |reason: &str, message: &str| pod.node.warning_event(&pod.desired.pod, reason, message);
    let (keyring, unusable) = keyring(&pod);
    if !unusable.is_empty() {
        let names = unusable.join(", ");
        let message = format!(
            "Unable to retrieve some image pull secrets ({names}); attempting to pull the image may not succeed."
        );
        warning("FailedToRetrieveImagePullSecret", &message);
    }
    normal("Pulling", &format!("Pulling image \"{image}\""));
    let pulled = match ImageName::parse(&image) {
        Ok(name) => pull(&pod, &image, &name, &keyring).await,
        Err(error) => Err(error.to_string()),
    };
    let outcome = match pulled {
        Ok(pulled) => {
            normal("Pulled", &pulled_message(&image, &pulled));
            Ok(())
        }
        Err(message) => {
            warning("Failed", &format!("Failed to pull image \"{image}\": {message}"));
            warning("Failed", &format!("Error: {ERR_IMAGE_PULL}"));
            Err(Problem { reason: ERR_IMAGE_PULL.to_owned(), message })
        }
    };
    PodEvent::Container(container, ContainerEvent::Fetched(image, outcome))
}

/// Pulls an image and emits progress events, since large images take minutes.
async fn pull(pod: &PodContext, image: &str, name: &ImageName, keyring: &Keyring) -> Result<Pulled, String> {
    let images = &pod.node.images;
    let report_progress = || {
        let Some((received, total)) = images.progress(name, keyring) else { return };
        // Layers that the node already has are not downloaded, so the pull may finish before the two numbers are equal.
        let [received, total] = [received, total].map(|bytes| bytes / 1_000_000);
        let message = format!("Pulling image \"{image}\": downloaded {received} MB of {total} MB");
        pod.node.normal_event(&pod.desired.pod, "Pulling", &message);
    };
    let pulled =
        with_progress(images.pull_for(pod.namespace(), name, keyring), FIRST_PROGRESS_DELAY, report_progress).await;
    pulled.map_err(|error| chain(error.as_ref()))
}

/// Runs `work`, and calls `report_progress` while it lasts: after `first`, then at doubling intervals, so that an hour
/// produces few events.
async fn with_progress<T>(work: impl Future<Output = T>, first: Duration, report_progress: impl Fn()) -> T {
    let (mut work, mut pause) = (pin!(work), first);
    loop {
        if let Ok(done) = tokio::time::timeout(pause, work.as_mut()).await {
            return done;
        }
        report_progress();
        pause *= 2;
    }
}

/// Emits the events for an image pull back-off.
pub fn report_back_off(pod: &PodContext, image: &str) {
    pod.node.normal_event(&pod.desired.pod, "BackOff", &format!("Back-off pulling image \"{image}\""));
    pod.node.warning_event(&pod.desired.pod, "Failed", &format!("Error: {IMAGE_PULL_BACK_OFF}"));
}

fn pulled_message(image: &str, pulled: &Pulled) -> String {
    let (took, waited) = (format_duration(pulled.took), format_duration(pulled.with_waiting));
    let size = pulled.size;
    format!("Successfully pulled image \"{image}\" in {took} ({waited} including waiting). Image size: {size} bytes.")
}

/// Formats a duration as the kubelet does: `834ms`, `1.5s`, `2m0.25s`.
fn format_duration(time: Duration) -> String {
    let (minutes, millis) = (time.as_secs() / 60, time.as_millis() % 60_000);
    if minutes == 0 && millis < 1000 {
        return format!("{millis}ms");
    }
    let seconds = format!("{}.{:03}", millis / 1000, millis % 1000);
    let seconds = seconds.trim_end_matches('0').trim_end_matches('.');
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{seconds}s"),
        (0, minutes) => format!("{minutes}m{seconds}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tokio::sync::watch;

    use super::*;

    #[test]
    fn durations_are_formatted_like_the_kubelets() {
        for (millis, expect) in
            [(0, "0ms"), (834, "834ms"), (1_500, "1.5s"), (10_000, "10s"), (120_250, "2m0.25s"), (3_600_000, "1h0m0s")]
        {
            assert_eq!(format_duration(Duration::from_millis(millis)), expect);
        }
    }

    #[tokio::test]
    async fn progress_is_reported_at_doubling_intervals() {
        let (reports, started) = (watch::Sender::new(0), Instant::now());
        let mut receiver = reports.subscribe();
        let after_three_calls = async move { receiver.wait_for(|times| *times == 3).await.is_ok() };
        let report_progress = || reports.send_modify(|times| *times += 1);
        assert!(with_progress(after_three_calls, Duration::from_millis(10), report_progress).await);
        assert!(started.elapsed() >= Duration::from_millis(10 + 20 + 40));
    }
}
