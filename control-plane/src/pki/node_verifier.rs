//! Lets a node connect with a certificate that a master signed while its clock was ahead.
//!
//! A node can renew its certificate only by presenting it, so rejecting one as not yet valid would lock the node out
//! for months. Accepting it grants no extra access: only masters choose the dates, and the certificate is honored only
//! while the node's name is bound to its key.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_proto::validity::Validity;

/// Wraps a verifier to ignore the `notBefore` time of node certificates.
#[derive(Debug)]
pub(super) struct NotYetValidNodeVerifier(pub(super) Arc<dyn ClientCertVerifier>);

/// Returns the `notBefore` time of a node certificate if it is in the future.
fn future_start(certificate: &CertificateDer<'_>, now: UnixTime) -> Option<UnixTime> {
    let from = u64::try_from(Validity::of(certificate).ok()?.from).ok().filter(|from| *from > now.as_secs())?;
    let is_node = ClientCertificate::read(certificate).ok()?.user.node_name().is_some();
    is_node.then(|| UnixTime::since_unix_epoch(Duration::from_secs(from)))
}

impl ClientCertVerifier for NotYetValidNodeVerifier {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(leaf, chain, future_start(leaf, now).unwrap_or(now))
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};
    use rustls::server::WebPkiClientVerifier;
    use xebec_proto::tls::{certificates, provider, roots};

    use super::super::{Ca, Leaf, Purpose};
    use super::*;

    #[test]
    fn only_a_node_may_present_a_not_yet_valid_certificate() {
        let now = Timestamp::now();
        let [own, foreign] = ["own", "foreign"].map(|name| Ca::create(name, now).unwrap());
        let inner = WebPkiClientVerifier::builder_with_provider(Arc::new(roots(&own.trusted()).unwrap()), provider());
        let verifier = NotYetValidNodeVerifier(inner.build().unwrap());
        let accepts = |ca: &Ca, (user, group): (&str, &str), days: i64| {
            let (common_name, organization) = (user.to_owned(), Some(group.to_owned()));
            let leaf =
                Leaf { common_name, organization, addresses: Vec::new(), member: None, purpose: Purpose::Client };
            let issued = ca.issue(&leaf, now + SignedDuration::from_hours(24 * days)).unwrap();
            let chain = certificates(issued.chain.as_bytes()).unwrap();
            verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).is_ok()
        };
        let (node, admin) = (("system:node:n1", "system:nodes"), ("admin", "system:masters"));
        assert!(accepts(&own, node, 300) && accepts(&own, admin, 0));
        assert!(!accepts(&own, admin, 300) && !accepts(&foreign, node, 300));
        assert!(!accepts(&own, node, -400), "it has expired");
    }
}
