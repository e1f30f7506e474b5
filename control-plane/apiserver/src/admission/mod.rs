//! Admission control: cluster-specific mutation and validation of objects, beyond the rules of the kind itself.
//!
//! Plugins run on every write, after authorization and defaulting: all `mutate` in order, then the object is defaulted
//! and validated, then all `validate`. They read the watch cache and never block. [`plugins`] lists those that every
//! cluster has.

mod builtin;
pub mod cel_variables;
mod latest;
pub mod matching;
pub mod policies;
pub mod reinvocation;
pub mod safe_rollout;
pub mod webhooks;

use std::sync::Arc;
use std::time::Duration;

pub use builtin::advice::Advice;
pub use builtin::certificate_requester::CertificateRequester;
pub(crate) use builtin::certificate_requester::requested_subject;
pub use builtin::certificate_signers::CertificateSigners;
pub use builtin::claim_resize::ClaimResize;
pub use builtin::default_class::DefaultClass;
pub use builtin::default_tolerations::DefaultTolerations;
pub use builtin::device_admin::DeviceAdmin;
pub use builtin::external_ips::ExternalIps;
pub use builtin::limit_ranger::LimitRanger;
pub use builtin::namespace_lifecycle::NamespaceLifecycle;
pub use builtin::no_escalation::NoEscalation;
pub use builtin::node_restriction::NodeRestriction;
pub use builtin::pod_certificates::PodCertificates;
pub use builtin::pod_security::PodSecurity;
pub use builtin::priority::Priority;
pub use builtin::runtime_class::RuntimeClass;
pub use builtin::service_account::ServiceAccount;
pub use builtin::storage_protection::StorageProtection;
pub use builtin::topology_labels::TopologyLabels;
pub(crate) use builtin::topology_labels::copy_topology_labels;
pub use builtin::trust_bundle_signers::TrustBundleSigners;
use serde_json::Value;
use xebec_kinds::Kind;
use xebec_model::{Status, Subresource};

use crate::authn::User;
use crate::cache::Cache;
use crate::environment::{Environment, generate_name};
use crate::request::{Annotations, Target, Warnings};

/// The operation on the object. A patch counts as an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// The creation of an object, or a call such as `pods/binding`.
    Create,
    /// An update of the object or one of its subresources.
    Update,
    /// A deletion. The request's object is the one being deleted.
    Delete,
    /// A streaming connection, such as `pods/exec`. The request's object holds the options.
    Connect,
}

impl Operation {
    /// Returns the name used in webhook rules and AdmissionReviews.
    pub fn as_str(self) -> &'static str {
        match self {
            Operation::Create => "CREATE",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
            Operation::Connect => "CONNECT",
        }
    }
}

/// A write request, as passed to admission plugins.
pub struct AdmissionRequest<'a> {
    pub user: &'a User,
    pub operation: Operation,
    pub kind: &'static Kind,
    pub subresource: Option<Subresource>,
    /// `None` for cluster-scoped kinds.
    pub namespace: Option<&'a str>,
    /// The object's name, already generated if it uses `generateName`.
    pub name: &'a str,
    /// The object as it would be stored.
    pub object: &'a mut Value,
    /// The currently stored object; `None` for a creation.
    pub old: Option<&'a Value>,
    /// Collects the warnings to return to the client.
    pub warnings: &'a Warnings,
    /// Collects the audit annotations of the request.
    pub annotations: &'a Annotations,
    pub environment: &'a dyn Environment,
}

impl AdmissionRequest<'_> {
    /// Whether the request is for this core resource or one of its subresources.
    pub fn is(&self, plural: &str) -> bool {
        self.kind.group.is_empty() && self.kind.plural == plural
    }

    /// Returns `base` followed by five random characters.
    pub fn generate_name(&self, base: &str) -> String {
        generate_name(self.environment, base)
    }

    /// Whether the request creates an object of this core resource.
    pub fn creates(&self, plural: &str) -> bool {
        self.operation == Operation::Create && self.subresource.is_none() && self.is(plural)
    }

    /// Whether the request updates an object of this core resource, other than through a subresource.
    pub fn updates(&self, plural: &str) -> bool {
        self.operation == Operation::Update && self.subresource.is_none() && self.is(plural)
    }
}

/// An admission plugin.
pub trait Admission: Send + Sync {
    /// The plugin's name, for messages and logs.
    fn name(&self) -> &'static str;

    /// Returns an object that the plugin needs and that may be about to be created. The registry waits briefly for it.
    fn awaits(&self, _request: &AdmissionRequest<'_>) -> Option<Target> {
        None
    }

    /// Mutates the object before validation. Not called for deletions.
    fn mutate(&self, _request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        Ok(())
    }

    /// Accepts or rejects the final object.
    fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<(), Status> {
        Ok(())
    }
}

/// Returns the plugins that every cluster has, in Kubernetes' order. `toleration` is how long a pod stays on a node
/// that is not ready or unreachable.
pub fn plugins(cache: &Arc<Cache>, toleration: Duration) -> Vec<Arc<dyn Admission>> {
    vec![
        Arc::new(NamespaceLifecycle::new(cache.clone())),
        Arc::new(builtin::cluster_settings::ClusterSettings),
        Arc::new(LimitRanger::new(cache.clone())),
        Arc::new(ServiceAccount::new(cache.clone())),
        Arc::new(PodSecurity::new(cache.clone())),
        Arc::new(Priority::new(cache.clone())),
        Arc::new(DefaultTolerations::new(toleration)),
        Arc::new(TopologyLabels::new(cache.clone())),
        Arc::new(DefaultClass::storage(cache.clone())),
        Arc::new(StorageProtection),
        Arc::new(ClaimResize::new(cache.clone())),
        Arc::new(RuntimeClass::new(cache.clone())),
        Arc::new(DeviceAdmin::new(cache.clone())),
        Arc::new(CertificateRequester),
        Arc::new(DefaultClass::ingress(cache.clone())),
        Arc::new(Advice),
    ]
}

/// Whether the request is for a CertificateSigningRequest.
pub(crate) fn is_certificate_request(request: &AdmissionRequest<'_>) -> bool {
    *request.kind == xebec_kinds::kinds::CERTIFICATE_SIGNING_REQUEST
}

#[cfg(test)]
mod tests;
