//! DELETE of a collection: walks through one state of the cache and deletes each object.

use futures::stream::{self, StreamExt, TryStreamExt};
use xebec_model::{Reason, Status};

use super::Deleter;
use crate::cache::{DeleteOutcome, Stored};
use crate::request::{DeleteOptions, ListOptions, RequestContext, Scope, Target};

/// Concurrent deletes, which the store batches into one log write.
const CONCURRENT_DELETES: usize = 8;
/// Maximum total size of the deleted objects that are returned in the response.
const MAX_RETURNED_BYTES: usize = 16 << 20;

/// The result of deleting a collection.
#[derive(Debug, Default)]
pub struct DeletedCollection {
    /// Number of objects that were removed or marked for deletion.
    pub count: usize,
    /// The objects in their state after the delete. `None` if they are too large to return.
    pub shown: Option<Vec<Stored>>,
}

/// Counts deleted objects, and collects them up to the size limit.
struct Tally {
    count: usize,
    objects: Option<Vec<Stored>>,
    bytes: usize,
}

impl Tally {
    fn add(&mut self, stored: &Stored) {
        self.count += 1;
        self.bytes += stored.object.bytes().len();
        if self.bytes > MAX_RETURNED_BYTES {
            self.objects = None;
        }
        if let Some(objects) = &mut self.objects {
            objects.push(stored.clone());
        }
    }
}

impl Deleter {
    pub(crate) async fn delete_collection(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        list: &ListOptions,
        options: &DeleteOptions,
    ) -> Result<DeletedCollection, Status> {
        self.access.authorize_scope(cx, "deletecollection", scope, &list.fields)?;
        let cx = &self.dynamic_admission.extend_deadline_for_webhooks(cx, scope.kind);
        // Pages would expire, because the deletes fill the history and cause compactions.
        let listing = self.reader.list_authorized(cx, scope, &ListOptions { limit: 0, ..list.clone() }).await?;
        let items =
            stream::unfold(listing.items, |mut items| async move { Some((items.next().await?, items)) }).boxed();
        let mut deletes =
            items.map(|stored| self.delete_listed(cx, scope, stored, options)).buffered(CONCURRENT_DELETES);
        let mut tally = Tally { count: 0, objects: Some(Vec::new()), bytes: 0 };
        while let Some(deleted) = deletes.try_next().await? {
            deleted.iter().for_each(|deleted| tally.add(deleted.stored()));
        }
        let Tally { count, objects, .. } = tally;
        let Some(objects) = objects else { return Ok(DeletedCollection { count, shown: None }) };
        // The objects are already deleted, so if the conversion webhook fails, return them as they were stored.
        let converted =
            self.converter.all_in_version(scope.kind, objects.clone(), cx.deadline).await.unwrap_or(objects);
        Ok(DeletedCollection { count, shown: Some(converted) })
    }

    async fn delete_listed(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        stored: Stored,
        options: &DeleteOptions,
    ) -> Result<Option<DeleteOutcome>, Status> {
        let meta = stored.object.meta();
        let target = Target::new(scope.kind, meta.namespace.as_deref(), &meta.name);
        let mut options = options.clone();
        options.preconditions.uid = Some(meta.uid.clone());
        match self.remove(cx, &target, &options).await {
            Ok(deleted) => Ok(Some(deleted)),
            // Already deleted, or replaced by a same-named object that was not selected.
            Err(status) if matches!(status.reason, Reason::NotFound | Reason::Conflict) => Ok(None),
            Err(status) => Err(status),
        }
    }
}
