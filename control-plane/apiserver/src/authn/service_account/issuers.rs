//! The issuer names of ServiceAccount tokens (`--service-account-issuer`). Each is also an audience of the API server.
//!
//! Masters are reconfigured one at a time while pods keep their tokens. The built-in issuer is therefore always
//! accepted. So is a token that the cluster's key signed for the API server under an issuer name that this master does
//! not know yet, or no longer knows.

use serde_json::{Value, json};

use super::ISSUER;
use super::claims::Claims;

/// The issuer settings of one master. The default issuer is [`ISSUER`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Issuers {
    /// The first is written into new tokens; all are accepted.
    pub names: Vec<String>,
    /// The `jwks_uri` of the discovery document. Defaults to the master's own address.
    pub jwks_uri: Option<String>,
}

impl Issuers {
    /// The issuer of new tokens, and their audience unless another is requested.
    pub fn current(&self) -> &str {
        self.names.first().map_or(ISSUER, String::as_str)
    }

    /// Whether `name` is one of the cluster's issuer names.
    pub fn contains(&self, name: &str) -> bool {
        name == ISSUER || self.names.iter().any(|issuer| issuer == name)
    }

    /// Whether the issuer of a correctly signed token is accepted.
    pub(super) fn accepts(&self, claims: &Claims) -> bool {
        self.contains(&claims.iss) || claims.aud.contains(&claims.iss)
    }

    /// Whether a token is valid for `audience`. A token for the API server is valid under all issuer names.
    pub(super) fn has_audience(&self, claims: &Claims, audience: &str) -> bool {
        let is_api_audience = |aud: &String| *aud == claims.iss || self.contains(aud);
        claims.aud.iter().any(|aud| aud == audience || (self.contains(audience) && is_api_audience(aud)))
    }

    /// The OpenID Connect discovery document, which points to the public keys. `api` is the `host:port` of a master.
    pub fn discovery(&self, api: &str) -> Value {
        json!({
            "issuer": self.current(),
            "jwks_uri": self.jwks_uri.clone().unwrap_or_else(|| format!("https://{api}/openid/v1/jwks")),
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["ES256"],
        })
    }
}
