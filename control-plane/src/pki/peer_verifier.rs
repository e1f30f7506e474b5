//! Verifies certificates on connections between masters. Each handshake uses the currently trusted CAs, so they can be
//! rotated while a TLS configuration is in use.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use tokio::sync::watch;
use xebec_proto::tls::{provider, roots};
use xebec_proto::verifier::{PresentedCertificate, TrustPolicy};

use super::leaf::Purpose;
use super::{CaSet, Pki};

/// Accepts certificates signed by the trusted CAs of one purpose.
#[derive(Debug)]
pub(super) struct CurrentCaVerifier {
    cas: watch::Receiver<Arc<CaSet>>,
    purpose: Purpose,
    provider: Arc<CryptoProvider>,
}

impl CurrentCaVerifier {
    pub(super) fn new(pki: &Pki, purpose: Purpose) -> Self {
        Self { cas: pki.watch_cas(), purpose, provider: provider() }
    }

    fn now(&self) -> Result<Arc<RootCertStore>, Error> {
        let trusted = self.cas.borrow().for_purpose(self.purpose).trusted();
        roots(&trusted).map(Arc::new).map_err(|error| tls_error(&error))
    }
}

fn tls_error(error: &dyn std::error::Error) -> Error {
    Error::General(error.to_string())
}

/// Verifies servers.
impl TrustPolicy for CurrentCaVerifier {
    fn judge(&self, presented: PresentedCertificate<'_>) -> Result<(), Error> {
        let verifier = WebPkiServerVerifier::builder_with_provider(self.now()?, self.provider.clone()).build();
        presented.verify(verifier.map_err(|error| tls_error(&error))?.as_ref())
    }
}

/// Verifies clients, which are always masters. They have one certificate and present it without needing CA hints.
impl ClientCertVerifier for CurrentCaVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verifier = WebPkiClientVerifier::builder_with_provider(self.now()?, self.provider.clone()).build();
        verifier.map_err(|error| tls_error(&error))?.verify_client_cert(certificate, chain, now)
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
