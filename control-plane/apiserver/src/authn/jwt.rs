//! JSON Web Tokens in the only format that the cluster issues and accepts: compact serialization with ES256.
//!
//! A token has three base64 parts. The signature is 64 bytes, which is the format that ring produces. A token whose
//! header names another algorithm or key is rejected before anything else is read, so the header never selects the
//! algorithm.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// The maximum token size in bytes. The cluster's tokens are about 1 KB.
const MAX_TOKEN_BYTES: usize = 16 * 1024;
/// The bytes that precede the curve point in the SubjectPublicKeyInfo of a P-256 key: the algorithm's two object
/// identifiers (RFC 5480).
const P256_SPKI_PREFIX: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce,
    0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];
/// The length of a curve point: one byte for "uncompressed", then the two coordinates.
const POINT_LEN: usize = 65;
const COORDINATE_LEN: usize = 32;

/// An invalid signing key.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum KeyError {
    /// Not PKCS#8 in PEM.
    #[error("the service account key is not a PEM private key")]
    Pem,
    /// Not a P-256 key, or corrupt.
    #[error("the service account key is not an ECDSA P-256 key in PKCS#8")]
    Key,
}

/// The reason why a JWT was rejected.
#[derive(Debug, thiserror::Error, PartialEq, Eq, Clone, Copy)]
pub enum JwtError {
    /// Not three base64 parts with JSON, or too long.
    #[error("the token is malformed")]
    Malformed,
    /// The header names another key or algorithm.
    #[error("the token is not signed by this cluster's key")]
    Foreign,
    #[error("the token's signature is invalid")]
    Signature,
}

/// A key that signs and verifies tokens.
pub struct TokenKey {
    pair: EcdsaKeyPair,
    random: SystemRandom,
    id: String,
}

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    kid: String,
}

impl TokenKey {
    /// Generates a P-256 key, as ES256 requires, in PEM format.
    pub fn new_pem() -> Result<String, rcgen::Error> {
        Ok(xebec_proto::key::generate()?.serialize_pem())
    }

    /// Reads a PKCS#8 key in PEM.
    pub fn from_pem(pem: &str) -> Result<Self, KeyError> {
        let der = xebec_proto::tls::private_key(pem.as_bytes()).map_err(|_| KeyError::Pem)?;
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der.secret_der(), &random)
            .map_err(|_| KeyError::Key)?;
        let digest = Sha256::new().chain_update(P256_SPKI_PREFIX).chain_update(pair.public_key()).finalize();
        Ok(Self { id: URL_SAFE_NO_PAD.encode(digest), pair, random })
    }

    /// The key ID, written to the `kid` header of tokens.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns a signed token with these claims.
    pub fn sign(&self, claims: &impl Serialize) -> Result<String, KeyError> {
        let header = Header { alg: "ES256".to_owned(), kid: self.id.clone() };
        let part = |json: Vec<u8>| URL_SAFE_NO_PAD.encode(json);
        let header = serde_json::to_vec(&header).map_err(|_| KeyError::Key)?;
        let claims = serde_json::to_vec(claims).map_err(|_| KeyError::Key)?;
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = self.pair.sign(&self.random, signed.as_bytes()).map_err(|_| KeyError::Key)?;
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Verifies the signature and returns the claims. The caller must check the validity period.
    pub fn verify<T: DeserializeOwned>(&self, token: &str) -> Result<T, JwtError> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(JwtError::Malformed);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(JwtError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(JwtError::Malformed)?;
        let header: Header = parse(header)?;
        if header.alg != "ES256" || header.kid != self.id {
            return Err(JwtError::Foreign);
        }
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| JwtError::Malformed)?;
        let public = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, self.pair.public_key());
        public.verify(signed.as_bytes(), &signature).map_err(|_| JwtError::Signature)?;
        parse(claims)
    }

    /// The public key as a JSON Web Key Set (RFC 7517).
    pub fn key_set(&self) -> Value {
        json!({"keys": [self.public_key()]})
    }

    /// The public key as a JSON Web Key.
    pub fn public_key(&self) -> Value {
        let point = self.pair.public_key().as_ref();
        let coordinate =
            |from: usize| point.get(from..from + COORDINATE_LEN).map(|bytes| URL_SAFE_NO_PAD.encode(bytes));
        let (x, y) = (coordinate(1), coordinate(POINT_LEN - COORDINATE_LEN));
        json!({"use": "sig", "kty": "EC", "kid": self.id, "crv": "P-256", "alg": "ES256", "x": x, "y": y})
    }
}

impl std::fmt::Debug for TokenKey {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "TokenKey({})", self.id)
    }
}

/// Whether a bearer token has the shape of a JWT.
pub fn looks_like_jwt(token: &str) -> bool {
    token.split('.').count() == 3
}

/// Returns the `kid` of a token without verifying it.
pub fn key_id(token: &str) -> Option<String> {
    parse::<Header>(token.split_once('.')?.0).ok().map(|header| header.kid)
}

pub(super) fn parse<T: DeserializeOwned>(part: &str) -> Result<T, JwtError> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| JwtError::Malformed)?;
    serde_json::from_slice(&json).map_err(|_| JwtError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> TokenKey {
        TokenKey::from_pem(&TokenKey::new_pem().unwrap()).unwrap()
    }

    #[test]
    fn verify_accepts_only_untampered_tokens_of_this_key() {
        let (key, other) = (key(), key());
        let token = key.sign(&json!({"sub": "me"})).unwrap();
        assert_eq!(key.verify::<Value>(&token), Ok(json!({"sub": "me"})));
        assert_eq!(other.verify::<Value>(&token), Err(JwtError::Foreign));
        let mut parts: Vec<&str> = token.split('.').collect();
        let forged = URL_SAFE_NO_PAD.encode(r#"{"sub":"you"}"#);
        parts[1] = &forged;
        assert_eq!(key.verify::<Value>(&parts.join(".")), Err(JwtError::Signature));
    }

    #[test]
    fn other_algorithms_and_malformed_tokens_are_rejected() {
        let key = key();
        let token = key.sign(&json!({})).unwrap();
        let rest = token.split_once('.').unwrap().1;
        for alg in ["none", "HS256", "RS256"] {
            let header = URL_SAFE_NO_PAD.encode(json!({"alg": alg, "kid": key.id}).to_string());
            assert_eq!(key.verify::<Value>(&format!("{header}.{rest}")), Err(JwtError::Foreign), "{alg}");
        }
        for broken in ["", "a", "a.b", "a.b.c", "...", "é.é.é"] {
            assert_eq!(key.verify::<Value>(broken), Err(JwtError::Malformed), "{broken}");
        }
        assert_eq!(key.verify::<Value>(&"a".repeat(MAX_TOKEN_BYTES + 1)), Err(JwtError::Malformed));
    }

    #[test]
    fn key_set_has_the_kid_of_signed_tokens() {
        let key = key();
        let set = key.key_set();
        let token = key.sign(&json!({})).unwrap();
        let header: Value = parse(token.split('.').next().unwrap()).unwrap();
        assert_eq!(header["kid"], set["keys"][0]["kid"]);
        assert_eq!(set["keys"][0]["x"].as_str().unwrap().len(), 43);
        assert_eq!(set["keys"][0]["y"].as_str().unwrap().len(), 43);
    }
}
