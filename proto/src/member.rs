//! The Raft members that a peer certificate is valid for, each encoded as a URI subject alternative name.
//!
//! The URI holds the member ID rather than the name, because a replacement machine may reuse the name.

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use crate::compat::deprecated_member_aliases::*;

const PREFIX: &str = "xebec://member/";

/// Returns the URI for a member: `xebec://member/<id in hexadecimal>`.
pub fn uri(member: u64) -> String {
    format!("{PREFIX}{member:x}")
}

/// The identity in a peer certificate. Empty if the certificate cannot be parsed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerIdentity {
    /// Member IDs.
    pub members: Vec<u64>,
    /// Empty if there is none.
    pub common_name: String,
}

impl PeerIdentity {
    pub fn from_certificate(certificate: &CertificateDer<'_>) -> Self {
        let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return Self::default() };
        let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        let names = parsed.subject_alternative_name().ok().flatten();
        let names = names.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default();
        Self {
            members: names.iter().filter_map(member_id).collect(),
            common_name: common_name.unwrap_or_default().to_owned(),
        }
    }
}

fn member_id(name: &GeneralName<'_>) -> Option<u64> {
    match name {
        GeneralName::URI(uri) => u64::from_str_radix(uri.strip_prefix(PREFIX)?, 16).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, SanType};

    use super::*;

    fn identity_with_uris(uris: &[String]) -> PeerIdentity {
        let mut params = CertificateParams::new(vec!["m1".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "system:master:m1");
        params.subject_alt_names.extend(uris.iter().map(|uri| SanType::URI(uri.as_str().try_into().unwrap())));
        let certificate = params.self_signed(&crate::key::generate().unwrap()).unwrap();
        PeerIdentity::from_certificate(certificate.der())
    }

    #[test]
    fn member_ids_are_read_from_uri_sans() {
        let expected =
            |members: &[u64]| PeerIdentity { members: members.to_vec(), common_name: "system:master:m1".to_owned() };
        assert_eq!(identity_with_uris(&[uri(0x1f)]), expected(&[0x1f]));
        assert_eq!(identity_with_uris(&[uri(1), uri(u64::MAX)]), expected(&[1, u64::MAX]));
        assert_eq!(identity_with_uris(&[]), expected(&[]));
        let foreign = ["xebec://node/1", "xebec://member/", "xebec://member/x", "spiffe://member/1"];
        assert_eq!(identity_with_uris(&foreign.map(str::to_owned)), expected(&[]));
        assert_eq!(PeerIdentity::from_certificate(&CertificateDer::from(vec![1, 2, 3])), PeerIdentity::default());
    }
}
