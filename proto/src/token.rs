//! The text form of join tokens: `XB1<sha256 of the serving CA>::<id>.<secret>`.
//!
//! The hash lets a joining machine, which has no trusted CA yet, verify the cluster before it sends the secret.

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};

const PREFIX: &str = "XB1";
const HASH_HEX: usize = 64;
/// The lengths of the ID and the secret in tokens that masters generate.
const ID_HEX: usize = 10;
const SECRET_HEX: usize = 40;
/// The prefix of a k3s token in its full form.
const K3S_PREFIX: &str = "K10";

/// The parts of a join token. `Debug` hides the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// SHA-256 of the serving CA's DER.
    pub ca_hash: [u8; 32],
    /// Identifies the token in listings.
    pub id: String,
    /// The credential that authorizes the join.
    pub secret: String,
}

/// An error parsing a token. Never includes the input, which may contain a secret.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum TokenError {
    /// The prefix or the `::` separator is missing.
    #[error("a join token starts with {PREFIX} and has the form XB1<sha256 of the CA certificate>::<id>.<secret>")]
    Form,
    /// The hash part is not 64 hexadecimal digits.
    #[error("the join token's CA hash is not 64 hexadecimal digits: check that the whole token was copied")]
    Hash,
    /// The ID or secret is missing, or has characters other than lower-case letters and digits.
    #[error("the join token's part after `::` is not <id>.<secret>: check that the whole token was copied")]
    Credential,
    /// The input is only a prefix of a token.
    #[error("the join token is truncated: copy all of its {} characters", PREFIX.len() + HASH_HEX + ID_HEX + SECRET_HEX + "::.".len())]
    Truncated,
    /// The input is a k3s token.
    #[error("this is a k3s token, and Xebec cannot join a k3s cluster: Xebec join tokens start with {PREFIX}")]
    K3s,
}

impl JoinToken {
    /// Returns the full token, including the secret, for the one time that it is displayed.
    pub fn reveal(&self) -> String {
        format!("{PREFIX}{}::{}.{}", hex(&self.ca_hash), self.id, self.secret)
    }

    /// Whether the given CA matches the token's hash.
    pub fn matches_ca(&self, ca_der: &[u8]) -> bool {
        <[u8; 32]>::from(Sha256::digest(ca_der)) == self.ca_hash
    }
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({PREFIX}{}::{}.…)", hex(&self.ca_hash), self.id)
    }
}

impl FromStr for JoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let text = text.trim();
        if text.starts_with(K3S_PREFIX) && text.contains("::") {
            return Err(TokenError::K3s);
        }
        let rest = text.strip_prefix(PREFIX).ok_or(TokenError::Form)?;
        if is_truncated(rest) {
            return Err(TokenError::Truncated);
        }
        let (hash, credential) = rest.split_once("::").ok_or(TokenError::Form)?;
        let ca_hash = unhex(hash).ok_or(TokenError::Hash)?;
        let (id, secret) = credential.split_once('.').ok_or(TokenError::Credential)?;
        if !is_valid_credential_part(id) || !is_valid_credential_part(secret) {
            return Err(TokenError::Credential);
        }
        Ok(Self { ca_hash, id: id.to_owned(), secret: secret.to_owned() })
    }
}

/// Whether the text after the prefix is well-formed as far as it goes, but too short.
fn is_truncated(rest: &str) -> bool {
    let template = format!("{}::{}.{}", "x".repeat(HASH_HEX), "x".repeat(ID_HEX), "x".repeat(SECRET_HEX));
    let matches_template =
        |(found, expected): (u8, u8)| if expected == b'x' { found.is_ascii_hexdigit() } else { found == expected };
    rest.len() < template.len() && rest.bytes().zip(template.bytes()).all(matches_template)
}

fn is_valid_credential_part(text: &str) -> bool {
    !text.is_empty() && text.len() <= 128 && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
}

/// Encodes bytes as lower-case hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Decodes 64 hexadecimal digits into 32 bytes.
pub fn unhex(text: &str) -> Option<[u8; 32]> {
    if text.len() != HASH_HEX || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let mut out = [0; 32];
    for (i, byte) in out.iter_mut().enumerate() {
        *byte = u8::from_str_radix(text.get(2 * i..2 * i + 2)?, 16).ok()?;
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> JoinToken {
        JoinToken { ca_hash: [0xab; 32], id: "k3f9".into(), secret: "s3cret".into() }
    }

    #[test]
    fn token_round_trips() {
        assert_eq!(sample().reveal().parse(), Ok(sample()));
        assert_eq!(format!(" {}\n", sample().reveal()).parse(), Ok(sample()));
    }

    #[test]
    fn rejects_malformed_tokens() {
        let hash = "ab".repeat(32);
        let check = |text: &str, expect| assert_eq!(text.parse::<JoinToken>(), Err(expect), "{text}");
        check("", TokenError::Form);
        check("K10abc::a.b", TokenError::K3s);
        check(&format!("K10{hash}::server:password"), TokenError::K3s);
        check("password", TokenError::Form);
        check(&format!("XB1{hash}:a.b"), TokenError::Form);
        check("XB1abc::a.b", TokenError::Hash);
        check(&format!("XB1{}::a.b", "+a".repeat(32)), TokenError::Hash);
        check(&format!("XB1{hash}::xy"), TokenError::Credential);
        check(&format!("XB1{hash}::.b"), TokenError::Credential);
        check(&format!("XB1{hash}::a."), TokenError::Credential);
        check(&format!("XB1{hash}::a.B"), TokenError::Credential);
    }

    #[test]
    fn debug_hides_the_secret() {
        assert!(!format!("{:?}", sample()).contains("s3cret"));
    }

    #[test]
    fn detects_truncation_at_any_length() {
        let token = JoinToken { id: hex(&[1; 5]), secret: hex(&[0xc2; 20]), ..sample() }.reveal();
        assert!(token.parse::<JoinToken>().is_ok());
        for length in PREFIX.len()..token.len() {
            assert_eq!(token[..length].parse::<JoinToken>(), Err(TokenError::Truncated), "{length}");
        }
        assert!(TokenError::Truncated.to_string().contains(&token.len().to_string()));
    }
}
