//! One CA: a self-signed certificate, its key, and the signing of leaf certificates.

use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData};
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::x509::X509Name;
use xebec_model::certificates::pem;
use xebec_proto::join::ChainAndKey;
use xebec_proto::tls;
use xebec_proto::validity::Validity;

use super::PkiError;
use super::leaf::{Leaf, cap_expiry, lifetime, subject};
use super::signing::Signable;

const CA_LIFETIME: SignedDuration = SignedDuration::from_hours(10 * 365 * 24);
/// With less than this lifetime remaining, a CA leaves signing to its successor, if it has one.
const EXPIRY_MARGIN: SignedDuration = SignedDuration::from_hours(24);

/// A certificate authority. Its certificates expire no later than it does: they would not be trusted for longer, and
/// their holders would renew too late.
pub struct Ca {
    certificate: CertificateDer<'static>,
    /// Expiry, in Unix seconds.
    expires_at: i64,
    pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// Other CAs that are trusted during a rotation.
    others: Vec<CertificateDer<'static>>,
    /// Subject names (DER) of all trusted CAs.
    names: Vec<Vec<u8>>,
}

impl Ca {
    /// Generates a CA with this common name.
    pub fn create(common_name: &str, now: Timestamp) -> Result<Self, PkiError> {
        let key = xebec_proto::key::generate().map_err(PkiError::certificate("CA key"))?;
        let mut params = lifetime(now, CA_LIFETIME);
        params.distinguished_name = subject(common_name, None);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages =
            vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
        let certificate = params.self_signed(&key).map_err(PkiError::certificate("CA certificate"))?;
        Self::from_pem(&certificate.pem(), &key.serialize_pem())
    }

    /// Generates a new CA to replace this one.
    pub fn successor(&self, now: Timestamp) -> Result<Self, PkiError> {
        Self::create(&next_name(&common_name(parse(&self.certificate)?.subject())), now)
    }

    /// Loads an existing CA. Any further certificates are those of other trusted CAs.
    pub fn from_pem(certificates_pem: &str, key_pem: &str) -> Result<Self, PkiError> {
        let mut others = tls::certificates(certificates_pem.as_bytes()).map_err(PkiError::pem("CA certificate"))?;
        let certificate = others.remove(0);
        let key = KeyPair::from_pem(key_pem).map_err(PkiError::certificate("CA key"))?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(PkiError::certificate("CA certificate"))?;
        let name = |trusted| parse(trusted).map(|parsed| parsed.subject().as_raw().to_vec());
        let names = std::iter::once(&certificate).chain(&others).map(name).collect::<Result<_, _>>()?;
        Ok(Self {
            expires_at: expiry_of(&certificate)?,
            pem: pem::certificate(&certificate),
            certificate,
            issuer,
            others,
            names,
        })
    }

    /// Returns a copy that additionally trusts exactly these CAs.
    pub fn with_trusted(&self, others: &[CertificateDer<'static>]) -> Result<Self, PkiError> {
        let mut with_trusted: Vec<&CertificateDer<'static>> = Vec::new();
        for other in others.iter().filter(|other| **other != self.certificate) {
            if !with_trusted.contains(&other) {
                with_trusted.push(other);
            }
        }
        let with_trusted: String = with_trusted.into_iter().map(|other| pem::certificate(other)).collect();
        Self::from_pem(&format!("{}{with_trusted}", self.pem), &self.key_pem())
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The certificate as PEM.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Returns all trusted certificates: its own first, then the others.
    pub fn trusted(&self) -> Vec<CertificateDer<'static>> {
        std::iter::once(&self.certificate).chain(&self.others).cloned().collect()
    }

    /// Returns all trusted certificates as PEM.
    pub fn bundle(&self) -> String {
        self.trusted().iter().map(|certificate| pem::certificate(certificate)).collect()
    }

    /// Returns the other trusted CAs.
    pub fn others(&self) -> &[CertificateDer<'static>] {
        &self.others
    }

    /// Whether the CA expires within a day or has expired.
    pub fn is_expiring(&self, now: Timestamp) -> bool {
        self.expires_at - now.as_second() < EXPIRY_MARGIN.as_secs()
    }

    /// Whether certificates issued by the CA with this subject name (DER) are still trusted.
    pub fn trusts(&self, signer: &[u8]) -> bool {
        self.names.iter().any(|name| name == signer)
    }

    /// Returns the key as PEM. Only for joining masters and for files with mode 0600.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// SHA-256 of the certificate's DER.
    pub fn hash(&self) -> [u8; 32] {
        tls::fingerprint(&self.certificate)
    }

    /// Signs a leaf certificate for a given public key. Returns the PEM chain: leaf first, this CA last.
    pub fn sign(&self, leaf: &Leaf, key: &impl PublicKeyData, now: Timestamp) -> Result<String, PkiError> {
        self.sign_until(leaf, key, now, now)
    }

    /// Like `sign`, but valid until `at_least` if that is later than the default expiry.
    pub fn sign_until(
        &self,
        leaf: &Leaf,
        key: &impl PublicKeyData,
        now: Timestamp,
        at_least: Timestamp,
    ) -> Result<String, PkiError> {
        let mut params = leaf.params(now)?;
        params.not_after = params.not_after.max(lifetime(at_least, SignedDuration::ZERO).not_after);
        let params = cap_expiry(params, self.expires_at);
        let signed = params.signed_by(key, &self.issuer).map_err(PkiError::certificate("certificate"))?;
        Ok(format!("{}{}", signed.pem(), self.pem))
    }

    /// Signs a CertificateSigningRequest. Returns only the certificate as PEM, because clients expect no root after it.
    pub fn sign_request(&self, request: &Signable) -> Result<String, PkiError> {
        let (params, key) = request.parts();
        let params = cap_expiry(params.clone(), self.expires_at);
        let signed = params.signed_by(key, &self.issuer).map_err(PkiError::certificate("certificate"))?;
        match request.subject.organizations.len() {
            ..=1 => Ok(signed.pem()),
            _ => super::subject::replace(signed.der(), &request.subject, self.issuer.key()),
        }
    }

    /// Generates a key and signs a leaf certificate for it.
    pub fn issue(&self, leaf: &Leaf, now: Timestamp) -> Result<ChainAndKey, PkiError> {
        let key = xebec_proto::key::generate().map_err(PkiError::certificate("key"))?;
        Ok(ChainAndKey { chain: self.sign(leaf, &key, now)?, key: key.serialize_pem() })
    }
}

/// Returns the successor's name: `xebec-client-ca-2@c1` follows `xebec-client-ca@c1`.
fn next_name(name: &str) -> String {
    let (name, cluster) = name.find('@').map_or((name, ""), |at| name.split_at(at));
    let numbered = name.rsplit_once('-').and_then(|(stem, number)| Some((stem, number.parse::<u32>().ok()?)));
    let (stem, number) = numbered.unwrap_or((name, 1));
    format!("{stem}-{}{cluster}", number.saturating_add(1))
}

/// Returns the first common name.
pub(super) fn common_name(name: &X509Name<'_>) -> String {
    name.iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or_default().to_owned()
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, PkiError> {
    let parsed = X509Certificate::from_der(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| PkiError::Unreadable { what: "CA certificate" })
}

fn expiry_of(certificate: &CertificateDer<'_>) -> Result<i64, PkiError> {
    let validity = Validity::of(certificate).map_err(|_| PkiError::Unreadable { what: "CA certificate" })?;
    Ok(validity.until)
}

#[cfg(test)]
mod tests {
    use super::super::Purpose;
    use super::*;

    #[test]
    fn successors_are_numbered() {
        for (name, next) in [
            ("xebec-client-ca@c1", "xebec-client-ca-2@c1"),
            ("xebec-front-proxy-ca-9@c-7", "xebec-front-proxy-ca-10@c-7"),
            ("ca", "ca-2"),
        ] {
            assert_eq!(next_name(name), next);
        }
    }

    #[test]
    fn other_trusted_cas_are_stored_but_do_not_sign() {
        let now = Timestamp::now();
        let old = Ca::create("ca@c1", now).unwrap();
        let new = old.successor(now).unwrap();
        let both = new.with_trusted(&[old.trusted(), new.trusted(), old.trusted()].concat()).unwrap();
        assert_eq!(both.trusted(), [new.certificate().clone(), old.certificate().clone()]);
        let reloaded = Ca::from_pem(&both.bundle(), &both.key_pem()).unwrap();
        assert_eq!((reloaded.certificate(), reloaded.others()), (new.certificate(), &old.trusted()[..]));
        assert_eq!((reloaded.pem(), reloaded.with_trusted(&[]).unwrap().bundle().as_str()), (new.pem(), new.pem()));
        let name = parse(old.certificate()).unwrap().subject().as_raw().to_vec();
        assert_eq!([&old, &both, &new].map(|ca| ca.trusts(&name)), [true, true, false]);
    }

    #[test]
    fn no_certificate_outlives_its_ca() {
        let created_at = "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap();
        let created = Ca::create("test", created_at).unwrap();
        let ca = Ca::from_pem(created.pem(), &created.key_pem()).unwrap();
        let leaf = Leaf {
            common_name: "m1".into(),
            organization: None,
            addresses: Vec::new(),
            member: None,
            purpose: Purpose::Client,
        };
        let until = |days: i64| {
            let now = created_at + SignedDuration::from_hours(24 * days);
            let chain = ca.issue(&leaf, now).unwrap().chain;
            let leaf = &tls::certificates(chain.as_bytes()).unwrap()[0];
            (Validity::of(leaf).unwrap().until - created_at.as_second()) / (24 * 60 * 60)
        };
        assert_eq!([until(0), until(9 * 365), until(9 * 365 + 100)], [365, 3650, 3650]);
    }
}
