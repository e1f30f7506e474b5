//! Generates a pod's private key and the proof of possession.

use p256::ecdsa::signature::hazmat::PrehashSigner;
use p256::elliptic_curve::Generate;
use p256::pkcs8::{EncodePrivateKey, EncodePublicKey};
use ring::signature::{Ed25519KeyPair, KeyPair};
use sha2::{Digest, Sha256};
use xebec_model::certificates::pod_certificate::{ED25519_PUBLIC_KEY_PREFIX, ecdsa_digest};

/// DER prefix of a 32-byte Ed25519 private key (RFC 8410). ring would write PKCS #8 v2, which OpenSSL 3.0 cannot read.
const ED25519_PRIVATE: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A key pair in the form that a PodCertificateRequest needs.
pub(super) struct PodKey {
    /// PKCS #8.
    pub(super) private: Vec<u8>,
    /// PKIX.
    pub(super) public: Vec<u8>,
    /// The pod's UID, signed with the private key.
    pub(super) proof: Vec<u8>,
}

impl PodKey {
    /// Blocks: generating an RSA key takes seconds.
    pub(super) fn generate(key_type: &str, pod_uid: &str) -> Result<PodKey, String> {
        let random = &mut rand::rng();
        match key_type {
            "ECDSAP256" => {
                let key = p256::ecdsa::SigningKey::generate_from_rng(random);
                let proof: p256::ecdsa::Signature = key.sign_prehash(&Sha256::digest(pod_uid)).map_err(key_error)?;
                PodKey::new(&key, key.verifying_key(), proof.to_der().as_bytes())
            }
            "ECDSAP384" => {
                let key = p384::ecdsa::SigningKey::generate_from_rng(random);
                let proof: p384::ecdsa::Signature = key.sign_prehash(&ecdsa_digest(pod_uid)).map_err(key_error)?;
                PodKey::new(&key, key.verifying_key(), proof.to_der().as_bytes())
            }
            "ECDSAP521" => {
                let key = p521::ecdsa::SigningKey::generate_from_rng(random);
                let proof: p521::ecdsa::Signature = key.sign_prehash(&ecdsa_digest(pod_uid)).map_err(key_error)?;
                PodKey::new(&key, key.verifying_key(), proof.to_der().as_bytes())
            }
            "RSA3072" => PodKey::of_rsa(3072, pod_uid),
            "RSA4096" => PodKey::of_rsa(4096, pod_uid),
            "ED25519" => PodKey::of_ed25519(&rand::random(), pod_uid),
            other => Err(format!("keyType \"{other}\" is not supported")),
        }
    }

    fn of_rsa(bits: usize, pod_uid: &str) -> Result<PodKey, String> {
        let random = &mut rand::rng();
        let key = rsa::PrivateKey::new(random, bits).map_err(key_error)?;
        let proof = key.pss_sign_with_rng::<Sha256, _>(random, pod_uid.as_bytes()).map_err(key_error)?;
        PodKey::new(&key, &key.to_public_key(), &proof)
    }

    fn of_ed25519(seed: &[u8; 32], pod_uid: &str) -> Result<PodKey, String> {
        let key = Ed25519KeyPair::from_seed_unchecked(seed).map_err(key_error)?;
        Ok(PodKey {
            private: [ED25519_PRIVATE, seed].concat(),
            public: [ED25519_PUBLIC_KEY_PREFIX, key.public_key().as_ref()].concat(),
            proof: key.sign(pod_uid.as_bytes()).as_ref().to_vec(),
        })
    }

    fn new(private: &impl EncodePrivateKey, public: &impl EncodePublicKey, proof: &[u8]) -> Result<PodKey, String> {
        Ok(PodKey {
            private: private.to_pkcs8_der().map_err(key_error)?.as_bytes().to_vec(),
            public: public.to_public_key_der().map_err(key_error)?.into_vec(),
            proof: proof.to_vec(),
        })
    }
}

fn key_error(error: impl std::fmt::Display) -> String {
    format!("failed to generate a key: {error}")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use xebec_model::certificates::pod_certificate::{KEY_TYPES, verify_proof};

    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    #[test]
    fn every_key_type_has_valid_proof_and_is_readable_by_openssl() {
        if skip::unless(Need::Program("openssl")) {
            return;
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        for key_type in KEY_TYPES {
            let key = PodKey::generate(key_type, "uid").unwrap();
            assert_eq!(verify_proof(&key.public, "uid", &key.proof), Some(true), "{key_type}");
            std::fs::write(file.path(), &key.private).unwrap();
            let public = ["pkey", "-inform", "DER", "-outform", "DER", "-pubout", "-in"];
            let read = Command::new("openssl").args(public).arg(file.path()).output().unwrap();
            assert_eq!(read.stdout, key.public, "{key_type}: {}", String::from_utf8_lossy(&read.stderr));
        }
    }
}
