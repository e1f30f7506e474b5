//! Evaluates authentication and authorization reviews. It uses the same authorizer as real requests, so the results
//! match.

use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::TokenReview;
use k8s_openapi::api::authorization::v1::{
    LocalSubjectAccessReview, NonResourceAttributes, ResourceAttributes, SelfSubjectAccessReview, SubjectAccessReview,
    SubjectAccessReviewSpec,
};
use k8s_openapi::api::rbac::v1::PolicyRule;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_model::Status;

use crate::authn::User;
use crate::authn::bearer::{BearerTokens, PersonToken};
use crate::authn::service_account::VerifiedToken;
use crate::authz::{Attributes, Authorizer, Decision, SubjectRules};

/// The dependencies for evaluating reviews.
pub(super) struct Reviewer<'a> {
    pub(super) authorizer: &'a dyn Authorizer,
    /// Authenticates tokens.
    pub(super) tokens: &'a BearerTokens,
    pub(super) now: Timestamp,
}

impl Reviewer<'_> {
    /// Returns the status of a valid review of this kind, submitted by `user`.
    pub(super) async fn evaluate(&self, kind: &Kind, review: &Value, user: &User) -> Result<Value, Status> {
        match kind.kind {
            "SelfSubjectReview" => Ok(json!({"userInfo": user_info(user)})),
            "SelfSubjectAccessReview" => {
                let spec = read::<SelfSubjectAccessReview>(review)?.spec;
                let access =
                    AccessAttributes { resource: spec.resource_attributes, path: spec.non_resource_attributes };
                Ok(access.authorize(user, self.authorizer))
            }
            "SubjectAccessReview" => self.subject_access(read::<SubjectAccessReview>(review)?.spec),
            "LocalSubjectAccessReview" => self.subject_access(read::<LocalSubjectAccessReview>(review)?.spec),
            "SelfSubjectRulesReview" => {
                let namespace = review["spec"]["namespace"].as_str().unwrap_or_default();
                Ok(rules(&self.authorizer.rules(user, namespace)))
            }
            "TokenReview" => self.token(review).await,
            other => Err(Status::internal(format!("unsupported review kind {other}"))),
        }
    }

    fn subject_access(&self, spec: SubjectAccessReviewSpec) -> Result<Value, Status> {
        let subject = subject(&spec);
        let access = AccessAttributes { resource: spec.resource_attributes, path: spec.non_resource_attributes };
        Ok(access.authorize(&subject, self.authorizer))
    }

    async fn token(&self, review: &Value) -> Result<Value, Status> {
        let spec = read::<TokenReview>(review)?.spec;
        let token = spec.token.unwrap_or_default();
        let audiences = spec.audiences.unwrap_or_default();
        let verified = match self.tokens.authenticate_person(&token, self.now).await? {
            PersonToken::Accepted(user, _) => match self.tokens.api_audience(&audiences) {
                Some(audience) => Ok(VerifiedToken { user, audiences: vec![audience.to_owned()] }),
                None => Err("the token is only valid for the API server audience".to_owned()),
            },
            PersonToken::Rejected(reason) => Err(reason),
            PersonToken::Other => {
                self.tokens.authenticate(&token, &audiences, self.now).map_err(|error| error.to_string())
            }
        };
        Ok(match verified {
            Ok(VerifiedToken { user, audiences }) => {
                json!({"authenticated": true, "user": user_info(&user), "audiences": audiences})
            }
            Err(error) => json!({"user": {}, "error": error}),
        })
    }
}

fn read<T: DeserializeOwned>(review: &Value) -> Result<T, Status> {
    T::deserialize(review).map_err(|error| Status::bad_request(format!("cannot parse the review: {error}")))
}

fn user_info(user: &User) -> Value {
    let mut info = json!({"username": user.name, "groups": user.groups});
    if let Some(uid) = &user.uid {
        info["uid"] = json!(uid);
    }
    if !user.extra.is_empty() {
        info["extra"] = json!(user.extra);
    }
    info
}

/// Returns exactly the user and groups in the spec. The group `system:authenticated` is not added.
fn subject(spec: &SubjectAccessReviewSpec) -> User {
    let (name, groups) = (spec.user.clone().unwrap_or_default(), spec.groups.clone().unwrap_or_default());
    User { name, uid: spec.uid.clone(), groups, extra: spec.extra.clone().unwrap_or_default() }
}

/// Either resource or non-resource attributes.
struct AccessAttributes {
    resource: Option<ResourceAttributes>,
    path: Option<NonResourceAttributes>,
}

impl AccessAttributes {
    fn authorize(&self, user: &User, authorizer: &dyn Authorizer) -> Value {
        match authorizer.authorize(&self.attributes(user)) {
            Decision::Allow => json!({"allowed": true}),
            Decision::Deny { reason } if reason.is_empty() => json!({"allowed": false}),
            Decision::Deny { reason } => json!({"allowed": false, "reason": reason}),
        }
    }

    fn attributes<'a>(&'a self, user: &'a User) -> Attributes<'a> {
        let text = |field: fn(&ResourceAttributes) -> &Option<String>| {
            self.resource.as_ref().and_then(|resource| field(resource).as_deref()).unwrap_or_default()
        };
        let named = |text: &'a str| Some(text).filter(|text| !text.is_empty());
        let path_verb = self.path.as_ref().and_then(|path| path.verb.as_deref()).unwrap_or_default();
        Attributes {
            user,
            verb: if self.path.is_some() { path_verb } else { text(|resource| &resource.verb) },
            group: text(|resource| &resource.group),
            resource: text(|resource| &resource.resource),
            subresource: text(|resource| &resource.subresource),
            namespace: named(text(|resource| &resource.namespace)),
            name: named(text(|resource| &resource.name)),
            on_node: None,
            path: self.path.as_ref().map(|path| path.path.as_deref().unwrap_or_default()),
        }
    }
}

fn rules(granted: &SubjectRules) -> Value {
    let on_paths = |rule: &&PolicyRule| rule.non_resource_urls.is_some();
    let resources: Vec<Value> = granted.rules.iter().filter(|rule| !on_paths(rule)).map(resource_rule).collect();
    let paths: Vec<Value> = granted.rules.iter().filter(on_paths).map(path_rule).collect();
    let mut status =
        json!({"resourceRules": resources, "nonResourceRules": paths, "incomplete": granted.incomplete.is_some()});
    if let Some(reason) = granted.incomplete {
        status["evaluationError"] = json!(reason);
    }
    status
}

fn resource_rule(rule: &PolicyRule) -> Value {
    let mut out = json!({"verbs": rule.verbs, "apiGroups": rule.api_groups, "resources": rule.resources});
    if let Some(names) = &rule.resource_names {
        out["resourceNames"] = json!(names);
    }
    out
}

fn path_rule(rule: &PolicyRule) -> Value {
    json!({"verbs": rule.verbs, "nonResourceURLs": rule.non_resource_urls})
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;
    use xebec_kinds::kinds;

    use super::*;
    use crate::authz::{Rbac, Union};
    use crate::cache::{Cache, Limits};
    use crate::testing::tokens;

    fn status(kind: &Kind, user: &User, spec: Value) -> Value {
        let cache = Cache::new(Limits::default());
        let union = Union::new(cache.clone(), Arc::new(Rbac::new(cache.clone())));
        let reviewer = Reviewer { authorizer: &union, tokens: &tokens(cache), now: Timestamp::UNIX_EPOCH };
        reviewer.evaluate(kind, &json!({"metadata": {}, "spec": spec}), user).now_or_never().unwrap().unwrap()
    }

    fn jane() -> User {
        User::new("jane", [])
    }

    fn admin() -> User {
        User::new("admin", ["system:masters".to_owned()])
    }

    #[test]
    fn self_subject_review_returns_the_caller() {
        let expected = json!({"userInfo": {"username": "jane", "groups": ["system:authenticated"]}});
        assert_eq!(status(&kinds::SELF_SUBJECT_REVIEW, &jane(), Value::Null), expected);
    }

    #[test]
    fn self_access_review_follows_the_authorizer() {
        let pods = json!({"resourceAttributes": {"verb": "get", "resource": "pods", "namespace": "shop"}});
        let node = json!({"resourceAttributes": {"verb": "get", "resource": "nodes", "name": "n1"}});
        let metrics = json!({"nonResourceAttributes": {"verb": "get", "path": "/metrics"}});
        let may = |user: &User, spec: &Value| {
            status(&kinds::SELF_SUBJECT_ACCESS_REVIEW, user, spec.clone())["allowed"] == true
        };
        for spec in [&pods, &node, &metrics] {
            assert!(may(&admin(), spec) && !may(&jane(), spec), "{spec}");
        }
        assert!(may(&User::node("n1"), &node) && !may(&User::node("n2"), &node));
    }

    #[test]
    fn subject_access_review_uses_only_the_given_user_and_groups() {
        let review_for = |user: &str, groups: &[&str]| {
            let node = json!({"verb": "get", "resource": "nodes", "name": "n1"});
            let spec = json!({"user": user, "groups": groups, "resourceAttributes": node});
            status(&kinds::SUBJECT_ACCESS_REVIEW, &admin(), spec)["allowed"] == true
        };
        assert!(review_for("x", &["system:masters"]));
        assert!(review_for("system:node:n1", &["system:nodes"]));
        assert!(!review_for("system:node:n1", &[]));
        assert!(!review_for("admin", &[]));
    }

    #[test]
    fn rules_review_lists_rules_and_flags_incomplete_results() {
        let admin_rules = status(&kinds::SELF_SUBJECT_RULES_REVIEW, &admin(), json!({"namespace": "shop"}));
        assert_eq!(admin_rules["resourceRules"], json!([{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]));
        assert_eq!(admin_rules["nonResourceRules"], json!([{"verbs": ["*"], "nonResourceURLs": ["*"]}]));
        assert_eq!(admin_rules["incomplete"], false);
        let none = status(&kinds::SELF_SUBJECT_RULES_REVIEW, &jane(), json!({"namespace": "shop"}));
        assert_eq!(none["resourceRules"], json!([]));
        assert_eq!(
            status(&kinds::SELF_SUBJECT_RULES_REVIEW, &User::node("n1"), json!({"namespace": "shop"}))["incomplete"],
            true
        );
    }
}
