//! Whose certificates a client believes, where that is not simply what some authority has signed.
//!
//! Whom to believe is a [`Judge`]'s to say. That the server holds the key of the certificate it shows is seen to here, whatever the judge
//! says: without that a certificate would be no more than a copy of one.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::tls::{fingerprint, provider};

/// What a server shows, and who it should be.
#[derive(Clone, Copy, Debug)]
pub struct PresentedCertificate<'a> {
    /// The server's own certificate.
    pub certificate: &'a CertificateDer<'a>,
    /// What came with it.
    pub chain: &'a [CertificateDer<'a>],
    /// Whom the client wants.
    pub name: &'a ServerName<'a>,
    /// What the server says of revocation.
    pub ocsp: &'a [u8],
    /// When.
    pub now: UnixTime,
}

/// The name of [`PresentedCertificate`] in 0.1.0.
pub type Shown<'a> = PresentedCertificate<'a>;

impl PresentedCertificate<'_> {
    /// What another verifier says to it.
    pub fn verify(&self, verifier: &dyn ServerCertVerifier) -> Result<(), Error> {
        verifier.verify_server_cert(self.certificate, self.chain, self.name, self.ocsp, self.now).map(drop)
    }
}

/// Says whom to believe.
pub trait Judge: Debug + Send + Sync + 'static {
    /// Whether the server is who it should be; an error says why not.
    fn judge(&self, shown: PresentedCertificate<'_>) -> Result<(), Error>;
}

/// Believes everybody who holds the key of the certificate shown.
#[derive(Debug)]
pub struct Anybody;

impl Judge for Anybody {
    fn judge(&self, _: PresentedCertificate<'_>) -> Result<(), Error> {
        Ok(())
    }
}

/// The verifier for every CA bundle that a user configures, and for the system's. Certificates that cannot be parsed are left out.
///
/// It accepts a chain that ends at one of `certificates`, and also a server certificate that is itself among them, as Go and OpenSSL do.
/// rustls alone refuses such a certificate if it says `CA:TRUE`, which is what `openssl req -x509` writes.
pub fn trusting(certificates: Vec<CertificateDer<'_>>) -> Arc<dyn ServerCertVerifier> {
    let listed = certificates.iter().map(fingerprint).collect();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    // Building fails only without roots.
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build().ok();
    judged(Bundle { listed, chains })
}

#[derive(Debug)]
struct Bundle {
    /// SHA-256 of each certificate.
    listed: BTreeSet<[u8; 32]>,
    chains: Option<Arc<WebPkiServerVerifier>>,
}

impl Judge for Bundle {
    fn judge(&self, shown: PresentedCertificate<'_>) -> Result<(), Error> {
        if self.listed.contains(&fingerprint(shown.certificate)) {
            return verify_listed(shown);
        }
        let why = "this machine trusts no certificate authorities; Debian has them in the package ca-certificates";
        shown.verify(self.chains.as_deref().ok_or_else(|| Error::General(why.to_owned()))?)
    }
}

/// A certificate that is trusted directly needs no issuer, but name, dates and purpose count.
fn verify_listed(shown: PresentedCertificate<'_>) -> Result<(), Error> {
    verify_server_name(&ParsedCertificate::try_from(shown.certificate)?, shown.name)?;
    let (_, parsed) = X509Certificate::from_der(shown.certificate).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(shown.now.as_secs()).unwrap_or(i64::MAX);
    if parsed.validity().not_after.timestamp() < now {
        return Err(CertificateError::Expired.into());
    }
    if parsed.validity().not_before.timestamp() > now {
        return Err(CertificateError::NotValidYet.into());
    }
    let usage = parsed.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    if usage.is_some_and(|usage| !usage.value.any && !usage.value.server_auth) {
        return Err(CertificateError::InvalidPurpose.into());
    }
    Ok(())
}

/// A verifier by a judge.
#[derive(Debug)]
struct JudgeVerifier<J> {
    judge: J,
    provider: Arc<CryptoProvider>,
}

/// Believes whom the judge believes, if they hold the key of the certificate they show.
pub fn judged(judge: impl Judge) -> Arc<dyn ServerCertVerifier> {
    Arc::new(JudgeVerifier { judge, provider: provider() })
}

impl<J: Judge> ServerCertVerifier for JudgeVerifier<J> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.judge
            .judge(PresentedCertificate { certificate, chain, name, ocsp, now })
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair};

    use super::*;
    use crate::key::generate;

    /// As `openssl req -x509 -addext subjectAltName=DNS:registry.example` makes it.
    fn self_signed(edit: impl FnOnce(&mut CertificateParams)) -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::new(["registry.example".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        edit(&mut params);
        CertifiedIssuer::self_signed(params, generate().unwrap()).unwrap()
    }

    fn verify(trusted: &[&CertificateDer<'static>], shown: &CertificateDer<'_>, name: &str) -> Result<(), Error> {
        let verifier = trusting(trusted.iter().copied().cloned().collect());
        verifier.verify_server_cert(shown, &[], &ServerName::try_from(name).unwrap(), &[], UnixTime::now()).map(drop)
    }

    #[test]
    fn a_self_signed_ca_certificate_is_accepted_only_if_it_is_configured() {
        let (server, other) = (self_signed(|_| ()), self_signed(|_| ()));
        assert_eq!(verify(&[other.der(), server.der()], server.der(), "registry.example"), Ok(()));
        assert!(verify(&[other.der()], server.der(), "registry.example").is_err());
        assert!(verify(&[server.der()], server.der(), "other.example").is_err());
    }

    #[test]
    fn dates_and_purpose_of_a_configured_certificate_count() {
        let check = |server: CertifiedIssuer<'static, KeyPair>, expected: CertificateError| {
            assert_eq!(verify(&[server.der()], server.der(), "registry.example"), Err(expected.into()));
        };
        let (past, future) = (rcgen::date_time_ymd(2001, 1, 1), rcgen::date_time_ymd(3001, 1, 1));
        check(self_signed(|params| params.not_after = past), CertificateError::Expired);
        check(self_signed(|params| params.not_before = future), CertificateError::NotValidYet);
        let of_clients = self_signed(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]);
        check(of_clients, CertificateError::InvalidPurpose);
    }

    #[test]
    fn a_certificate_signed_by_a_configured_ca_is_accepted() {
        let authority = self_signed(|_| ());
        let params = CertificateParams::new(["a.example".to_owned()]).unwrap();
        let leaf = params.signed_by(&generate().unwrap(), &authority).unwrap();
        assert_eq!(verify(&[authority.der()], leaf.der(), "a.example"), Ok(()));
        let refusal = verify(&[], leaf.der(), "a.example").unwrap_err();
        assert!(refusal.to_string().contains("ca-certificates"), "{refusal}");
    }
}
