//! Extracts the identity from a verified client certificate: the subject's common name and organizations, the key hash
//! and the expiry time.

use std::sync::Arc;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::User;

/// The SHA-256 of a SubjectPublicKeyInfo. It identifies a key across certificates.
pub type KeyHash = [u8; 32];

/// The reason why a certificate that passed TLS verification does not identify a user.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum CertificateUserError {
    /// The certificate is not X.509, or its subject is not text.
    #[error("failed to parse the subject of the client certificate")]
    Unreadable,
    /// No common name, or more than one.
    #[error("the client certificate must have exactly one common name")]
    CommonName,
}

/// The identity in a verified client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    pub user: Arc<User>,
    /// The hash of the public key.
    pub key: KeyHash,
    pub not_after: Timestamp,
    /// The name (DER) of the issuing CA.
    pub signer: Vec<u8>,
}

impl ClientCertificate {
    pub fn read(certificate: &CertificateDer<'_>) -> Result<Self, CertificateUserError> {
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| CertificateUserError::Unreadable)?;
        let mut user = subject(&parsed)?;
        let hash = xebec_proto::token::hex(&Sha256::digest(certificate));
        user.extra.insert("authentication.kubernetes.io/credential-id".into(), vec![format!("X509SHA256={hash}")]);
        let not_after = Timestamp::from_second(parsed.validity().not_after.timestamp());
        Ok(Self {
            user: Arc::new(user),
            key: key_hash(parsed.public_key().raw),
            not_after: not_after.map_err(|_| CertificateUserError::Unreadable)?,
            signer: parsed.issuer().as_raw().to_vec(),
        })
    }
}

/// The hash of a SubjectPublicKeyInfo in DER.
pub fn key_hash(info: &[u8]) -> KeyHash {
    Sha256::digest(info).into()
}

fn subject(certificate: &X509Certificate<'_>) -> Result<User, CertificateUserError> {
    let subject = certificate.subject();
    let texts = |attributes: Vec<&x509_parser::x509::AttributeTypeAndValue<'_>>| -> Result<Vec<String>, _> {
        let text = |a: &&x509_parser::x509::AttributeTypeAndValue<'_>| a.as_str().map(str::to_owned);
        attributes.iter().map(text).collect::<Result<_, _>>().map_err(|_| CertificateUserError::Unreadable)
    };
    let names = texts(subject.iter_common_name().collect())?;
    let groups = texts(subject.iter_organization().collect())?;
    match <[String; 1]>::try_from(names) {
        Ok([name]) if !name.is_empty() => Ok(User::new(name, groups)),
        _ => Err(CertificateUserError::CommonName),
    }
}
