//! A certificate's validity period, when to renew it, and when to warn about its expiry.

use std::time::Duration;

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use crate::compat::deprecated_validity_aliases::*;
use crate::v1::Certificate;

/// How long before expiry users are warned. Automatic renewal happens months earlier.
const EXPIRY_WARNING_SECONDS: i64 = 30 * 24 * 60 * 60;

/// The certificate could not be parsed.
#[derive(Debug, thiserror::Error)]
#[error("cannot parse the certificate")]
pub struct UnreadableCertificate(#[source] x509_parser::nom::Err<x509_parser::error::X509Error>);

/// A certificate's validity period, in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// `notBefore`, inclusive.
    pub from: i64,
    /// `notAfter`, inclusive.
    pub until: i64,
}

impl Validity {
    /// Reads the validity period of a certificate.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, UnreadableCertificate> {
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(UnreadableCertificate)?;
        let validity = parsed.validity();
        Ok(Self { from: validity.not_before.timestamp(), until: validity.not_after.timestamp() })
    }

    /// Returns the renewal time in Unix seconds, when a third of the lifetime remains.
    pub fn renewal_time(&self) -> i64 {
        self.until.saturating_sub(self.until.saturating_sub(self.from) / 3)
    }

    /// Returns the time from `now` (Unix seconds) until renewal, or zero if it is due. A certificate that is not valid
    /// yet is also due: the signer's clock was ahead, and peers reject it.
    pub fn time_until_renewal(&self, now: i64) -> Duration {
        if now < self.from {
            return Duration::ZERO;
        }
        Duration::from_secs(u64::try_from(self.renewal_time().saturating_sub(now)).unwrap_or_default())
    }
}

/// How close a certificate is to expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryStatus {
    Valid,
    /// Expires within 30 days.
    Ending,
    Expired,
}

impl Certificate {
    /// Returns the expiry status at `now` (Unix seconds), or `None` if the expiry time is unknown.
    pub fn expiry_status(&self, now: i64) -> Option<ExpiryStatus> {
        if self.valid_until == 0 {
            return None;
        }
        Some(match self.valid_until.saturating_sub(now) {
            ..0 => ExpiryStatus::Expired,
            0..=EXPIRY_WARNING_SECONDS => ExpiryStatus::Ending,
            _ => ExpiryStatus::Valid,
        })
    }
}

#[cfg(test)]
mod tests {
    use rcgen::CertificateParams;

    use super::*;

    #[test]
    fn renewal_is_due_when_a_third_of_the_lifetime_remains() {
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(2026, 1, 1), rcgen::date_time_ymd(2026, 1, 4));
        let certificate = params.self_signed(&crate::key::generate().unwrap()).unwrap();
        let validity = Validity::of(certificate.der()).unwrap();
        let day = 24 * 3600;
        assert_eq!(validity.until - validity.from, 3 * day);
        assert_eq!(validity.time_until_renewal(validity.from), Duration::from_secs(2 * 24 * 3600));
        assert_eq!(validity.time_until_renewal(validity.from + 2 * day - 1), Duration::from_secs(1));
        assert_eq!(validity.time_until_renewal(validity.from + 2 * day), Duration::ZERO);
        assert_eq!(validity.time_until_renewal(validity.until + day), Duration::ZERO);
        assert_eq!(
            validity.time_until_renewal(validity.from - 1),
            Duration::ZERO,
            "a certificate that is not valid yet is due"
        );
        assert!(Validity::of(&CertificateDer::from(vec![1, 2, 3])).is_err());
    }

    #[test]
    fn extreme_dates_do_not_overflow() {
        let endless = Validity { from: i64::MIN, until: i64::MAX };
        assert_eq!(endless.time_until_renewal(i64::MAX), Duration::ZERO);
        assert_eq!(Validity { from: i64::MAX, until: i64::MIN }.time_until_renewal(0), Duration::ZERO);
    }

    #[test]
    fn certificate_is_expiring_thirty_days_before_expiry() {
        let day = 24 * 60 * 60;
        let certificate = Certificate { valid_until: 100 * day, ..Certificate::default() };
        let statuses = [70 * day - 1, 70 * day, 100 * day, 100 * day + 1].map(|now| certificate.expiry_status(now));
        assert_eq!(
            statuses,
            [ExpiryStatus::Valid, ExpiryStatus::Ending, ExpiryStatus::Ending, ExpiryStatus::Expired].map(Some)
        );
        assert_eq!(Certificate::default().expiry_status(day), None);
    }
}
