//! A master's certificates by name: to be looked at, and renewed in time or when somebody wants it.

use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};
use xebec_proto::tls::{fingerprint, short_name};
use xebec_proto::v1::Certificate;
use xebec_proto::validity::Validity;

use super::authorities::PURPOSES;
use super::authority::common_name;
use super::directory::{KUBECONFIG, MasterNames};
use super::{Pki, PkiError, files, kubeconfig};

/// The administrator's, in the kubeconfig.
const ADMIN: &str = "admin";
const AUTHORITY: &str = "authority";
/// Seconds by the wall clock between two checks. Less than certificates are backdated, so that a smaller step of the clock does no harm.
const CHECK_INTERVAL: u64 = 30 * 60;

/// What a master renews.
pub struct OwnCertificates {
    pki: Arc<Pki>,
    names: MasterNames,
    data_dir: PathBuf,
    /// What the kubeconfig names as the server.
    url: String,
    /// Held while files are replaced.
    renewing: Mutex<()>,
    /// When they were last checked, in seconds since 1970.
    checked: AtomicI64,
}

impl OwnCertificates {
    /// Those of the master of these names, with its kubeconfig for the API at `url`.
    pub fn new(pki: Arc<Pki>, names: MasterNames, data_dir: PathBuf, url: String) -> Self {
        Self { pki, names, data_dir, url, renewing: Mutex::default(), checked: AtomicI64::new(i64::MIN) }
    }

    /// The common name of the authority that has signed a caller, if its SHA-256 is known or there is but one. Else it is empty.
    pub fn client_authority(&self, sha256: Option<[u8; 32]>) -> String {
        let trusted = self.pki.authorities().client.trusted();
        let is_meant =
            |one: &&CertificateDer<'_>| sha256.map_or(trusted.len() == 1, |sha256| fingerprint(one) == sha256);
        let signer = trusted.iter().find(is_meant).and_then(|one| described(String::new(), AUTHORITY, one));
        signer.unwrap_or_default().subject
    }

    /// The master's name.
    pub fn master(&self) -> &str {
        &self.names.name
    }

    /// [Renews what is due](Self::renew_aged) if the clock has moved far enough since the last check, in either direction. Cheap enough to be
    /// called every few seconds, so that certificates signed by a wrong clock are replaced as soon as it is corrected.
    pub fn check(&self, now: Timestamp) -> Result<usize, PkiError> {
        if now.as_second().abs_diff(self.checked.load(Ordering::Relaxed)) < CHECK_INTERVAL {
            return Ok(0);
        }
        self.checked.store(now.as_second(), Ordering::Relaxed);
        self.renew_aged(now)
    }

    /// Renews what has aged or is not valid yet. How many were renewed.
    pub fn renew_aged(&self, now: Timestamp) -> Result<usize, PkiError> {
        let _renewing = self.lock();
        let own = self.pki.renew(&self.names, now)?;
        let admins = self.pki.renew_kubeconfig(&self.data_dir, &self.url, now)?;
        Ok(own + usize::from(admins))
    }

    /// Renews the one for this purpose, however young it is. `None`: there is none.
    pub fn renew(&self, purpose: &str, now: Timestamp) -> Result<Option<Certificate>, PkiError> {
        let _renewing = self.lock();
        let find = || self.list().into_iter().find(|one| one.purpose == purpose);
        if find().is_none() {
            return Ok(None);
        }
        match PURPOSES.into_iter().find(|one| one.word() == purpose) {
            Some(purpose) => self.pki.issue(&self.names, purpose, now)?,
            None => drop(self.pki.write_kubeconfig(&self.data_dir, &self.url, now)?),
        }
        Ok(find())
    }

    /// This master's certificates as they are in use, and the administrator's, unless somebody has taken it away.
    pub fn list(&self) -> Vec<Certificate> {
        let own = PURPOSES.into_iter().map(|purpose| (purpose.word(), self.pki.rotating(purpose).certificate()));
        let admins = files::read(&self.data_dir.join(KUBECONFIG)).ok().and_then(|text| kubeconfig::certificate(&text));
        let all = own.chain([(ADMIN, admins)]);
        all.filter_map(|(purpose, found)| described(format!("{}/{purpose}", self.master()), purpose, &found?)).collect()
    }

    /// The cluster's authorities, all that are trusted. Nobody renews them.
    pub fn authorities(&self) -> Vec<Certificate> {
        let authorities = self.pki.authorities();
        let trusted = PURPOSES.into_iter().flat_map(|purpose| authorities.of(purpose).trusted());
        let all = trusted.filter_map(|certificate| described(String::new(), AUTHORITY, &certificate));
        all.map(|one| Certificate { name: short_name(&one.subject).to_owned(), renewed_from: 0, ..one }).collect()
    }

    fn lock(&self) -> MutexGuard<'_, ()> {
        self.renewing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What there is to tell of a certificate. Ours can all be read.
fn described(name: String, purpose: &str, certificate: &CertificateDer<'_>) -> Option<Certificate> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let validity = Validity::of(certificate).ok()?;
    Some(Certificate {
        name,
        purpose: purpose.to_owned(),
        subject: common_name(parsed.subject()),
        issuer: common_name(parsed.issuer()),
        valid_until: validity.until,
        renewed_from: validity.due(),
    })
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    /// Certificates are backdated by an hour, and live for a year.
    const BORN: &str = "2026-01-01T00:00:00Z";

    fn own(dir: &tempfile::TempDir) -> OwnCertificates {
        let names = MasterNames { name: "m1".into(), serving: vec!["m1".into()], peer: vec!["m1".into()], member: 7 };
        let born = BORN.parse().unwrap();
        let pki = Arc::new(Pki::create(dir.path(), "c1", &names, born).unwrap());
        pki.write_kubeconfig(dir.path(), "https://m1:6443", born).unwrap();
        OwnCertificates::new(pki, names, dir.path().to_owned(), "https://m1:6443".into())
    }

    fn at(second: i64) -> String {
        Timestamp::from_second(second).unwrap().to_string()
    }

    fn line(one: &Certificate) -> String {
        format!("{} {} {} {}", one.name, one.subject, one.issuer, at(one.valid_until))
    }

    #[test]
    fn each_certificate_has_a_name_a_signer_and_an_end() {
        let dir = tempfile::tempdir().unwrap();
        let own = own(&dir);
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
        let authorities: Vec<String> = own.authorities().iter().map(line).collect();
        assert_eq!(authorities[0], "serving-ca xebec-serving-ca@c1 xebec-serving-ca@c1 2035-12-30T00:00:00Z");
        assert!(authorities.len() == 4 && own.authorities().iter().all(|one| one.renewed_from == 0));
    }

    #[test]
    fn one_is_renewed_and_the_others_stay() {
        let dir = tempfile::tempdir().unwrap();
        let own = own(&dir);
        let later = BORN.parse::<Timestamp>().unwrap() + SignedDuration::from_hours(24);
        let ends = || own.list().iter().map(|one| at(one.valid_until)[..10].to_owned()).collect::<Vec<_>>();
        for (purpose, expected) in [
            ("peer", ["2027-01-01", "2027-01-01", "2027-01-02", "2027-01-01", "2027-01-01"]),
            ("admin", ["2027-01-01", "2027-01-01", "2027-01-02", "2027-01-01", "2027-01-02"]),
        ] {
            let renewed = own.renew(purpose, later).unwrap().unwrap();
            assert_eq!((renewed.purpose.as_str(), ends()), (purpose, expected.map(str::to_owned).to_vec()));
        }
        assert_eq!(Pki::load(dir.path()).unwrap().peer.certificate(), own.pki.peer.certificate(), "it is on disk");
        assert_eq!(own.renew_aged(later).unwrap(), 0);
    }

    #[test]
    fn what_is_not_there_is_not_renewed() {
        let dir = tempfile::tempdir().unwrap();
        let own = own(&dir);
        std::fs::remove_file(dir.path().join(KUBECONFIG)).unwrap();
        for purpose in ["admin", "authority", "", "serving-ca"] {
            assert_eq!(own.renew(purpose, BORN.parse().unwrap()).unwrap(), None, "{purpose}");
        }
        assert_eq!(own.list().len(), 4);
        assert!(!dir.path().join(KUBECONFIG).exists());
    }

    #[test]
    fn certificates_signed_by_a_wrong_clock_are_replaced_when_it_is_corrected() {
        let dir = tempfile::tempdir().unwrap();
        let (own, right) = (own(&dir), BORN.parse::<Timestamp>().unwrap());
        assert_eq!(own.check(right).unwrap(), 0);
        for wrong in [right + SignedDuration::from_hours(365 * 24), Timestamp::UNIX_EPOCH] {
            assert_eq!(own.check(wrong).unwrap(), 5, "{wrong}");
            assert_eq!(own.check(right).unwrap(), 5, "{wrong}");
            assert_eq!(Validity::of(&own.pki.peer.certificate().unwrap()).unwrap().from, right.as_second() - 3600);
        }
    }
}
