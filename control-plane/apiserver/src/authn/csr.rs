//! Reads the signer and the requested identity of a CertificateSigningRequest. Admission and the signers share this
//! code, so that both see the same identity.

use x509_parser::prelude::{FromDer, X509CertificationRequest};
use xebec_proto::join::{MASTERS_GROUP, NODES_GROUP};

use super::user::MASTERS;

/// Name prefix of the built-in signers.
const DOMAIN: &str = "kubernetes.io/";
/// Ample even for a request with many names.
const MAX_REQUEST_BYTES: usize = 64 * 1024;

/// A built-in Kubernetes signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signer {
    /// API clients.
    Client,
    /// Nodes as API clients.
    KubeletClient,
    /// Nodes as servers.
    KubeletServing,
}

impl Signer {
    /// Returns `None` for a signer that is not built in, or that signs nothing.
    pub fn parse(name: &str) -> Option<Self> {
        match name.strip_prefix(DOMAIN)? {
            "kube-apiserver-client" => Some(Self::Client),
            "kube-apiserver-client-kubelet" => Some(Self::KubeletClient),
            "kubelet-serving" => Some(Self::KubeletServing),
            _ => None,
        }
    }
}

/// Why a request is not signed.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum SigningError {
    #[error("the request is not a PKCS#10 signing request in PEM")]
    Unreadable,
    #[error("the request is not signed by its own key")]
    Signature,
    /// An unsupported key algorithm.
    #[error("the request's key type is not supported: use ECDSA P-256 or P-384, RSA, or Ed25519")]
    Key,
    #[error("the subject must have {0}")]
    Subject(&'static str),
    #[error("the subject alternative names must be {0}")]
    Names(&'static str),
    #[error("the usages must be {0}")]
    Usages(&'static str),
}

/// The subject of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    pub common_name: String,
    /// The organizations, which are the user's groups.
    pub organizations: Vec<String>,
}

impl Subject {
    /// Returns the node name if both the common name and the organization identify a node.
    pub fn node_name(&self) -> Option<&str> {
        let name = self.common_name.strip_prefix("system:node:").filter(|name| !name.is_empty())?;
        (self.organizations == [NODES_GROUP]).then_some(name)
    }

    /// Returns a requested group that no request may obtain: that of administrators, or that of the masters.
    pub fn forbidden_group(&self) -> Option<&'static str> {
        [MASTERS, MASTERS_GROUP].into_iter().find(|group| self.organizations.iter().any(|entry| entry == group))
    }
}

/// Returns the subject of a request.
pub fn subject(request_pem: &[u8]) -> Result<Subject, SigningError> {
    with_request(request_pem, |request| Ok(subject_of(request)))
}

/// Parses a request in PEM and passes it to `read`. Its signature is not checked.
pub fn with_request<R>(
    pem: &[u8],
    read: impl FnOnce(&X509CertificationRequest<'_>) -> Result<R, SigningError>,
) -> Result<R, SigningError> {
    if pem.len() > MAX_REQUEST_BYTES {
        return Err(SigningError::Unreadable);
    }
    let (_, block) = x509_parser::pem::parse_x509_pem(pem).map_err(|_| SigningError::Unreadable)?;
    if !matches!(block.label.as_str(), "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST") {
        return Err(SigningError::Unreadable);
    }
    let (rest, request) = X509CertificationRequest::from_der(&block.contents).map_err(|_| SigningError::Unreadable)?;
    if !rest.is_empty() {
        return Err(SigningError::Unreadable);
    }
    read(&request)
}

/// Returns the subject of a parsed request.
pub fn subject_of(request: &X509CertificationRequest<'_>) -> Subject {
    let subject = &request.certification_request_info.subject;
    let text = |attribute: &x509_parser::x509::AttributeTypeAndValue<'_>| attribute.as_str().ok().map(str::to_owned);
    Subject {
        common_name: subject.iter_common_name().filter_map(text).last().unwrap_or_default(),
        organizations: subject.iter_organization().filter_map(text).collect(),
    }
}
