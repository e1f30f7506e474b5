//! Converts objects to the version of a request, by webhook if the kind has one and in process otherwise.

use std::sync::Arc;

use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_model::{Object, Status};

use crate::cache::Stored;
use crate::conversion::Conversions;

/// Returns the kind of the storage version.
pub(super) fn storage_kind_of(kind: &'static Kind) -> &'static Kind {
    kind.kept_as.map_or(kind, |storage| storage.kind)
}

pub(super) struct VersionConverter {
    pub(super) conversions: Arc<Conversions>,
}

impl VersionConverter {
    /// Converts an object to the version of `kind`.
    pub(super) async fn in_version(
        &self,
        kind: &'static Kind,
        stored: Stored,
        deadline: Instant,
    ) -> Result<Stored, Status> {
        if kind.conversion_webhook().is_none() {
            return Ok(stored.converted_to(kind));
        }
        let mut in_version = self.all_in_version(kind, vec![stored], deadline).await?;
        in_version.pop().ok_or_else(|| Status::internal("conversion returned no object"))
    }

    /// Converts objects to the version of `kind`, preserving their order.
    pub(super) async fn all_in_version(
        &self,
        kind: &'static Kind,
        mut items: Vec<Stored>,
        deadline: Instant,
    ) -> Result<Vec<Stored>, Status> {
        let Some(webhook) = kind.conversion_webhook() else {
            return Ok(items.into_iter().map(|stored| stored.converted_to(kind)).collect());
        };
        let version = kind.api_version();
        let pending = items.iter_mut().filter(|stored| stored.object.meta().api_version != version);
        let pending: Vec<&mut Stored> = pending.collect();
        let objects = pending.iter().map(|stored| stored.object.to_value()).collect();
        let converted = self.conversions.convert(webhook, kind, objects, deadline).await?;
        for (stored, mut object) in pending.into_iter().zip(converted) {
            kind.strategy.default(&mut object);
            stored.object = Object::from_value(object)?;
        }
        Ok(items)
    }

    /// Converts a deleted or terminating object, falling back to its stored version if the webhook fails. The delete
    /// has already happened and must not be reported as failed.
    pub(super) async fn convert_deleted(&self, kind: &'static Kind, stored: Stored, deadline: Instant) -> Stored {
        self.in_version(kind, stored.clone(), deadline).await.unwrap_or(stored)
    }
}
