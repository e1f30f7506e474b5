//! The history of a simulation, as input for its checks: client requests and responses, what members applied, and what
//! watchers received.
//!
//! Entries are in execution order on the simulation's single thread. That order defines "before" in all checks: a
//! response is always recorded after it was decided.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use xebec_store::kv::{Event, Revision};

/// A value that a client writes, unique to each put.
pub(crate) type Value = u64;
/// One of the few keys that clients use.
pub(crate) type Key = u8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// Atomically writes one value to several keys.
    Put {
        keys: Vec<Key>,
        value: Value,
    },
    Delete {
        key: Key,
    },
    /// Writes a value if the key has the expected one; otherwise reads the key.
    Swap {
        key: Key,
        expected: Value,
        value: Value,
    },
    /// A linearizable read.
    Get {
        key: Key,
    },
    /// A read of the member's local state.
    LocalGet {
        key: Key,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    /// The write succeeded, with its revision and the previous value of each key.
    Done { revision: Revision, before: Vec<Option<Value>> },
    /// The comparison failed; `found` is the actual value.
    CompareFailed { revision: Revision, found: Option<Value> },
    /// The value read at this revision.
    Read { revision: Revision, value: Option<Value> },
    /// The request certainly had no effect.
    Rejected(String),
    /// The request may have taken effect, or may still do so.
    Unknown,
}

/// A client request and its outcome.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) client: u64,
    pub(crate) member: u64,
    pub(crate) request: Request,
    /// Logical time at which the request was sent.
    pub(crate) started: u64,
    /// Logical time of the response; `u64::MAX` if there was none.
    pub(crate) ended: u64,
    pub(crate) response: Response,
}

/// A notification to a member's apply observer.
#[derive(Clone, Debug)]
pub(crate) struct ObserverEvent {
    pub(crate) member: u64,
    /// The member's incarnation, which increases with each restart.
    pub(crate) incarnation: u64,
    /// Simulated time of the notification.
    pub(crate) at: Duration,
    /// The state's revision at the time.
    pub(crate) revision: Revision,
    /// The changes of one revision; empty if the whole state was replaced.
    pub(crate) events: Vec<Event>,
}

/// Something that a watcher received.
#[derive(Clone, Debug)]
pub(crate) struct WatchRecord {
    pub(crate) watcher: u64,
    pub(crate) response: WatchResponse,
}

#[derive(Clone, Debug)]
pub(crate) enum WatchResponse {
    /// The watch started, or resumed at another member, after this revision.
    Resumed { after: Revision },
    /// The changes of one revision.
    Batch { events: Vec<Event> },
    /// All changes up to this revision have been delivered.
    Progress { revision: Revision },
    /// History was compacted: the watcher rereads the state and resumes after this revision.
    Compacted { resume_after: Revision },
}

/// A lease granted to a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lease {
    /// Simulated time of the request.
    pub(crate) requested_at: Duration,
    pub(crate) ttl: Duration,
    /// Whether the client has requested its revocation.
    pub(crate) revoked: bool,
}

/// A member's state at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) member: u64,
    /// The member's incarnation.
    pub(crate) incarnation: u64,
    /// Index of the last applied entry.
    pub(crate) index: u64,
    pub(crate) hash: u64,
    pub(crate) revision: Revision,
}

/// The complete history of a simulation.
#[derive(Debug, Default)]
pub(crate) struct Record {
    clock: u64,
    last_value: Value,
    /// Requests, in the order in which they were sent.
    pub(crate) calls: Vec<Call>,
    /// Observer notifications, in order.
    pub(crate) observed: Vec<ObserverEvent>,
    /// What watchers received, in order.
    pub(crate) watched: Vec<WatchRecord>,
    /// Leases by id.
    pub(crate) leases: BTreeMap<u64, Lease>,
    /// Samples of member state, in order.
    pub(crate) samples: Vec<Sample>,
    /// Problems detected while the simulation ran.
    pub(crate) problems: Vec<String>,
    /// Whether the simulation finished without a panic.
    pub(crate) is_complete: bool,
}

/// Clones write to the same record.
#[derive(Clone, Default)]
pub(crate) struct Recorder(Arc<Mutex<Record>>);

impl Recorder {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the record of a stopped simulation. It is empty if the simulation stopped while holding the lock.
    pub(crate) fn take(&self) -> Record {
        self.0.try_lock().map(|mut record| std::mem::take(&mut *record)).unwrap_or_default()
    }

    /// Returns a value that has not been written before.
    pub(crate) fn fresh_value(&self) -> Value {
        let mut record = self.lock();
        record.last_value += 1;
        record.last_value
    }

    /// Records the start of a request and returns its index.
    pub(crate) fn start_call(&self, client: u64, member: u64, request: Request) -> usize {
        let mut record = self.lock();
        let started = record.tick();
        record.calls.push(Call { client, member, request, started, ended: u64::MAX, response: Response::Unknown });
        record.calls.len() - 1
    }

    /// Records the response. A request with an unknown outcome stays open.
    pub(crate) fn end_call(&self, call: usize, response: Response) {
        let mut record = self.lock();
        let ended = record.tick();
        let call = &mut record.calls[call];
        if response != Response::Unknown {
            call.ended = ended;
        }
        call.response = response;
    }
}

impl Record {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }
}

/// Returns a key's name in the store.
pub(crate) fn key_name(key: Key) -> String {
    format!("/sim/k{key}")
}

/// Parses a key name; `None` if it is not a client key.
pub(crate) fn key_of(name: &[u8]) -> Option<Key> {
    std::str::from_utf8(name).ok()?.strip_prefix("/sim/k")?.parse().ok()
}

/// Parses a value that a client wrote.
pub(crate) fn value_of(bytes: &[u8]) -> Option<Value> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}
