//! Pod certificates: the volumes that request them, the supported key types, and the signer's decision on a request.

use k8s_openapi::api::core::v1::{PodCertificateProjection, PodSpec};
use p256::ecdsa::signature::hazmat::PrehashVerifier;
use p256::pkcs8::DecodePublicKey;
use ring::signature::{ED25519, UnparsedPublicKey};
use rsa::traits::PublicKeyParts;
use serde_json::Value;
use sha2::{Digest, Sha256};
use x509_parser::pem::Pem;

use crate::meta::conditions;

/// The allowed values of `keyType`.
pub const KEY_TYPES: [&str; 6] = ["ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519", "RSA3072", "RSA4096"];
/// The condition types with which a signer records its decision.
pub const DECISIONS: [&str; 3] = [ISSUED, "Denied", "Failed"];
/// The condition of a request whose certificate has been issued.
pub const ISSUED: &str = "Issued";
/// The default maximum lifetime of a certificate.
pub const DEFAULT_EXPIRATION_SECONDS: i64 = 24 * 3600;
/// The DER prefix before the 32 bytes of an Ed25519 public key (RFC 8410).
pub const ED25519_PUBLIC_KEY_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// Returns the pod certificate projections in a pod's volumes.
pub fn projections(spec: &PodSpec) -> impl Iterator<Item = &PodCertificateProjection> {
    let projected = spec.volumes.iter().flatten().filter_map(|volume| volume.projected.as_ref());
    projected
        .flat_map(|projected| projected.sources.iter().flatten())
        .filter_map(|source| source.pod_certificate.as_ref())
}

/// Returns the signer's decision on a request: the condition type and the condition.
pub fn decision(request: &Value) -> Option<(&'static str, &Value)> {
    DECISIONS.into_iter().find_map(|state| Some((state, conditions::find(request, state)?)))
}

/// Parses a PEM certificate chain to DER, leaf first.
pub fn chain(text: &str) -> Result<Vec<Vec<u8>>, &'static str> {
    let blocks = Pem::iter_from_buffer(text.as_bytes()).map(|block| {
        let block = block.ok().filter(|block| block.label == "CERTIFICATE");
        let der = block.ok_or("must consist of PEM blocks of type CERTIFICATE, without headers")?.contents;
        let parses = matches!(x509_parser::parse_x509_certificate(&der), Ok(([], _)));
        if parses { Ok(der) } else { Err("has a certificate that does not parse as X.509") }
    });
    let parsed = blocks.collect::<Result<Vec<_>, _>>()?;
    if parsed.is_empty() { Err("must have at least one certificate") } else { Ok(parsed) }
}

/// Returns the digest that an ECDSA key signs for a pod. It is SHA-256 for every curve; the leading zeros do not change
/// its value but make it long enough for P-521.
pub fn ecdsa_digest(pod_uid: &str) -> Vec<u8> {
    [&[0; 16], &Sha256::digest(pod_uid)[..]].concat()
}

/// Whether `proof` is a signature of the pod's UID by the given PKIX public key. Returns `None` if the key is not one
/// of [`KEY_TYPES`].
pub fn verify_proof(public_key: &[u8], pod_uid: &str, proof: &[u8]) -> Option<bool> {
    if let Some(key) = public_key.strip_prefix(ED25519_PUBLIC_KEY_PREFIX) {
        return Some(UnparsedPublicKey::new(&ED25519, key).verify(pod_uid.as_bytes(), proof).is_ok());
    }
    let (digest, padded_digest) = (Sha256::digest(pod_uid), ecdsa_digest(pod_uid));
    let verified = if let Ok(key) = p256::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p256::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&digest, &proof))
    } else if let Ok(key) = p384::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p384::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&padded_digest, &proof))
    } else if let Ok(key) = p521::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p521::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&padded_digest, &proof))
    } else {
        let key = rsa::PublicKey::from_public_key_der(public_key).ok();
        let key = key.filter(|key| [3072, 4096].contains(&(key.size() * 8)))?;
        let key = rsa::pss::VerifyingKey::<Sha256>::new_with_auto_salt_len(key);
        rsa::pss::Signature::try_from(proof).and_then(|proof| key.verify_prehash(&digest, &proof))
    };
    Some(verified.is_ok())
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    /// Each line of the fixture has a key type, a public key and its proof for `uid-of-web`, generated with Go's
    /// standard library in the same way as kubelet.
    #[test]
    fn kubelet_proofs_verify_only_for_their_pod() {
        let lines: Vec<Vec<&str>> = include_str!("proofs.txt").lines().map(|line| line.split(' ').collect()).collect();
        assert!(KEY_TYPES.iter().all(|name| lines.iter().any(|line| line[0] == *name)));
        for line in lines {
            let [key, proof] = [line[1], line[2]].map(|text| STANDARD.decode(text).unwrap());
            let attempts = [("uid-of-web", &proof[..]), ("uid-of-till", &proof), ("uid-of-web", &proof[1..])];
            let expected = [true, false, false].map(|is_valid| KEY_TYPES.contains(&line[0]).then_some(is_valid));
            assert_eq!(attempts.map(|(uid, proof)| verify_proof(&key, uid, proof)), expected, "{}", line[0]);
        }
    }
}
