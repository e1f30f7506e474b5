//! The names under which a cluster issues ServiceAccount tokens (`--service-account-issuer`). Each is an audience of the API too.
//!
//! Masters are reconfigured one after the other while pods keep their tokens. So the built-in issuer is always accepted, and so is a token
//! that the cluster's key has signed for the API under a name that this master does not know yet, or any more.

use serde_json::{Value, json};

use super::ISSUER;
use super::claims::Claims;

/// The settings of one master. The default issues as [`ISSUER`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Issuers {
    /// The first is written into new tokens; all are accepted.
    pub names: Vec<String>,
    /// The `jwks_uri` of the discovery document, if that is not to be the master's own address.
    pub jwks_uri: Option<String>,
}

impl Issuers {
    /// The issuer of new tokens, and their audience unless another is requested.
    pub fn current(&self) -> &str {
        self.names.first().map_or(ISSUER, String::as_str)
    }

    /// Whether this is a name of the cluster.
    pub fn contains(&self, name: &str) -> bool {
        name == ISSUER || self.names.iter().any(|one| one == name)
    }

    /// Whether the issuer of a token with a good signature is accepted.
    pub(super) fn accepts(&self, claims: &Claims) -> bool {
        self.contains(&claims.iss) || claims.aud.contains(&claims.iss)
    }

    /// Whether a token is for this audience. One that is for the API is so under each of its names.
    pub(super) fn is_for(&self, claims: &Claims, audience: &str) -> bool {
        let names_api = |one: &String| *one == claims.iss || self.contains(one);
        claims.aud.iter().any(|one| one == audience || (self.contains(audience) && names_api(one)))
    }

    /// The document that leads OpenID Connect clients to the public keys; `api` is `host:port` of a master.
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
