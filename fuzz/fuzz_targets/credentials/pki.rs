//! Certificate requests, from joining nodes and from CertificateSigningRequests.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use xebec_apiserver::authn::csr::Signer;
use xebec_control_plane::pki::request::public_key;
use xebec_control_plane::pki::signing;
use xebec_control_plane::pki::signing::SigningRequest;
use xebec_proto::join::{JoinIdentity, signing_request};
use xebec_proto::v1::Role;

/// A valid request in DER.
static VALID_REQUEST: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let applicant = JoinIdentity { role: Role::Agent, name: "n".to_owned(), addresses: Vec::new() };
    let key = xebec_proto::key::generate().expect("key generation does not depend on the input");
    signing_request(&key, &applicant).expect("the fixed applicant yields a valid CSR").to_vec()
});

/// Overwrites part of a valid request with the input. The first byte is the offset.
pub(crate) fn corrupted_request(bytes: &[u8]) {
    let Some((offset, bytes)) = bytes.split_first() else { return };
    let mut der = VALID_REQUEST.clone();
    let offset = usize::from(*offset).min(der.len());
    let end = (offset + bytes.len()).min(der.len());
    der.splice(offset..end, bytes.iter().copied());
    request(&der);
}

/// Checks the request both as DER and wrapped in PEM.
pub(crate) fn request(der: &[u8]) {
    drop(public_key(der, "system:node:n", "system:nodes"));
    let pem =
        format!("-----BEGIN CERTIFICATE REQUEST-----\n{}\n-----END CERTIFICATE REQUEST-----\n", STANDARD.encode(der));
    for request in [der, pem.as_bytes()] {
        drop(xebec_apiserver::authn::csr::subject(request));
        for signer in [Signer::Client, Signer::KubeletClient, Signer::KubeletServing] {
            let usages = ["client auth".to_owned(), "digital signature".to_owned()];
            let csr = SigningRequest {
                signer,
                request,
                usages: &usages,
                username: "system:node:n",
                expiration_seconds: Some(3600),
            };
            if let Ok(signable) = signing::check(&csr, jiff::Timestamp::UNIX_EPOCH) {
                assert_eq!(signable.subject.forbidden_group(), None);
            }
        }
    }
}
