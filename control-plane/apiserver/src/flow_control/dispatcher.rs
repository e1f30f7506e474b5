//! Suspends requests until a seat is free, and releases seats when requests finish.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use prometheus_client::registry::Registry;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::config::{Config, Match};
use super::core::{Arrival, Dispatch, FairnessCore, Grant};
use super::metrics::FairnessMetrics;
use super::queues::Ticket;
use crate::authn::User;
use crate::request::RequestInfo;

/// How long a request may wait for a seat: half of the request timeout.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

/// Admits requests in a fair order. Clones share the same seats.
#[derive(Clone)]
pub struct Fairness {
    inner: Arc<Inner>,
}

struct Inner {
    config: ArcSwap<Config>,
    state: Mutex<DispatcherState>,
    queue_timeout: Duration,
    metrics: FairnessMetrics,
}

struct DispatcherState {
    core: FairnessCore,
    waiters: BTreeMap<Ticket, oneshot::Sender<Seat>>,
}

/// Permission to run a request. Dropping it lets the next request run.
pub struct Seat {
    inner: Arc<Inner>,
    grant: Grant,
    started: Instant,
}

/// A request that may run.
pub struct AdmittedRequest {
    /// Must be held while the request runs.
    pub seat: Seat,
    /// The FlowSchema and priority level that the request matched.
    pub by: Classification,
}

/// The UIDs of the FlowSchema and the priority level that matched a request. Empty for built-in defaults that are not
/// stored objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classification {
    pub flow_schema: String,
    pub priority_level: String,
}

impl Classification {
    fn from_match(found: &Match<'_>) -> Classification {
        Classification { flow_schema: found.schema.uid.clone(), priority_level: found.level.uid.clone() }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct RejectedRequest {
    /// The FlowSchema and priority level that the request matched.
    pub by: Classification,
    /// The reason, as a metric label value.
    pub reason: &'static str,
}

impl Fairness {
    /// Shares `seats` among the priority levels of `config`.
    pub fn new(seats: u32, config: Config) -> Fairness {
        Fairness::with_queue_timeout(seats, config, QUEUE_TIMEOUT)
    }

    fn with_queue_timeout(seats: u32, config: Config, queue_timeout: Duration) -> Fairness {
        let core = FairnessCore::new(seats, &config);
        let state = Mutex::new(DispatcherState { core, waiters: BTreeMap::new() });
        let inner =
            Inner { config: ArcSwap::from_pointee(config), state, queue_timeout, metrics: FairnessMetrics::default() };
        Fairness { inner: Arc::new(inner) }
    }

    pub fn register(&self, registry: &mut Registry) {
        self.inner.metrics.register(registry);
    }

    /// Applies a new configuration.
    pub fn configure(&self, config: Config) {
        let dispatched = {
            let mut state = self.inner.state();
            state.core.configure(&config);
            state.core.dispatch()
        };
        self.inner.config.store(Arc::new(config));
        wake(&self.inner, dispatched);
    }

    /// Classifies a request that needs no seat.
    pub fn classify(&self, user: &User, request: &RequestInfo) -> Classification {
        let config = self.inner.config.load();
        config.find(user, request).map(|found| Classification::from_match(&found)).unwrap_or_default()
    }

    /// Waits for the given number of seats, up to the queue timeout. Dropping the future removes the request from its queue.
    pub async fn admit(
        &self,
        user: &User,
        request: &RequestInfo,
        seats: u32,
    ) -> Result<AdmittedRequest, RejectedRequest> {
        let config = self.inner.config.load_full();
        let Some(found) = config.find(user, request) else {
            return Err(RejectedRequest { by: Classification::default(), reason: "no-schema" });
        };
        let classification = Classification::from_match(&found);
        let (level, schema) = (&found.level.name, &found.schema.name);
        match self.seat(level, found.flow, seats).await {
            Ok(seat) => {
                self.inner.metrics.dispatched(level, schema);
                Ok(AdmittedRequest { seat, by: classification })
            }
            Err(reason) => {
                self.inner.metrics.rejected(level, schema, reason);
                Err(RejectedRequest { by: classification, reason })
            }
        }
    }

    async fn seat(&self, level: &str, flow: u64, seats: u32) -> Result<Seat, &'static str> {
        let (ticket, woken, dispatched) = {
            let mut state = self.inner.state();
            match state.core.arrive(level, flow, seats) {
                Arrival::Runs(grant) => return Ok(Seat::new(&self.inner, grant)),
                Arrival::Rejected(reason) => return Err(reason),
                Arrival::Waits(ticket) => {
                    let (wake, woken) = oneshot::channel();
                    state.waiters.insert(ticket, wake);
                    (ticket, woken, state.core.dispatch())
                }
            }
        };
        // From here on, dropping this future removes the request from the queue.
        let queued = QueueGuard { inner: &self.inner, ticket };
        wake(&self.inner, dispatched);
        let seat = tokio::time::timeout(self.inner.queue_timeout, woken).await;
        drop(queued);
        seat.map_err(|_| "time-out")?.map_err(|_| "time-out")
    }

    /// Updates the gauges of each level's load.
    pub fn update_gauges(&self) {
        let state = self.inner.state();
        state.core.loads().for_each(|(level, seats, waiting)| self.inner.metrics.set_load(level, seats, waiting));
    }
}

impl Inner {
    fn state(&self) -> MutexGuard<'_, DispatcherState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Hands seats to dispatched requests. If a request was just cancelled, its seat is dropped and passed on immediately,
/// so the caller must not hold the lock.
fn wake(inner: &Arc<Inner>, dispatched: Vec<Dispatch>) {
    for (ticket, grant) in dispatched {
        let waiter = inner.state().waiters.remove(&ticket);
        let seat = Seat::new(inner, grant);
        if let Some(waiter) = waiter {
            drop(waiter.send(seat));
        }
    }
}

/// Removes the request from its queue when dropped.
struct QueueGuard<'a> {
    inner: &'a Arc<Inner>,
    ticket: Ticket,
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        let dispatched = {
            let mut state = self.inner.state();
            match state.waiters.remove(&self.ticket) {
                Some(_) => state.core.cancel(self.ticket),
                None => return,
            }
        };
        wake(self.inner, dispatched);
    }
}

impl Seat {
    fn new(inner: &Arc<Inner>, grant: Grant) -> Seat {
        Seat { inner: inner.clone(), grant, started: Instant::now() }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let duration_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let dispatched = self.inner.state().core.finish(&self.grant, duration_ms);
        wake(&self.inner, dispatched);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use serde_json::json;

    use super::*;

    fn one_seat(queue_timeout: Duration) -> Fairness {
        let level = json!({"metadata": {"name": "one", "uid": "l"}, "spec": {"type": "Limited", "limited": {
            "nominalConcurrencyShares": 1_000, "limitResponse": {"type": "Queue", "queuing": {"queues": 8, "handSize": 1, "queueLengthLimit": 2}},
        }}});
        let rule = json!({"subjects": [{"kind": "Group", "group": {"name": "*"}}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]});
        let schema = json!({"metadata": {"name": "all", "uid": "s"}, "spec": {"matchingPrecedence": 5,
            "priorityLevelConfiguration": {"name": "one"}, "distinguisherMethod": {"type": "ByUser"}, "rules": [rule]}});
        Fairness::with_queue_timeout(1, Config::new(&[schema], &[level]), queue_timeout)
    }

    fn request() -> RequestInfo {
        RequestInfo { verb: "get", path: "/api".into(), ..RequestInfo::default() }
    }

    #[tokio::test]
    async fn released_seat_goes_to_the_next_request() {
        let fairness = one_seat(QUEUE_TIMEOUT);
        let (jane, joe) = (User::new("jane", []), User::new("joe", []));
        let request = request();
        let held = fairness
            .admit(&jane, &request, 1)
            .await
            .unwrap_or_else(|rejected| panic!("expected a free seat: {}", rejected.reason));
        assert_eq!(held.by, Classification { flow_schema: "s".into(), priority_level: "l".into() });
        let mut waiting = Box::pin(fairness.admit(&joe, &request, 1));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(held);
        assert!(waiting.await.is_ok());
        assert!(fairness.admit(&jane, &request, 1).now_or_never().is_some_and(|entered| entered.is_ok()));
    }

    #[tokio::test]
    async fn queued_request_times_out() {
        let fairness = one_seat(Duration::from_millis(10));
        let (jane, request) = (User::new("jane", []), request());
        let _held = fairness.admit(&jane, &request, 1).await.ok();
        let rejected = fairness.admit(&jane, &request, 1).await.err().map(|rejected| rejected.reason);
        assert_eq!(rejected, Some("time-out"));
    }

    #[tokio::test]
    async fn cancelled_request_leaves_the_queue() {
        let fairness = one_seat(QUEUE_TIMEOUT);
        let (jane, request) = (User::new("jane", []), request());
        let held = fairness.admit(&jane, &request, 1).await.ok();
        for _ in 0..20 {
            let mut waiting = Box::pin(fairness.admit(&jane, &request, 1));
            assert!(
                waiting.as_mut().now_or_never().is_none(),
                "the queue holds two requests, so cancelled ones must be removed"
            );
        }
        drop(held);
        assert!(fairness.admit(&jane, &request, 1).now_or_never().is_some_and(|entered| entered.is_ok()));
    }
}
