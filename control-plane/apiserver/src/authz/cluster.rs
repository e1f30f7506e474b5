//! Authorizes calls to the Cluster service. Its operations are modelled as verbs on resources in a dedicated API group,
//! so RBAC can grant them.

use std::sync::Arc;

use tonic::{Request, Status};

use crate::authz::{Attributes, Authorizer, Decision};
use crate::request::User;

/// The API group of cluster operations: `status`, `members`, `leader`, `tokens`, `certificates`, `authorities`,
/// `snapshots`, `hashchecks`, `recoveries`, `secretsencryption`, `users`, `history`, `volumebackups`, `volumeoperations`.
pub const GROUP: &str = "cluster.xebec.dev";
/// The API group whose `nodes` and `pods` resources grant access to resource usage.
pub const METRICS_GROUP: &str = "metrics.k8s.io";

/// The RBAC permission that a call requires.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    pub verb: &'a str,
    pub group: &'a str,
    pub resource: &'a str,
    /// `None` for cluster-wide access.
    pub namespace: Option<&'a str>,
    /// The object's name, if the call is about a single object.
    pub name: Option<&'a str>,
}

impl<'a> Access<'a> {
    /// A permission on a resource in [`GROUP`].
    pub fn cluster(verb: &'a str, resource: &'a str) -> Self {
        Self { verb, group: GROUP, resource, namespace: None, name: None }
    }
}

/// Authorizes the call and returns the caller.
pub fn require<T>(authorizer: &dyn Authorizer, request: &Request<T>, access: Access<'_>) -> Result<Arc<User>, Status> {
    let user = request.extensions().get::<Arc<User>>().cloned();
    let user = user.ok_or_else(|| Status::unauthenticated("a client certificate is needed"))?;
    let attributes = Attributes {
        user: &user,
        verb: access.verb,
        group: access.group,
        resource: access.resource,
        subresource: "",
        namespace: access.namespace,
        name: access.name,
        on_node: None,
        path: None,
    };
    match authorizer.authorize(&attributes) {
        Decision::Allow => Ok(user),
        Decision::Deny { .. } => Err(Status::permission_denied(attributes.forbidden_message())),
    }
}
