//! TLS as everybody here speaks it: ring, certificates as PEM, a client certificate where the caller has one.

use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use sha2::{Digest, Sha256};

use crate::verifier::{Anybody, judged, trusting};

/// Why certificates or keys could not be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The text holds no certificate, or a broken one.
    #[error("cannot read a certificate from PEM")]
    Certificate(#[source] pem::Error),
    /// The text holds no private key, or a broken one.
    #[error("cannot read a private key from PEM")]
    Key(#[source] pem::Error),
    /// Certificates and key were read, and TLS refuses them.
    #[error("TLS cannot use these certificates")]
    Refused(#[source] rustls::Error),
}

/// What a caller proves itself with: its certificate chain, leaf first, and the key of the leaf.
pub struct ClientIdentity {
    /// Leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The leaf's.
    pub key: PrivateKeyDer<'static>,
}

impl ClientIdentity {
    /// Reads both from PEM.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self { chain: certificates(chain)?, key: private_key(key)? })
    }
}

/// The one cryptography provider.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// All certificates of a PEM text; at least one.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Vec<_> =
        CertificateDer::pem_slice_iter(text).collect::<Result<_, _>>().map_err(TlsError::Certificate)?;
    if found.is_empty() { Err(TlsError::Certificate(pem::Error::NoItemsFound)) } else { Ok(found) }
}

/// The first private key of a PEM text.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text).map_err(TlsError::Key)
}

/// A trust store of exactly these authorities.
pub fn roots(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut store = RootCertStore::empty();
    for authority in authorities {
        store.add(authority.clone()).map_err(TlsError::Refused)?;
    }
    Ok(store)
}

/// A verifier that [trusts](trusting) the certificates of a PEM text, all of which must be usable.
pub fn bundle_verifier(pem: &[u8]) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
    let certificates = certificates(pem)?;
    roots(&certificates)?;
    Ok(trusting(certificates))
}

/// A client that trusts the authorities of a PEM text and nobody else.
pub fn client_config(authorities: &[u8], identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    finish(versions()?.dangerous().with_custom_certificate_verifier(bundle_verifier(authorities)?), identity)
}

/// A client that trusts the authorities that this machine trusts. Those that cannot be read are left out.
pub fn system_config(identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    let verifier = trusting(rustls_native_certs::load_native_certs().certs);
    finish(versions()?.dangerous().with_custom_certificate_verifier(verifier), identity)
}

/// A client that takes any server for the right one, which then learns all that the client says.
pub fn unverified_config(identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    finish(versions()?.dangerous().with_custom_certificate_verifier(judged(Anybody)), identity)
}

pub(crate) fn versions() -> Result<ConfigBuilder<ClientConfig, rustls::WantsVerifier>, TlsError> {
    ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().map_err(TlsError::Refused)
}

pub(crate) fn finish(
    builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    identity: Option<ClientIdentity>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let config = match identity {
        Some(identity) => builder.with_client_auth_cert(identity.chain, identity.key).map_err(TlsError::Refused)?,
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

/// SHA-256 of a certificate's DER: how join tokens name an authority.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate).into()
}

/// One SHA-256 for a set of certificates, whatever their order.
pub fn fingerprint_of_all(certificates: &[CertificateDer<'_>]) -> [u8; 32] {
    let mut each: Vec<[u8; 32]> = certificates.iter().map(fingerprint).collect();
    each.sort_unstable();
    each.dedup();
    Sha256::digest(each.concat()).into()
}

/// `client-ca` for `xebec-client-ca@CLUSTER`: the common name of an authority, as people read it.
pub fn short_name(authority: &str) -> &str {
    let name = authority.split_once('@').map_or(authority, |(name, _)| name);
    name.strip_prefix("xebec-").unwrap_or(name)
}

/// SHA-256 of the authority that a chain ends with, in PEM.
pub fn signer_of(chain: &[u8]) -> Result<[u8; 32], TlsError> {
    let chain = certificates(chain)?;
    chain.last().map(fingerprint).ok_or(TlsError::Certificate(pem::Error::NoItemsFound))
}
