//! How long a certificate lives, read from the certificate itself, when its holder should ask for the next, and when people should
//! hear of its end.

use std::time::Duration;

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::v1::Certificate;

/// From so long before its end on, people are told of a certificate. Those that renew themselves have done it months before.
const TOLD: i64 = 30 * 24 * 60 * 60;

/// A text that should be a certificate is none.
#[derive(Debug, thiserror::Error)]
#[error("the certificate cannot be read")]
pub struct UnreadableCertificate(#[source] x509_parser::nom::Err<x509_parser::error::X509Error>);

/// From when to when a certificate holds, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// Its first second.
    pub from: i64,
    /// Its last second.
    pub until: i64,
}

impl Validity {
    /// Of this certificate.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, UnreadableCertificate> {
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(UnreadableCertificate)?;
        let validity = parsed.validity();
        Ok(Self { from: validity.not_before.timestamp(), until: validity.not_after.timestamp() })
    }

    /// When a third of its life is left, in seconds since 1970: then it is renewed.
    pub fn due(&self) -> i64 {
        self.until.saturating_sub(self.until.saturating_sub(self.from) / 3)
    }

    /// How long after `now` (seconds since 1970) a third of its life is left; zero: it is time to renew. A certificate that is not valid
    /// yet is due too: it was signed by a clock that was ahead, and peers refuse it.
    pub fn until_due(&self, now: i64) -> Duration {
        if now < self.from {
            return Duration::ZERO;
        }
        Duration::from_secs(u64::try_from(self.due().saturating_sub(now)).unwrap_or_default())
    }
}

/// What people should know of a certificate's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It is far.
    Valid,
    /// It comes within 30 days.
    Ending,
    /// It has come.
    Expired,
}

impl Certificate {
    /// How it stands at `now` (seconds since 1970), if its end is known.
    pub fn stage(&self, now: i64) -> Option<Stage> {
        if self.valid_until == 0 {
            return None;
        }
        Some(match self.valid_until.saturating_sub(now) {
            ..0 => Stage::Expired,
            0..=TOLD => Stage::Ending,
            _ => Stage::Valid,
        })
    }
}

#[cfg(test)]
mod tests {
    use rcgen::CertificateParams;

    use super::*;

    #[test]
    fn a_certificate_is_due_when_a_third_of_its_life_is_left() {
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(2026, 1, 1), rcgen::date_time_ymd(2026, 1, 4));
        let certificate = params.self_signed(&crate::key::generate().unwrap()).unwrap();
        let validity = Validity::of(certificate.der()).unwrap();
        let day = 24 * 3600;
        assert_eq!(validity.until - validity.from, 3 * day);
        assert_eq!(validity.until_due(validity.from), Duration::from_secs(2 * 24 * 3600));
        assert_eq!(validity.until_due(validity.from + 2 * day - 1), Duration::from_secs(1));
        assert_eq!(validity.until_due(validity.from + 2 * day), Duration::ZERO);
        assert_eq!(validity.until_due(validity.until + day), Duration::ZERO);
        assert_eq!(validity.until_due(validity.from - 1), Duration::ZERO, "it is not valid yet");
        assert!(Validity::of(&CertificateDer::from(vec![1, 2, 3])).is_err());
    }

    #[test]
    fn dates_of_a_bad_peer_are_no_fault_of_ours() {
        let endless = Validity { from: i64::MIN, until: i64::MAX };
        assert_eq!(endless.until_due(i64::MAX), Duration::ZERO);
        assert_eq!(Validity { from: i64::MAX, until: i64::MIN }.until_due(0), Duration::ZERO);
    }

    #[test]
    fn people_know_of_an_end_thirty_days_before() {
        let day = 24 * 60 * 60;
        let certificate = Certificate { valid_until: 100 * day, ..Certificate::default() };
        let stages = [70 * day - 1, 70 * day, 100 * day, 100 * day + 1].map(|now| certificate.stage(now));
        assert_eq!(stages, [Stage::Valid, Stage::Ending, Stage::Ending, Stage::Expired].map(Some));
        assert_eq!(Certificate::default().stage(day), None);
    }
}
