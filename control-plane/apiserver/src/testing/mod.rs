//! Fixtures for tests: a fake node, and a registry on an in-memory store, where everything is real except the disk and
//! the other masters.

#![allow(clippy::unwrap_used, reason = "a fixture that fails should fail its test")]

mod echo_node;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
pub use echo_node::EchoNode;
use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_kv::{Body, Command, Event, Outcome, RequestId, SharedLease, State, Txn, TxnOutcome};
use xebec_model::Status;
use xebec_store::{ApplyObserver, StoreError};

use crate::admission;
use crate::admission::webhooks::{WebhookDeps, WebhookMetrics, Webhooks};
use crate::authn::User;
use crate::authn::bearer::BearerTokens;
use crate::authn::jwt::TokenKey;
use crate::authn::service_account::ServiceAccountTokens;
use crate::authn::user::ANONYMOUS;
use crate::authz::{Attributes, Authorizer, Decision};
use crate::cache::{Cache, Limits};
use crate::conversion::{ConversionMetrics, Conversions};
use crate::outbound::Dialer;
use crate::registry::{
    Backend, Environment, Registry, RegistryParts, RequestContext, Stored, SystemEnvironment, Target, WriteOptions,
};

/// An in-memory store that applies commands immediately and notifies its observer.
pub struct MemoryStore {
    state: Mutex<State>,
    /// The leader's clock.
    time_ms: AtomicU64,
    observer: Arc<dyn ApplyObserver>,
}

impl MemoryStore {
    pub fn new(observer: Arc<dyn ApplyObserver>) -> Arc<MemoryStore> {
        let state = State::default();
        observer.restored(&state);
        Arc::new(MemoryStore { state: Mutex::new(state), time_ms: AtomicU64::new(0), observer })
    }

    /// Applies a command, as the log would.
    pub fn apply(&self, body: Body) -> Outcome {
        let mut state = self.state.lock().unwrap();
        let time_ms = self.time_ms.load(Ordering::Relaxed);
        let applied = state.apply(&Command { request_id: RequestId::default(), time_ms, body });
        if !applied.events.is_empty() {
            self.observer.applied(&state, &applied.events);
        }
        applied.outcome
    }

    /// Advances the clock and revokes expired leases.
    pub fn advance(&self, time: Duration) {
        let time_ms = time.as_millis() as u64;
        let now_ms = self.time_ms.fetch_add(time_ms, Ordering::Relaxed) + time_ms;
        let expired: Vec<u64> = self.state().expired_leases(now_ms).collect();
        expired.into_iter().for_each(|id| drop(self.apply(Body::LeaseRevoke { id })));
    }
}

#[async_trait]
impl Backend for MemoryStore {
    async fn txn(&self, txn: Txn, _deadline: Instant) -> Result<TxnOutcome, StoreError> {
        // A long request lets others run, as on a real store.
        tokio::task::coop::consume_budget().await;
        match self.apply(Body::Txn(txn)) {
            Outcome::Txn(outcome) => Ok(outcome),
            other => panic!("unexpected outcome of a transaction: {other:?}"),
        }
    }

    async fn shared_lease(&self, ttl: Duration, _deadline: Instant) -> Result<u64, StoreError> {
        let now_ms = self.time_ms.load(Ordering::Relaxed);
        match self.state().shared_lease(now_ms, ttl.as_millis() as u64) {
            SharedLease::There { id } => Ok(id),
            SharedLease::Grant { id, ttl_ms } => {
                self.apply(Body::LeaseGrant { id, ttl_ms });
                Ok(id)
            }
        }
    }

    async fn read_barrier(&self, _deadline: Instant) -> Result<u64, StoreError> {
        Ok(self.state.lock().unwrap().revision())
    }

    fn state(&self) -> Arc<State> {
        Arc::new(self.state.lock().unwrap().clone())
    }
}

/// A fixed clock and deterministic random numbers.
pub struct FixedEnvironment(AtomicU64);

impl Environment for FixedEnvironment {
    fn now(&self) -> jiff::Timestamp {
        "2030-01-01T00:00:00Z".parse().unwrap()
    }

    fn uid(&self) -> String {
        format!("uid-{}", self.0.fetch_add(1, Ordering::Relaxed))
    }

    fn pick(&self, below: u64) -> u64 {
        let step = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        (step.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) % below
    }

    fn random(&self) -> [u8; 32] {
        let step = self.0.fetch_add(1, Ordering::Relaxed);
        std::array::from_fn(|index| step.to_le_bytes()[index % 8])
    }
}

/// Creates a token issuer with a new signing key.
pub fn tokens(cache: Arc<Cache>) -> BearerTokens {
    let key = TokenKey::new_pem().unwrap();
    BearerTokens::new(ServiceAccountTokens::new(&key, cache.clone()).unwrap(), cache)
}

/// Creates the webhooks configured in `cache`. Those behind Services are unreachable.
pub fn webhooks(cache: &Arc<Cache>) -> Webhooks {
    let environment: Arc<dyn Environment> = Arc::new(SystemEnvironment);
    let dialer = Dialer::new(cache.clone(), environment.clone());
    Webhooks::new(WebhookDeps {
        cache: cache.clone(),
        dialler: dialer,
        conversions: conversions(cache),
        authorizer: Arc::new(TestAuthorizer),
        environment,
        metrics: WebhookMetrics::default(),
    })
}

/// Creates a converter that can reach webhooks by URL, but not behind Services.
pub fn conversions(cache: &Arc<Cache>) -> Arc<Conversions> {
    let environment: Arc<dyn Environment> = Arc::new(SystemEnvironment);
    let dialer = Dialer::new(cache.clone(), environment.clone());
    Arc::new(Conversions::new(dialer, environment, ConversionMetrics::default()))
}

/// Allows all requests except those of the user `denied-user`, anonymous ones, and those of `collector` for anything but
/// metrics.
pub struct TestAuthorizer;

impl Authorizer for TestAuthorizer {
    fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
        match attributes.user.name.as_str() {
            "denied-user" | ANONYMOUS => Decision::Deny { reason: String::new() },
            "collector" if attributes.subresource != "metrics" => Decision::Deny { reason: String::new() },
            _ => Decision::Allow,
        }
    }
}

/// The state and events after one command.
type Applied = (State, Vec<Event>);

/// Simulates a lagging follower: while held, it buffers the store's events instead of passing them to the cache.
pub struct LaggingCache {
    cache: Arc<Cache>,
    held: Mutex<Option<Vec<Applied>>>,
}

impl LaggingCache {
    pub fn new(cache: Arc<Cache>) -> Arc<LaggingCache> {
        Arc::new(LaggingCache { cache, held: Mutex::default() })
    }

    /// Starts buffering events.
    pub fn hold(&self) {
        self.held.lock().unwrap().get_or_insert_default();
    }

    /// Passes all buffered events to the cache and stops buffering.
    pub fn catch_up(&self) {
        let held = self.held.lock().unwrap().take();
        held.iter().flatten().for_each(|(state, events)| self.cache.applied(state, events));
    }
}

impl ApplyObserver for LaggingCache {
    fn restored(&self, state: &State) {
        self.cache.restored(state);
    }

    fn applied(&self, state: &State, events: &[Event]) {
        match self.held.lock().unwrap().as_mut() {
            Some(held) => held.push((state.clone(), events.to_vec())),
            None => self.cache.applied(state, events),
        }
    }
}

/// A registry with a `default` namespace, and its cache and store.
pub struct Fixture {
    pub registry: Registry,
    pub cache: Arc<Cache>,
    pub store: Arc<MemoryStore>,
}

impl Fixture {
    pub async fn new() -> Fixture {
        Fixture::with_limits(Limits::default()).await
    }

    pub async fn with_limits(limits: Limits) -> Fixture {
        let cache = Cache::new(limits);
        Fixture::observed(cache.clone(), cache).await
    }

    /// Uses a store that notifies `observer`, which must forward to the cache.
    pub async fn observed(cache: Arc<Cache>, observer: Arc<dyn ApplyObserver>) -> Fixture {
        Fixture::build(cache, observer, "10.43.0.0/16").await
    }

    /// Uses these Service CIDRs.
    pub async fn with_services(cidrs: &str) -> Fixture {
        let cache = Cache::new(Limits::default());
        Fixture::build(cache.clone(), cache, cidrs).await
    }

    async fn build(cache: Arc<Cache>, observer: Arc<dyn ApplyObserver>, services: &str) -> Fixture {
        let store = MemoryStore::new(observer);
        let registry = Registry::new(RegistryParts {
            store: store.clone(),
            cache: cache.clone(),
            authorizer: Arc::new(TestAuthorizer),
            admission: admission::plugins(&cache, Duration::from_secs(10)),
            webhooks: webhooks(&cache),
            conversions: conversions(&cache),
            tokens: Arc::new(tokens(cache.clone())),
            environment: Arc::new(FixedEnvironment(AtomicU64::new(0))),
            service_cidr: services.parse().unwrap(),
        });
        let fixture = Fixture { registry, cache, store };
        fixture.create(&target("namespaces", None, "default"), json!({})).await.unwrap();
        fixture.create(&target("serviceaccounts", Some("default"), "default"), json!({})).await.unwrap();
        fixture
    }

    pub async fn create(&self, target: &Target, body: Value) -> Result<Stored, Status> {
        self.registry.create(&cx(), target, body, &WriteOptions::default()).await
    }

    pub async fn update(&self, target: &Target, body: Value) -> Result<Stored, Status> {
        self.registry.update(&cx(), target, body, &WriteOptions::default()).await
    }

    /// Creates a ConfigMap with one entry.
    pub async fn config_map(&self, name: &str, text: &str) -> Result<Stored, Status> {
        self.create(&target("configmaps", Some("default"), name), json!({"data": {"text": text}})).await
    }
}

/// A request context of a user who may do everything.
pub fn cx() -> RequestContext {
    cx_of("jane")
}

pub fn cx_of(name: &str) -> RequestContext {
    RequestContext::new(Arc::new(User::new(name, [])), Instant::now() + Duration::from_secs(5))
}

pub fn kind(plural: &str) -> &'static Kind {
    xebec_kinds::resolve(plural).unwrap()
}

pub fn target(plural: &str, namespace: Option<&str>, name: &str) -> Target {
    Target::new(kind(plural), namespace, name)
}
