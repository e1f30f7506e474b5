//! Builds one page of a list incrementally, so that a scan of any length can yield to other tasks.

use std::sync::Arc;

use bytes::Bytes;

use super::continue_token::ContinueToken;
use crate::cache::{CachedObject, Listing, Stored, keys};
use crate::request::{ListOptions, Scope};

/// Maximum number of objects scanned for a page with a limit. If too few match, the page is short and has a continue
/// token, so that no selector makes a request scan everything.
pub(super) const MAX_SCANNED: usize = 5_000;
/// Objects scanned between yields, when matching needs only labels and names.
const YIELD_INTERVAL: usize = 512;
/// Objects scanned between yields, when an object may have to be parsed.
const PARSING_YIELD_INTERVAL: usize = 32;

/// Where a page starts, and at which revision.
pub(super) struct PageStart {
    pub(super) revision: u64,
    /// The key after which the page starts. `None` for the first page.
    pub(super) after: Option<Bytes>,
    /// The number of objects from there on, if known.
    pub(super) remaining: Option<u64>,
    /// When the list was started, in Unix seconds.
    pub(super) since: i64,
}

/// A page under construction.
pub(super) struct Page<'a> {
    scope: &'a Scope,
    options: &'a ListOptions,
    items: Vec<Stored>,
    scanned: usize,
    yield_interval: usize,
    last: Bytes,
    more: bool,
}

impl<'a> Page<'a> {
    /// `parses_objects` is whether scanning an object may require parsing it.
    pub(super) fn new(scope: &'a Scope, options: &'a ListOptions, parses_objects: bool) -> Page<'a> {
        let yield_interval =
            if parses_objects || !options.fields.is_empty() { PARSING_YIELD_INTERVAL } else { YIELD_INTERVAL };
        Page { scope, options, items: Vec::new(), scanned: 0, yield_interval, last: Bytes::new(), more: false }
    }

    /// Scans an object. Returns false once the page is complete.
    pub(super) fn push(&mut self, key: Bytes, entry: &Arc<CachedObject>) -> bool {
        let limit = self.options.limit;
        let is_match = entry.matches(self.scope.kind, &self.options.labels, &self.options.fields);
        let is_full = limit > 0 && ((is_match && self.items.len() == limit) || self.scanned >= MAX_SCANNED.max(limit));
        if is_full {
            self.more = true;
            return false;
        }
        if is_match {
            self.items.push(entry.stored().clone().converted_to(self.scope.kind));
        }
        self.scanned += 1;
        self.last = key;
        true
    }

    /// Whether it is time to yield to other tasks.
    pub(super) fn should_yield(&self) -> bool {
        self.scanned.is_multiple_of(self.yield_interval)
    }

    /// Returns the page with its continue token.
    pub(super) fn finish(self, start: &PageStart) -> Listing {
        let selects = !self.options.labels.is_everything() || !self.options.fields.is_empty();
        let left = start.remaining.filter(|_| self.more && !selects);
        let remaining = left.map(|left| left.saturating_sub(self.items.len() as u64)).filter(|left| *left > 0);
        let token = || ContinueToken::new(start.revision, suffix(self.scope, &self.last), remaining, start.since);
        let continue_token = self.more.then(|| token().encode());
        Listing { continue_token, revision: start.revision, items: self.items, remaining }
    }
}

/// Strips the kind's prefix from a key.
fn suffix(scope: &Scope, key: &Bytes) -> String {
    let prefix = keys::prefix(scope.kind, None);
    String::from_utf8_lossy(&key[prefix.len().min(key.len())..]).into_owned()
}
