//! One certificate authority: a self-signed certificate, its key, and the signing of leaves.

use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData};
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::x509::X509Name;
use xebec_api::pem;
use xebec_proto::join::KeyedChain;
use xebec_proto::tls;
use xebec_proto::validity::Validity;

use super::PkiError;
use super::leaf::{Leaf, ending_by, lifetime, subject};
use super::signing::Signable;

const AUTHORITY_LIFE: SignedDuration = SignedDuration::from_hours(10 * 365 * 24);
/// With less than this left, an authority leaves signing to its successor, if it has one.
const LAST: SignedDuration = SignedDuration::from_hours(24);

/// A certificate authority. What it signs ends with it at the latest: nobody would believe it for longer, and its holder would ask for
/// the next too late.
pub struct Authority {
    certificate: CertificateDer<'static>,
    /// Its last second, since 1970.
    ends: i64,
    pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// Who is trusted beside it, while one takes the place of another.
    others: Vec<CertificateDer<'static>>,
    /// The names (DER) of all that are trusted.
    names: Vec<Vec<u8>>,
}

impl Authority {
    /// A new one, of this common name.
    pub fn create(common_name: &str, now: Timestamp) -> Result<Self, PkiError> {
        let key = xebec_proto::key::generate().map_err(PkiError::certificate("key of a CA"))?;
        let mut params = lifetime(now, AUTHORITY_LIFE);
        params.distinguished_name = subject(common_name, None);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages =
            vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
        let certificate = params.self_signed(&key).map_err(PkiError::certificate("certificate of a CA"))?;
        Self::from_pem(&certificate.pem(), &key.serialize_pem())
    }

    /// A new one that can take the place of this one.
    pub fn successor(&self, now: Timestamp) -> Result<Self, PkiError> {
        Self::create(&next_name(&common_name(parse(&self.certificate)?.subject())), now)
    }

    /// One that was created before. Further certificates are those of others that are trusted beside it.
    pub fn from_pem(certificates_pem: &str, key_pem: &str) -> Result<Self, PkiError> {
        let mut others =
            tls::certificates(certificates_pem.as_bytes()).map_err(PkiError::pem("certificate of a CA"))?;
        let certificate = others.remove(0);
        let key = KeyPair::from_pem(key_pem).map_err(PkiError::certificate("key of a CA"))?;
        let issuer =
            Issuer::from_ca_cert_der(&certificate, key).map_err(PkiError::certificate("certificate of a CA"))?;
        let name = |trusted| parse(trusted).map(|parsed| parsed.subject().as_raw().to_vec());
        let names = std::iter::once(&certificate).chain(&others).map(name).collect::<Result<_, _>>()?;
        Ok(Self {
            ends: end_of(&certificate)?,
            pem: pem::certificate(&certificate),
            certificate,
            issuer,
            others,
            names,
        })
    }

    /// The same, with exactly these trusted beside it.
    pub fn beside(&self, others: &[CertificateDer<'static>]) -> Result<Self, PkiError> {
        let mut beside: Vec<&CertificateDer<'static>> = Vec::new();
        for other in others.iter().filter(|other| **other != self.certificate) {
            if !beside.contains(&other) {
                beside.push(other);
            }
        }
        let beside: String = beside.into_iter().map(|other| pem::certificate(other)).collect();
        Self::from_pem(&format!("{}{beside}", self.pem), &self.key_pem())
    }

    /// The certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The certificate as PEM.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The certificates of all that are trusted: its own, then those beside it.
    pub fn trusted(&self) -> Vec<CertificateDer<'static>> {
        std::iter::once(&self.certificate).chain(&self.others).cloned().collect()
    }

    /// The same as PEM.
    pub fn bundle(&self) -> String {
        self.trusted().iter().map(|certificate| pem::certificate(certificate)).collect()
    }

    /// Who is trusted beside it.
    pub fn others(&self) -> &[CertificateDer<'static>] {
        &self.others
    }

    /// Whether this is its last day, or it is over.
    pub fn is_ending(&self, now: Timestamp) -> bool {
        self.ends - now.as_second() < LAST.as_secs()
    }

    /// Whether what an authority of this name (DER) has signed is still believed.
    pub fn trusts(&self, signer: &[u8]) -> bool {
        self.names.iter().any(|name| name == signer)
    }

    /// The key as PEM. Given to joining masters and to files of mode 0600 only.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// SHA-256 of the certificate's DER.
    pub fn hash(&self) -> [u8; 32] {
        tls::fingerprint(&self.certificate)
    }

    /// Signs a leaf for somebody else's key. The chain as PEM: leaf first, this authority last.
    pub fn sign(&self, leaf: &Leaf, key: &impl PublicKeyData, now: Timestamp) -> Result<String, PkiError> {
        self.sign_until(leaf, key, now, now)
    }

    /// The same, but valid until `at_least` if that is later than usual.
    pub fn sign_until(
        &self,
        leaf: &Leaf,
        key: &impl PublicKeyData,
        now: Timestamp,
        at_least: Timestamp,
    ) -> Result<String, PkiError> {
        let mut params = leaf.params(now)?;
        params.not_after = params.not_after.max(lifetime(at_least, SignedDuration::ZERO).not_after);
        let params = ending_by(params, self.ends);
        let signed = params.signed_by(key, &self.issuer).map_err(PkiError::certificate("certificate"))?;
        Ok(format!("{}{}", signed.pem(), self.pem))
    }

    /// Signs what a CertificateSigningRequest asks for. The certificate alone, as PEM: clients expect no root after it.
    pub fn sign_request(&self, request: &Signable) -> Result<String, PkiError> {
        let (params, key) = request.parts();
        let params = ending_by(params.clone(), self.ends);
        let signed = params.signed_by(key, &self.issuer).map_err(PkiError::certificate("certificate"))?;
        match request.subject.organizations.len() {
            ..=1 => Ok(signed.pem()),
            _ => super::subject::replace(signed.der(), &request.subject, self.issuer.key()),
        }
    }

    /// Makes a key and signs a leaf for it.
    pub fn issue(&self, leaf: &Leaf, now: Timestamp) -> Result<KeyedChain, PkiError> {
        let key = xebec_proto::key::generate().map_err(PkiError::certificate("key"))?;
        Ok(KeyedChain { chain: self.sign(leaf, &key, now)?, key: key.serialize_pem() })
    }
}

/// `xebec-client-ca-2@c1` comes after `xebec-client-ca@c1`.
fn next_name(name: &str) -> String {
    let (name, cluster) = name.find('@').map_or((name, ""), |at| name.split_at(at));
    let numbered = name.rsplit_once('-').and_then(|(stem, number)| Some((stem, number.parse::<u32>().ok()?)));
    let (stem, number) = numbered.unwrap_or((name, 1));
    format!("{stem}-{}{cluster}", number.saturating_add(1))
}

/// The first common name.
pub(super) fn common_name(name: &X509Name<'_>) -> String {
    name.iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or_default().to_owned()
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, PkiError> {
    let parsed = X509Certificate::from_der(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| PkiError::Unreadable { what: "certificate of a CA" })
}

fn end_of(certificate: &CertificateDer<'_>) -> Result<i64, PkiError> {
    let validity = Validity::of(certificate).map_err(|_| PkiError::Unreadable { what: "certificate of a CA" })?;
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
    fn who_is_trusted_beside_it_is_kept_with_it_and_signs_nothing() {
        let now = Timestamp::now();
        let old = Authority::create("ca@c1", now).unwrap();
        let new = old.successor(now).unwrap();
        let both = new.beside(&[old.trusted(), new.trusted(), old.trusted()].concat()).unwrap();
        assert_eq!(both.trusted(), [new.certificate().clone(), old.certificate().clone()]);
        let again = Authority::from_pem(&both.bundle(), &both.key_pem()).unwrap();
        assert_eq!((again.certificate(), again.others()), (new.certificate(), &old.trusted()[..]));
        assert_eq!((again.pem(), again.beside(&[]).unwrap().bundle().as_str()), (new.pem(), new.pem()));
        let name = parse(old.certificate()).unwrap().subject().as_raw().to_vec();
        assert_eq!([&old, &both, &new].map(|authority| authority.trusts(&name)), [true, true, false]);
    }

    #[test]
    fn no_certificate_outlives_its_authority() {
        let born = "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap();
        let created = Authority::create("test", born).unwrap();
        let authority = Authority::from_pem(created.pem(), &created.key_pem()).unwrap();
        let leaf = Leaf {
            common_name: "m1".into(),
            organization: None,
            addresses: Vec::new(),
            member: None,
            purpose: Purpose::Client,
        };
        let until = |days: i64| {
            let now = born + SignedDuration::from_hours(24 * days);
            let chain = authority.issue(&leaf, now).unwrap().chain;
            let leaf = &tls::certificates(chain.as_bytes()).unwrap()[0];
            (Validity::of(leaf).unwrap().until - born.as_second()) / (24 * 60 * 60)
        };
        assert_eq!([until(0), until(9 * 365), until(9 * 365 + 100)], [365, 3650, 3650]);
    }
}
