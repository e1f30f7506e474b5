//! Time, identifiers and randomness. The registry resolves these before it proposes a transaction, so that the state
//! machine stays deterministic.

use jiff::Timestamp;
use rand::RngExt;

/// The source of everything that is not deterministic.
pub trait Environment: Send + Sync {
    fn now(&self) -> Timestamp;
    /// Generates the UID of a new object.
    fn uid(&self) -> String;
    /// A number in `0..below`, for names, addresses and ports; `below` is at least 1.
    fn pick(&self, below: u64) -> u64;
    /// Returns unpredictable bytes that never repeat.
    fn random(&self) -> [u8; 32];
}

/// Uses the system clock and random number generator.
pub struct SystemEnvironment;

impl Environment for SystemEnvironment {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    fn uid(&self) -> String {
        uuid::Uuid::new_v4().to_string()
    }

    fn pick(&self, below: u64) -> u64 {
        rand::rng().random_range(0..below.max(1))
    }

    fn random(&self) -> [u8; 32] {
        rand::random()
    }
}

/// Characters of generated name suffixes. They cannot spell words.
const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
const SUFFIX_LEN: usize = 5;
/// The longest prefix that is still a DNS label once the suffix is appended.
const MAX_BASE_LEN: usize = 63 - SUFFIX_LEN;

/// Appends five random characters to `base`, as for `generateName`.
pub(crate) fn generate_name(environment: &dyn Environment, base: &str) -> String {
    let mut name: String = base.chars().take(MAX_BASE_LEN).collect();
    for _ in 0..SUFFIX_LEN {
        let index = environment.pick(ALPHABET.len() as u64) as usize;
        name.push(char::from(ALPHABET[index % ALPHABET.len()]));
    }
    name
}

/// Formats a time as in API objects: UTC, in whole seconds.
pub fn rfc3339(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
