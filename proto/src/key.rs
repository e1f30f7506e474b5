//! Generates keys for certificates and tokens.
//!
//! The curve is explicit because a minor version of rcgen may change its default, and masters and nodes of different
//! builds must accept each other's signing requests.

use rcgen::{Error, KeyPair, PKCS_ECDSA_P256_SHA256};

/// Generates a P-256 key, which all TLS implementations support.
pub fn generate() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_key_uses_p256() {
        assert_eq!(generate().unwrap().algorithm(), &PKCS_ECDSA_P256_SHA256);
    }
}
