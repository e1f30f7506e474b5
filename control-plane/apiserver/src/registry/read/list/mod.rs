//! LIST: returns one page of a kind, with all pages at the same revision.
//!
//! A first page iterates over the cache's persistent map; without a limit, it is produced while it is sent. A later
//! page does the same if the kind has not changed since, and otherwise reads the store's history at the list's
//! revision. Once that is compacted, and in any case some minutes after the first page, the response is a 410 with a
//! token that continues at a newer revision.

use std::sync::Arc;

use bytes::Bytes;
use xebec_kinds::FieldSelector;
use xebec_kinds::kinds::COMPONENT_STATUS;
use xebec_model::{LabelSelector, Object, Status};

use super::ObjectReader;
use super::continue_token::ContinueToken;
use super::converted_fields::{is_match, needs_conversion};
use super::items::Items;
use super::page::{Page, PageStart};
use super::view::View;
use crate::cache::{CachedObject, Listing, Selection, Snapshot, SnapshotCursor, Stored, keys, to_current_form};
use crate::request::{Freshness, ListOptions, RequestContext, Scope};

impl Scope {
    /// Combines the scope with the selectors.
    pub(super) fn selection<'a>(&'a self, labels: &'a LabelSelector, fields: &'a FieldSelector) -> Selection<'a> {
        Selection::new(self.kind, self.namespace.as_deref(), labels, fields)
    }
}

impl ObjectReader {
    pub(crate) async fn list(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing, Status> {
        Ok(collected(self.list_lazy(cx, scope, options).await?).await)
    }

    pub(crate) async fn list_lazy(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        self.access.authorize_scope(cx, "list", scope, &options.fields)?;
        let listing = self.list_authorized(cx, scope, options).await?;
        if scope.kind.conversion_webhook().is_none() {
            return Ok(listing);
        }
        let listing = collected(listing).await;
        let items = self.converter.all_in_version(scope.kind, listing.items, cx.deadline).await?;
        Ok(paged(Listing { items, ..listing }))
    }

    /// Performs an authorized list. Objects that need a conversion webhook may be returned in any stored version.
    pub(crate) async fn list_authorized(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        match needs_conversion(scope.kind, &options.fields) {
            true => self.list_converted(cx, scope, options).await,
            false => self.list_stored(cx, scope, options).await,
        }
    }

    /// Lists objects in their stored version, selecting by the fields of that version.
    async fn list_stored(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        if *scope.kind == COMPONENT_STATUS {
            return self.component_statuses.components(options).await.map(paged);
        }
        if let Some(token) = options.continue_token.as_deref().filter(|token| !token.is_empty()) {
            return self.next_page(cx, scope, options, &ContinueToken::decode(token)?).await;
        }
        match options.freshness {
            Freshness::Latest => drop(self.storage.read_barrier(cx.deadline).await?),
            Freshness::Any => {}
            Freshness::NotOlderThan(revision) => self.storage.wait_for(cx, revision).await?,
            Freshness::Exact(revision) => {
                self.storage.wait_for(cx, revision).await?;
                let start =
                    PageStart { revision, after: None, remaining: None, since: self.environment.now().as_second() };
                return self.page_at(scope, options, start).await?.ok_or_else(|| too_old(revision));
            }
        }
        Ok(self.current_page(scope, options, None).await)
    }

    async fn next_page(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
        token: &ContinueToken,
    ) -> Result<Listing<Items>, Status> {
        let after = after(scope, token)?;
        let Some(revision) = token.revision() else {
            self.storage.read_barrier(cx.deadline).await?;
            return Ok(self.current_page(scope, options, Some((after, token.left))).await);
        };
        if token.is_expired(self.environment.now().as_second()) {
            return Err(token_too_old(token));
        }
        self.storage.wait_for(cx, revision).await?;
        let start = PageStart { revision, after: Some(after), remaining: token.left, since: token.since };
        self.page_at(scope, options, start).await?.ok_or_else(|| token_too_old(token))
    }

    /// Returns a page at the current revision: the first one, or the one after a key. `after` includes the number of
    /// objects that may follow that key.
    async fn current_page(
        &self,
        scope: &Scope,
        options: &ListOptions,
        after: Option<(Bytes, Option<u64>)>,
    ) -> Listing<Items> {
        let snapshot = self.cache.selected(&scope.selection(&options.labels, &options.fields));
        let (after, remaining_count) = match after {
            Some((after, remaining_count)) => (Some(after), remaining_count),
            None => (None, Some(snapshot.count(scope.namespace.as_deref()))),
        };
        let start = PageStart {
            revision: snapshot.revision(),
            after,
            remaining: remaining_count,
            since: self.environment.now().as_second(),
        };
        page_of(snapshot, scope, options, start).await
    }

    /// Returns a page at a possibly older revision, or `None` if that is compacted.
    async fn page_at(
        &self,
        scope: &Scope,
        options: &ListOptions,
        start: PageStart,
    ) -> Result<Option<Listing<Items>>, Status> {
        let selection = scope.selection(&options.labels, &options.fields);
        let snapshot = self.cache.selected(&selection);
        if self.cache.kind_revision(scope.kind) <= start.revision {
            return Ok(Some(page_of(snapshot, scope, options, start).await));
        }
        let (state, prefix) = (self.store.state(), selection.prefix());
        let Ok(past) = state.range_at(&prefix, start.after.as_deref(), start.revision) else { return Ok(None) };
        let mut page = Page::new(scope, options, true);
        for pair in past {
            let value = self.cache.keys().open(&pair.key, &pair.value).map_err(Status::internal)?;
            let object = Object::from_stored(value).map_err(|error| Status::internal(&error))?;
            let object = to_current_form(scope.kind.stored(), object);
            let entry = Arc::new(CachedObject::new(Stored { object, revision: pair.mod_revision }));
            if !page.push(pair.key, &entry) {
                break;
            }
            if page.should_yield() {
                tokio::task::yield_now().await;
            }
        }
        Ok(Some(paged(page.finish(&start))))
    }

    /// Lists a page and filters it after conversion. Like any page with a selector, it may be short.
    async fn list_converted(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        let by_metadata = ListOptions { fields: options.fields.metadata_terms(), ..options.clone() };
        let listing = collected(self.list_stored(cx, scope, &by_metadata).await?).await;
        let mut items = self.converter.all_in_version(scope.kind, listing.items, cx.deadline).await?;
        items.retain(|stored| is_match(scope.kind, &options.fields, stored));
        Ok(paged(Listing { items, remaining: None, ..listing }))
    }
}

async fn page_of(snapshot: Snapshot, scope: &Scope, options: &ListOptions, start: PageStart) -> Listing<Items> {
    let prefix = scope.selection(&options.labels, &options.fields).prefix();
    if options.limit == 0 {
        let view = View::new(scope.kind, &options.labels, &options.fields);
        let items = Items::from_state(SnapshotCursor::new(Some(snapshot), prefix, start.after), view);
        return Listing { items, revision: start.revision, continue_token: None, remaining: None };
    }
    let mut page = Page::new(scope, options, false);
    for (key, entry) in snapshot.range(&prefix, start.after.clone()) {
        if !page.push(key.clone(), entry) {
            break;
        }
        if page.should_yield() {
            tokio::task::yield_now().await;
        }
    }
    paged(page.finish(&start))
}

fn paged(listing: Listing) -> Listing<Items> {
    let Listing { items, revision, continue_token, remaining } = listing;
    Listing { items: items.into(), revision, continue_token, remaining }
}

async fn collected(listing: Listing<Items>) -> Listing {
    let Listing { items, revision, continue_token, remaining } = listing;
    Listing { items: items.collect().await, revision, continue_token, remaining }
}

/// Returns the key after which the page starts, which must be within the requested scope.
fn after(scope: &Scope, token: &ContinueToken) -> Result<Bytes, Status> {
    let mut key = keys::prefix(scope.kind, None).to_vec();
    key.extend_from_slice(token.start.as_bytes());
    if key.starts_with(&keys::prefix(scope.kind, scope.namespace.as_deref())) {
        return Ok(key.into());
    }
    Err(Status::bad_request("continue key is not valid: it belongs to a different list"))
}

fn too_old(revision: u64) -> Status {
    Status::expired(format!("The resourceVersion for the provided list is too old: {revision}"))
}

fn token_too_old(token: &ContinueToken) -> Status {
    let message = "The provided continue parameter is too old to display a consistent list result. You can start a new \
         list without the continue parameter, or use the continue token in this response to retrieve the \
         remainder of the results, which may then be inconsistent with the earlier pages.";
    Status::expired(message).with_continue(token.inconsistent().encode())
}

#[cfg(test)]
mod tests;
