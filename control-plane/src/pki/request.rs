//! Validates the signing request of a joining node, which proves that it holds a key for its own name and nothing more.
//!
//! Only the public key is taken from the request. The signer decides everything else in the certificate, so a request
//! for another name or for any extension (more names, the right to sign) is rejected rather than trimmed.

use rcgen::{PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PublicKeyData, SignatureAlgorithm, SubjectPublicKeyInfo};
use x509_parser::error::X509Error;
use x509_parser::prelude::{FromDer, X509CertificationRequest};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// A P-256 signing request is about 250 bytes.
const MAX_REQUEST_BYTES: usize = 4 * 1024;
/// Current keys are P-256; some builds of older releases generate P-384.
const ACCEPTED_ALGORITHMS: [&SignatureAlgorithm; 2] = [&PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384];

/// Why a signing request is rejected.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum RequestError {
    /// Not a valid PKCS#10 request.
    #[error("the signing request cannot be parsed")]
    Unreadable,
    #[error("the signing request is not signed by its own key")]
    Signature,
    /// The subject is not the caller's own.
    #[error("the signing request is for a name other than {expected}")]
    Subject {
        /// The only name allowed.
        expected: String,
    },
    #[error("the signing request must not contain extensions; the cluster assigns names and key usages")]
    Extensions,
    #[error("the signing request's key must be ECDSA P-256 or P-384")]
    Algorithm,
}

/// Returns the public key of a request that has exactly this subject.
pub fn public_key(der: &[u8], common_name: &str, organization: &str) -> Result<SubjectPublicKeyInfo, RequestError> {
    if der.len() > MAX_REQUEST_BYTES {
        return Err(RequestError::Unreadable);
    }
    let (rest, request) = X509CertificationRequest::from_der(der).map_err(|_| RequestError::Unreadable)?;
    if !rest.is_empty() {
        return Err(RequestError::Unreadable);
    }
    request.verify_signature().map_err(|error| match error {
        X509Error::SignatureUnsupportedAlgorithm => RequestError::Algorithm,
        _ => RequestError::Signature,
    })?;
    let info = &request.certification_request_info;
    if !is_subject(&info.subject, common_name, organization) {
        return Err(RequestError::Subject { expected: common_name.to_owned() });
    }
    if request.requested_extensions().is_some_and(|mut extensions| extensions.next().is_some()) {
        return Err(RequestError::Extensions);
    }
    let key = SubjectPublicKeyInfo::from_der(info.subject_pki.raw).map_err(|_| RequestError::Algorithm)?;
    if ACCEPTED_ALGORITHMS.contains(&key.algorithm()) { Ok(key) } else { Err(RequestError::Algorithm) }
}

fn is_subject(subject: &X509Name<'_>, common_name: &str, organization: &str) -> bool {
    fn only<'a>(mut found: impl Iterator<Item = &'a AttributeTypeAndValue<'a>>, expected: &str) -> bool {
        found.next().and_then(|a| a.as_str().ok()) == Some(expected) && found.next().is_none()
    }
    subject.iter_attributes().count() == 2
        && only(subject.iter_common_name(), common_name)
        && only(subject.iter_organization(), organization)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, PKCS_ED25519};
    use xebec_proto::join::{JoinIdentity, signing_request};
    use xebec_proto::v1::Role;

    use super::*;

    fn agent(name: &str) -> Vec<u8> {
        let applicant = JoinIdentity { role: Role::Agent, name: name.into(), addresses: vec![] };
        signing_request(&xebec_proto::key::generate().unwrap(), &applicant).unwrap().to_vec()
    }

    fn custom(edit: impl FnOnce(&mut CertificateParams), key: &KeyPair) -> Vec<u8> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, "system:node:n1");
        edit(&mut params);
        params.serialize_request(key).unwrap().der().to_vec()
    }

    fn check(der: &[u8]) -> Result<(), RequestError> {
        public_key(der, "system:node:n1", "system:nodes").map(|_| ())
    }

    #[test]
    fn request_for_own_name_is_accepted() {
        assert_eq!(check(&agent("n1")), Ok(()));
    }

    #[test]
    fn p384_key_is_accepted() {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
        assert_eq!(check(&custom(|_| (), &key)), Ok(()));
    }

    #[test]
    fn request_for_another_subject_is_rejected() {
        let foreign = Err(RequestError::Subject { expected: "system:node:n1".into() });
        assert_eq!(check(&agent("n2")), foreign);
        let key = xebec_proto::key::generate().unwrap();
        let admin = custom(|p| p.distinguished_name.push(DnType::OrganizationName, "system:masters"), &key);
        assert_eq!(check(&admin), foreign);
        let more = custom(|p| p.distinguished_name.push(DnType::OrganizationalUnitName, "x"), &key);
        assert_eq!(check(&more), foreign);
    }

    #[test]
    fn request_with_extensions_is_rejected() {
        let key = xebec_proto::key::generate().unwrap();
        let names =
            custom(|p| p.subject_alt_names = vec![rcgen::SanType::DnsName("kubernetes".try_into().unwrap())], &key);
        assert_eq!(check(&names), Err(RequestError::Extensions));
        let usage = custom(|p| p.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth], &key);
        assert_eq!(check(&usage), Err(RequestError::Extensions));
        let ca = custom(|p| p.is_ca = IsCa::ExplicitNoCa, &key);
        assert_eq!(check(&ca), Err(RequestError::Extensions));
    }

    #[test]
    fn unsupported_algorithm_or_malformed_request_is_rejected() {
        let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        assert_eq!(check(&custom(|_| (), &key)), Err(RequestError::Algorithm));
        let (_, curve) = x509_parser::pem::parse_x509_pem(include_bytes!("p521_request.pem")).unwrap();
        assert_eq!(check(&curve.contents), Err(RequestError::Algorithm));
        assert_eq!(check(b""), Err(RequestError::Unreadable));
        assert_eq!(check(&vec![0; MAX_REQUEST_BYTES + 1]), Err(RequestError::Unreadable));
        let mut forged = agent("n1");
        *forged.last_mut().unwrap() ^= 1;
        assert!(matches!(check(&forged), Err(RequestError::Signature | RequestError::Unreadable)));
    }
}
