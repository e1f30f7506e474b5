//! Fetches images from registries.
//!
//! Requests, tokens and redirects are our own, on reqwest: the crate `oci-client` follows whatever place of tokens a registry names, and
//! knows neither mirrors' paths nor client certificates.
//!
//! ```text
//! steps::image ─▶ Pulls ─▶ one pull for each image and set of credentials, a bounded number at a time
//!                            │ Files: which servers, which credentials of the node
//!                            │ Providers: programs that give it more
//!                            │ Neighbours: which nodes have the image already
//!                            ▼
//!                        Repository ─▶ Server, one after the other: requests, tokens, redirects
//!                            │ manifest, configuration
//!                            ▼
//!                    ImageArchive whose layers are Remote ─▶ Runtime::import, which fetches them as it stores them
//! ```
//!
//! What is fetched is named by its digest, which is checked where it is stored. So nobody has to trust a mirror with more than availability.

mod authorization;
mod connection;
mod error;
mod files;
mod layers;
mod neighbours;
mod providers;
mod pulls;
mod repository;
mod server;
mod slots;

#[cfg(test)]
pub(crate) mod double;
#[cfg(test)]
mod tests;

pub(crate) use authorization::marks;
pub use error::PullError;
pub use files::{ProviderFiles, RegistryFiles};
pub use neighbours::Neighbours;
pub(crate) use neighbours::PATH;
pub use pulls::{Pulled, Pulls};

use std::time::Duration;

/// How patient a pull is.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// A server that sends nothing for so long has broken off.
    pub silence: Duration,
    /// The pause before the first repetition; each later one is twice as long.
    pub pause: Duration,
    /// So often in a row a server is asked again in vain.
    pub repetitions: u32,
    /// Bytes a second below which another server is asked; zero: however slow it is.
    pub slowest: u64,
}

impl Default for Patience {
    /// Half a minute is what slow registries take to find a manifest. With five repetitions a pull outlives the restart of one.
    fn default() -> Patience {
        Patience { silence: Duration::from_secs(30), pause: Duration::from_secs(1), repetitions: 5, slowest: 0 }
    }
}

impl Patience {
    /// With nodes of the cluster. What they have is to be had elsewhere, so nobody waits long for them.
    pub fn with_neighbours() -> Patience {
        Patience { silence: Duration::from_secs(2), pause: Duration::from_secs(1), repetitions: 0, slowest: 1 << 20 }
    }

    /// Whether so many bytes are too few for this time.
    fn is_too_slow(self, bytes: u64, time: Duration) -> bool {
        time > self.silence && bytes < self.slowest.saturating_mul(time.as_secs())
    }

    /// The pause before the `number`th repetition in a row, which is counted from 0.
    fn pause(self, number: u32) -> Duration {
        self.pause.saturating_mul(1 << number.min(5))
    }
}
