//! Custom verification of server certificates, for cases beyond a plain CA signature check.
//!
//! A [`TrustPolicy`] decides which certificates to trust. This module always verifies that the server holds the
//! certificate's private key; otherwise a copy of a certificate would be enough to impersonate its owner.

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

pub use crate::compat::deprecated_verifier_aliases::*;
use crate::crypto::{fingerprint, provider};

/// The certificate that a server presented, and the context for verifying it.
#[derive(Clone, Copy, Debug)]
pub struct PresentedCertificate<'a> {
    /// The leaf certificate.
    pub certificate: &'a CertificateDer<'a>,
    /// The intermediate certificates.
    pub chain: &'a [CertificateDer<'a>],
    /// The server name that the client expects.
    pub name: &'a ServerName<'a>,
    /// The stapled OCSP response.
    pub ocsp: &'a [u8],
    /// The time of verification.
    pub now: UnixTime,
}

/// The name of [`PresentedCertificate`] in 0.1.0.
pub type Shown<'a> = PresentedCertificate<'a>;

impl PresentedCertificate<'_> {
    /// Delegates verification to `verifier`.
    pub fn verify(&self, verifier: &dyn ServerCertVerifier) -> Result<(), Error> {
        verifier.verify_server_cert(self.certificate, self.chain, self.name, self.ocsp, self.now).map(drop)
    }
}

/// Decides which server certificates to trust.
pub trait TrustPolicy: Debug + Send + Sync + 'static {
    /// Returns an error if the certificate is not trusted for the expected server.
    fn judge(&self, presented: PresentedCertificate<'_>) -> Result<(), Error>;
}

/// Trusts any server that holds the key of the certificate that it presents.
#[derive(Debug)]
pub struct TrustAny;

impl TrustPolicy for TrustAny {
    fn judge(&self, _: PresentedCertificate<'_>) -> Result<(), Error> {
        Ok(())
    }
}

/// Returns the verifier used for every user-configured CA bundle and for the system bundle. Certificates that cannot be
/// parsed are skipped.
///
/// It accepts a chain that ends at one of `certificates`, and also a server certificate that is itself among them, as
/// Go and OpenSSL do. rustls alone rejects such a certificate if it has `CA:TRUE`, which `openssl req -x509` sets.
pub fn verifier_trusting(certificates: Vec<CertificateDer<'_>>) -> Arc<dyn ServerCertVerifier> {
    let listed = certificates.iter().map(fingerprint).collect();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    // Building fails only without roots.
    let chain_verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build().ok();
    policy_verifier(CaBundlePolicy { listed, chain_verifier })
}

#[derive(Debug)]
struct CaBundlePolicy {
    /// SHA-256 of each certificate.
    listed: BTreeSet<[u8; 32]>,
    chain_verifier: Option<Arc<WebPkiServerVerifier>>,
}

impl TrustPolicy for CaBundlePolicy {
    fn judge(&self, presented: PresentedCertificate<'_>) -> Result<(), Error> {
        if self.listed.contains(&fingerprint(presented.certificate)) {
            return verify_directly_trusted(presented);
        }
        let message =
            "no trusted CA certificates found on this machine; on Debian, install the ca-certificates package";
        presented.verify(self.chain_verifier.as_deref().ok_or_else(|| Error::General(message.to_owned()))?)
    }
}

/// Verifies a directly trusted certificate. It needs no issuer, but its name, validity period and key usage are
/// checked.
fn verify_directly_trusted(presented: PresentedCertificate<'_>) -> Result<(), Error> {
    verify_server_name(&ParsedCertificate::try_from(presented.certificate)?, presented.name)?;
    let (_, parsed) = X509Certificate::from_der(presented.certificate).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(presented.now.as_secs()).unwrap_or(i64::MAX);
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

/// Adapts a [`TrustPolicy`] to rustls.
#[derive(Debug)]
struct PolicyVerifier<J> {
    policy: J,
    provider: Arc<CryptoProvider>,
}

/// Returns a verifier that accepts the certificates that `policy` trusts, if the server holds the private key.
pub fn policy_verifier(policy: impl TrustPolicy) -> Arc<dyn ServerCertVerifier> {
    Arc::new(PolicyVerifier { policy, provider: provider() })
}

impl<J: TrustPolicy> ServerCertVerifier for PolicyVerifier<J> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.policy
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

    /// Returns a certificate like that of `openssl req -x509 -addext subjectAltName=DNS:registry.example`.
    fn self_signed(edit: impl FnOnce(&mut CertificateParams)) -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::new(["registry.example".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        edit(&mut params);
        CertifiedIssuer::self_signed(params, generate().unwrap()).unwrap()
    }

    fn verify(trusted: &[&CertificateDer<'static>], presented: &CertificateDer<'_>, name: &str) -> Result<(), Error> {
        let verifier = verifier_trusting(trusted.iter().copied().cloned().collect());
        verifier
            .verify_server_cert(presented, &[], &ServerName::try_from(name).unwrap(), &[], UnixTime::now())
            .map(drop)
    }

    #[test]
    fn a_self_signed_ca_certificate_is_accepted_only_if_it_is_configured() {
        let (server, other) = (self_signed(|_| ()), self_signed(|_| ()));
        assert_eq!(verify(&[other.der(), server.der()], server.der(), "registry.example"), Ok(()));
        assert!(verify(&[other.der()], server.der(), "registry.example").is_err());
        assert!(verify(&[server.der()], server.der(), "other.example").is_err());
    }

    #[test]
    fn validity_and_key_usage_of_a_configured_certificate_are_checked() {
        let check = |server: CertifiedIssuer<'static, KeyPair>, expected: CertificateError| {
            assert_eq!(verify(&[server.der()], server.der(), "registry.example"), Err(expected.into()));
        };
        let (past, future) = (rcgen::date_time_ymd(2001, 1, 1), rcgen::date_time_ymd(3001, 1, 1));
        check(self_signed(|params| params.not_after = past), CertificateError::Expired);
        check(self_signed(|params| params.not_before = future), CertificateError::NotValidYet);
        let client_only = self_signed(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]);
        check(client_only, CertificateError::InvalidPurpose);
    }

    #[test]
    fn a_certificate_signed_by_a_configured_ca_is_accepted() {
        let ca = self_signed(|_| ());
        let params = CertificateParams::new(["a.example".to_owned()]).unwrap();
        let leaf = params.signed_by(&generate().unwrap(), &ca).unwrap();
        assert_eq!(verify(&[ca.der()], leaf.der(), "a.example"), Ok(()));
        let error = verify(&[], leaf.der(), "a.example").unwrap_err();
        assert!(error.to_string().contains("ca-certificates"), "{error}");
    }
}
