//! Records field ownership (`managedFields`) on writes. The logic is in `xebec_kinds::apply`.

use serde_json::Value;
use xebec_kinds::apply::{self, Writer};
use xebec_model::{FieldError, FieldErrors, FieldPath, Status};

use crate::environment::{Environment, rfc3339};
use crate::registry::context::{ManagedFieldsOperation, WriteContext};
use crate::registry::decode::reject_if_invalid;
use crate::request::WriteOptions;

/// The field manager of requests that name none.
const UNKNOWN_MANAGER: &str = "unknown";

impl WriteOptions {
    /// Returns the write options of a cluster component with this field manager name.
    pub fn by(manager: &str) -> WriteOptions {
        WriteOptions { field_manager: manager.to_owned(), ..WriteOptions::default() }
    }

    /// Returns the default field manager: the product in the user agent, such as `kubectl` for
    /// `kubectl/v1.35.0 (linux/amd64)`.
    pub fn manager_of_user_agent(user_agent: &str) -> String {
        let product = user_agent.split('/').next().unwrap_or_default();
        let mut manager: String = product.chars().filter(|c| !c.is_control()).collect();
        manager.truncate(manager.floor_char_boundary(apply::MAX_MANAGER_NAME_LEN));
        manager
    }

    /// Rejects an invalid field manager name. `options` is the name of the options' type, such as `CreateOptions`.
    pub(super) fn check_manager(&self, options: &str) -> Result<(), Status> {
        let path = FieldPath::new("fieldManager");
        match apply::manager_name_error(&self.field_manager) {
            Some(reason) => {
                Err(options_error(options, FieldError::invalid(&path, self.field_manager.as_str(), reason)))
            }
            None => Ok(()),
        }
    }

    /// Rejects an apply without a valid field manager.
    pub(super) fn check_applier(&self) -> Result<(), Status> {
        if self.field_manager.is_empty() {
            let path = FieldPath::new("fieldManager");
            return Err(options_error("PatchOptions", FieldError::required(&path, "is required for apply patch")));
        }
        self.check_manager("PatchOptions")
    }

    fn manager(&self) -> &str {
        if self.field_manager.is_empty() { UNKNOWN_MANAGER } else { &self.field_manager }
    }
}

/// Builds the error for invalid request options.
fn options_error(options: &str, error: FieldError) -> Status {
    Status::invalid_options(options, &FieldErrors::from_iter([error]))
}

/// Updates the object's `managedFields`.
pub(super) fn track_ownership(
    environment: &dyn Environment,
    context: &WriteContext<'_>,
    object: &mut Value,
) -> Result<(), Status> {
    if context.ownership == ManagedFieldsOperation::Apply {
        return Ok(());
    }
    if context.target.subresource.is_some() {
        // `managedFields` can be edited only on the main resource.
        apply::take_managed_fields(object);
    }
    let now = rfc3339(environment.now());
    let (options, target) = (context.options, context.target);
    let writer = Writer { manager: options.manager(), subresource: target.subresource, now: &now };
    let tracked = apply::track(target.kind.stored(), context.old, object, &writer);
    tracked.or_else(|errors| reject_if_invalid(target, &errors))
}
