//! The rules of the built-in Kubernetes signers for CertificateSigningRequests, decided from the request alone.
//!
//! | signer | subject | usages | signed by |
//! | --- | --- | --- | --- |
//! | `kube-apiserver-client` | any user outside `system:masters` and `system:master-servers` | client | client CA |
//! | `kube-apiserver-client-kubelet` | a node, without alternative names | client | client CA |
//! | `kubelet-serving` | the requesting node, with addresses | server | client CA |
//! | `legacy-unknown` | | | not signed |
//!
//! A node's serving certificate is not signed by the serving CA: API clients trust that CA, and a node must not be able
//! to impersonate a master. Nor can the certificate be used as a client certificate, because it allows only server
//! authentication.

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType,
    SubjectPublicKeyInfo,
};
use x509_parser::error::X509Error;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::X509CertificationRequest;
use xebec_apiserver::authn::certificate::{KeyHash, key_hash};
pub use xebec_apiserver::authn::csr::{Signer, SigningError, Subject};
use xebec_apiserver::authn::csr::{subject_of, with_request};

use super::leaf::{LEAF_LIFETIME, backdated};
pub use crate::compat::deprecated_pki_signing_aliases::*;

/// Shorter certificates would be renewed constantly.
const MIN_LIFETIME: SignedDuration = SignedDuration::from_mins(10);
/// As in Kubernetes. Clients renew after a fraction of the whole validity period; with more backdating, that point
/// would already have passed for a short-lived certificate.
const BACKDATED: SignedDuration = SignedDuration::from_mins(5);

/// The spec of a CertificateSigningRequest.
#[derive(Clone, Debug)]
pub struct SigningRequest<'a> {
    pub signer: Signer,
    /// PKCS#10 in PEM.
    pub request: &'a [u8],
    /// `spec.usages`.
    pub usages: &'a [String],
    /// The requesting user.
    pub username: &'a str,
    /// Requested lifetime. Defaults to one year.
    pub expiration_seconds: Option<i64>,
}

/// A request that has passed validation.
#[derive(Debug)]
pub struct Signable {
    /// The subject of the certificate.
    pub subject: Subject,
    /// Hash of the public key.
    pub key_hash: KeyHash,
    params: CertificateParams,
    key: SubjectPublicKeyInfo,
}

impl Signable {
    /// When the certificate will expire, unless its CA expires first.
    pub fn expires_at(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.params.not_after.unix_timestamp()).ok()
    }

    /// Returns the certificate parameters and the public key for the CA to sign.
    pub(super) fn parts(&self) -> (&CertificateParams, &SubjectPublicKeyInfo) {
        (&self.params, &self.key)
    }
}

/// Validates a request against the rules of its signer.
pub fn check(csr: &SigningRequest<'_>, now: Timestamp) -> Result<Signable, SigningError> {
    with_request(csr.request, |request| {
        request.verify_signature().map_err(|error| match error {
            // Signed with a curve such as P-521, which cannot be verified here.
            X509Error::SignatureUnsupportedAlgorithm => SigningError::Key,
            _ => SigningError::Signature,
        })?;
        let subject = subject_of(request);
        let names = names_of(request)?;
        check_subject(csr, &subject)?;
        check_names(csr.signer, &names)?;
        check_usages(csr)?;
        let info = &request.certification_request_info;
        let key = SubjectPublicKeyInfo::from_der(info.subject_pki.raw).map_err(|_| SigningError::Key)?;
        Ok(Signable {
            key_hash: key_hash(info.subject_pki.raw),
            params: params(csr, &subject, names, now),
            subject,
            key,
        })
    })
}

/// Returns the subject alternative names. Any type other than DNS name or IP address is an error.
fn names_of(request: &X509CertificationRequest<'_>) -> Result<Vec<SanType>, SigningError> {
    let mut names = Vec::new();
    for extension in request.requested_extensions().into_iter().flatten() {
        let ParsedExtension::SubjectAlternativeName(found) = extension else { continue };
        for name in &found.general_names {
            names.push(name_of(name).ok_or(SigningError::Names("DNS names and IP addresses"))?);
        }
    }
    Ok(names)
}

fn name_of(name: &GeneralName<'_>) -> Option<SanType> {
    match name {
        GeneralName::DNSName(dns) => Some(SanType::DnsName((*dns).try_into().ok()?)),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => Some(SanType::IpAddress(<[u8; 4]>::try_from(*bytes).ok()?.into())),
            16 => Some(SanType::IpAddress(<[u8; 16]>::try_from(*bytes).ok()?.into())),
            _ => None,
        },
        _ => None,
    }
}

fn check_subject(csr: &SigningRequest<'_>, subject: &Subject) -> Result<(), SigningError> {
    match csr.signer {
        Signer::Client if subject.common_name.is_empty() => Err(SigningError::Subject("a common name")),
        Signer::Client if subject.forbidden_group().is_some() => {
            Err(SigningError::Subject("neither of the organizations system:masters and system:master-servers"))
        }
        Signer::Client => Ok(()),
        _ if subject.node_name().is_none() => {
            Err(SigningError::Subject("the common name system:node:<name> and only the organization system:nodes"))
        }
        Signer::KubeletServing if subject.common_name != csr.username => {
            Err(SigningError::Subject("the name of the requesting node"))
        }
        _ => Ok(()),
    }
}

fn check_names(signer: Signer, names: &[SanType]) -> Result<(), SigningError> {
    match signer {
        Signer::Client => Ok(()),
        Signer::KubeletClient if names.is_empty() => Ok(()),
        Signer::KubeletClient => Err(SigningError::Names("none")),
        Signer::KubeletServing if names.is_empty() => Err(SigningError::Names("at least one DNS name or IP address")),
        Signer::KubeletServing => Ok(()),
    }
}

fn check_usages(csr: &SigningRequest<'_>) -> Result<(), SigningError> {
    let has = |usage: &str| csr.usages.iter().any(|entry| entry == usage);
    let only = |allowed: &[&str]| csr.usages.iter().all(|entry| allowed.contains(&entry.as_str()));
    let (auth, is_strict) = match csr.signer {
        Signer::Client => ("client auth", false),
        Signer::KubeletClient => ("client auth", true),
        Signer::KubeletServing => ("server auth", true),
    };
    let fits =
        has(auth) && only(&[auth, "digital signature", "key encipherment"]) && (!is_strict || has("digital signature"));
    match (fits, csr.signer) {
        (true, _) => Ok(()),
        (false, Signer::KubeletServing) => {
            Err(SigningError::Usages("\"server auth\", \"digital signature\" and optionally \"key encipherment\""))
        }
        (false, _) => {
            Err(SigningError::Usages("\"client auth\", \"digital signature\" and optionally \"key encipherment\""))
        }
    }
}

fn params(csr: &SigningRequest<'_>, subject: &Subject, names: Vec<SanType>, now: Timestamp) -> CertificateParams {
    let requested = csr.expiration_seconds.map(SignedDuration::from_secs);
    let lifetime = requested.unwrap_or(LEAF_LIFETIME).clamp(MIN_LIFETIME, LEAF_LIFETIME);
    let mut params = backdated(now, BACKDATED, lifetime);
    let mut distinguished = DistinguishedName::new();
    for organization in &subject.organizations {
        distinguished.push(DnType::OrganizationName, organization.as_str());
    }
    distinguished.push(DnType::CommonName, subject.common_name.as_str());
    params.distinguished_name = distinguished;
    // A client is identified by its subject alone.
    params.subject_alt_names = if csr.signer == Signer::KubeletServing { names } else { Vec::new() };
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    let has = |usage: &str| csr.usages.iter().any(|entry| entry == usage);
    let usages = [
        ("digital signature", KeyUsagePurpose::DigitalSignature),
        ("key encipherment", KeyUsagePurpose::KeyEncipherment),
    ];
    params.key_usages = usages.into_iter().filter(|(usage, _)| has(usage)).map(|(_, purpose)| purpose).collect();
    params.extended_key_usages = vec![match csr.signer {
        Signer::Client | Signer::KubeletClient => ExtendedKeyUsagePurpose::ClientAuth,
        Signer::KubeletServing => ExtendedKeyUsagePurpose::ServerAuth,
    }];
    params
}

#[cfg(test)]
mod tests;
