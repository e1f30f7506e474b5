//! Applies today's permissions to the past.

use std::ops::Range;
use std::sync::Arc;

use xebec_apiserver::authz::{Attributes, Authorizer, Decision};
use xebec_apiserver::cache::keys::{self, ObjectKey};
use xebec_apiserver::request::User;
use xebec_kinds::kinds::NAMESPACE;
use xebec_kv::{KeyValue, State};
use xebec_model::{Reason, Status};

use crate::database::Reader;
use crate::error::Result;

/// The revisions that a user may see.
#[derive(Default)]
pub(crate) struct Visible([Range<u64>; 2]);

impl Visible {
    pub(crate) fn contains(&self, revision: u64) -> bool {
        self.0.iter().any(|range| range.contains(&revision))
    }
}

pub(crate) struct Viewer {
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) user: Arc<User>,
    pub(crate) state: Arc<State>,
}

impl Viewer {
    /// A role in a namespace does not reach into another namespace of the same name, which may have had another tenant.
    /// After a restore, that one can be the newer of the two.
    pub(crate) fn visible(&self, reader: &Reader, object: &ObjectKey<'_>) -> Result<Visible> {
        let namespace = match self.authorize(object) {
            Ok(Some(namespace)) => namespace,
            Ok(None) => return Ok(Visible([0..0, 0..u64::MAX])),
            Err(_) => return Ok(Visible::default()),
        };
        let created = namespace.create_revision;
        let unbroken_since = |revision| reader.coverage.last_restore(created, revision).unwrap_or(created);
        let known = reader.coverage.restored_from.unwrap_or_default().max(created);
        let before_restore = unbroken_since(known)..reader.exists_through(&namespace.key, known)? + 1;
        Ok(Visible([before_restore, unbroken_since(self.state.revision())..u64::MAX]))
    }

    /// Fails unless the user may get the object, or list its kind if it has no name. Returns its namespace if the user's
    /// role is limited to that.
    pub(crate) fn authorize(&self, object: &ObjectKey<'_>) -> Result<Option<KeyValue>, Status> {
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
            return Ok(None);
        }
        let allowed = object.namespace.filter(|_| is_allowed(object.namespace));
        let namespace = allowed.and_then(|name| self.state.get(&keys::object(&NAMESPACE, None, name)));
        let forbidden = || Status::new(Reason::Forbidden, attributes(object.namespace).forbidden_message());
        namespace.map(Some).ok_or_else(forbidden)
    }
}
