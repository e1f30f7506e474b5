//! Loads the certificate and key of a TLS Secret.
//!
//! The proxy only presents these certificates, so it leaves judging them to clients. rustls' own loader is stricter
//! than OpenSSL: it refuses X.509 version 1, unknown critical extensions, P-521, and EC keys without their public half.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::pkcs8::{EncodePrivateKey, EncodePublicKey};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};
use x509_parser::asn1_rs::Tag;
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::PublicKey;
use xebec_proto::tls;

const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Debug, thiserror::Error)]
pub(super) enum KeyPairError {
    #[error("tls.crt holds no certificate in PEM format")]
    NoCertificate,
    #[error("tls.key holds no private key in PEM format")]
    NoKey,
    #[error("tls.key is encrypted; remove the passphrase with `openssl pkey`")]
    EncryptedKey,
    #[error("unusable for TLS: the first certificate in tls.crt is malformed")]
    MalformedCertificate,
    #[error("unusable for TLS: tls.key is not the key of the first certificate in tls.crt")]
    Mismatch,
    #[error(
        "unusable for TLS: tls.key is unsupported or malformed. The certificate's key is {0}; use RSA with 2048, 3072 \
         or 4096 bits and exponent 65537, ECDSA with the named curve P-256, P-384 or P-521, or Ed25519"
    )]
    UnsupportedKey(String),
}

pub(super) fn load(chain: &[u8], key: &[u8]) -> Result<CertifiedKey, KeyPairError> {
    let chain = tls::certificates(pem_text(chain).as_bytes()).map_err(|_| KeyPairError::NoCertificate)?;
    let Some(key) = signing_key(&private_key(&pem_text(key))?) else {
        return Err(KeyPairError::UnsupportedKey(describe(leaf(&chain)?.public_key())));
    };
    let certified = CertifiedKey::new(chain, key);
    let is_pair = certified.keys_match().is_ok()
        || certified.key.public_key().as_deref() == Some(leaf(&certified.cert)?.public_key().raw);
    if is_pair { Ok(certified) } else { Err(KeyPairError::Mismatch) }
}

/// Parses the first certificate of a chain, of any X.509 version.
pub(super) fn leaf<'a>(chain: &'a [CertificateDer<'_>]) -> Result<X509Certificate<'a>, KeyPairError> {
    let first = chain.first().ok_or(KeyPairError::NoCertificate)?;
    X509Certificate::from_der(first).map(|(_, parsed)| parsed).map_err(|_| KeyPairError::MalformedCertificate)
}

/// A byte order mark would hide the section that follows it. Concatenated files may have several.
fn pem_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace(BYTE_ORDER_MARK, "")
}

fn private_key(pem: &str) -> Result<PrivateKeyDer<'static>, KeyPairError> {
    tls::private_key(pem.as_bytes())
        .map_err(|_| if pem.contains("ENCRYPTED") { KeyPairError::EncryptedKey } else { KeyPairError::NoKey })
}

fn signing_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let der = key.secret_der();
    any_supported_type(key).ok().or_else(|| with_public_half(der)).or_else(|| P521Key::load(der))
}

/// Re-encodes a P-256 or P-384 key for ring, which requires the optional public key.
fn with_public_half(der: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let encoded = match p256::SecretKey::from_der(der) {
        Ok(key) => key.to_pkcs8_der(),
        Err(_) => p384::SecretKey::from_der(der).ok()?.to_pkcs8_der(),
    };
    any_supported_type(&PrivateKeyDer::Pkcs8(encoded.ok()?.as_bytes().into())).ok()
}

fn describe(key: &SubjectPublicKeyInfo<'_>) -> String {
    let name = |oid| oid2sn(&oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned);
    let curve = key.algorithm.parameters.as_ref().filter(|parameters| parameters.tag() == Tag::Oid);
    match key.parsed() {
        Ok(PublicKey::RSA(rsa)) => {
            let exponent = rsa.try_exponent().map(|exponent| format!(" and exponent {exponent}"));
            format!("RSA with {} bits{}", rsa.key_size(), exponent.unwrap_or_default())
        }
        Ok(PublicKey::EC(_)) => match curve.and_then(|curve| curve.as_oid().ok()) {
            Some(curve) => format!("ECDSA with the curve {}", name(curve)),
            None => "ECDSA with explicit curve parameters".to_owned(),
        },
        _ => name(key.algorithm.algorithm.clone()),
    }
}

/// Adapts the `p521` crate to rustls, because ring lacks that curve.
#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl P521Key {
    fn load(der: &[u8]) -> Option<Arc<dyn SigningKey>> {
        Some(Arc::new(P521Key(p521::SecretKey::from_der(der).ok()?.into())))
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) { Some(Box::new(self.clone())) } else { None }
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(p521::PublicKey::from(self.0.verifying_key()).to_public_key_der().ok()?.into_vec().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: p521::ecdsa::DerSignature =
            self.0.try_sign(message).map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
