//! Applies today's permissions to the past.

use std::sync::Arc;

use xebec_apiserver::authz::{Attributes, Authorizer, Decision};
use xebec_apiserver::cache::keys::{self, ObjectKey};
use xebec_apiserver::request::User;
use xebec_kinds::kinds::NAMESPACE;
use xebec_kv::State;
use xebec_model::{Reason, Status};

pub(crate) struct Viewer {
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) user: Arc<User>,
    pub(crate) state: Arc<State>,
}

impl Viewer {
    /// The first revision from which the user may get the object, or list its kind if it has no name. A role in a
    /// namespace does not reach into an earlier namespace of the same name, which may have had another tenant.
    pub(crate) fn visible_from(&self, object: &ObjectKey<'_>) -> Result<u64, Status> {
        if self.user.node_name().is_some() {
            return Err(Status::new(Reason::Forbidden, "nodes may not read the history"));
        }
        let name = Some(object.name).filter(|name| !name.is_empty());
        let attributes = |namespace| Attributes {
            group: object.group,
            resource: object.plural,
            namespace,
            name,
            ..Attributes::blank(&self.user, if name.is_some() { "get" } else { "list" })
        };
        let is_allowed = |namespace| matches!(self.authorizer.authorize(&attributes(namespace)), Decision::Allow);
        if is_allowed(None) {
            return Ok(0);
        }
        let allowed = object.namespace.filter(|_| is_allowed(object.namespace));
        let namespace = allowed.and_then(|name| self.state.get(&keys::object(&NAMESPACE, None, name)));
        let forbidden = || Status::new(Reason::Forbidden, attributes(object.namespace).forbidden_message());
        namespace.map(|namespace| namespace.create_revision).ok_or_else(forbidden)
    }
}
