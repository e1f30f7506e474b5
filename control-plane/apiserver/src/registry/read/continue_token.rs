//! The continue token of a paginated list: opaque to clients, and valid on every master.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use xebec_model::Status;

/// The position after which the next page starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContinueToken {
    /// The version of the token format.
    v: String,
    /// The revision of the whole list, or [`ANY_REVISION`].
    rv: i64,
    /// The last key returned, without the kind's prefix.
    pub(super) start: String,
    /// The number of remaining objects, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) left: Option<u64>,
    /// When the list was started, in Unix seconds.
    #[serde(default)]
    pub(super) since: i64,
}

const TOKEN_VERSION: &str = "meta.k8s.io/v1";
/// Continues the list at whatever revision is current.
const ANY_REVISION: i64 = -1;
/// Seconds for which a list can be continued at its revision. Shorter than the store's history, and familiar to
/// Kubernetes clients, since kube-apiserver compacts at about the same rate.
const LIFETIME_SECONDS: i64 = 300;

impl ContinueToken {
    /// Creates a token that continues at the revision of a list that was started at `since`.
    pub(super) fn new(revision: u64, start: String, left: Option<u64>, since: i64) -> ContinueToken {
        ContinueToken { v: TOKEN_VERSION.into(), rv: i64::try_from(revision).unwrap_or(i64::MAX), start, left, since }
    }

    /// Whether the list was started too long ago to continue at its revision.
    pub(super) fn is_expired(&self, now: i64) -> bool {
        now.saturating_sub(self.since) >= LIFETIME_SECONDS
    }

    /// Returns a token for the same position at the latest revision. Objects already listed may have changed since, and
    /// the remaining count is an estimate.
    pub(super) fn inconsistent(&self) -> ContinueToken {
        ContinueToken { rv: ANY_REVISION, ..self.clone() }
    }

    /// The revision to continue at. `None` means the latest.
    pub(super) fn revision(&self) -> Option<u64> {
        u64::try_from(self.rv).ok()
    }

    pub(crate) fn encode(&self) -> String {
        let json = serde_json::to_vec(self).expect("strings and numbers always encode");
        URL_SAFE_NO_PAD.encode(json)
    }

    pub(crate) fn decode(text: &str) -> Result<ContinueToken, Status> {
        let invalid = || Status::bad_request("continue key is not valid: it was not issued by this API server");
        let json = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map_err(|_| invalid())?;
        let token: ContinueToken = serde_json::from_slice(&json).map_err(|_| invalid())?;
        let is_valid =
            token.v == TOKEN_VERSION && (token.rv > 0 || token.rv == ANY_REVISION) && !token.start.is_empty();
        is_valid.then_some(token).ok_or_else(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trips_and_malformed_tokens_are_rejected() {
        let token = ContinueToken::new(7, "web/a".into(), Some(3), 100);
        assert_eq!(ContinueToken::decode(&token.encode()).unwrap(), token);
        let any = ContinueToken::decode(&token.inconsistent().encode()).unwrap();
        assert_eq!((any.revision(), any.start.as_str(), any.left), (None, "web/a", Some(3)));
        assert_eq!([99, 399, 400].map(|now| token.is_expired(now)), [false, false, true]);
        let encode = |json: &str| URL_SAFE_NO_PAD.encode(json);
        for malformed in [
            String::new(),
            "!!".into(),
            encode("{}"),
            encode(r#"{"v":"x","rv":1,"start":"a"}"#),
            encode(r#"{"v":"meta.k8s.io/v1","rv":0,"start":"a"}"#),
            encode(r#"{"v":"meta.k8s.io/v1","rv":-2,"start":"a"}"#),
            encode(r#"{"v":"meta.k8s.io/v1","rv":1,"start":""}"#),
        ] {
            assert_eq!(ContinueToken::decode(&malformed).unwrap_err().code, 400, "{malformed}");
        }
    }
}
