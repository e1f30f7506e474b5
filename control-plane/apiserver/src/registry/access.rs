//! Authorization, the first step of every verb.

use std::sync::Arc;

use xebec_kinds::FieldSelector;
use xebec_model::{Status, Subresource};

use super::storage::encryption::SecretEncryption;
use crate::authz::{Attributes, Authorizer, Decision};
use crate::request::{RequestContext, Scope, Target};

/// Decides whether a request may proceed.
pub(super) struct Access {
    pub(super) encryption: Arc<SecretEncryption>,
    pub(super) authorizer: Arc<dyn Authorizer>,
}

impl Access {
    /// Rejects a verb that the kind does not support or that the caller is not authorized for, and access to Secrets
    /// while this master cannot decrypt all of them.
    pub(super) fn authorize(&self, cx: &RequestContext, verb: &str, target: &Target) -> Result<(), Status> {
        self.authorize_on(cx, verb, target, None)
    }

    /// Like `authorize`, for a request that may be restricted to the objects on one node.
    fn authorize_on(
        &self,
        cx: &RequestContext,
        verb: &str,
        target: &Target,
        on_node: Option<&str>,
    ) -> Result<(), Status> {
        if target.subresource.is_none() && !target.kind.allows(verb) {
            return Err(Status::method_not_supported(target.kind, verb));
        }
        let attributes = Attributes {
            user: &cx.user,
            verb,
            group: target.kind.group,
            resource: target.kind.plural,
            subresource: target.subresource.map_or("", Subresource::as_str),
            namespace: target.namespace.as_deref(),
            name: Some(target.name.as_str()).filter(|name| !name.is_empty()),
            on_node,
            path: None,
        };
        match self.authorizer.authorize(&attributes) {
            Decision::Allow => self.encryption.check_secrets_readable(target.kind),
            Decision::Deny { reason } => {
                Err(Status::forbidden(target.kind, &target.name, denial_message(&attributes, &reason)))
            }
        }
    }

    /// Authorizes a request on a collection, or on the single object that its field selector names.
    pub(super) fn authorize_scope(
        &self,
        cx: &RequestContext,
        verb: &str,
        scope: &Scope,
        fields: &FieldSelector,
    ) -> Result<(), Status> {
        let name = fields.required("metadata.name").unwrap_or_default();
        let target = Target::new(scope.kind, scope.namespace.as_deref(), name);
        self.authorize_on(cx, verb, &target, fields.required("spec.nodeName"))
    }

    pub(super) fn authorize_attributes(&self, attributes: &Attributes<'_>) -> Result<(), Status> {
        match self.authorizer.authorize(attributes) {
            Decision::Allow => Ok(()),
            Decision::Deny { reason } => {
                let message = format!("forbidden: {}", denial_message(attributes, &reason));
                Err(Status::new(xebec_model::Reason::Forbidden, message))
            }
        }
    }

    pub(super) fn authorize_path(&self, cx: &RequestContext, verb: &str, path: &str) -> Result<(), Status> {
        let attributes = Attributes { path: Some(path), ..Attributes::blank(&cx.user, verb) };
        match self.authorizer.authorize(&attributes) {
            Decision::Allow => Ok(()),
            Decision::Deny { .. } => {
                let message = format!("forbidden: {}", attributes.forbidden_message());
                Err(Status::new(xebec_model::Reason::Forbidden, message))
            }
        }
    }
}

fn denial_message(attributes: &Attributes<'_>, reason: &str) -> String {
    let mut text = attributes.forbidden_message();
    if !reason.is_empty() && !text.contains(reason) {
        text.push_str(": ");
        text.push_str(reason);
    }
    text
}
