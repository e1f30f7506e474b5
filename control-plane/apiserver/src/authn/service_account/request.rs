//! Parses and validates TokenRequests.

use k8s_openapi::api::authentication::v1::TokenRequest;
use serde::Deserialize;
use serde_json::Value;
use xebec_model::{FieldError, FieldErrors, FieldPath, Status};

/// The default of `expirationSeconds`.
const DEFAULT_SECONDS: i64 = 3600;
/// Shorter-lived tokens would have to be renewed constantly.
const MIN_SECONDS: i64 = 10 * 60;
/// The API's upper limit for `expirationSeconds`.
pub const MAX_SECONDS: i64 = 1 << 32;
/// The lifetime that admission requests for every pod's default token: one hour, plus a few seconds to distinguish
/// these tokens from explicitly requested ones.
pub const POD_DEFAULT_TOKEN_SECONDS: i64 = 3607;
/// The actual lifetime of a pod's default token.
const EXTENDED_SECONDS: i64 = 365 * 24 * 60 * 60;

/// A validated request, with defaults applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRequestSpec {
    /// Never empty.
    pub audiences: Vec<String>,
    /// The requested lifetime.
    pub seconds: i64,
    /// The request's `boundObjectRef`.
    pub bound: Option<BoundObjectRef>,
}

impl TokenRequestSpec {
    /// The actual lifetime of the token in seconds. Older client libraries and scripts read the pod's token only once,
    /// so a pod's default token is extended. The node still renews it according to the requested lifetime, and it is
    /// revoked when the pod is deleted.
    pub fn lifetime_seconds(&self, issuer: &str) -> i64 {
        let is_pod_bound = self.bound.as_ref().is_some_and(|bound| bound.kind == BoundObjectKind::Pod);
        let is_pod_default = is_pod_bound && self.seconds == POD_DEFAULT_TOKEN_SECONDS && self.audiences == [issuer];
        if is_pod_default { EXTENDED_SECONDS } else { self.seconds }
    }
}

/// The requested `boundObjectRef`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundObjectRef {
    pub kind: BoundObjectKind,
    pub name: String,
    /// Empty to accept the object's current UID.
    pub uid: String,
}

/// The kinds that a token can be bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundObjectKind {
    /// A pod that runs as the account.
    Pod,
    /// A Secret in the account's namespace.
    Secret,
    Node,
}

impl BoundObjectKind {
    fn parse(kind: &str, api_version: &str) -> Option<Self> {
        match (kind, api_version) {
            ("Pod", "v1") => Some(Self::Pod),
            ("Secret", "v1") => Some(Self::Secret),
            ("Node", "v1") => Some(Self::Node),
            _ => None,
        }
    }
}

/// Parses and validates a TokenRequest, reporting all field errors.
pub fn read(body: &Value, issuer: &str) -> Result<Result<TokenRequestSpec, FieldErrors>, Status> {
    let request = TokenRequest::deserialize(body)
        .map_err(|error| Status::bad_request(format!("the TokenRequest cannot be read: {error}")))?;
    let mut errors = FieldErrors::new();
    let spec = FieldPath::new("spec");
    let requested = request.spec;
    let seconds = requested.expiration_seconds.unwrap_or(DEFAULT_SECONDS);
    check_seconds(seconds, &spec.child("expirationSeconds"), &mut errors);
    let bound = requested.bound_object_ref.and_then(|object| {
        let (kind, version) = (object.kind.unwrap_or_default(), object.api_version.unwrap_or_default());
        let path = spec.child("boundObjectRef");
        let name = object.name.unwrap_or_default();
        errors.require(!name.is_empty(), || FieldError::required(&path.child("name"), "the object's name"));
        let Some(kind) = BoundObjectKind::parse(&kind, &version) else {
            let detail = "a token can only be bound to a Pod, Secret or Node of apiVersion v1";
            errors.push(FieldError::invalid(&path.child("kind"), serde_json::json!(kind), detail));
            return None;
        };
        Some(BoundObjectRef { kind, name, uid: object.uid.unwrap_or_default() })
    });
    if !errors.is_empty() {
        return Ok(Err(errors));
    }
    let mut audiences = requested.audiences;
    audiences.retain(|audience| !audience.is_empty());
    if audiences.is_empty() {
        audiences.push(issuer.to_owned());
    }
    Ok(Ok(TokenRequestSpec { audiences, seconds, bound }))
}

fn check_seconds(seconds: i64, path: &FieldPath, errors: &mut FieldErrors) {
    let detail = match seconds {
        ..MIN_SECONDS => "may not specify a duration less than 10 minutes",
        MIN_SECONDS..=MAX_SECONDS => return,
        _ => "may not specify a duration larger than 2^32 seconds",
    };
    errors.push(FieldError::invalid(path, serde_json::json!(seconds), detail));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(spec: Value, expect: Result<TokenRequestSpec, &[&str]>) {
        let read = read(&json!({"spec": spec}), "api").unwrap();
        let fields = |errors: FieldErrors| errors.iter().map(|error| error.path.to_string()).collect::<Vec<_>>();
        match expect {
            Ok(requested) => assert_eq!(read.map_err(fields), Ok(requested)),
            Err(paths) => assert_eq!(read.map_err(fields).unwrap_err(), paths),
        }
    }

    #[test]
    fn defaults_are_one_hour_and_api_audience() {
        check(json!({}), Ok(TokenRequestSpec { audiences: vec!["api".into()], seconds: 3600, bound: None }));
        let binding = BoundObjectRef { kind: BoundObjectKind::Pod, name: "p".into(), uid: "u".into() };
        check(
            json!({"audiences": ["vault"], "expirationSeconds": 600,
                "boundObjectRef": {"kind": "Pod", "apiVersion": "v1", "name": "p", "uid": "u"}}),
            Ok(TokenRequestSpec { audiences: vec!["vault".into()], seconds: 600, bound: Some(binding) }),
        );
    }

    #[test]
    fn only_pod_default_token_lifetime_is_extended() {
        let lifetime_seconds = |audience: &str, seconds: i64, kind: &str| {
            let bound = json!({"kind": kind, "apiVersion": "v1", "name": "p"});
            let spec = json!({"audiences": [audience], "expirationSeconds": seconds, "boundObjectRef": bound});
            super::read(&json!({"spec": spec}), "api").unwrap().unwrap().lifetime_seconds("api")
        };
        assert_eq!(lifetime_seconds("api", 3607, "Pod"), 31_536_000);
        assert_eq!(lifetime_seconds("api", 3600, "Pod"), 3600);
        assert_eq!(lifetime_seconds("api", 3607, "Secret"), 3607);
        assert_eq!(lifetime_seconds("vault", 3607, "Pod"), 3607);
    }

    #[test]
    fn invalid_expiration_or_bound_object_is_rejected() {
        check(json!({"expirationSeconds": 599}), Err(&["spec.expirationSeconds"]));
        check(json!({"expirationSeconds": (1_i64 << 32) + 1}), Err(&["spec.expirationSeconds"]));
        check(json!({"boundObjectRef": {"kind": "Pod", "apiVersion": "v1"}}), Err(&["spec.boundObjectRef.name"]));
        check(
            json!({"boundObjectRef": {"kind": "ConfigMap", "apiVersion": "v1", "name": "c"}}),
            Err(&["spec.boundObjectRef.kind"]),
        );
        assert!(super::read(&json!({"spec": {"audiences": "x"}}), "api").is_err());
    }
}
