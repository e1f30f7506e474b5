//! The certificates of the last week, in the leader's memory. Let's Encrypt issues five a week for the same hosts, so one that was issued
//! is kept until its Secret can be written, and is written again if the Secret keeps being deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::desired::SecretName;
use super::issued::{Certificate, Leaf};

const HOUR: Duration = Duration::from_secs(3600);
const KEPT: Duration = HOUR.saturating_mul(7 * 24);
/// After the first, second, third and each later certificate for the same hosts. The first can be replaced at once, for example because
/// its key has leaked; the last pause is longer than Let's Encrypt takes to allow another one.
const PAUSES: [Duration; 4] = [Duration::ZERO, HOUR, HOUR.saturating_mul(6), HOUR.saturating_mul(36)];

/// The last certificate of each Secret.
#[derive(Default)]
pub(super) struct Recent(BTreeMap<SecretName, Issue>);

struct Issue {
    hosts: BTreeSet<String>,
    directory: String,
    certificate: Certificate,
    is_stored: bool,
    /// How many were issued for the same hosts before.
    repeats: usize,
    at: Instant,
    pause: Duration,
}

impl Recent {
    pub(super) fn add(
        &mut self,
        secret: &SecretName,
        (hosts, directory): (&BTreeSet<String>, &str),
        certificate: Certificate,
        at: Instant,
    ) {
        let repeats = self.find(secret, (hosts, directory)).map_or(0, |before| before.repeats + 1);
        // The pause must not outlast a certificate that lives for hours.
        let life = Leaf::read(certificate.chain.as_bytes()).map(|leaf| leaf.validity.until - leaf.validity.from);
        let longest = life.map_or(HOUR, |life| Duration::from_secs(life.unsigned_abs() / 4));
        let pause = PAUSES[repeats.min(PAUSES.len() - 1)].min(longest);
        let (hosts, directory) = (hosts.clone(), directory.to_owned());
        self.0.insert(secret.clone(), Issue { hosts, directory, certificate, is_stored: false, repeats, at, pause });
    }

    /// The certificate to use instead of ordering one: it has never been stored, or it is too early for another.
    pub(super) fn reusable(
        &self,
        secret: &SecretName,
        wanted: (&BTreeSet<String>, &str),
        now: Instant,
    ) -> Option<&Certificate> {
        let issue = self.find(secret, wanted)?;
        (!issue.is_stored || now < issue.at + issue.pause).then_some(&issue.certificate)
    }

    pub(super) fn mark_stored(&mut self, secret: &SecretName) {
        if let Some(issue) = self.0.get_mut(secret) {
            issue.is_stored = true;
        }
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, issue| now < issue.at + KEPT);
    }

    fn find(&self, secret: &SecretName, (hosts, directory): (&BTreeSet<String>, &str)) -> Option<&Issue> {
        self.0.get(secret).filter(|issue| issue.hosts == *hosts && issue.directory == directory)
    }
}
