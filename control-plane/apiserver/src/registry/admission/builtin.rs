//! Runs the built-in admission plugins.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use xebec_model::Status;

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;
use crate::environment::Environment;
use crate::registry::context::WriteContext;
use crate::registry::storage::Storage;
use crate::request::Target;

/// How long a create waits for the objects that it depends on. A controller creates a namespace's default
/// ServiceAccount within milliseconds.
const DEPENDENCY_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct BuiltinAdmission {
    pub(crate) storage: Arc<Storage>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) plugins: Vec<Arc<dyn Admission>>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl BuiltinAdmission {
    /// Runs the mutating phase of the built-in admission plugins.
    pub(crate) fn mutate(
        &self,
        context: &WriteContext<'_>,
        operation: Operation,
        object: &mut Value,
    ) -> Result<(), Status> {
        let mut request = self.admission_request(context, operation, object);
        self.plugins.iter().try_for_each(|plugin| plugin.mutate(&mut request))
    }

    /// Runs the validating phase of the built-in admission plugins.
    pub(crate) fn admit(
        &self,
        context: &WriteContext<'_>,
        operation: Operation,
        object: &mut Value,
    ) -> Result<(), Status> {
        let request = self.admission_request(context, operation, object);
        self.plugins.iter().try_for_each(|plugin| plugin.validate(&request))
    }

    /// Waits briefly for other objects that the plugins need in order to admit a new object.
    pub(crate) async fn await_dependencies(
        &self,
        context: &WriteContext<'_>,
        object: &mut Value,
    ) -> Result<(), Status> {
        let request = self.admission_request(context, Operation::Create, object);
        let dependencies: Vec<Target> = self.plugins.iter().filter_map(|plugin| plugin.awaits(&request)).collect();
        for target in dependencies.iter().filter(|target| self.storage.cached(target).is_none()) {
            self.storage.read_barrier(context.cx.deadline).await?;
            // The plugin itself checks whether the object has appeared.
            let appears = self.cache.wait_until(|| self.storage.cached(target).is_some());
            drop(tokio::time::timeout(DEPENDENCY_WAIT, appears).await);
        }
        Ok(())
    }

    fn admission_request<'a>(
        &'a self,
        context: &WriteContext<'a>,
        operation: Operation,
        object: &'a mut Value,
    ) -> AdmissionRequest<'a> {
        AdmissionRequest {
            user: &context.cx.user,
            operation,
            kind: context.target.kind.stored(),
            subresource: context.target.subresource,
            namespace: context.target.namespace.as_deref(),
            name: &context.target.name,
            object,
            old: context.old,
            warnings: &context.cx.warnings,
            annotations: &context.cx.annotations,
            environment: self.environment.as_ref(),
        }
    }
}
