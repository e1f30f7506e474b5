//! PATCH: changes parts of an object, its status, or its scale.
//!
//! The patch is applied to the latest object, and reapplied if the object changes concurrently, so that patches of
//! different fields never conflict.

use xebec_model::{Status, Subresource};

use super::ObjectWriter;
use crate::cache::Stored;
use crate::registry::decode;
use crate::request::{Patch, RequestContext, Target, WriteOptions};

impl ObjectWriter {
    pub(crate) async fn patch(
        &self,
        cx: &RequestContext,
        target: &Target,
        patch: &Patch,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        decode::check_subresource(target)?;
        if target.subresource.is_some_and(|part| !part.is_object_view() && part != Subresource::Scale) {
            return Err(Status::method_not_supported(target.kind, "patch"));
        }
        options.check_manager("PatchOptions")?;
        self.access.authorize(cx, "patch", target)?;
        let cx = &self.dynamic_admission.extend_deadline_for_webhooks(cx, target.kind);
        self.edit(cx, target, options, &|old| xebec_kinds::patch::apply(target.kind, patch.kind, old, &patch.body))
            .await
    }
}
