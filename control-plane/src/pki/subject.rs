//! Certificates of callers that are in several groups. Each group is an organisation of the subject, and rcgen writes one value of each
//! attribute: so the subject is written here, and the certificate signed once more.

use rcgen::{KeyPair, SigningKey};
use x509_parser::asn1_rs::{Any, BitString, FromDer, Oid, Sequence, Set, ToDer, Utf8String};
use x509_parser::oid_registry::{OID_X509_COMMON_NAME, OID_X509_ORGANIZATION_NAME};
use xebec_api::pem;

use super::PkiError;
use super::signing::Subject;

/// What stands before the subject of a certificate: version, serial number, algorithm, issuer, validity.
const BEFORE_SUBJECT: usize = 5;

/// The certificate (DER) with another subject, signed by `key`, as PEM.
pub(super) fn replace(certificate: &[u8], subject: &Subject, key: &KeyPair) -> Result<String, PkiError> {
    let content = rewrite(certificate, subject).ok_or(PkiError::Unreadable { what: "certificate" })?;
    let signature = key.sign(&content.signed).map_err(PkiError::certificate("certificate"))?;
    let whole = assemble(&content, &signature).ok_or(PkiError::Unreadable { what: "certificate" })?;
    Ok(pem::certificate(&whole))
}

/// The parts of a certificate that are not its signature, in DER.
struct Content {
    signed: Vec<u8>,
    algorithm: Vec<u8>,
}

fn rewrite(certificate: &[u8], subject: &Subject) -> Option<Content> {
    let (_, whole) = Sequence::from_der(certificate).ok()?;
    let (rest, signed) = Sequence::from_der(&whole.content).ok()?;
    let algorithm = rest.strip_suffix(skip(rest)?)?.to_vec();
    let fields: &[u8] = &signed.content;
    let from_subject = (0..BEFORE_SUBJECT).try_fold(fields, |rest, _| skip(rest))?;
    let before = fields.strip_suffix(from_subject)?;
    let signed = sequence([before, &name(subject)?, skip(from_subject)?].concat())?;
    Some(Content { signed, algorithm })
}

/// What follows the first element.
fn skip(elements: &[u8]) -> Option<&[u8]> {
    Any::from_der(elements).ok().map(|(rest, _)| rest)
}

fn name(subject: &Subject) -> Option<Vec<u8>> {
    let organizations = subject.organizations.iter().map(|name| attribute(&OID_X509_ORGANIZATION_NAME, name));
    let all: Option<Vec<Vec<u8>>> =
        organizations.chain([attribute(&OID_X509_COMMON_NAME, &subject.common_name)]).collect();
    sequence(all?.concat())
}

fn attribute(of: &Oid<'_>, text: &str) -> Option<Vec<u8>> {
    let pair = [of.to_der_vec().ok()?, Utf8String::new(text).to_der_vec().ok()?].concat();
    Set::new(sequence(pair)?.into()).to_der_vec().ok()
}

fn sequence(content: Vec<u8>) -> Option<Vec<u8>> {
    Sequence::new(content.into()).to_der_vec().ok()
}

fn assemble(content: &Content, signature: &[u8]) -> Option<Vec<u8>> {
    let signature = BitString::new(0, signature).to_der_vec().ok()?;
    sequence([&content.signed[..], &content.algorithm, &signature].concat())
}
