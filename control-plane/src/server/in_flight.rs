//! What is under way, counted: who is above a bound is told to come back.
//!
//! Short requests go through fair queuing ([`crate::fairness`]). Streams (watches, logs, exec) are counted apart, so that a thousand
//! watches do not keep a write out, and by user and namespace, so that nobody has them all. So are the sessions of nodes: a node that watches kept out
//! would be taken for lost. Joiners, who have no name yet, are counted apart too, and by their address; probes
//! are not counted, because a master that is busy is not broken. A permit is held until the answer's body has been sent.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::fairness::Seat;
use crate::request::Class;
use crate::request::user::account_namespace;

/// Joiners at once: more than ever start together, and no load for anybody.
const MAX_JOINERS: usize = 64;
/// One user's part of the streams.
const USERS_PART: usize = 4;
/// The part of one namespace's ServiceAccounts together, of which a tenant can make any number.
const NAMESPACES_PART: usize = 2;
/// The part that ServiceAccounts outside `kube-system` leave to everybody else.
const RESERVED_PART: usize = 8;

/// Counts what is under way.
#[derive(Clone)]
pub struct InFlight {
    streams: Streams,
    sessions: Streams,
    joiners: Streams,
}

/// Streams of one kind.
#[derive(Clone)]
struct Streams {
    all: Arc<Semaphore>,
    by_user: Arc<ByUser>,
    by_namespace: Arc<ByUser>,
    of_accounts: Arc<ByUser>,
}

impl Streams {
    fn new(most: usize, most_of_one: usize) -> Self {
        let share = |most| Arc::new(ByUser { most, open: Mutex::default() });
        Self {
            all: Arc::new(Semaphore::new(most)),
            by_user: share(most_of_one),
            by_namespace: share(most.div_ceil(NAMESPACES_PART)),
            of_accounts: share(most - most / RESERVED_PART),
        }
    }

    fn enter(&self, user: &str) -> Option<Permit> {
        let mut parts = vec![self.by_user.enter(user)?];
        if let Some(namespace) = account_namespace(user).filter(|namespace| *namespace != "kube-system") {
            parts.extend([self.by_namespace.enter(namespace)?, self.of_accounts.enter("")?]);
        }
        let held = self.all.clone().try_acquire_owned().ok()?;
        Some(Permit { _held: Some(held), _parts: parts, seat: None })
    }
}

/// Streams by user, or by a group of users.
struct ByUser {
    most: usize,
    open: Mutex<BTreeMap<String, usize>>,
}

/// The right to be under way.
#[derive(Default)]
pub struct Permit {
    _held: Option<OwnedSemaphorePermit>,
    _parts: Vec<UsersPart>,
    seat: Option<Seat>,
}

impl Permit {
    /// The same, with a seat.
    #[must_use]
    pub fn with_seat(self, seat: Seat) -> Permit {
        Permit { seat: Some(seat), ..self }
    }

    /// Gives the seat back: a stream needs it until it has sent what there is.
    pub(super) fn stand_up(&mut self) {
        self.seat = None;
    }
}

/// One of a user's streams.
struct UsersPart {
    by_user: Arc<ByUser>,
    user: String,
}

impl ByUser {
    fn enter(self: &Arc<Self>, user: &str) -> Option<UsersPart> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let count = open.entry(user.to_owned()).or_default();
        if *count >= self.most {
            return None;
        }
        *count += 1;
        Some(UsersPart { by_user: self.clone(), user: user.to_owned() })
    }
}

impl Drop for UsersPart {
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
    /// With so many streams at most, of which one user may have a quarter, and as many sessions of nodes.
    pub fn new(max_streams: usize) -> Self {
        Self {
            streams: Streams::new(max_streams, max_streams.div_ceil(USERS_PART)),
            sessions: Streams::new(max_streams, max_streams.div_ceil(USERS_PART)),
            joiners: Streams::new(MAX_JOINERS, MAX_JOINERS / 2),
        }
    }

    /// The right of this user to be under way, unless there are too many already. A request needs a seat beside it. For a
    /// joiner, `user` is its address.
    pub fn enter(&self, class: Class, user: &str) -> Option<Permit> {
        match class {
            Class::Request | Class::Probe => Some(Permit::default()),
            Class::Stream => self.streams.enter(user),
            Class::Session => self.sessions.enter(user),
            Class::Join => self.joiners.enter(user),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_has_all_the_streams() {
        let limits = InFlight::new(8);
        let mut janes: Vec<Permit> = std::iter::from_fn(|| limits.enter(Class::Stream, "jane")).collect();
        assert_eq!(janes.len(), 2);
        assert!(limits.enter(Class::Stream, "joe").is_some());
        janes.pop();
        assert!(limits.enter(Class::Stream, "jane").is_some());
        let others: Vec<Permit> = (0..20).filter_map(|i| limits.enter(Class::Stream, &format!("u{i}"))).collect();
        assert_eq!(others.len() + janes.len(), 8, "and there are no more than all");
        assert!(limits.enter(Class::Session, "system:node:n1").is_some(), "they keep no node out");
    }

    #[test]
    fn service_accounts_leave_streams_to_other_namespaces_and_to_nodes() {
        let limits = InFlight::new(16);
        let open = |namespace: &str| -> Vec<Permit> {
            (0..20)
                .filter_map(|n| limits.enter(Class::Stream, &format!("system:serviceaccount:{namespace}:a{n}")))
                .collect()
        };
        let held = ["a", "b", "c"].map(open);
        assert_eq!(held.each_ref().map(Vec::len), [8, 6, 0]);
        assert!(limits.enter(Class::Stream, "system:node:n1").is_some());
    }

    #[test]
    fn one_address_cannot_keep_others_from_joining() {
        let limits = InFlight::new(8);
        let _held: Vec<Permit> = std::iter::from_fn(|| limits.enter(Class::Join, "10.0.0.1")).collect();
        assert!(limits.enter(Class::Join, "10.0.0.2").is_some());
    }
}
