//! Sees to the images of containers: finds them here, or has them fetched while the rest of the pod goes on.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use xebec_node_plan::image::{Claim, ImageName, ImagePresence, InvalidImageName, PullPolicy, Step, normalize};
use xebec_node_plan::pod::event::{ContainerEvent, Event, Problem};
use xebec_node_plan::pod::fetch::{FETCH_FAILED, IMAGE_HELD};
use xebec_node_plan::references::ReferenceKind;
use xebec_node_plan::registry::keyring::Keyring;
use xebec_proto::causes::chain;

use super::PodContext;
use crate::containerd::{Image, RuntimeError};
use crate::images::registry::{Pulled, marks};

/// Until people first hear how far a pull has come.
const FIRST_WORD: Duration = Duration::from_secs(30);

/// Why a container has no image.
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
    #[error("image \"{0}\" was fetched and has vanished")]
    Vanished(String),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

impl ImageFailure {
    pub(super) fn reason(&self) -> &'static str {
        match self {
            ImageFailure::Name(_) => "InvalidImageName",
            ImageFailure::NeverPull(_) | ImageFailure::Forbidden(_) => "ErrImageNeverPull",
            ImageFailure::Vanished(_) => FETCH_FAILED,
            ImageFailure::Runtime(_) => "ImageInspectError",
        }
    }
}

/// An image of this name; absent if it has to be fetched first.
pub(super) async fn find(
    pod: &PodContext,
    wanted: &str,
    policy: PullPolicy,
    claim: Claim<'_>,
) -> Result<Option<Image>, ImageFailure> {
    let found = pod.node.runtime.image(&normalize(wanted)).await?;
    let step = policy.step(present(pod, found.as_ref(), claim), claim);
    match (step, found) {
        (Step::Use, Some(image)) => {
            if claim != Claim::Fetched {
                let message = format!("Container image \"{wanted}\" already present on machine");
                pod.node.normal(&pod.desired.pod, "Pulled", &message);
            }
            Ok(Some(image))
        }
        (Step::Refuse, None) => Err(ImageFailure::NeverPull(wanted.to_owned())),
        (Step::Refuse, Some(_)) => Err(ImageFailure::Forbidden(wanted.to_owned())),
        // Nothing is fetched in a circle.
        (Step::Use | Step::Pull, _) if claim == Claim::Fetched => Err(ImageFailure::Vanished(wanted.to_owned())),
        (Step::Use | Step::Pull, _) => {
            ImageName::parse(wanted)?;
            Ok(None)
        }
    }
}

fn present(pod: &PodContext, image: Option<&Image>, claim: Claim<'_>) -> ImagePresence {
    let Some(image) = image else { return ImagePresence::No };
    let held: BTreeSet<String> = keyring(pod).0.all().flat_map(marks).collect();
    ImagePresence::here(&image.id, image.origin.as_ref(), claim, &held)
}

/// The credentials of the pod's pull Secrets, and which of these give none.
fn keyring(pod: &PodContext) -> (Keyring, Vec<&str>) {
    let (mut keyring, mut useless) = (Keyring::default(), Vec::new());
    let references = &pod.desired.references;
    for secret in pod.desired.spec().image_pull_secrets.iter().flatten() {
        let (uid, data) = (references.secret_uid(&secret.name), references.get(ReferenceKind::Secret, &secret.name));
        if data.is_none_or(|data| keyring.add_secret(uid, data).is_err()) {
            useless.push(secret.name.as_str());
        }
    }
    (keyring, useless)
}

/// Has an image fetched for a container.
pub async fn fetch(pod: PodContext, container: String, image: String) -> Event {
    let say = |reason: &str, message: &str| pod.node.normal(&pod.desired.pod, reason, message);
    let complain = |reason: &str, message: &str| pod.node.warning(&pod.desired.pod, reason, message);
    let (keyring, useless) = keyring(&pod);
    if !useless.is_empty() {
        let names = useless.join(", ");
        let message = format!(
            "Unable to retrieve some image pull secrets ({names}); attempting to pull the image may not succeed."
        );
        complain("FailedToRetrieveImagePullSecret", &message);
    }
    say("Pulling", &format!("Pulling image \"{image}\""));
    let pulled = match ImageName::parse(&image) {
        Ok(name) => pull(&pod, &image, &name, &keyring).await,
        Err(error) => Err(error.to_string()),
    };
    let outcome = match pulled {
        Ok(pulled) => {
            say("Pulled", &success(&image, &pulled));
            Ok(())
        }
        Err(message) => {
            complain("Failed", &format!("Failed to pull image \"{image}\": {message}"));
            complain("Failed", &format!("Error: {FETCH_FAILED}"));
            Err(Problem { reason: FETCH_FAILED.to_owned(), message })
        }
    };
    Event::Container(container, ContainerEvent::Fetched(image, outcome))
}

/// Large images take minutes, so people hear how much has come.
async fn pull(pod: &PodContext, image: &str, name: &ImageName, keyring: &Keyring) -> Result<Pulled, String> {
    let images = &pod.node.images;
    let tell = || {
        let Some((come, all)) = images.progress(name, keyring) else { return };
        // What the node has already does not come again, so it may be done before the two are the same.
        let [come, all] = [come, all].map(|bytes| bytes / 1_000_000);
        let message = format!("Pulling image \"{image}\": {come} MB have come, the whole image has {all} MB");
        pod.node.normal(&pod.desired.pod, "Pulling", &message);
    };
    let pulled = telling(images.pull_for(pod.namespace(), name, keyring), FIRST_WORD, tell).await;
    pulled.map_err(|error| chain(error.as_ref()))
}

/// Does `work`, and calls `tell` when it lasts: after `first`, then after twice as long each time, so that an hour makes few events.
async fn telling<T>(work: impl Future<Output = T>, first: Duration, tell: impl Fn()) -> T {
    let (mut work, mut pause) = (pin!(work), first);
    loop {
        if let Ok(done) = tokio::time::timeout(pause, work.as_mut()).await {
            return done;
        }
        tell();
        pause *= 2;
    }
}

/// Tells people that an image is not asked for again for a while.
pub fn hold(pod: &PodContext, image: &str) {
    pod.node.normal(&pod.desired.pod, "BackOff", &format!("Back-off pulling image \"{image}\""));
    pod.node.warning(&pod.desired.pod, "Failed", &format!("Error: {IMAGE_HELD}"));
}

fn success(image: &str, pulled: &Pulled) -> String {
    let (took, waited) = (spoken(pulled.took), spoken(pulled.with_waiting));
    let size = pulled.size;
    format!("Successfully pulled image \"{image}\" in {took} ({waited} including waiting). Image size: {size} bytes.")
}

/// A time as kubelet writes it: `834ms`, `1.5s`, `2m0.25s`.
fn spoken(time: Duration) -> String {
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
    fn times_are_told_as_kubelet_tells_them() {
        for (millis, expect) in
            [(0, "0ms"), (834, "834ms"), (1_500, "1.5s"), (10_000, "10s"), (120_250, "2m0.25s"), (3_600_000, "1h0m0s")]
        {
            assert_eq!(spoken(Duration::from_millis(millis)), expect);
        }
    }

    #[tokio::test]
    async fn who_waits_long_hears_of_it_ever_less_often() {
        let (told, began) = (watch::Sender::new(0), Instant::now());
        let mut heard = told.subscribe();
        let thrice = async move { heard.wait_for(|times| *times == 3).await.is_ok() };
        let tell = || told.send_modify(|times| *times += 1);
        assert!(telling(thrice, Duration::from_millis(10), tell).await);
        assert!(began.elapsed() >= Duration::from_millis(10 + 20 + 40));
    }
}
