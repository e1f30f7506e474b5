//! Serves a Window: some rows of a collection, which the master has filtered, sorted and counted for the web console.
//!
//! A watch sends the whole Window again whenever it differs, so what a client receives and holds does not depend on the
//! size of the collection. Each refresh is a list with the caller's permissions.

mod health;
mod order;
mod page;
mod summaries;

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use futures::StreamExt;
use http::{HeaderMap, StatusCode};
use page::{Page, WindowQuery};
pub(super) use summaries::Summaries;
use tokio::time::{Instant, sleep};
use xebec_model::Status;

use super::{RestRequest, negotiate, respond};
use crate::authn::User;
use crate::registry::{Freshness, ListOptions, Registry, RequestContext, Scope};

const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// A watch pauses this many times as long as its last refresh took, which keeps it near a twentieth of a core.
const PAUSE_FACTOR: u32 = 20;
/// Ages and permissions change without a change of the collection.
const IDLE_REFRESH: Duration = Duration::from_secs(10);
/// Short, so that a master without a quorum says so before its rows are taken for current.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// The client then has to present its credential again.
const MAX_WATCH_SECONDS: u64 = 600;

/// Whether the client prefers `application/json;as=Window;v=v1;g=console.xebec.dev`.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    negotiate::accepted(headers).first().is_some_and(|range| {
        range.accepts_json()
            && ["as", "v", "g"].map(|name| range.parameter(name)) == ["Window", "v1", "console.xebec.dev"]
    })
}

pub(super) async fn serve(call: RestRequest, scope: Scope) -> Result<Response, Status> {
    let options = ListOptions { limit: 0, ..call.query.list(scope.kind)? };
    if options.continue_token.is_some() || !matches!(options.freshness, Freshness::Latest | Freshness::Any) {
        return Err(Status::bad_request(
            "a Window shows the present: remove continue and resourceVersion, and use offset",
        ));
    }
    let mut window = Window {
        query: WindowQuery::parse(&call.query, scope.kind)?,
        registry: call.state.registry.clone(),
        summaries: call.summaries,
        user: call.cx.user.clone(),
        is_watch: call.query.flag("watch"),
        scope,
        options,
        revision: 0,
        cost: Duration::ZERO,
    };
    let seconds = call.query.number("timeoutSeconds")?.filter(|seconds| *seconds > 0);
    let first = window.render(&call.cx).await?;
    if !window.is_watch {
        return Ok(respond::json_bytes(StatusCode::OK, first));
    }
    let changes = futures::stream::unfold(Some((window, first.clone())), |state| async {
        let (mut window, last) = state?;
        Some(match window.next_change(&last).await {
            Ok(next) => (next.clone(), Some((window, next))),
            Err(status) => (format!("{}\n", status.to_json()).into(), None),
        })
    });
    let end = sleep(Duration::from_secs(seconds.unwrap_or(MAX_WATCH_SECONDS).min(MAX_WATCH_SECONDS)));
    Ok(respond::json_stream(futures::stream::iter([first]).chain(changes.take_until(end))))
}

struct Window {
    registry: Registry,
    summaries: Summaries,
    user: Arc<User>,
    scope: Scope,
    options: ListOptions,
    query: WindowQuery,
    is_watch: bool,
    /// The revision of the last refresh, and how long that took.
    revision: u64,
    cost: Duration,
}

impl Window {
    /// Returns the Window as one line of JSON.
    async fn render(&mut self, cx: &RequestContext) -> Result<Bytes, Status> {
        if self.is_watch {
            self.registry.authorize_watch(cx, &self.scope, &self.options)?;
        }
        let mut listing = self.registry.list_lazy(cx, &self.scope, &self.options).await?;
        let started = Instant::now();
        let mut page = Page::new(self.scope.kind, &self.query, &self.summaries, self.registry.now());
        while let Some(stored) = listing.items.next().await {
            page.add(stored);
        }
        let mut line = serde_json::to_vec(&page.finish()).map_err(Status::internal)?;
        line.push(b'\n');
        self.revision = listing.revision;
        self.cost = started.elapsed();
        Ok(line.into())
    }

    async fn next_change(&mut self, last: &Bytes) -> Result<Bytes, Status> {
        loop {
            let due = Instant::now() + IDLE_REFRESH;
            sleep((self.cost * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE)).await;
            while self.registry.cache().kind_revision(self.scope.kind) <= self.revision && Instant::now() < due {
                sleep(MIN_PAUSE).await;
            }
            let next = self.render(&RequestContext::new(self.user.clone(), Instant::now() + LIST_TIMEOUT)).await?;
            if next != last {
                return Ok(next);
            }
        }
    }
}
