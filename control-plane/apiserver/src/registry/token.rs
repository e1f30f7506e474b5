//! The `serviceaccounts/token` subresource: responds to a TokenRequest with a token, and stores nothing.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_kinds::kinds::{NODE, POD, SECRET};
use xebec_model::{Object, Reason, Status, value};

use super::access::Access;
use super::admission::builtin::BuiltinAdmission;
use super::admission::dynamic::DynamicAdmission;
use super::context::{ManagedFieldsOperation, WriteContext};
use super::storage::Storage;
use crate::admission::Operation;
use crate::authn::bearer::BearerTokens;
use crate::authn::service_account::claims::{Claims, Reference, TokenBinding, TokenParams};
use crate::authn::service_account::request::{self, BoundObjectKind, BoundObjectRef};
use crate::cache::Stored;
use crate::environment::{Environment, rfc3339};
use crate::request::{RequestContext, Target, WriteOptions};

pub(super) struct TokenIssuer {
    pub(super) storage: Arc<Storage>,
    pub(super) access: Arc<Access>,
    pub(super) builtin_admission: Arc<BuiltinAdmission>,
    pub(super) dynamic_admission: Arc<DynamicAdmission>,
    pub(super) tokens: Arc<BearerTokens>,
    pub(super) environment: Arc<dyn Environment>,
}

impl TokenIssuer {
    /// Issues a token for the ServiceAccount that `target` names.
    pub(super) async fn issue_token(
        &self,
        cx: &RequestContext,
        target: &Target,
        mut body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        self.access.authorize(cx, "create", target)?;
        envelope(target, &mut body)?;
        let call = ("authentication.k8s.io", "v1", "TokenRequest");
        let mut body = self.dynamic_admission.admit_subresource_call(cx, target, call, body, options).await?;
        let issuer = self.tokens.accounts().issuers().current();
        let token_request = request::read(&body, issuer)?.map_err(|errors| invalid(&target.name, &errors))?;
        self.storage.read_barrier(cx.deadline).await?;
        let account = self.storage.cached(target).ok_or_else(|| Status::not_found(target.kind, &target.name))?;
        let context = WriteContext {
            cx,
            target,
            options,
            old: None,
            old_in_request_version: None,
            ownership: ManagedFieldsOperation::Update,
        };
        self.builtin_admission.admit(&context, Operation::Create, &mut body)?;
        let bound = match &token_request.bound {
            Some(binding) => self.bound(target, binding)?,
            None => TokenBinding::Account,
        };
        let now = self.environment.now();
        let draft = TokenParams {
            namespace: target.namespace.clone().unwrap_or_default(),
            account: reference(&account),
            audiences: token_request.audiences.clone(),
            seconds: token_request.lifetime_seconds(issuer),
            bound,
            now: now.as_second(),
            id: self.environment.uid(),
        };
        let claims = Claims { iss: issuer.to_owned(), ..draft.claims() };
        let token = self.tokens.accounts().sign(&claims).map_err(Status::internal)?;
        // Report the requested expiry, so that the holder renews by then even if the token lasts longer.
        let expires_at =
            jiff::Timestamp::from_second(claims.iat.saturating_add(token_request.seconds)).map_err(Status::internal)?;
        body["metadata"]["creationTimestamp"] = json!(rfc3339(now));
        body["spec"]["audiences"] = json!(token_request.audiences);
        body["spec"]["expirationSeconds"] = json!(token_request.seconds);
        body["status"] = json!({"token": token, "expirationTimestamp": rfc3339(expires_at)});
        Ok(Stored { object: Object::from_value(body)?, revision: 0 })
    }

    /// Resolves the object that the token will be bound to.
    fn bound(&self, target: &Target, binding: &BoundObjectRef) -> Result<TokenBinding, Status> {
        let (kind, namespace): (&'static Kind, _) = match binding.kind {
            BoundObjectKind::Pod => (&POD, target.namespace.as_deref()),
            BoundObjectKind::Secret => (&SECRET, target.namespace.as_deref()),
            BoundObjectKind::Node => (&NODE, None),
        };
        let object = Target::new(kind, namespace, &binding.name);
        let found = self.storage.cached(&object).ok_or_else(|| Status::not_found(kind, &binding.name))?;
        let uid = &found.object.meta().uid;
        if !binding.uid.is_empty() && binding.uid != *uid {
            let reason = format!(
                "the UID in the bound object reference ({}) does not match the UID in record. \
                 The object might have been deleted and then recreated",
                binding.uid
            );
            return Err(Status::conflict(kind, &binding.name, reason));
        }
        match binding.kind {
            BoundObjectKind::Secret => Ok(TokenBinding::Secret(reference(&found))),
            BoundObjectKind::Node => Ok(TokenBinding::Node(reference(&found))),
            BoundObjectKind::Pod => self.bound_to_pod(target, &found),
        }
    }

    fn bound_to_pod(&self, target: &Target, stored: &Stored) -> Result<TokenBinding, Status> {
        let pod = stored.to_value();
        if value::text(&pod, "/spec/serviceAccountName") != Some(target.name.as_str()) {
            return Err(Status::bad_request(format!(
                "cannot bind token for serviceaccount \"{}\" to pod running with different serviceaccount name.",
                target.name
            )));
        }
        let node = value::text(&pod, "/spec/nodeName").map(|name| {
            let stored = self.storage.cached(&Target::new(&NODE, None, name));
            stored.map_or_else(|| Reference { name: name.to_owned(), uid: String::new() }, |node| reference(&node))
        });
        Ok(TokenBinding::Pod { pod: reference(stored), node })
    }
}

fn reference(stored: &Stored) -> Reference {
    let meta = stored.object.meta();
    Reference { name: meta.name.clone(), uid: meta.uid.clone() }
}

/// Checks that the body matches the ServiceAccount in the path, and fills in what it omits.
fn envelope(target: &Target, body: &mut Value) -> Result<(), Status> {
    let namespace = target.namespace.as_deref().unwrap_or_default();
    let expected = [
        ("/apiVersion", "authentication.k8s.io/v1"),
        ("/kind", "TokenRequest"),
        ("/metadata/name", target.name.as_str()),
        ("/metadata/namespace", namespace),
    ];
    for (pointer, expected) in expected {
        if let Some(found) = value::text(body, pointer).filter(|found| *found != expected) {
            let field = pointer.trim_start_matches('/').replace('/', ".");
            return Err(Status::bad_request(format!("{field}: {found} must be {expected}, or omitted")));
        }
    }
    if !body.is_object() {
        return Err(Status::bad_request("the body must be an object"));
    }
    let spec = body.get("spec").cloned().filter(|spec| !spec.is_null()).unwrap_or_else(|| json!({}));
    *body = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
        "metadata": {"name": target.name, "namespace": namespace}, "spec": spec,
    });
    Ok(())
}

fn invalid(name: &str, errors: &xebec_model::FieldErrors) -> Status {
    let message = format!("TokenRequest.authentication.k8s.io \"{name}\" is invalid: {errors}");
    Status::new(Reason::Invalid, message)
}
