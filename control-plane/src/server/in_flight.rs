//! Counts in-flight work and rejects whatever exceeds a limit, so that the client retries later.
//!
//! Short requests go through fair queuing ([`xebec_apiserver::flow_control`]). Streams (watches, logs, exec) are
//! counted separately so that a thousand watches cannot block a write, and per user and namespace so that no client can
//! take them all. Node sessions have their own limit, because a node locked out by watches would be considered lost.
//! Join requests are unauthenticated, so they are counted separately, by source address. Probes are not counted,
//! because a busy master is not broken. A permit is held until the response body has been sent.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use xebec_apiserver::flow_control::Seat;
use xebec_apiserver::request::RequestClass;
use xebec_apiserver::request::user::account_namespace;

/// The limit on concurrent joins: more than ever start together, yet a negligible load.
const MAX_JOINS: usize = 64;
/// One user may hold 1/N of the streams.
const USER_SHARE_DIVISOR: usize = 4;
/// The ServiceAccounts of one namespace may together hold 1/N of the streams, because a tenant can create any number of
/// them.
const NAMESPACE_SHARE_DIVISOR: usize = 2;
/// 1/N of the streams is not available to ServiceAccounts outside `kube-system`.
const RESERVED_SHARE_DIVISOR: usize = 8;

/// Counts in-flight streams, node sessions and joins.
#[derive(Clone)]
pub struct InFlight {
    streams: StreamLimits,
    sessions: StreamLimits,
    joins: StreamLimits,
}

/// The limits for one class of streams.
#[derive(Clone)]
struct StreamLimits {
    permits: Arc<Semaphore>,
    by_user: Arc<PerUserLimit>,
    by_namespace: Arc<PerUserLimit>,
    service_accounts: Arc<PerUserLimit>,
}

impl StreamLimits {
    fn new(max: usize, max_per_user: usize) -> Self {
        let share = |max| Arc::new(PerUserLimit { max, open: Mutex::default() });
        Self {
            permits: Arc::new(Semaphore::new(max)),
            by_user: share(max_per_user),
            by_namespace: share(max.div_ceil(NAMESPACE_SHARE_DIVISOR)),
            service_accounts: share(max - max / RESERVED_SHARE_DIVISOR),
        }
    }

    fn try_acquire(&self, user: &str) -> Option<Permit> {
        let mut shares = vec![self.by_user.try_acquire(user)?];
        if let Some(namespace) = account_namespace(user).filter(|namespace| *namespace != "kube-system") {
            shares.extend([self.by_namespace.try_acquire(namespace)?, self.service_accounts.try_acquire("")?]);
        }
        let held = self.permits.clone().try_acquire_owned().ok()?;
        Some(Permit { _held: Some(held), _shares: shares, seat: None })
    }
}

/// Counts open streams per user or group of users.
struct PerUserLimit {
    max: usize,
    open: Mutex<BTreeMap<String, usize>>,
}

/// Admits one request or stream until it is dropped.
#[derive(Default)]
pub struct Permit {
    _held: Option<OwnedSemaphorePermit>,
    _shares: Vec<UserShare>,
    seat: Option<Seat>,
}

impl Permit {
    /// Attaches a fair-queuing seat.
    #[must_use]
    pub fn with_seat(self, seat: Seat) -> Permit {
        Permit { seat: Some(seat), ..self }
    }

    /// Releases the seat. A stream needs it only until it has sent its initial data.
    pub(super) fn release_seat(&mut self) {
        self.seat = None;
    }
}

/// One stream counted against a user's limit. Released on drop.
struct UserShare {
    by_user: Arc<PerUserLimit>,
    user: String,
}

impl PerUserLimit {
    fn try_acquire(self: &Arc<Self>, user: &str) -> Option<UserShare> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let count = open.entry(user.to_owned()).or_default();
        if *count >= self.max {
            return None;
        }
        *count += 1;
        Some(UserShare { by_user: self.clone(), user: user.to_owned() })
    }
}

impl Drop for UserShare {
    fn drop(&mut self) {
        let mut open = self.by_user.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = open.get_mut(&self.user) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                open.remove(&self.user);
            }
        }
    }
}

impl InFlight {
    /// Allows `max_streams` streams, of which one user may hold a quarter, and as many node sessions.
    pub fn new(max_streams: usize) -> Self {
        Self {
            streams: StreamLimits::new(max_streams, max_streams.div_ceil(USER_SHARE_DIVISOR)),
            sessions: StreamLimits::new(max_streams, max_streams.div_ceil(USER_SHARE_DIVISOR)),
            joins: StreamLimits::new(MAX_JOINS, MAX_JOINS / 2),
        }
    }

    /// Returns a permit for `user`, or `None` if a limit is reached. A request also needs a seat. For a join, `user` is
    /// the source address.
    pub fn try_acquire(&self, class: RequestClass, user: &str) -> Option<Permit> {
        match class {
            RequestClass::Request | RequestClass::Probe => Some(Permit::default()),
            RequestClass::Stream => self.streams.try_acquire(user),
            RequestClass::Session => self.sessions.try_acquire(user),
            RequestClass::Join => self.joins.try_acquire(user),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_user_cannot_take_all_streams() {
        let limits = InFlight::new(8);
        let mut janes: Vec<Permit> = std::iter::from_fn(|| limits.try_acquire(RequestClass::Stream, "jane")).collect();
        assert_eq!(janes.len(), 2);
        assert!(limits.try_acquire(RequestClass::Stream, "joe").is_some());
        janes.pop();
        assert!(limits.try_acquire(RequestClass::Stream, "jane").is_some());
        let others: Vec<Permit> =
            (0..20).filter_map(|i| limits.try_acquire(RequestClass::Stream, &format!("u{i}"))).collect();
        assert_eq!(others.len() + janes.len(), 8, "the total limit applies too");
        assert!(
            limits.try_acquire(RequestClass::Session, "system:node:n1").is_some(),
            "streams do not lock out node sessions"
        );
    }

    #[test]
    fn service_accounts_leave_streams_to_other_namespaces_and_to_nodes() {
        let limits = InFlight::new(16);
        let open = |namespace: &str| -> Vec<Permit> {
            (0..20)
                .filter_map(|n| {
                    limits.try_acquire(RequestClass::Stream, &format!("system:serviceaccount:{namespace}:a{n}"))
                })
                .collect()
        };
        let held = ["a", "b", "c"].map(open);
        assert_eq!(held.each_ref().map(Vec::len), [8, 6, 0]);
        assert!(limits.try_acquire(RequestClass::Stream, "system:node:n1").is_some());
    }

    #[test]
    fn one_address_cannot_keep_others_from_joining() {
        let limits = InFlight::new(8);
        let _held: Vec<Permit> = std::iter::from_fn(|| limits.try_acquire(RequestClass::Join, "10.0.0.1")).collect();
        assert!(limits.try_acquire(RequestClass::Join, "10.0.0.2").is_some());
    }
}
