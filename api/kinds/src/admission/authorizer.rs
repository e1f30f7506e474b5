//! The `authorizer` library: authorization checks from within an expression.
//!
//! A check is built by chaining calls:
//! `authorizer.group('').resource('pods').namespace('default').check('create').allowed()`. The authorizer is not consulted until `check`.

use std::fmt;
use std::sync::Arc;

use xebec_cel::{Arguments, EvaluationError, Library, Opaque, Row, Value};

type CallResult = Result<Value, EvaluationError>;

/// Cost of one authorization check. Two fit within the per-expression limit.
const CHECK_COST: u64 = 350_000;

/// Makes authorization decisions for expressions.
pub trait Authorizer: fmt::Debug + Send + Sync {
    fn decide(&self, check: &Check) -> Decision;
}

/// An authorization request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The service account to check, as namespace and name. `None` checks the requesting user.
    pub service_account: Option<(String, String)>,
    pub verb: String,
    pub subject: Subject,
}

/// The target of an authorization check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A non-resource URL path.
    Path(String),
    Resource(Resource),
}

/// Resource attributes of a check. Unspecified attributes are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resource {
    pub group: String,
    /// The plural resource name.
    pub resource: String,
    pub subresource: String,
    pub namespace: String,
    /// The object name.
    pub name: String,
}

/// An authorization decision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    pub allowed: bool,
    pub reason: String,
    /// Set if the check could not be completed.
    pub error: Option<String>,
}

/// Returns the value of the `authorizer` variable.
pub fn authorizer(authorizer: Arc<dyn Authorizer>) -> Value {
    Value::opaque(AuthorizerValue { authorizer, service_account: None })
}

/// Returns the value of the `authorizer.requestResource` variable.
pub fn request_resource(authorizer: Arc<dyn Authorizer>, resource: Resource) -> Value {
    Value::opaque(ResourceCheck { principal: AuthorizerValue { authorizer, service_account: None }, resource })
}

pub(super) const LIBRARY: Library = &[
    Row::new("authorizer.path(string) -> pathCheck", |a| {
        let principal: &AuthorizerValue = a.opaque(0)?;
        let path = a.text(1)?.to_owned();
        if path.is_empty() {
            return Err(EvaluationError::invalid("path must not be empty"));
        }
        Ok(Value::opaque(PathCheck { principal: principal.clone(), path }))
    }),
    Row::new("authorizer.group(string) -> groupCheck", |a| {
        let principal: &AuthorizerValue = a.opaque(0)?;
        Ok(Value::opaque(GroupCheck { principal: principal.clone(), group: a.text(1)?.to_owned() }))
    }),
    Row::new("authorizer.serviceAccount(string, string) -> authorizer", service_account),
    Row::new("groupCheck.resource(string) -> resourceCheck", |a| {
        let builder: &GroupCheck = a.opaque(0)?;
        let resource =
            Resource { group: builder.group.clone(), resource: a.text(1)?.to_owned(), ..Resource::default() };
        Ok(Value::opaque(ResourceCheck { principal: builder.principal.clone(), resource }))
    }),
    Row::new("resourceCheck.subresource(string) -> resourceCheck", |a| {
        with_attribute(a, |builder, text| builder.subresource = text)
    }),
    Row::new("resourceCheck.namespace(string) -> resourceCheck", |a| {
        with_attribute(a, |builder, text| builder.namespace = text)
    }),
    Row::new("resourceCheck.name(string) -> resourceCheck", |a| with_attribute(a, |builder, text| builder.name = text)),
    Row::new("resourceCheck.fieldSelector(string) -> resourceCheck", |a| a.value(0).cloned()),
    Row::new("resourceCheck.labelSelector(string) -> resourceCheck", |a| a.value(0).cloned()),
    Row::new("pathCheck.check(string) -> decision", |a| {
        let builder: &PathCheck = a.opaque(0)?;
        run_check(a, &builder.principal, Subject::Path(builder.path.clone()))
    }),
    Row::new("resourceCheck.check(string) -> decision", |a| {
        let builder: &ResourceCheck = a.opaque(0)?;
        run_check(a, &builder.principal, Subject::Resource(builder.resource.clone()))
    }),
    Row::new("decision.allowed() -> bool", |a| Ok(Value::Bool(a.opaque::<Decision>(0)?.allowed))),
    Row::new("decision.reason() -> string", |a| Ok(Value::text(a.opaque::<Decision>(0)?.reason.as_str()))),
    Row::new("decision.errored() -> bool", |a| Ok(Value::Bool(a.opaque::<Decision>(0)?.error.is_some()))),
    Row::new("decision.error() -> string", |a| {
        Ok(Value::text(a.opaque::<Decision>(0)?.error.clone().unwrap_or_default()))
    }),
];

#[derive(Clone, Debug)]
struct AuthorizerValue {
    authorizer: Arc<dyn Authorizer>,
    service_account: Option<(String, String)>,
}

#[derive(Debug)]
struct PathCheck {
    principal: AuthorizerValue,
    path: String,
}

#[derive(Debug)]
struct GroupCheck {
    principal: AuthorizerValue,
    group: String,
}

#[derive(Clone, Debug)]
struct ResourceCheck {
    principal: AuthorizerValue,
    resource: Resource,
}

/// Implements `Opaque` for types whose values never compare equal.
macro_rules! opaque {
    ($($of:ty => $name:literal),*) => {
        $(impl Opaque for $of {
            fn type_name(&self) -> &'static str {
                $name
            }

            fn is_equal(&self, _other: &dyn Opaque) -> bool {
                false
            }
        })*
    };
}

opaque!(AuthorizerValue => "authorizer", PathCheck => "pathCheck", GroupCheck => "groupCheck",
    ResourceCheck => "resourceCheck", Decision => "decision");

fn service_account(a: &mut Arguments<'_>) -> CallResult {
    let principal: &AuthorizerValue = a.opaque(0)?;
    let (namespace, name) = (a.text(1)?, a.text(2)?);
    xebec_model::names::dns_label(namespace)
        .map_err(|reason| EvaluationError::invalid(format!("namespace {reason}")))?;
    xebec_model::names::dns_subdomain(name)
        .map_err(|reason| EvaluationError::invalid(format!("service account {reason}")))?;
    Ok(Value::opaque(AuthorizerValue {
        service_account: Some((namespace.to_owned(), name.to_owned())),
        ..principal.clone()
    }))
}

fn with_attribute(a: &mut Arguments<'_>, set: fn(&mut Resource, String)) -> CallResult {
    let mut builder: ResourceCheck = a.opaque::<ResourceCheck>(0)?.clone();
    set(&mut builder.resource, a.text(1)?.to_owned());
    Ok(Value::opaque(builder))
}

fn run_check(a: &mut Arguments<'_>, principal: &AuthorizerValue, subject: Subject) -> CallResult {
    let verb = a.text(1)?.to_owned();
    a.budget.charge(CHECK_COST)?;
    let check = Check { service_account: principal.service_account.clone(), verb, subject };
    Ok(Value::opaque(principal.authorizer.decide(&check)))
}
