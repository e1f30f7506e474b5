//! Rejects creations in a terminating namespace, and the deletion of system namespaces.

use std::sync::Arc;

use xebec_kinds::Kind;
use xebec_kinds::kinds::NAMESPACE;
use xebec_model::{Cause, Details, Scope, Status};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// The namespaces that cannot be deleted.
const IMMORTAL: [&str; 3] = ["default", "kube-system", "kube-public"];

/// The `NamespaceLifecycle` admission plugin.
pub struct NamespaceLifecycle {
    cache: Arc<Cache>,
}

impl NamespaceLifecycle {
    /// Looks up namespaces in `cache`.
    pub fn new(cache: Arc<Cache>) -> NamespaceLifecycle {
        NamespaceLifecycle { cache }
    }

    fn terminating(&self, namespace: &str) -> bool {
        let stored = self.cache.get(&NAMESPACE, None, namespace);
        stored.is_some_and(|stored| stored.object.meta().deletion_timestamp.is_some())
    }
}

impl Admission for NamespaceLifecycle {
    fn name(&self) -> &'static str {
        "NamespaceLifecycle"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        match (request.operation, request.kind.scope, request.namespace) {
            (Operation::Delete, Scope::Cluster, _) if request.is("namespaces") && IMMORTAL.contains(&request.name) => {
                Err(Status::forbidden(request.kind, request.name, "this namespace may not be deleted"))
            }
            (Operation::Create, Scope::Namespaced, Some(namespace))
                if request.subresource.is_none() && self.terminating(namespace) =>
            {
                Err(being_terminated(request.kind, request.name, namespace))
            }
            _ => Ok(()),
        }
    }
}

fn being_terminated(kind: &Kind, name: &str, namespace: &str) -> Status {
    let message = format!("unable to create new content in namespace {namespace} because it is being terminated");
    let mut status = Status::forbidden(kind, name, &message);
    let cause = Cause {
        reason: "NamespaceTerminating".into(),
        message: format!("namespace {namespace} is being terminated"),
        field: "metadata.namespace".into(),
    };
    status.details.get_or_insert_with(|| Box::new(Details::default())).causes.push(cause);
    status
}
