//! The cryptographic primitives that `tls` and `verifier` both build on. Other crates reach them through `tls`.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};

/// Returns the crypto provider that all TLS configurations use.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns the SHA-256 of a certificate's DER encoding. Join tokens pin a CA by this hash.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate).into()
}
