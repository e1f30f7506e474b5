//! Returns warnings for field values that are valid but probably unintended.

use xebec_kinds::{ApiPodValidator, warnings};
use xebec_model::Status;
use xebec_scheduler::profiles;

use crate::admission::{Admission, AdmissionRequest, Operation, safe_rollout};

/// The admission plugin that adds these warnings.
pub struct Advice;

impl Admission for Advice {
    fn name(&self) -> &'static str {
        "Advice"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let is_write = matches!(request.operation, Operation::Create | Operation::Update);
        if is_write && request.subresource.is_none() {
            let mut warnings = warnings::for_object_with(request.kind, request.object, request.old, |object| {
                profiles::config_warnings(request.kind, object, &ApiPodValidator)
            });
            warnings.extend(safe_rollout::warning(request.kind, request.object));
            warnings.into_iter().for_each(|warning| request.warnings.add(warning));
        }
        Ok(())
    }
}
