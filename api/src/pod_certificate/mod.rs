//! Certificates of pods: which volumes ask for one, the keys that they can be for, and what a signer has made of a request.

use k8s_openapi::api::core::v1::{PodCertificateProjection, PodSpec};
use p256::ecdsa::signature::hazmat::PrehashVerifier;
use p256::pkcs8::DecodePublicKey;
use ring::signature::{ED25519, UnparsedPublicKey};
use rsa::traits::PublicKeyParts;
use serde_json::Value;
use sha2::{Digest, Sha256};
use x509_parser::pem::Pem;

use crate::conditions;

/// What `keyType` may be.
pub const KEY_TYPES: [&str; 6] = ["ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519", "RSA3072", "RSA4096"];
/// The conditions by which a signer decides.
pub const DECISIONS: [&str; 3] = [ISSUED, "Denied", "Failed"];
/// That of a request with a certificate.
pub const ISSUED: &str = "Issued";
/// How long a certificate may live, when nobody says.
pub const USUAL_SECONDS: i64 = 24 * 3600;
/// What comes before the 32 bytes of a public key of Ed25519 (RFC 8410).
pub const ED25519_PUBLIC: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// What the volumes of a pod ask for.
pub fn projections(spec: &PodSpec) -> impl Iterator<Item = &PodCertificateProjection> {
    let projected = spec.volumes.iter().flatten().filter_map(|volume| volume.projected.as_ref());
    projected.flat_map(|projected| projected.sources.iter().flatten()).filter_map(|one| one.pod_certificate.as_ref())
}

/// The type of the condition by which a signer has decided on a request, and that condition.
pub fn decision(request: &Value) -> Option<(&'static str, &Value)> {
    DECISIONS.into_iter().find_map(|state| Some((state, conditions::find(request, state)?)))
}

/// The certificates of a chain as DER, the pod's own first; or what is wrong with it.
pub fn chain(text: &str) -> Result<Vec<Vec<u8>>, &'static str> {
    let blocks = Pem::iter_from_buffer(text.as_bytes()).map(|block| {
        let block = block.ok().filter(|block| block.label == "CERTIFICATE");
        let der = block.ok_or("must consist of PEM blocks of type CERTIFICATE, without headers")?.contents;
        let is_read = matches!(x509_parser::parse_x509_certificate(&der), Ok(([], _)));
        if is_read { Ok(der) } else { Err("has a certificate that does not parse as X.509") }
    });
    let all = blocks.collect::<Result<Vec<_>, _>>()?;
    if all.is_empty() { Err("must have at least one certificate") } else { Ok(all) }
}

/// What a key of ECDSA signs for a pod. It is SHA-256 on every curve; the zeros before it do not change its value, and make it long enough
/// for P-521.
pub fn ecdsa_digest(pod_uid: &str) -> Vec<u8> {
    [&[0; 16], &Sha256::digest(pod_uid)[..]].concat()
}

/// Whether `proof` is the pod's uid signed by the holder of a public key (PKIX). `None`: the key is of none of [`KEY_TYPES`].
pub fn proves(public_key: &[u8], pod_uid: &str, proof: &[u8]) -> Option<bool> {
    if let Some(key) = public_key.strip_prefix(ED25519_PUBLIC) {
        return Some(UnparsedPublicKey::new(&ED25519, key).verify(pod_uid.as_bytes(), proof).is_ok());
    }
    let (digest, longer) = (Sha256::digest(pod_uid), ecdsa_digest(pod_uid));
    let verified = if let Ok(key) = p256::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p256::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&digest, &proof))
    } else if let Ok(key) = p384::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p384::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&longer, &proof))
    } else if let Ok(key) = p521::ecdsa::VerifyingKey::from_public_key_der(public_key) {
        p521::ecdsa::Signature::from_der(proof).and_then(|proof| key.verify_prehash(&longer, &proof))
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

    /// Each line has a type, a public key and its proof for `uid-of-web`, made by Go's standard library as a kubelet makes them.
    #[test]
    fn the_proofs_of_kubelets_hold_for_their_pod_and_no_other() {
        let lines: Vec<Vec<&str>> = include_str!("proofs.txt").lines().map(|line| line.split(' ').collect()).collect();
        assert!(KEY_TYPES.iter().all(|name| lines.iter().any(|line| line[0] == *name)));
        for line in lines {
            let [key, proof] = [line[1], line[2]].map(|text| STANDARD.decode(text).unwrap());
            let tried = [("uid-of-web", &proof[..]), ("uid-of-till", &proof), ("uid-of-web", &proof[1..])];
            let expected = [true, false, false].map(|holds| KEY_TYPES.contains(&line[0]).then_some(holds));
            assert_eq!(tried.map(|(uid, proof)| proves(&key, uid, proof)), expected, "{}", line[0]);
        }
    }
}
