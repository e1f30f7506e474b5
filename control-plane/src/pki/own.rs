//! A master's own certificates by name: listing them, and renewing them when due or on request.

use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};
use xebec_proto::tls::{fingerprint, short_name};
use xebec_proto::v1::Certificate;
use xebec_proto::validity::Validity;

use super::ca::common_name;
use super::ca_set::PURPOSES;
use super::directory::{KUBECONFIG, MasterNames, SharedNames};
use super::{Pki, PkiError, files, kubeconfig};

/// Purpose name of the administrator's certificate in the kubeconfig.
const ADMIN: &str = "admin";
const CA_PURPOSE: &str = "authority";
/// Wall-clock seconds between checks. Shorter than the backdating of certificates, so that a smaller clock step does no
/// harm.
const CHECK_INTERVAL: u64 = 30 * 60;

/// The certificates that a master renews.
pub struct OwnCertificates {
    pki: Arc<Pki>,
    names: MasterNames,
    data_dir: PathBuf,
    /// The server URL in the kubeconfig.
    url: String,
    /// Held while files are replaced.
    renewing: Mutex<()>,
    /// Time of the last check, in Unix seconds.
    last_check: AtomicI64,
}

impl OwnCertificates {
    /// `url` is the API address for the admin's kubeconfig.
    pub fn new(pki: Arc<Pki>, names: MasterNames, data_dir: PathBuf, url: String) -> Self {
        Self { pki, names, data_dir, url, renewing: Mutex::default(), last_check: AtomicI64::new(i64::MIN) }
    }

    /// Returns the common name of the CA that signed a client certificate, if its SHA-256 is known or only one CA is
    /// trusted. Otherwise returns an empty string.
    pub fn client_ca_name(&self, sha256: Option<[u8; 32]>) -> String {
        let trusted = self.pki.cas().client.trusted();
        let is_signer =
            |entry: &&CertificateDer<'_>| sha256.map_or(trusted.len() == 1, |sha256| fingerprint(entry) == sha256);
        let signer = trusted.iter().find(is_signer).and_then(|entry| describe(String::new(), CA_PURPOSE, entry));
        signer.unwrap_or_default().subject
    }

    pub fn master(&self) -> &str {
        &self.names.name
    }

    /// [Renews due certificates](Self::renew_due) if the clock has moved far enough since the last check, in either
    /// direction. Cheap enough to call every few seconds, so that certificates signed with a wrong clock are replaced
    /// as soon as it is corrected.
    pub fn check(&self, now: Timestamp) -> Result<usize, PkiError> {
        if now.as_second().abs_diff(self.last_check.load(Ordering::Relaxed)) < CHECK_INTERVAL {
            return Ok(0);
        }
        self.last_check.store(now.as_second(), Ordering::Relaxed);
        self.renew_due(now)
    }

    /// Renews the certificates that are due or not yet valid. Returns how many were renewed.
    pub fn renew_due(&self, now: Timestamp) -> Result<usize, PkiError> {
        let _renewing = self.lock();
        let renewed_own = self.pki.renew(&self.names, now)?;
        let admin = self.pki.renew_kubeconfig(&self.data_dir, &self.url, now)?;
        Ok(renewed_own + usize::from(admin))
    }

    /// Puts these names into the serving certificate, and into the kubeconfig unless it was removed.
    pub(crate) fn set_shared_names(&self, names: SharedNames, now: Timestamp) -> Result<(), PkiError> {
        self.pki.set_shared_names(names);
        self.renew_due(now)?;
        self.renew(ADMIN, now).map(drop)
    }

    /// Renews the certificate for this purpose, regardless of its age. Returns `None` if there is none.
    pub fn renew(&self, purpose: &str, now: Timestamp) -> Result<Option<Certificate>, PkiError> {
        let _renewing = self.lock();
        let find = || self.list().into_iter().find(|entry| entry.purpose == purpose);
        if find().is_none() {
            return Ok(None);
        }
        match PURPOSES.into_iter().find(|entry| entry.as_str() == purpose) {
            Some(purpose) => self.pki.issue(&self.names, purpose, now)?,
            None => drop(self.pki.write_kubeconfig(&self.data_dir, &self.url, now)?),
        }
        Ok(find())
    }

    /// Lists this master's active certificates, and the administrator's unless its kubeconfig was removed.
    pub fn list(&self) -> Vec<Certificate> {
        let master_certificates =
            PURPOSES.into_iter().map(|purpose| (purpose.as_str(), self.pki.rotating(purpose).certificate()));
        let admin = files::read(&self.data_dir.join(KUBECONFIG)).ok().and_then(|text| kubeconfig::certificate(&text));
        let with_admin = master_certificates.chain([(ADMIN, admin)]);
        with_admin
            .filter_map(|(purpose, found)| describe(format!("{}/{purpose}", self.master()), purpose, &found?))
            .collect()
    }

    /// Lists all trusted CAs of the cluster. They are not renewed automatically.
    pub fn cas(&self) -> Vec<Certificate> {
        let cas = self.pki.cas();
        let trusted = PURPOSES.into_iter().flat_map(|purpose| cas.for_purpose(purpose).trusted());
        let descriptions = trusted.filter_map(|certificate| describe(String::new(), CA_PURPOSE, &certificate));
        descriptions
            .map(|entry| Certificate { name: short_name(&entry.subject).to_owned(), renewed_from: 0, ..entry })
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, ()> {
        self.renewing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Summarizes a certificate. Returns `None` if it cannot be parsed, which does not happen for our own.
fn describe(name: String, purpose: &str, certificate: &CertificateDer<'_>) -> Option<Certificate> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let validity = Validity::of(certificate).ok()?;
    Some(Certificate {
        name,
        purpose: purpose.to_owned(),
        subject: common_name(parsed.subject()),
        issuer: common_name(parsed.issuer()),
        valid_until: validity.until,
        renewed_from: validity.renewal_time(),
    })
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    /// Certificates are backdated by an hour and are valid for a year.
    const CREATED_AT: &str = "2026-01-01T00:00:00Z";

    fn own_certificates(dir: &tempfile::TempDir) -> OwnCertificates {
        let names = MasterNames { name: "m1".into(), serving: vec!["m1".into()], peer: vec!["m1".into()], member: 7 };
        let created_at = CREATED_AT.parse().unwrap();
        let pki = Arc::new(Pki::create(dir.path(), "c1", &names, created_at).unwrap());
        pki.write_kubeconfig(dir.path(), "https://m1:6443", created_at).unwrap();
        OwnCertificates::new(pki, names, dir.path().to_owned(), "https://m1:6443".into())
    }

    fn at(second: i64) -> String {
        Timestamp::from_second(second).unwrap().to_string()
    }

    fn line(entry: &Certificate) -> String {
        format!("{} {} {} {}", entry.name, entry.subject, entry.issuer, at(entry.valid_until))
    }

    #[test]
    fn list_shows_name_issuer_and_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let own = own_certificates(&dir);
        let lines: Vec<String> = own.list().iter().map(line).collect();
        assert_eq!(
            lines,
            [
                "m1/serving system:master:m1 xebec-serving-ca@c1 2027-01-01T00:00:00Z",
                "m1/client system:master:m1 xebec-client-ca@c1 2027-01-01T00:00:00Z",
                "m1/peer system:master:m1 xebec-peer-ca@c1 2027-01-01T00:00:00Z",
                "m1/front-proxy front-proxy-client xebec-front-proxy-ca@c1 2027-01-01T00:00:00Z",
                "m1/admin kubernetes-admin xebec-client-ca@c1 2027-01-01T00:00:00Z",
            ]
        );
        assert_eq!(at(own.list()[0].renewed_from), "2026-09-01T07:40:00Z");
        let cas: Vec<String> = own.cas().iter().map(line).collect();
        assert_eq!(cas[0], "serving-ca xebec-serving-ca@c1 xebec-serving-ca@c1 2035-12-30T00:00:00Z");
        assert!(cas.len() == 4 && own.cas().iter().all(|entry| entry.renewed_from == 0));
    }

    #[test]
    fn renewing_one_certificate_leaves_the_others_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let own = own_certificates(&dir);
        let later = CREATED_AT.parse::<Timestamp>().unwrap() + SignedDuration::from_hours(24);
        let expiries = || own.list().iter().map(|entry| at(entry.valid_until)[..10].to_owned()).collect::<Vec<_>>();
        for (purpose, expected) in [
            ("peer", ["2027-01-01", "2027-01-01", "2027-01-02", "2027-01-01", "2027-01-01"]),
            ("admin", ["2027-01-01", "2027-01-01", "2027-01-02", "2027-01-01", "2027-01-02"]),
        ] {
            let renewed = own.renew(purpose, later).unwrap().unwrap();
            assert_eq!((renewed.purpose.as_str(), expiries()), (purpose, expected.map(str::to_owned).to_vec()));
        }
        assert_eq!(
            Pki::load(dir.path()).unwrap().peer.certificate(),
            own.pki.peer.certificate(),
            "the renewed certificate is on disk"
        );
        assert_eq!(own.renew_due(later).unwrap(), 0);
    }

    #[test]
    fn missing_or_unknown_certificate_is_not_renewed() {
        let dir = tempfile::tempdir().unwrap();
        let own = own_certificates(&dir);
        std::fs::remove_file(dir.path().join(KUBECONFIG)).unwrap();
        for purpose in ["admin", "authority", "", "serving-ca"] {
            assert_eq!(own.renew(purpose, CREATED_AT.parse().unwrap()).unwrap(), None, "{purpose}");
        }
        assert_eq!(own.list().len(), 4);
        assert!(!dir.path().join(KUBECONFIG).exists());
    }

    #[test]
    fn certificates_signed_by_a_wrong_clock_are_replaced_when_it_is_corrected() {
        let dir = tempfile::tempdir().unwrap();
        let (own, correct) = (own_certificates(&dir), CREATED_AT.parse::<Timestamp>().unwrap());
        assert_eq!(own.check(correct).unwrap(), 0);
        for wrong in [correct + SignedDuration::from_hours(365 * 24), Timestamp::UNIX_EPOCH] {
            assert_eq!(own.check(wrong).unwrap(), 5, "{wrong}");
            assert_eq!(own.check(correct).unwrap(), 5, "{wrong}");
            assert_eq!(Validity::of(&own.pki.peer.certificate().unwrap()).unwrap().from, correct.as_second() - 3600);
        }
    }
}
