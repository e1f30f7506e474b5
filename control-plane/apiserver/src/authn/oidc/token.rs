//! Reads an ID token, and checks its audience, dates and signature.
//!
//! `jsonwebtoken` decodes keys and claims and verifies signatures. Its `decode` is not used: it reads the system clock,
//! has one leeway for both dates, and cannot read the header of an ES512 token.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::{SignedDuration, Timestamp};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey};
use p521::ecdsa::signature::Verifier;
use p521::ecdsa::{Signature, VerifyingKey};
use serde::Deserialize;
use serde_json::Value;

use crate::authn::jwt;

/// The algorithms that kube-apiserver supports. All are asymmetric.
pub const SIGNING_ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512"];
/// A token with 200 group IDs has about 12 KB.
const MAX_TOKEN_BYTES: usize = 64 * 1024;
/// How far the provider's clock may be ahead. Expiry has no leeway.
const NOT_BEFORE_LEEWAY_SECONDS: f64 = 60.0;

pub(crate) struct UnverifiedToken<'a> {
    pub(super) text: &'a str,
    header: Header,
    pub(super) claims: Value,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Vec<String>>,
}

impl<'a> UnverifiedToken<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        if text.len() > MAX_TOKEN_BYTES || !jwt::looks_like_jwt(text) {
            return None;
        }
        let header = jwt::parse(text.split_once('.')?.0).ok()?;
        Some(Self { text, header, claims: jsonwebtoken::dangerous::insecure_decode_claims(text).ok()? })
    }

    pub(super) fn is_from(&self, issuer: &str) -> bool {
        // Google sometimes omits the scheme.
        self.claims["iss"] == issuer
            || (self.claims["iss"] == "accounts.google.com" && issuer == "https://accounts.google.com")
    }

    /// Checks all that needs no key.
    pub(crate) fn check(&self, audiences: &[String], algorithms: &[String], now: Timestamp) -> Result<(), String> {
        if !algorithms.contains(&self.header.alg) {
            return Err(format!("the token's algorithm is not one of {algorithms:?}"));
        }
        if self.header.crit.as_ref().is_some_and(|extensions| !extensions.is_empty()) {
            return Err("the token requires an unsupported extension (crit)".to_owned());
        }
        if !strings(&self.claims["aud"]).unwrap_or_default().iter().any(|audience| audiences.contains(audience)) {
            return Err(format!("the token's audience is not one of {audiences:?}"));
        }
        let now = now.as_duration().as_secs_f64();
        if self.time("exp")?.ok_or("the token has no expiry")? < now {
            return Err("the token has expired".to_owned());
        }
        if self.time("nbf")?.is_some_and(|start| start > now + NOT_BEFORE_LEEWAY_SECONDS) {
            return Err("the token is not valid yet".to_owned());
        }
        self.time("iat").map(drop)
    }

    /// How long a token that was just issued remains valid. `iat` corrects for a local clock that is behind.
    pub(super) fn lifetime(&self, now: Timestamp) -> Option<SignedDuration> {
        let start = self.time("iat").ok()?.unwrap_or_default().max(now.as_duration().as_secs_f64());
        SignedDuration::try_from_secs_f64(self.time("exp").ok()?? - start).ok().filter(SignedDuration::is_positive)
    }

    /// Returns seconds since 1970. Some providers quote the number.
    fn time(&self, claim: &str) -> Result<Option<f64>, String> {
        let seconds = match &self.claims[claim] {
            Value::Null => return Ok(None),
            Value::String(text) => serde_json::from_str(text).ok(),
            other => other.as_f64(),
        };
        seconds.map(Some).ok_or_else(|| format!("the claim {claim} is not a number"))
    }

    pub(super) fn is_signed_by(&self, key: &PublicKey) -> bool {
        let Some((message, signature)) = self.text.rsplit_once('.') else { return false };
        if self.header.kid.as_ref().is_some_and(|id| !id.is_empty() && Some(id) != key.id.as_ref()) {
            return false;
        }
        if self.header.alg == "ES512" {
            return verify_es512(signature, message, &key.key).is_some();
        }
        let verify = |algorithm| jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key.key, algorithm);
        self.header.alg.parse().and_then(verify).unwrap_or(false)
    }
}

fn verify_es512(signature: &str, message: &str, key: &DecodingKey) -> Option<()> {
    let key = VerifyingKey::from_sec1_bytes(key.try_get_as_bytes().ok()?).ok()?;
    let signature = Signature::from_slice(&URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
    key.verify(message.as_bytes(), &signature).ok()
}

pub(super) struct PublicKey {
    id: Option<String>,
    key: DecodingKey,
}

impl PublicKey {
    /// Returns `None` for a JSON Web Key that no supported algorithm uses.
    pub(super) fn read(jwk: &Value) -> Option<Self> {
        let jwk = Jwk::deserialize(jwk).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        matches!(key.family(), AlgorithmFamily::Rsa | AlgorithmFamily::Ec)
            .then_some(Self { id: jwk.common.key_id, key })
    }
}

/// Reads a claim that is null, a string or a list of strings.
pub(super) fn strings(claim: &Value) -> Option<Vec<String>> {
    match claim {
        Value::Null => Some(Vec::new()),
        Value::String(text) => Some(vec![text.clone()]),
        list => Vec::deserialize(list).ok(),
    }
}
