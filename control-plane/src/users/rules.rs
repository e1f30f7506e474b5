//! Which names and lifetimes a new user may have, and the binding that gives it its role.

use jiff::SignedDuration;
use k8s_openapi::api::rbac::v1::{RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tonic::Status;
use xebec_apiserver::authn::users::UserRecord;
use xebec_apiserver::authz::rbac;
use xebec_apiserver::request::Target;
use xebec_kinds::kinds::{CLUSTER_ROLE_BINDING, ROLE_BINDING};

use crate::pki::directory::ADMIN;

const MAX_NAME_LENGTH: usize = 128;
const MAX_TTL: SignedDuration = SignedDuration::from_hours(3_650 * 24);

/// Without a colon, no name is that of a component, or has the prefix of an OpenID Connect provider.
pub(super) fn check_name(name: &str) -> Result<(), Status> {
    if name.starts_with("system:") || name == ADMIN {
        return Err(Status::invalid_argument(format!("the name {name:?} is reserved for the cluster; choose another")));
    }
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._@+-".contains(letter);
    let starts_well = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    if starts_well && name.len() <= MAX_NAME_LENGTH && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "the name must start with an ASCII letter or digit, and have at most {MAX_NAME_LENGTH} of these and of \
         `._@+-`, such as jane or jane@example.com"
    )))
}

pub(super) fn ttl(seconds: u64) -> Result<SignedDuration, Status> {
    let ttl = i64::try_from(seconds).ok().map(SignedDuration::from_secs);
    let ttl = ttl.filter(|ttl| ttl.is_positive() && *ttl <= MAX_TTL);
    ttl.ok_or_else(|| Status::invalid_argument("the TTL must be between one second and 3650 days"))
}

pub(super) fn binding_target(user: &UserRecord) -> Target {
    let kind = if user.namespace.is_some() { &ROLE_BINDING } else { &CLUSTER_ROLE_BINDING };
    Target::new(kind, user.namespace.as_deref(), &format!("xebec:user:{}", user.name))
}

pub(super) fn is_subject(subject: &serde_json::Value, name: &str) -> bool {
    subject["kind"] == "User" && subject["name"] == name
}

/// A ClusterRoleBinding has the same fields as a RoleBinding.
pub(super) fn binding(user: &UserRecord) -> serde_json::Value {
    let target = binding_target(user);
    let group = rbac::GROUP.to_owned();
    let subject =
        Subject { api_group: Some(group.clone()), kind: "User".to_owned(), name: user.name.clone(), namespace: None };
    let binding = RoleBinding {
        metadata: ObjectMeta { name: Some(target.name), namespace: target.namespace, ..ObjectMeta::default() },
        role_ref: RoleRef { api_group: group, kind: "ClusterRole".to_owned(), name: user.role.clone() },
        subjects: Some(vec![subject]),
    };
    let mut object = serde_json::to_value(binding).expect("strings always serialize to JSON");
    object["kind"] = target.kind.kind.into();
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_components_and_of_other_authenticators_are_rejected() {
        for name in ["jane", "Jane.Doe+ci@example.com", "7", &"a".repeat(128)] {
            assert!(check_name(name).is_ok(), "{name}");
        }
        let long = "a".repeat(129);
        for name in ["", "system:node:a", "kubernetes-admin", "oidc:jane", "..", "-n", "a/b", "a b", "jané", &long] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }

    #[test]
    fn ttl_is_positive_and_bounded() {
        assert_eq!(
            [0, 1, 315_360_000, 315_360_001, u64::MAX].map(|seconds| ttl(seconds).is_ok()),
            [false, true, true, false, false]
        );
    }
}
