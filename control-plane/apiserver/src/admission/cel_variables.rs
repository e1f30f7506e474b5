//! The CEL variables that describe an admission request to the expressions of webhooks and policies.

use std::fmt;
use std::sync::{Arc, OnceLock};

use serde_json::Value as Json;
use xebec_kinds::admission::{Check, Resource};
use xebec_model::cel::{Bindings, Budget, EvaluationError, Value};
use xebec_model::value;

use crate::authn::User;
use crate::authn::service_account::{groups, user_name};
use crate::authz::{Attributes, Authorizer, Decision};

/// Provides `object`, `oldObject`, `request`, `namespaceObject` and `authorizer`. Objects are converted to CEL values
/// on first use.
pub struct AdmissionVariables<'a> {
    object: LazyValue<'a>,
    old: LazyValue<'a>,
    request: LazyValue<'a>,
    namespace: Value,
    cel_authorizer: Arc<dyn xebec_kinds::admission::Authorizer>,
}

/// A JSON value and its lazily converted CEL value.
struct LazyValue<'a> {
    json: Option<&'a Json>,
    value: OnceLock<Value>,
}

impl<'a> LazyValue<'a> {
    fn new(json: Option<&'a Json>) -> LazyValue<'a> {
        LazyValue { json, value: OnceLock::new() }
    }

    fn get(&self) -> Value {
        self.value.get_or_init(|| self.json.map_or(Value::Null, Value::from)).clone()
    }
}

impl<'a> AdmissionVariables<'a> {
    /// Takes the `request` of an AdmissionReview without its objects, and the objects separately.
    pub fn new(
        request: &'a Json,
        (object, old): (Option<&'a Json>, Option<&'a Json>),
        user: Arc<User>,
        authorizer: Arc<dyn Authorizer>,
    ) -> AdmissionVariables<'a> {
        let cel_authorizer = Arc::new(RequestAuthorizer { user, authorizer });
        AdmissionVariables {
            object: LazyValue::new(object),
            old: LazyValue::new(old),
            request: LazyValue::new(Some(request)),
            namespace: Value::Null,
            cel_authorizer,
        }
    }

    /// Sets `namespaceObject`.
    #[must_use]
    pub fn with_namespace(self, namespace: Value) -> AdmissionVariables<'a> {
        AdmissionVariables { namespace, ..self }
    }

    /// Returns the resource that `authorizer.requestResource` checks.
    fn resource(&self) -> Resource {
        let request = self.request.json.unwrap_or(&Json::Null);
        let field = |pointer: &str| value::text(request, pointer).unwrap_or_default().to_owned();
        Resource {
            group: field("/resource/group"),
            resource: field("/resource/resource"),
            subresource: field("/subResource"),
            namespace: field("/namespace"),
            name: field("/name"),
        }
    }
}

impl Bindings for AdmissionVariables<'_> {
    fn value(&self, name: &str, _budget: &mut Budget) -> Result<Value, EvaluationError> {
        Ok(match name {
            "object" => self.object.get(),
            "oldObject" => self.old.get(),
            "request" => self.request.get(),
            "namespaceObject" => self.namespace.clone(),
            "authorizer" => xebec_kinds::admission::authorizer(self.cel_authorizer.clone()),
            "authorizer.requestResource" => {
                xebec_kinds::admission::request_resource(self.cel_authorizer.clone(), self.resource())
            }
            other => return Err(EvaluationError::invalid(format!("no such attribute(s): {other}"))),
        })
    }
}

/// Authorizes checks for the requesting user, or for a service account that the expression names.
struct RequestAuthorizer {
    user: Arc<User>,
    authorizer: Arc<dyn Authorizer>,
}

impl fmt::Debug for RequestAuthorizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestAuthorizer").field("user", &self.user).finish_non_exhaustive()
    }
}

impl xebec_kinds::admission::Authorizer for RequestAuthorizer {
    fn decide(&self, check: &Check) -> xebec_kinds::admission::Decision {
        let account = check
            .service_account
            .as_ref()
            .map(|(namespace, name)| User::new(user_name(namespace, name), groups(namespace)));
        let blank = Attributes::blank(account.as_ref().unwrap_or(&self.user), &check.verb);
        fn non_empty(text: &str) -> Option<&str> {
            Some(text).filter(|text| !text.is_empty())
        }
        let attributes = match &check.subject {
            xebec_kinds::admission::Subject::Path(path) => Attributes { path: Some(path), ..blank },
            xebec_kinds::admission::Subject::Resource(resource) => Attributes {
                group: &resource.group,
                resource: &resource.resource,
                subresource: &resource.subresource,
                namespace: non_empty(&resource.namespace),
                name: non_empty(&resource.name),
                ..blank
            },
        };
        match self.authorizer.authorize(&attributes) {
            Decision::Allow => {
                xebec_kinds::admission::Decision { allowed: true, ..xebec_kinds::admission::Decision::default() }
            }
            Decision::Deny { reason } => {
                xebec_kinds::admission::Decision { reason, ..xebec_kinds::admission::Decision::default() }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_kinds::admission::match_conditions;
    use xebec_kinds::admission::policy::MatchConditions;

    use super::*;

    #[derive(Debug)]
    struct OnlyJaneReads;

    impl Authorizer for OnlyJaneReads {
        fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
            match (attributes.user.name.as_str(), attributes.verb, attributes.resource) {
                ("jane", "get", "pods") => Decision::Allow,
                _ => Decision::Deny { reason: "no".to_owned() },
            }
        }
    }

    fn holds(expressions: &[&str]) -> Result<bool, String> {
        let name = |(index, text): (usize, &&str)| json!({"name": format!("c{index}"), "expression": text});
        let listed: Vec<Json> = expressions.iter().enumerate().map(name).collect();
        let request = json!({"operation": "UPDATE", "name": "x", "namespace": "web", "dryRun": false,
            "resource": {"group": "", "version": "v1", "resource": "pods"}, "userInfo": {"username": "jane", "groups": ["dev"]}});
        let object = json!({"metadata": {"name": "x", "labels": {"a": "b"}}});
        let user = Arc::new(User::new("jane", []));
        let variables = AdmissionVariables::new(&request, (Some(&object), None), user, Arc::new(OnlyJaneReads));
        MatchConditions::try_compile(&listed, &match_conditions()).unwrap().matches(&variables)
    }

    #[test]
    fn all_conditions_must_hold() {
        assert_eq!(holds(&[]), Ok(true));
        assert_eq!(holds(&["request.operation == 'UPDATE'", "object.metadata.labels['a'] == 'b'"]), Ok(true));
        assert_eq!(holds(&["oldObject == null", "request.userInfo.username != 'jane'"]), Ok(false));
        assert_eq!(holds(&["authorizer.requestResource.check('get').allowed()"]), Ok(true));
        assert_eq!(holds(&["authorizer.group('').resource('secrets').check('get').allowed()"]), Ok(false));
        let account = "authorizer.serviceAccount('a', 'b').group('').resource('pods').check('get').allowed()";
        assert_eq!(holds(&[account]), Ok(false));
    }

    #[test]
    fn false_match_condition_overrides_an_error_in_another() {
        assert_eq!(holds(&["object.spec.nothing == 1", "1 == 2"]), Ok(false));
        let failed = holds(&["1 == 1", "object.spec.nothing == 1"]).unwrap_err();
        assert!(failed.contains("match condition 'c1': no such key"), "{failed}");
    }
}
