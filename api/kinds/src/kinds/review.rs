//! Authentication and authorization reviews. A review is created, answered in its `status`, and not stored.

use k8s_openapi::api::authentication::v1::TokenReview;
use k8s_openapi::api::authorization::v1::{
    LocalSubjectAccessReview, SelfSubjectAccessReview, SelfSubjectRulesReview, SubjectAccessReview,
    SubjectAccessReviewSpec,
};
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::kinds as descriptors;
use xebec_model::value::text;

use crate::checks;
use crate::kind::{Kind, Strategy};

/// Checks whether the caller may perform an action.
pub static SELF_SUBJECT_ACCESS_REVIEW: Kind =
    Kind { strategy: &SelfAccessReviewStrategy, ..Kind::new(&descriptors::SELF_SUBJECT_ACCESS_REVIEW) };

/// Checks whether a user or group may perform an action.
pub static SUBJECT_ACCESS_REVIEW: Kind =
    Kind { strategy: &AccessReviewStrategy, ..Kind::new(&descriptors::SUBJECT_ACCESS_REVIEW) };

/// Checks whether a user or group may perform an action in a namespace.
pub static LOCAL_SUBJECT_ACCESS_REVIEW: Kind =
    Kind { strategy: &LocalAccessReviewStrategy, ..Kind::new(&descriptors::LOCAL_SUBJECT_ACCESS_REVIEW) };

/// Lists the actions that the caller may perform.
pub static SELF_SUBJECT_RULES_REVIEW: Kind =
    Kind { strategy: &SelfRulesReviewStrategy, ..Kind::new(&descriptors::SELF_SUBJECT_RULES_REVIEW) };

/// Returns the caller's identity.
pub static SELF_SUBJECT_REVIEW: Kind = Kind { ..Kind::new(&descriptors::SELF_SUBJECT_REVIEW) };

/// Authenticates a token.
pub static TOKEN_REVIEW: Kind = Kind { strategy: &TokenReviewStrategy, ..Kind::new(&descriptors::TOKEN_REVIEW) };

struct SelfAccessReviewStrategy;

impl Strategy for SelfAccessReviewStrategy {
    fn validate(&self, review: &Value) -> FieldErrors {
        checks::typed(review, |review: &SelfSubjectAccessReview, errors| {
            let spec = &review.spec;
            require_one_attribute_set(
                spec.resource_attributes.is_some(),
                spec.non_resource_attributes.is_some(),
                errors,
            );
        })
    }
}

struct AccessReviewStrategy;

impl Strategy for AccessReviewStrategy {
    fn validate(&self, review: &Value) -> FieldErrors {
        checks::typed(review, |review: &SubjectAccessReview, errors| validate_subject_review(&review.spec, errors))
    }
}

/// Checks that the spec has exactly one set of attributes, and names a user or group.
fn validate_subject_review(spec: &SubjectAccessReviewSpec, errors: &mut FieldErrors) {
    require_one_attribute_set(spec.resource_attributes.is_some(), spec.non_resource_attributes.is_some(), errors);
    let groups = spec.groups.as_ref().is_some_and(|groups| !groups.is_empty());
    let named = groups || spec.user.as_ref().is_some_and(|user| !user.is_empty());
    errors.require(named, || {
        FieldError::required(&FieldPath::new("spec.user"), "at least one of user or group must be specified")
    });
}

struct LocalAccessReviewStrategy;

impl Strategy for LocalAccessReviewStrategy {
    fn validate(&self, review: &Value) -> FieldErrors {
        let mut errors = checks::typed(review, |review: &LocalSubjectAccessReview, errors| {
            validate_subject_review(&review.spec, errors);
        });
        let path = FieldPath::new("spec.resourceAttributes.namespace");
        let (namespace, requested) =
            (text(review, "/metadata/namespace"), text(review, "/spec/resourceAttributes/namespace"));
        errors.require(namespace == requested, || {
            FieldError::invalid(&path, requested.unwrap_or_default(), "must match metadata.namespace")
        });
        errors.require(review.pointer("/spec/nonResourceAttributes").is_none(), || {
            let detail = "not allowed in a namespaced review";
            FieldError::forbidden(&FieldPath::new("spec.nonResourceAttributes"), detail)
        });
        errors
    }
}

struct TokenReviewStrategy;

impl Strategy for TokenReviewStrategy {
    fn validate(&self, review: &Value) -> FieldErrors {
        checks::typed(review, |review: &TokenReview, errors| {
            let has_token = review.spec.token.as_ref().is_some_and(|token| !token.is_empty());
            errors.require(has_token, || {
                FieldError::required(&FieldPath::new("spec.token"), "the token to authenticate")
            });
        })
    }
}

struct SelfRulesReviewStrategy;

impl Strategy for SelfRulesReviewStrategy {
    fn validate(&self, review: &Value) -> FieldErrors {
        let named = text(review, "/spec/namespace").is_some_and(|namespace| !namespace.is_empty());
        checks::typed(review, |_: &SelfSubjectRulesReview, errors| {
            errors.require(named, || {
                FieldError::required(&FieldPath::new("spec.namespace"), "the namespace to review rules for")
            });
        })
    }
}

fn require_one_attribute_set(resource: bool, path: bool, errors: &mut FieldErrors) {
    errors.require(resource != path, || {
        let detail = "exactly one of resourceAttributes or nonResourceAttributes must be specified";
        FieldError::required(&FieldPath::new("spec.resourceAttributes"), detail)
    });
}
