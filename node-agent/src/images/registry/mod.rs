//! Pulls images from registries.
//!
//! Requests, tokens and redirects are implemented here, on reqwest: the `oci-client` crate contacts any token URL that
//! a registry names, and supports neither mirror paths nor client certificates.
//!
//! ```text
//! steps::image ─▶ Pulls ─▶ one pull per image and set of credentials, with bounded concurrency
//!                            │ files: registry endpoints and the node's credentials
//!                            │ providers: credential provider plugins
//!                            │ peers: nodes that already have the image
//!                            ▼
//!                        Repository ─▶ each server in turn: requests, tokens, redirects
//!                            │ manifest, configuration
//!                            ▼
//!                    ImageArchive whose layers are Remote ─▶ Runtime::import, which streams them into the store
//! ```
//!
//! Content is fetched by digest, and the digest is verified when it is stored. A mirror therefore only has to be
//! trusted for availability.

mod authorization;
mod connection;
mod error;
mod files;
mod layers;
mod peers;
mod providers;
mod pulls;
mod repository;
mod server;
mod slots;

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub(crate) use authorization::credential_ids;
pub use error::PullError;
pub use files::{ProviderFiles, RegistryFiles};
pub(crate) use peers::PEER_IMAGES_PATH;
pub use peers::Peers;
pub use pulls::{Pulled, Pulls};

pub use crate::compat::deprecated_images_registry_aliases::*;

/// Timeouts and retries of a pull.
#[derive(Clone, Copy, Debug)]
pub struct PullRetryPolicy {
    /// A connection that delivers nothing for this long counts as broken.
    pub silence: Duration,
    /// The delay before the first retry; it doubles with each further one.
    pub pause: Duration,
    /// Maximum number of consecutive retries on one server.
    pub repetitions: u32,
    /// In bytes per second. Below this rate the next server is tried; zero disables the limit.
    pub slowest: u64,
}

impl Default for PullRetryPolicy {
    /// Slow registries take half a minute to find a manifest. With five retries a pull survives a registry restart.
    fn default() -> PullRetryPolicy {
        PullRetryPolicy { silence: Duration::from_secs(30), pause: Duration::from_secs(1), repetitions: 5, slowest: 0 }
    }
}

impl PullRetryPolicy {
    /// The policy for peer nodes. Their content is also available elsewhere, so the timeouts are short.
    pub fn for_peers() -> PullRetryPolicy {
        PullRetryPolicy {
            silence: Duration::from_secs(2),
            pause: Duration::from_secs(1),
            repetitions: 0,
            slowest: 1 << 20,
        }
    }

    /// Whether `bytes` in `time` is below the minimum rate.
    fn is_too_slow(self, bytes: u64, time: Duration) -> bool {
        time > self.silence && bytes < self.slowest.saturating_mul(time.as_secs())
    }

    /// Returns the delay before consecutive retry `attempt`, counted from 0.
    fn backoff(self, attempt: u32) -> Duration {
        xebec_backoff::delay(self.pause, self.pause.saturating_mul(32), attempt)
    }
}
