//! The states of a container that waits for an image: its own, or one that it mounts as a volume.
//!
//! ```text
//!        Start            pulled                 Start
//! waiting ────▶ pulling ─────────▶ image present ────▶ running
//!    ▲             │ failed
//!    │             ▼         a few seconds
//!    └─────── ErrImagePull ────────────────▶ ImagePullBackOff
//!      10 s … 5 min after the failure
//! ```

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::observed::{ContainerRecord, Failure, PullState};
use crate::images::{PriorAccess, mounted_images};
use crate::pod_spec::restart::pull_delay;
use crate::unix_millis::UnixMillis;

/// The waiting reason after a failed pull.
pub const ERR_IMAGE_PULL: &str = "ErrImagePull";
/// The waiting reason a few seconds later.
pub const IMAGE_PULL_BACK_OFF: &str = "ImagePullBackOff";

/// How long `ErrImagePull` is shown before it becomes `ImagePullBackOff`. Less than the shortest back-off.
const ERROR_DISPLAY_TIME: Duration = Duration::from_secs(3);

impl ContainerRecord {
    /// Whether an image that the container needs is being pulled.
    pub fn is_pulling(&self, spec: &PodSpec, container: &Container) -> bool {
        let PullState::UnderWay(image) = &self.fetch else { return false };
        let mut mounted = mounted_images(spec, container).map(|(_, source)| source.reference.as_ref());
        Some(image) == container.image.as_ref() || mounted.any(|mounted| mounted == Some(image))
    }

    /// Returns the container's evidence of access to an image volume. It is not checked again once the volume is
    /// mounted.
    pub fn prior_volume_access(&self, image: &str) -> PriorAccess<'_> {
        match &self.fetch {
            PullState::Done(fetched) if fetched == image => PriorAccess::Fetched,
            _ => PriorAccess::None,
        }
    }

    /// Returns the image that failed to pull. After an agent restart, the container's own image is assumed.
    pub fn missing_image<'a>(&'a self, container: &'a Container) -> &'a str {
        match &self.fetch {
            PullState::Failed(image) => image,
            _ => container.image.as_deref().unwrap_or_default(),
        }
    }

    /// Returns the container's evidence of access to its image.
    pub fn prior_access(&self, container: &Container) -> PriorAccess<'_> {
        match &self.fetch {
            PullState::Done(image) if Some(image) == container.image.as_ref() => PriorAccess::Fetched,
            _ if self.starts > 0 && self.image.is_some() && self.image == container.image => {
                PriorAccess::HasRun(&self.image_id)
            }
            _ => PriorAccess::None,
        }
    }
}

impl Failure {
    /// Whether this is an image pull failure.
    pub fn is_pull_failure(&self) -> bool {
        self.reason == ERR_IMAGE_PULL || self.reason == IMAGE_PULL_BACK_OFF
    }

    /// Returns when to switch to `ImagePullBackOff`, or `None` if that has happened or this is not a pull failure.
    pub fn back_off_reported_at(&self) -> Option<UnixMillis> {
        let rest = i64::try_from((pull_delay(self.count) - ERROR_DISPLAY_TIME).as_millis())
            .expect("the back-off is at most five minutes");
        (self.reason == ERR_IMAGE_PULL).then(|| UnixMillis(self.retry_at.0.saturating_sub(rest)))
    }
}
