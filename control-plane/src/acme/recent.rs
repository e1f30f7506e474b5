//! The certificates issued in the last week, in the leader's memory. Let's Encrypt issues five per week for the same
//! hosts, so an issued certificate is cached until its Secret can be written, and is written again if the Secret is
//! deleted repeatedly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::desired::SecretName;
use super::issued::{Certificate, Leaf};

const HOUR: Duration = Duration::from_secs(3600);
const RETENTION: Duration = HOUR.saturating_mul(7 * 24);
/// The minimum delay before a new order after the first, second, third and each later certificate for the same hosts.
/// The first can be replaced immediately, for example because its key has leaked; the last delay is longer than Let's
/// Encrypt takes to allow another certificate.
const REISSUE_DELAYS: [Duration; 4] = [Duration::ZERO, HOUR, HOUR.saturating_mul(6), HOUR.saturating_mul(36)];

/// The last certificate issued for each Secret.
#[derive(Default)]
pub(super) struct RecentCertificates(BTreeMap<SecretName, Issuance>);

struct Issuance {
    hosts: BTreeSet<String>,
    directory: String,
    certificate: Certificate,
    is_stored: bool,
    /// The number of earlier certificates for the same hosts.
    repeats: usize,
    issued_at: Instant,
    reissue_delay: Duration,
}

impl RecentCertificates {
    pub(super) fn add(
        &mut self,
        secret: &SecretName,
        (hosts, directory): (&BTreeSet<String>, &str),
        certificate: Certificate,
        issued_at: Instant,
    ) {
        let repeats = self.find(secret, (hosts, directory)).map_or(0, |before| before.repeats + 1);
        // The delay must not outlast a certificate that is valid for only a few hours.
        let lifetime = Leaf::read(certificate.chain.as_bytes()).map(|leaf| leaf.validity.until - leaf.validity.from);
        let max_delay = lifetime.map_or(HOUR, |lifetime| Duration::from_secs(lifetime.unsigned_abs() / 4));
        let reissue_delay = REISSUE_DELAYS[repeats.min(REISSUE_DELAYS.len() - 1)].min(max_delay);
        let (hosts, directory) = (hosts.clone(), directory.to_owned());
        self.0.insert(
            secret.clone(),
            Issuance { hosts, directory, certificate, is_stored: false, repeats, issued_at, reissue_delay },
        );
    }

    /// Returns the certificate to use instead of ordering one, if it has never been stored or it is too early for
    /// another.
    pub(super) fn reusable(
        &self,
        secret: &SecretName,
        desired: (&BTreeSet<String>, &str),
        now: Instant,
    ) -> Option<&Certificate> {
        let issuance = self.find(secret, desired)?;
        (!issuance.is_stored || now < issuance.issued_at + issuance.reissue_delay).then_some(&issuance.certificate)
    }

    pub(super) fn mark_stored(&mut self, secret: &SecretName) {
        if let Some(issuance) = self.0.get_mut(secret) {
            issuance.is_stored = true;
        }
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, issuance| now < issuance.issued_at + RETENTION);
    }

    fn find(&self, secret: &SecretName, (hosts, directory): (&BTreeSet<String>, &str)) -> Option<&Issuance> {
        self.0.get(secret).filter(|issuance| issuance.hosts == *hosts && issuance.directory == directory)
    }
}
