//! Simulated clients. Each sends one request at a time to one member, as the API server of that master does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use xebec_store::kv::{Compare, KeyValue, Op, OpResponse, Operand, Relation, Txn, TxnOutcome};
use xebec_store::{Store, StoreError};

use crate::mutant::Mutant;
use crate::record::{Key, Lease, Recorder, Request, Response, Value, key_name, value_of};
use crate::rng::SeededRng;

/// Small, so that clients contend for keys.
pub(crate) const KEYS: u64 = 5;
/// TTL of a simulated client's leases.
const LEASE_TTL: Duration = Duration::from_millis(1500);
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Client {
    /// A unique number that is never reused.
    pub(crate) number: u64,
    /// The member that the client uses.
    pub(crate) member: u64,
    /// That member's store.
    pub(crate) store: Store,
    /// Records requests and responses for the checks.
    pub(crate) recorder: Recorder,
    /// Chooses the requests and their timing.
    pub(crate) rng: SeededRng,
    /// An injected bug in the read path.
    pub(crate) mutant: Option<Mutant>,
}

impl Client {
    /// Sends requests until `stop` is set.
    pub(crate) async fn run(mut self, stop: Arc<AtomicBool>) {
        let mut last_seen = [None; KEYS as usize];
        while !stop.load(Ordering::Relaxed) {
            sleep(self.rng.millis(1..40)).await;
            let request = self.choose(&last_seen);
            let timeout = self.rng.millis(100..2_500);
            let call = self.recorder.start_call(self.number, self.member, request.clone());
            let response = self.perform(&request, Instant::now() + timeout).await;
            update_last_seen(&mut last_seen, &request, &response);
            self.recorder.end_call(call, response);
            if self.rng.percent(2) {
                self.use_lease().await;
            }
        }
    }

    /// Reads every key once.
    pub(crate) async fn read_all(self) {
        for key in 0..KEYS as Key {
            let request = Request::Get { key };
            let call = self.recorder.start_call(self.number, self.member, request.clone());
            let response = self.perform(&request, Instant::now() + SHORT_TIMEOUT).await;
            self.recorder.end_call(call, response);
        }
    }

    fn choose(&mut self, last_seen: &[Option<Value>]) -> Request {
        let key = self.rng.within(0..KEYS) as Key;
        match self.rng.within(0..100) {
            0..25 => Request::Put { keys: vec![key], value: self.recorder.fresh_value() },
            25..35 => {
                let keys = vec![key, (key + 1) % KEYS as Key];
                Request::Put { keys, value: self.recorder.fresh_value() }
            }
            35..40 => Request::Delete { key },
            40..60 => match last_seen[usize::from(key)] {
                Some(expected) => Request::Swap { key, expected, value: self.recorder.fresh_value() },
                None => Request::Get { key },
            },
            60..85 => Request::Get { key },
            _ => Request::LocalGet { key },
        }
    }

    async fn perform(&self, request: &Request, deadline: Instant) -> Response {
        match request {
            Request::Get { key } if self.mutant == Some(Mutant::StaleRead) => self.peek(*key),
            Request::Get { key } => match self.store.read_barrier(deadline).await {
                Ok(_) => self.peek(*key),
                Err(error) => Response::Rejected(error.to_string()),
            },
            Request::LocalGet { key } => self.peek(*key),
            Request::Put { .. } | Request::Delete { .. } | Request::Swap { .. } => {
                to_response(request, self.store.txn(transaction(request), deadline).await)
            }
        }
    }

    fn peek(&self, key: Key) -> Response {
        let state = self.store.state();
        Response::Read { revision: state.revision(), value: value(state.get(key_name(key).as_bytes()).as_ref()) }
    }

    /// Attaches two keys to a new lease, which is never renewed, so that they are deleted together.
    async fn use_lease(&mut self) {
        let lease = self.rng.next().max(1);
        let deadline = Instant::now() + SHORT_TIMEOUT;
        let requested_at = turmoil::sim_elapsed().unwrap_or_default();
        self.recorder.lock().leases.insert(lease, Lease { requested_at, ttl: LEASE_TTL, revoked: false });
        if self.store.lease_grant(lease, LEASE_TTL, deadline).await.is_err() {
            return;
        }
        let put = |name: &str| Op::Put { key: format!("/lease/{lease}/{name}").into(), value: Bytes::new(), lease };
        let txn = Txn { success: vec![put("a"), put("b")], ..Txn::default() };
        let put = self.store.txn(txn, deadline).await;
        if put.is_ok() && self.rng.percent(30) {
            // If the revocation fails, the lease expires by itself.
            self.recorder.lock().leases.entry(lease).and_modify(|lease| lease.revoked = true);
            let _revoked = self.store.lease_revoke(lease, deadline).await.is_ok();
        }
    }
}

fn transaction(request: &Request) -> Txn {
    let name = |key: &Key| Bytes::from(key_name(*key));
    let get = |key: &Key| Op::Get { key: name(key) };
    let put = |key: &Key, value: &Value| Op::Put { key: name(key), value: value.to_string().into(), lease: 0 };
    match request {
        Request::Put { keys, value } => {
            let success = keys.iter().flat_map(|key| [get(key), put(key, value)]).collect();
            Txn { success, ..Txn::default() }
        }
        Request::Delete { key } => Txn { success: vec![get(key), Op::Delete { key: name(key) }], ..Txn::default() },
        Request::Swap { key, expected, value } => {
            let expected = Operand::Value(expected.to_string().into());
            Txn {
                compares: vec![Compare::new(name(key), Relation::Equal, expected)],
                success: vec![get(key), put(key, value)],
                failure: vec![get(key)],
            }
        }
        Request::Get { .. } | Request::LocalGet { .. } => Txn::default(),
    }
}

fn to_response(request: &Request, result: Result<TxnOutcome, StoreError>) -> Response {
    let outcome = match result {
        Ok(outcome) => outcome,
        Err(StoreError::Timeout | StoreError::Stopped { .. }) => return Response::Unknown,
        Err(error) => return Response::Rejected(error.to_string()),
    };
    let revision = outcome.revision;
    let values = outcome.responses.iter().filter_map(|response| match response {
        OpResponse::Get { current } => Some(value(current.as_ref())),
        _ => None,
    });
    let before: Vec<Option<Value>> = values.collect();
    if matches!(request, Request::Swap { .. }) && !outcome.succeeded {
        return Response::CompareFailed { revision, found: before.first().copied().flatten() };
    }
    Response::Done { revision, before }
}

fn value(found: Option<&KeyValue>) -> Option<Value> {
    value_of(&found?.value)
}

/// Updates the client's last known values, so that some of its comparisons succeed.
fn update_last_seen(last_seen: &mut [Option<Value>], request: &Request, response: &Response) {
    match (request, response) {
        (Request::Put { keys, value }, Response::Done { .. }) => {
            keys.iter().for_each(|key| last_seen[usize::from(*key)] = Some(*value));
        }
        (Request::Swap { key, value, .. }, Response::Done { .. }) => last_seen[usize::from(*key)] = Some(*value),
        (Request::Swap { key, .. }, Response::CompareFailed { found, .. }) => last_seen[usize::from(*key)] = *found,
        (Request::Get { key } | Request::LocalGet { key }, Response::Read { value, .. }) => {
            last_seen[usize::from(*key)] = *value
        }
        (Request::Delete { key }, Response::Done { .. }) => last_seen[usize::from(*key)] = None,
        _ => {}
    }
}
