//! Turns the claims of a verified token into a user: `claimValidationRules`, `claimMappings` and `userValidationRules`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::cel::Type;
use xebec_model::names::dns_subdomain;

use super::config::{ConfigError, each, require};
use super::expression::{TokenExpression, selects_claim};
use super::token::strings;
use crate::authn::User;

const CREDENTIAL_ID: &str = "authentication.kubernetes.io/credential-id";

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ClaimMappings {
    username: ClaimOrExpression,
    groups: ClaimOrExpression,
    uid: ClaimOrExpression,
    extra: Vec<ExtraMapping>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ClaimOrExpression {
    claim: String,
    prefix: Option<String>,
    expression: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct ExtraMapping {
    key: String,
    value_expression: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct ClaimRule {
    claim: String,
    required_value: String,
    expression: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct UserRule {
    expression: String,
    message: String,
}

pub(super) struct Mapping {
    claim_rules: Vec<Rule>,
    username: Source,
    groups: Option<Source>,
    uid: Option<Source>,
    extra: Vec<(String, Source)>,
    user_rules: Vec<Rule>,
}

enum Source {
    Claim { name: String, prefix: String },
    Expression(TokenExpression),
}

enum Rule {
    Claim { name: String, value: String },
    Expression { expression: TokenExpression, message: String },
}

impl Mapping {
    pub(super) fn compile(
        mappings: &ClaimMappings,
        claim_rules: &[ClaimRule],
        user_rules: &[UserRule],
    ) -> Result<Self, ConfigError> {
        let ClaimMappings { username, groups, uid, extra } = mappings;
        let mut expressions = claim_rules.iter().map(|rule| &rule.expression).chain([&username.expression]);
        let checks_email = expressions.any(|text| selects_claim(text, "email_verified"))
            || extra.iter().any(|mapping| selects_claim(&mapping.value_expression, "email_verified"));
        require(
            checks_email || !selects_claim(&username.expression, "email"),
            "claimMappings.username.expression",
            "uses claims.email; add a claim validation rule such as `claims.?email_verified.orValue(true) == true`",
        )?;
        let compile = |field, source: &ClaimOrExpression, has_prefix| {
            source.compile(has_prefix).map_err(|error| error.within(field).within("claimMappings"))
        };
        let no_username = || ConfigError::new("claimMappings.username", "needs a claim or an expression");
        Ok(Self {
            claim_rules: each("claimValidationRules", claim_rules, ClaimRule::compile)?,
            username: compile("username", username, true)?.ok_or_else(no_username)?,
            groups: compile("groups", groups, true)?,
            uid: compile("uid", uid, false)?,
            extra: each("claimMappings.extra", extra, ExtraMapping::compile)?,
            user_rules: each("userValidationRules", user_rules, |rule, _| rule.compile())?,
        })
    }

    pub(super) fn user(&self, claims: &Value) -> Result<User, String> {
        for rule in &self.claim_rules {
            rule.check(claims)?;
        }
        let name = self.username(claims)?;
        let groups = self.groups.as_ref().map(|source| source.list(claims)).transpose()?.unwrap_or_default();
        let uid = self.uid.as_ref().map(|source| source.text(claims)).transpose()?.unwrap_or_default();
        let extra = self.extra(claims)?;
        // Before `system:authenticated` is added, since a common rule forbids all `system:` groups.
        let user = json!({"username": name, "uid": uid, "groups": groups, "extra": extra});
        for rule in &self.user_rules {
            rule.check(&user)?;
        }
        Ok(User { uid: Some(uid).filter(|uid| !uid.is_empty()), extra, ..User::new(name, groups) })
    }

    fn username(&self, claims: &Value) -> Result<String, String> {
        let is_email = matches!(&self.username, Source::Claim { name, .. } if name == "email");
        if is_email && claims.get("email_verified").is_some_and(|verified| verified != true) {
            return Err("the provider has not verified the email address".to_owned());
        }
        let name = self.username.text(claims)?;
        if name.is_empty() { Err("the user name is empty".to_owned()) } else { Ok(name) }
    }

    fn extra(&self, claims: &Value) -> Result<BTreeMap<String, Vec<String>>, String> {
        let mut extra = BTreeMap::new();
        if let Some(id) = claims["jti"].as_str().filter(|id| !id.is_empty()) {
            extra.insert(CREDENTIAL_ID.to_owned(), vec![format!("JTI={id}")]);
        }
        for (key, source) in &self.extra {
            extra.insert(key.clone(), source.list(claims)?);
        }
        extra.retain(|_, values| !values.is_empty());
        Ok(extra)
    }
}

impl ClaimOrExpression {
    fn compile(&self, has_prefix: bool) -> Result<Option<Source>, ConfigError> {
        if !self.expression.is_empty() {
            require(self.claim.is_empty(), "claim", "cannot be combined with an expression")?;
            require(self.prefix.is_none(), "prefix", "cannot be combined with an expression")?;
            let expression = TokenExpression::of_claims("expression", &self.expression, &Type::Dyn)?;
            return Ok(Some(Source::Expression(expression)));
        }
        if self.claim.is_empty() {
            return Ok(None);
        }
        let problem = if has_prefix { "is required with a claim; use \"\" for none" } else { "is not allowed here" };
        require(self.prefix.is_some() == has_prefix, "prefix", problem)?;
        Ok(Some(Source::Claim { name: self.claim.clone(), prefix: self.prefix.clone().unwrap_or_default() }))
    }
}

impl ExtraMapping {
    fn compile(&self, earlier: &[Self]) -> Result<(String, Source), ConfigError> {
        let (domain, path) = self.key.split_once('/').unwrap_or_default();
        let is_allowed =
            |letter: char| matches!(letter, 'a'..='z' | '0'..='9') || "/-._~%!$&'()*+,;=:".contains(letter);
        let is_valid = dns_subdomain(domain).is_ok() && !path.is_empty() && path.chars().all(is_allowed);
        require(is_valid, "key", "must be a domain and a path in lower case, such as example.com/tenant")?;
        let is_reserved = [".k8s.io", ".kubernetes.io"].iter().any(|suffix| format!(".{domain}").ends_with(suffix));
        require(!is_reserved, "key", "must not be under k8s.io or kubernetes.io")?;
        require(earlier.iter().all(|other| other.key != self.key), "key", "must be unique")?;
        let expression = TokenExpression::of_claims("valueExpression", &self.value_expression, &Type::Dyn)?;
        Ok((self.key.clone(), Source::Expression(expression)))
    }
}

impl ClaimRule {
    fn compile(&self, earlier: &[Self]) -> Result<Rule, ConfigError> {
        if self.claim.is_empty() {
            require(self.required_value.is_empty(), "requiredValue", "needs a claim")?;
            let expression = TokenExpression::of_claims("expression", &self.expression, &Type::Bool)?;
            return Ok(Rule::Expression { expression, message: self.message.clone() });
        }
        require(self.expression.is_empty(), "expression", "cannot be combined with a claim")?;
        require(self.message.is_empty(), "message", "cannot be combined with a claim")?;
        require(earlier.iter().all(|other| other.claim != self.claim), "claim", "must be unique")?;
        Ok(Rule::Claim { name: self.claim.clone(), value: self.required_value.clone() })
    }
}

impl UserRule {
    fn compile(&self) -> Result<Rule, ConfigError> {
        let expression = TokenExpression::of_user("expression", &self.expression)?;
        Ok(Rule::Expression { expression, message: self.message.clone() })
    }
}

impl Source {
    fn text(&self, claims: &Value) -> Result<String, String> {
        match self {
            Source::Claim { name, prefix } => match &claims[name] {
                Value::String(text) => Ok(format!("{prefix}{text}")),
                _ => Err(format!("the claim {name:?} is missing from the ID token, or is not a string")),
            },
            Source::Expression(expression) => match expression.evaluate(claims)? {
                Value::String(text) => Ok(text),
                _ => Err(format!("the expression {:?} must return a string", expression.text())),
            },
        }
    }

    fn list(&self, claims: &Value) -> Result<Vec<String>, String> {
        match self {
            // Without its groups, the user could pass a rule that excludes one of them.
            Source::Claim { name, .. } if claims.get(name).is_none() && claims["_claim_names"].get(name).is_some() => {
                Err(format!("the claim {name:?} must be in the token: distributed claims are not supported"))
            }
            Source::Claim { name, prefix } => {
                let items = strings(&claims[name]).ok_or_else(|| format!("the claim {name:?} must contain strings"))?;
                Ok(items.iter().map(|item| format!("{prefix}{item}")).collect())
            }
            Source::Expression(expression) => {
                let items = strings(&expression.evaluate(claims)?);
                let items =
                    items.ok_or_else(|| format!("the expression {:?} must return strings", expression.text()))?;
                Ok(items.into_iter().filter(|item| !item.is_empty()).collect())
            }
        }
    }
}

impl Rule {
    fn check(&self, input: &Value) -> Result<(), String> {
        match self {
            Rule::Claim { name, value } if input[name] == *value => Ok(()),
            Rule::Claim { name, value } => Err(format!("the claim {name:?} must be {value:?}")),
            Rule::Expression { expression, message } => match expression.evaluate(input)? {
                Value::Bool(true) => Ok(()),
                _ if message.is_empty() => Err(format!("the rule {:?} is not met", expression.text())),
                _ => Err(message.clone()),
            },
        }
    }
}
