//! WATCH: a cursor over the cache's history, filtered by selectors.
//!
//! An object that starts matching the selectors is reported as added, and one that stops matching as deleted. If the
//! client is slower than the ring buffer, or requests changes that are no longer retained, the stream ends with a 410
//! error; it never has a gap.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::sync::futures::OwnedNotified;
use tokio::time::{Instant, Sleep, sleep_until};
use xebec_model::Status;

use super::ObjectReader;
use super::converted_fields::{ConvertedFilter, needs_conversion};
use super::view::View;
use super::watch_conversion::convert_watch;
use crate::cache::{CacheEvent, Expired, SnapshotCursor, Stored, Subscription};
use crate::request::{RequestContext, Scope, WatchFrom, WatchOptions};

/// Interval between bookmarks of an idle watch. Up to a quarter is added as jitter, so that watches that started
/// together do not stay synchronized.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
const BOOKMARK_JITTER_MS: u64 = 15_000;
/// A watch without a timeout ends after between one and two times this, so that clients spread across the masters.
const DEFAULT_TIMEOUT_SECONDS: u64 = 30 * 60;
/// Upper bound on any watch timeout: the clock cannot represent arbitrary durations, and revoked permissions must
/// eventually take effect.
const MAX_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug, Clone)]
pub enum WatchEvent {
    /// An object was created or started matching the selectors.
    Added(Stored),
    /// A matching object changed.
    Modified(Stored),
    /// An object was deleted or stopped matching. Carries its last matching state.
    Deleted(Stored),
    /// There are no further events up to this revision.
    Bookmark {
        /// The revision that the client is up to date with.
        revision: u64,
        /// Whether this marks the end of the initial events of a streaming list.
        initial_events_end: bool,
    },
    /// The watch has failed and ends.
    Error(Status),
}

/// The events of a watch. It ends after an error, or at its timeout.
pub type WatchStream = Pin<Box<dyn Stream<Item = WatchEvent> + Send>>;

impl ObjectReader {
    pub(crate) async fn watch(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &WatchOptions,
    ) -> Result<WatchStream, Status> {
        self.access.authorize_scope(cx, "watch", scope, &options.fields)?;
        let after = match options.from {
            WatchFrom::Latest | WatchFrom::InitialEvents(None) => {
                self.storage.read_barrier(cx.deadline).await.map(|_| None)?
            }
            WatchFrom::Any => None,
            WatchFrom::InitialEvents(Some(revision)) => self.storage.wait_for(cx, revision).await.map(|()| None)?,
            WatchFrom::After(revision) => self.storage.wait_for(cx, revision).await.map(|()| Some(revision))?,
        };
        let selection = scope.selection(&options.labels, &options.fields);
        let subscription = match self.cache.follow_selected(&selection, after) {
            Ok(subscription) => subscription,
            Err(expired) => {
                let error = WatchEvent::Error(too_old(after.unwrap_or_default(), expired));
                return Ok(Box::pin(futures::stream::iter([error])));
            }
        };
        let timers = self.timers(options);
        if needs_conversion(scope.kind, &options.fields) {
            let by_metadata = WatchOptions { fields: options.fields.metadata_terms(), ..options.clone() };
            let watcher = Watcher::new(subscription, scope, &by_metadata, timers);
            let events =
                convert_watch(self.converter.clone(), scope.kind, futures::stream::unfold(watcher, Watcher::step));
            let mut filter = ConvertedFilter::new(scope.kind, &options.fields);
            return Ok(Box::pin(events.filter_map(move |event| std::future::ready(filter.filter_event(event)))));
        }
        let events = futures::stream::unfold(Watcher::new(subscription, scope, options, timers), Watcher::step);
        Ok(match scope.kind.conversion_webhook() {
            Some(_) => Box::pin(convert_watch(self.converter.clone(), scope.kind, events)),
            None => Box::pin(events),
        })
    }

    fn timers(&self, options: &WatchOptions) -> WatchTimers {
        let jitter = Duration::from_millis(self.environment.pick(BOOKMARK_JITTER_MS));
        let early_end = self.end_watches.clone().notified_owned();
        WatchTimers { early_end, timeout: self.watch_timeout(options), bookmark_interval: BOOKMARK_INTERVAL + jitter }
    }

    fn watch_timeout(&self, options: &WatchOptions) -> Duration {
        let default = || Duration::from_secs(DEFAULT_TIMEOUT_SECONDS + self.environment.pick(DEFAULT_TIMEOUT_SECONDS));
        options.timeout.unwrap_or_else(default).min(MAX_TIMEOUT)
    }
}

/// The timeout and bookmark interval of a watch.
struct WatchTimers {
    early_end: OwnedNotified,
    timeout: Duration,
    bookmark_interval: Duration,
}

/// The phase of a watch.
enum WatchPhase {
    /// Sending the rest of the initial state.
    Initial(Box<SnapshotCursor>),
    /// Sending the bookmark that ends the initial state.
    InitialEnd,
    Changes,
    Done,
}

/// Why a waiting watcher was woken.
enum WakeReason {
    Event(Result<Arc<CacheEvent>, Expired>),
    Bookmark,
    End,
}

struct Watcher {
    subscription: Subscription,
    view: View,
    phase: WatchPhase,
    marks_initial_end: bool,
    bookmarks: bool,
    bookmark_interval: Duration,
    /// Both timers are set once, not per event, because setting a timer takes a lock.
    next_bookmark: Pin<Box<Sleep>>,
    end: Pin<Box<Sleep>>,
    early_end: Pin<Box<OwnedNotified>>,
}

impl Watcher {
    fn new(mut subscription: Subscription, scope: &Scope, options: &WatchOptions, timers: WatchTimers) -> Watcher {
        let prefix = scope.selection(&options.labels, &options.fields).prefix();
        let initial = SnapshotCursor::new(subscription.take_state().pop(), prefix, None);
        let now = Instant::now();
        Watcher {
            subscription,
            view: View::new(scope.kind, &options.labels, &options.fields),
            phase: WatchPhase::Initial(Box::new(initial)),
            marks_initial_end: matches!(options.from, WatchFrom::InitialEvents(_)),
            bookmarks: options.bookmarks,
            bookmark_interval: timers.bookmark_interval,
            next_bookmark: Box::pin(sleep_until(now + timers.bookmark_interval)),
            end: Box::pin(sleep_until(now + timers.timeout)),
            early_end: Box::pin(timers.early_end),
        }
    }

    async fn step(mut self) -> Option<(WatchEvent, Watcher)> {
        loop {
            self.phase = match std::mem::replace(&mut self.phase, WatchPhase::Done) {
                WatchPhase::Initial(mut rest) => match rest.next().await {
                    Some(entry) if self.view.matches(&entry) => {
                        self.phase = WatchPhase::Initial(rest);
                        return Some((WatchEvent::Added(self.view.convert(entry.stored().clone())), self));
                    }
                    Some(_) => WatchPhase::Initial(rest),
                    None if self.marks_initial_end => WatchPhase::InitialEnd,
                    None => WatchPhase::Changes,
                },
                WatchPhase::InitialEnd => {
                    self.phase = WatchPhase::Changes;
                    let revision = self.subscription.revision();
                    return Some((WatchEvent::Bookmark { revision, initial_events_end: true }, self));
                }
                WatchPhase::Changes => return self.next_change().await.map(|event| (event, self)),
                WatchPhase::Done => return None,
            }
        }
    }

    /// Returns the next event after the initial state. An error or `None` ends the watch.
    async fn next_change(&mut self) -> Option<WatchEvent> {
        loop {
            let event = match self.wait().await {
                WakeReason::End => return self.last_bookmark(),
                WakeReason::Bookmark => self.bookmark(),
                WakeReason::Event(event) => self.convert_event(event),
            };
            if event.is_some() {
                return event;
            }
        }
    }

    /// Converts a cache event to the client's event, if any.
    fn convert_event(&mut self, event: Result<Arc<CacheEvent>, Expired>) -> Option<WatchEvent> {
        match event {
            Ok(event) => {
                self.phase = WatchPhase::Changes;
                filter_event(&self.view, &event)
            }
            Err(expired) => {
                self.phase = WatchPhase::Done;
                Some(WatchEvent::Error(too_old(self.subscription.revision(), expired)))
            }
        }
    }

    /// Returns a bookmark, unless a change is pending.
    fn bookmark(&mut self) -> Option<WatchEvent> {
        self.next_bookmark.as_mut().reset(Instant::now() + self.bookmark_interval);
        match self.subscription.try_next().transpose() {
            Some(event) => self.convert_event(event),
            None => {
                self.phase = WatchPhase::Changes;
                Some(bookmark_at(self.subscription.revision()))
            }
        }
    }

    async fn wait(&mut self) -> WakeReason {
        tokio::select! {
            biased;
            () = self.end.as_mut() => WakeReason::End,
            () = self.next_bookmark.as_mut(), if self.bookmarks => WakeReason::Bookmark,
            event = self.subscription.next() => WakeReason::Event(event),
            () = self.early_end.as_mut() => WakeReason::End,
        }
    }

    /// Returns the final bookmark. It stops short of any unread change, which the next watch will read.
    fn last_bookmark(&mut self) -> Option<WatchEvent> {
        self.phase = WatchPhase::Done;
        let before = self.subscription.revision();
        let read_all = matches!(self.subscription.try_next(), Ok(None));
        let revision = if read_all { self.subscription.revision() } else { before };
        self.bookmarks.then(|| bookmark_at(revision))
    }
}

fn bookmark_at(revision: u64) -> WatchEvent {
    WatchEvent::Bookmark { revision, initial_events_end: false }
}

/// Filters a cache event through the view.
fn filter_event(view: &View, event: &CacheEvent) -> Option<WatchEvent> {
    let matched_before = event.previous.as_ref().is_some_and(|entry| view.matches(entry));
    let matches_now = event.current.as_ref().is_some_and(|entry| view.matches(entry));
    match (matched_before, matches_now) {
        (false, true) => event.current_owned().map(|stored| WatchEvent::Added(view.convert(stored))),
        (true, true) => event.current_owned().map(|stored| WatchEvent::Modified(view.convert(stored))),
        (true, false) => event.last_state().map(|stored| WatchEvent::Deleted(view.convert(stored))),
        (false, false) => None,
    }
}

fn too_old(revision: u64, expired: Expired) -> Status {
    Status::expired(format!("too old resource version: {revision} ({})", expired.oldest))
}
