//! Reads and validates kube-apiserver's `AuthenticationConfiguration`.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use xebec_model::value::drop_nulls;

use super::keys::KeyCache;
use super::mapping::{ClaimMappings, ClaimRule, Mapping, UserRule};
use super::provider::{Provider, plain_https_url};
use crate::authn::service_account::Issuers;

const KIND: &str = "AuthenticationConfiguration";
/// They have the same fields.
const API_VERSIONS: [&str; 3] =
    ["apiserver.config.k8s.io/v1", "apiserver.config.k8s.io/v1beta1", "apiserver.config.k8s.io/v1alpha1"];
const MAX_ISSUERS: usize = 64;

/// An invalid field of an `AuthenticationConfiguration`.
#[derive(Debug, thiserror::Error)]
#[error("{field}: {problem}")]
#[non_exhaustive]
pub struct ConfigError {
    pub field: String,
    pub problem: String,
}

impl ConfigError {
    pub(super) fn new(field: &str, problem: impl ToString) -> Self {
        Self { field: field.to_owned(), problem: problem.to_string() }
    }

    pub(super) fn within(self, parent: &str) -> Self {
        Self { field: format!("{parent}.{}", self.field), ..self }
    }
}

pub(super) fn require(condition: bool, field: &str, problem: &str) -> Result<(), ConfigError> {
    if condition { Ok(()) } else { Err(ConfigError::new(field, problem)) }
}

/// Compiles each item of a list, which is given with the items before it.
pub(super) fn each<T, C>(
    field: &str,
    items: &[T],
    compile: impl Fn(&T, &[T]) -> Result<C, ConfigError>,
) -> Result<Vec<C>, ConfigError> {
    let compile_item =
        |(index, item)| compile(item, &items[..index]).map_err(|error| error.within(&format!("{field}[{index}]")));
    items.iter().enumerate().map(compile_item).collect()
}

/// A valid `AuthenticationConfiguration`.
#[derive(Default)]
pub struct AuthenticationConfig {
    pub(super) issuers: Vec<Issuer>,
    pub(super) algorithms: Vec<String>,
    anonymous: Option<Anonymous>,
}

pub(super) struct Issuer {
    pub(super) audiences: Vec<String>,
    pub(super) keys: Arc<KeyCache>,
    pub(super) mapping: Mapping,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Document {
    api_version: String,
    kind: String,
    jwt: Vec<JwtAuthenticator>,
    anonymous: Option<Anonymous>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct JwtAuthenticator {
    issuer: IssuerFields,
    claim_validation_rules: Vec<ClaimRule>,
    claim_mappings: ClaimMappings,
    user_validation_rules: Vec<UserRule>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct IssuerFields {
    url: String,
    #[serde(rename = "discoveryURL")]
    discovery_url: String,
    certificate_authority: String,
    audiences: Vec<String>,
    audience_match_policy: String,
    egress_selector_type: String,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Anonymous {
    enabled: bool,
    conditions: Vec<AnonymousCondition>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AnonymousCondition {
    path: String,
}

impl AuthenticationConfig {
    /// Sends no request. Tokens may be signed with `algorithms`, and no provider may have a name of `service_accounts`.
    pub fn read(mut document: Value, algorithms: Vec<String>, service_accounts: &Issuers) -> Result<Self, ConfigError> {
        require(document.is_object(), "kind", &format!("must be {KIND}"))?;
        drop_nulls(&mut document);
        let Document { api_version, kind, jwt, anonymous } = serde_path_to_error::deserialize(document)
            .map_err(|error| ConfigError::new(&error.path().to_string(), error.inner()))?;
        require(kind == KIND, "kind", &format!("must be {KIND}"))?;
        require(API_VERSIONS.contains(&api_version.as_str()), "apiVersion", &format!("must be {}", API_VERSIONS[0]))?;
        require(jwt.len() <= MAX_ISSUERS, "jwt", &format!("must have at most {MAX_ISSUERS} items"))?;
        let is_consistent = anonymous.as_ref().is_none_or(|rules| rules.enabled || rules.conditions.is_empty());
        require(is_consistent, "anonymous.conditions", "needs `enabled: true`")?;
        let issuers = each("jwt", &jwt, |item, earlier| {
            let url = &item.issuer.url;
            require(earlier.iter().all(|other| other.issuer.url != *url), "issuer.url", "must be unique")?;
            require(!service_accounts.contains(url), "issuer.url", "must differ from --service-account-issuer")?;
            item.compile()
        })?;
        Ok(Self { issuers, algorithms, anonymous })
    }

    /// Whether `anonymous` lets a request without credentials go on to authorization.
    pub fn allows_anonymous(&self, path: &str) -> bool {
        let Some(Anonymous { enabled, conditions }) = &self.anonymous else { return true };
        *enabled && (conditions.is_empty() || conditions.iter().any(|condition| condition.path == path))
    }
}

impl JwtAuthenticator {
    fn compile(&self) -> Result<Issuer, ConfigError> {
        let provider = self.issuer.provider().map_err(|error| error.within("issuer"))?;
        let mapping =
            Mapping::compile(&self.claim_mappings, &self.claim_validation_rules, &self.user_validation_rules)?;
        Ok(Issuer { audiences: self.issuer.audiences.clone(), keys: Arc::new(KeyCache::new(provider)), mapping })
    }
}

impl IssuerFields {
    fn provider(&self) -> Result<Provider, ConfigError> {
        plain_https_url(&self.url).map_err(|problem| ConfigError::new("url", problem))?;
        let discovery_url = (!self.discovery_url.is_empty()).then(|| plain_https_url(&self.discovery_url));
        let discovery_url = discovery_url.transpose().map_err(|problem| ConfigError::new("discoveryURL", problem))?;
        let differs = self.discovery_url.trim_end_matches('/') != self.url.trim_end_matches('/');
        require(differs, "discoveryURL", "must be the URL of the discovery document, not the issuer's")?;
        let has_audiences = !self.audiences.is_empty() && !self.audiences.iter().any(String::is_empty);
        require(has_audiences, "audiences", "must name the client that tokens are issued for")?;
        let may_omit_policy = self.audiences.len() == 1 && self.audience_match_policy.is_empty();
        require(
            may_omit_policy || self.audience_match_policy == "MatchAny",
            "audienceMatchPolicy",
            "must be MatchAny",
        )?;
        let is_direct = self.egress_selector_type.is_empty();
        require(is_direct, "egressSelectorType", "is not supported; remove it, and masters connect directly")?;
        Provider::new(&self.url, discovery_url, &self.certificate_authority)
            .map_err(|error| ConfigError::new("certificateAuthority", error))
    }
}
