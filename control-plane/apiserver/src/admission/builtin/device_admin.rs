//! A ResourceClaim may request admin access, which shares devices allocated to others, only in a namespace that is
//! labelled for it.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::kinds::{NAMESPACE, RESOURCE_CLAIM, RESOURCE_CLAIM_TEMPLATE};
use xebec_model::devices::ADMIN_ACCESS;
use xebec_model::value::list;
use xebec_model::{FieldError, FieldErrors, FieldPath, Status, Subresource};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// The `DeviceAdminAccess` admission plugin.
pub struct DeviceAdmin {
    cache: Arc<Cache>,
}

impl DeviceAdmin {
    /// Looks up namespaces in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn is_allowed(&self, namespace: &str) -> bool {
        let namespace = self.cache.get(&NAMESPACE, None, namespace);
        namespace.is_some_and(|namespace| {
            namespace.object.meta().labels.get(ADMIN_ACCESS).is_some_and(|value| value == "true")
        })
    }
}

impl Admission for DeviceAdmin {
    fn name(&self) -> &'static str {
        "DeviceAdminAccess"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let Some(path) = new_admin_access(request).filter(|_| !self.is_allowed(request.namespace.unwrap_or_default()))
        else {
            return Ok(());
        };
        let message =
            format!("admin access to devices requires the `{ADMIN_ACCESS}: true` label on the containing namespace");
        let errors = FieldErrors::from_iter([FieldError::forbidden(&path, message)]);
        Err(Status::invalid(request.kind, request.name, &errors))
    }
}

/// Returns the field in which the write newly requests admin access. A claim's requests and its allocation are
/// immutable once set.
fn new_admin_access(request: &AdmissionRequest<'_>) -> Option<FieldPath> {
    let is_claim = *request.kind == RESOURCE_CLAIM;
    match (request.operation, request.subresource) {
        (Operation::Create, None) if is_claim => find_admin_access(request.object, "spec.devices.requests", "/exactly"),
        (Operation::Create, None) if *request.kind == RESOURCE_CLAIM_TEMPLATE => {
            find_admin_access(request.object, "spec.spec.devices.requests", "/exactly")
        }
        (Operation::Update, Some(Subresource::Status)) if is_claim => {
            let results = "status.allocation.devices.results";
            let before = request.old.and_then(|old| find_admin_access(old, results, ""));
            find_admin_access(request.object, results, "").filter(|_| before.is_none())
        }
        _ => None,
    }
}

/// Returns the path of the first item in a list that sets `adminAccess`, directly or under `part`.
fn find_admin_access(object: &Value, items: &str, part: &str) -> Option<FieldPath> {
    let requests = list(object, &format!("/{}", items.replace('.', "/")));
    let is_set = |item: &Value| item.pointer(&format!("{part}/adminAccess")) == Some(&Value::Bool(true));
    let index = requests.iter().position(is_set)?;
    let item = FieldPath::new(items).index(index);
    let item = part.strip_prefix('/').map_or(item.clone(), |part| item.child(part));
    Some(item.child("adminAccess"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn admin_access_field_path_is_found() {
        let requests = json!([{"name": "a", "exactly": {}}, {"name": "b", "exactly": {"adminAccess": true}}]);
        let claim = json!({"spec": {"devices": {"requests": requests}}});
        let found = find_admin_access(&claim, "spec.devices.requests", "/exactly").unwrap();
        assert_eq!(found.as_str(), "spec.devices.requests[1].exactly.adminAccess");
        assert_eq!(find_admin_access(&claim, "status.allocation.devices.results", ""), None);
    }
}
