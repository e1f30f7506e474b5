//! GET of one object, linearizable unless the caller accepts stale data.

use xebec_kinds::kinds::COMPONENT_STATUS;
use xebec_model::{Status, Subresource};

use super::ObjectReader;
use crate::cache::Stored;
use crate::registry::{decode, scale};
use crate::request::{Freshness, RequestContext, Target};

impl ObjectReader {
    pub(crate) async fn get(&self, cx: &RequestContext, target: &Target) -> Result<Stored, Status> {
        self.get_fresh(cx, target, Freshness::Latest).await
    }

    pub(crate) async fn get_fresh(
        &self,
        cx: &RequestContext,
        target: &Target,
        freshness: Freshness,
    ) -> Result<Stored, Status> {
        decode::check_subresource(target)?;
        self.access.authorize(cx, "get", target)?;
        if *target.kind == COMPONENT_STATUS {
            return self.component_statuses.component(target).await;
        }
        match freshness {
            Freshness::Latest => drop(self.storage.read_barrier(cx.deadline).await?),
            Freshness::Any => {}
            Freshness::NotOlderThan(revision) | Freshness::Exact(revision) => {
                self.storage.wait_for(cx, revision).await?
            }
        }
        let stored = self.storage.cached(target).ok_or_else(|| Status::not_found(target.kind, &target.name))?;
        match target.subresource {
            None => self.converter.in_version(target.kind, stored, cx.deadline).await,
            Some(Subresource::Scale) => {
                scale::view(target.kind, &self.converter.in_version(target.kind, stored, cx.deadline).await?)
            }
            Some(part) if part.is_object_view() => self.converter.in_version(target.kind, stored, cx.deadline).await,
            Some(_) => Err(Status::method_not_supported(target.kind, "get")),
        }
    }
}
