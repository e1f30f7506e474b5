//! PATCH: changes parts of an object, its status, or its scale.
//!
//! The patch is laid over the newest object, and again over a newer one if that was too slow, so that patches of
//! different parts never conflict.

use serde_json::Value;
use xebec_api::patch::PatchKind;
use xebec_api::{Reason, Status, Subresource};

use super::{Patch, Registry, RequestContext, Stored, Target, WriteOptions};

impl Registry {
    /// Lays `patch` over the target.
    pub async fn patch(
        &self,
        cx: &RequestContext,
        target: &Target,
        patch: &Patch,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        Self::check_subresource(target)?;
        if target.subresource.is_some_and(|part| !part.is_part() && part != Subresource::Scale) {
            return Err(Status::method_not_supported(target.kind, "patch"));
        }
        options.check_manager("PatchOptions")?;
        self.authorize(cx, "patch", target)?;
        let cx = &self.with_webhook_time(cx, target.kind);
        self.edit(cx, target, options, &|old| xebec_api::patch::apply(target.kind, patch.kind, old, &patch.body)).await
    }

    /// Merges `body` into the target; its fields are `manager`'s then.
    pub(crate) async fn merge(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        manager: &str,
    ) -> Result<(), Status> {
        let patch = Patch { kind: PatchKind::Merge, body };
        self.patch(cx, target, &patch, &WriteOptions::by(manager)).await.map(drop)
    }

    /// The same, or creates an object of the fields if there is none.
    pub(crate) async fn merge_or_create(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        manager: &str,
    ) -> Result<(), Status> {
        match self.merge(cx, target, body.clone(), manager).await {
            Err(status) if status.reason == Reason::NotFound => {}
            merged => return merged,
        }
        match self.create(cx, target, body.clone(), &WriteOptions::by(manager)).await {
            // Somebody else was first.
            Err(status) if status.reason == Reason::AlreadyExists => self.merge(cx, target, body, manager).await,
            created => created.map(drop),
        }
    }
}
