//! Supports client certificates with several groups. Each group is an organization in the subject, but rcgen writes
//! only one value per attribute type. The subject is therefore encoded here, and the certificate signed again.

use rcgen::{KeyPair, SigningKey};
use x509_parser::asn1_rs::{Any, BitString, FromDer, Oid, Sequence, Set, ToDer, Utf8String};
use x509_parser::oid_registry::{OID_X509_COMMON_NAME, OID_X509_ORGANIZATION_NAME};
use xebec_apiserver::authn::csr::Subject;
use xebec_model::certificates::pem;

use super::PkiError;

/// Number of fields before the subject: version, serial number, algorithm, issuer, validity.
const BEFORE_SUBJECT: usize = 5;

/// Replaces the subject of a DER certificate, signs it with `key`, and returns it as PEM.
pub(super) fn replace(certificate: &[u8], subject: &Subject, key: &KeyPair) -> Result<String, PkiError> {
    let content = rewrite(certificate, subject).ok_or(PkiError::Unreadable { what: "certificate" })?;
    let signature = key.sign(&content.signed).map_err(PkiError::certificate("certificate"))?;
    let signed_der = assemble(&content, &signature).ok_or(PkiError::Unreadable { what: "certificate" })?;
    Ok(pem::certificate(&signed_der))
}

/// The parts of a certificate other than its signature, in DER.
struct UnsignedCertificate {
    signed: Vec<u8>,
    algorithm: Vec<u8>,
}

fn rewrite(certificate: &[u8], subject: &Subject) -> Option<UnsignedCertificate> {
    let (_, whole) = Sequence::from_der(certificate).ok()?;
    let (rest, signed) = Sequence::from_der(&whole.content).ok()?;
    let algorithm = rest.strip_suffix(skip(rest)?)?.to_vec();
    let fields: &[u8] = &signed.content;
    let from_subject = (0..BEFORE_SUBJECT).try_fold(fields, |rest, _| skip(rest))?;
    let before = fields.strip_suffix(from_subject)?;
    let signed = sequence([before, &name(subject)?, skip(from_subject)?].concat())?;
    Some(UnsignedCertificate { signed, algorithm })
}

/// Returns the bytes after the first DER element.
fn skip(elements: &[u8]) -> Option<&[u8]> {
    Any::from_der(elements).ok().map(|(rest, _)| rest)
}

fn name(subject: &Subject) -> Option<Vec<u8>> {
    let organizations = subject.organizations.iter().map(|name| attribute(&OID_X509_ORGANIZATION_NAME, name));
    let encoded_parts: Option<Vec<Vec<u8>>> =
        organizations.chain([attribute(&OID_X509_COMMON_NAME, &subject.common_name)]).collect();
    sequence(encoded_parts?.concat())
}

fn attribute(oid: &Oid<'_>, text: &str) -> Option<Vec<u8>> {
    let pair = [oid.to_der_vec().ok()?, Utf8String::new(text).to_der_vec().ok()?].concat();
    Set::new(sequence(pair)?.into()).to_der_vec().ok()
}

fn sequence(content: Vec<u8>) -> Option<Vec<u8>> {
    Sequence::new(content.into()).to_der_vec().ok()
}

fn assemble(content: &UnsignedCertificate, signature: &[u8]) -> Option<Vec<u8>> {
    let signature = BitString::new(0, signature).to_der_vec().ok()?;
    sequence([&content.signed[..], &content.algorithm, &signature].concat())
}
