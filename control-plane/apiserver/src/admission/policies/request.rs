//! A request converted to the API version that a policy's rules name.

use serde_json::Value as Json;
use xebec_kinds::Kind;
use xebec_kinds::admission::namespace_value;
use xebec_kinds::kinds::NAMESPACE;
use xebec_model::Status;
use xebec_model::cel::Value;

use super::Policies;
use crate::admission::cel_variables::AdmissionVariables;
use crate::admission::webhooks::{AdmissionAttributes, VersionedObjects, request};

/// The objects of a request, in one version.
pub(super) struct VersionedRequest<'a> {
    pub(super) kind: &'static Kind,
    request: Json,
    versioned: VersionedObjects<'a>,
    namespace: Value,
}

impl Policies {
    /// Converts the objects of the request to `kind`. This may call a conversion webhook.
    pub(super) async fn view<'a>(
        &self,
        attrs: &'a AdmissionAttributes<'_>,
        kind: &'static Kind,
    ) -> Result<VersionedRequest<'a>, Status> {
        let versioned = attrs.versioned_objects(&self.conversions, kind).await?;
        // Expressions do not need the review's UID.
        let request = request(attrs, kind, "");
        let namespace = attrs.target.namespace.as_deref().and_then(|name| self.cache.get(&NAMESPACE, None, name));
        let namespace = namespace.map_or(Value::Null, |stored| namespace_value(&stored.to_value()));
        Ok(VersionedRequest { kind, request, versioned, namespace })
    }

    /// Builds the CEL variables for the request.
    pub(super) fn variables<'a>(
        &self,
        attrs: &AdmissionAttributes<'_>,
        view: &'a VersionedRequest<'_>,
    ) -> AdmissionVariables<'a> {
        let objects = (view.object(), view.versioned.old.as_deref());
        let variables = AdmissionVariables::new(&view.request, objects, attrs.cx.user.clone(), self.authorizer.clone());
        variables.with_namespace(view.namespace.clone())
    }
}

impl VersionedRequest<'_> {
    /// The object, absent for deletes.
    pub(super) fn object(&self) -> Option<&Json> {
        self.versioned.object.as_deref()
    }
}
