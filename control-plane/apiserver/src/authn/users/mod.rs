//! Authenticates the people who were added with `xebec user add`, and ends their open requests when they are revoked.
//!
//! A master that is cut off would never learn of a revocation. So it trusts its copy of the records only while a recent
//! read barrier confirms that the copy is current. One task repeats that barrier and checks the users who have open
//! requests; another records the last use of each token. Both sleep while no such user is connected.

mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use jiff::{SignedDuration, Timestamp};
pub(crate) use record::UserToken;
pub use record::{StoredUser, UserRecord};
use tokio::sync::Notify;
use tokio::time::Instant;
use xebec_model::Status;
use xebec_proto::ticks::every;

use super::User;
use crate::backend::Backend;
use crate::environment::Environment;
use crate::request::RevocableAccess;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A new request waits for a read barrier if the last one is older.
const MAX_AGE_FOR_NEW_REQUESTS: Duration = Duration::from_millis(500);
/// Open requests end if the last read barrier is older. With one check on top, this is within the promised 2 s; a
/// shorter time would end shells during an ordinary leader election.
const MAX_AGE_FOR_OPEN_REQUESTS: Duration = Duration::from_millis(1_750);
/// Long enough for a leader election.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the writes that one user's requests cause.
const LAST_USE_PRECISION: SignedDuration = SignedDuration::from_secs(60);

/// Verifies the tokens of users.
pub struct UserTokens {
    store: Arc<dyn Backend>,
    environment: Arc<dyn Environment>,
    /// When the newest successful read barrier began.
    confirmed_at: Mutex<Option<Instant>>,
    /// The access of the users with open requests, by name and UID.
    open: Mutex<BTreeMap<(String, String), RevocableAccess>>,
    opened: Notify,
    /// The uses that are yet to be stored, by name and UID.
    uses: Mutex<BTreeMap<(String, String), Timestamp>>,
    used: Notify,
}

impl UserTokens {
    pub fn new(store: Arc<dyn Backend>, environment: Arc<dyn Environment>) -> Self {
        Self {
            store,
            environment,
            confirmed_at: Mutex::default(),
            open: Mutex::default(),
            opened: Notify::new(),
            uses: Mutex::default(),
            used: Notify::new(),
        }
    }

    /// Ends revoked access and records the use of tokens. Never returns.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(self.watch_open_requests(), self.store_uses());
    }

    /// Returns `None` if the token is unknown, expired or revoked, and an error if this master cannot tell.
    pub(super) async fn authenticate(&self, token: &UserToken<'_>) -> Result<Option<(User, RevocableAccess)>, Status> {
        let find = || {
            let stored = StoredUser::get(&self.store.state(), &token.name)?;
            stored.record().accepts(token, self.environment.now()).then_some(stored)
        };
        let mut found = self.is_confirmed_within(MAX_AGE_FOR_NEW_REQUESTS).then(find).flatten();
        // A barrier that waited for an election confirms only the time before it, so a second one may be needed.
        let deadline = Instant::now() + STORE_TIMEOUT;
        while found.is_none() {
            if !self.confirm(deadline).await {
                return Err(Status::service_unavailable(
                    "this master cannot reach a leader to check whether the token is revoked; try another master",
                ));
            }
            let Some(stored) = find() else { return Ok(None) };
            found = self.is_confirmed_within(MAX_AGE_FOR_OPEN_REQUESTS / 2).then_some(stored);
        }
        Ok(found.map(|stored| self.admit(stored.record())))
    }

    fn admit(&self, record: &UserRecord) -> (User, RevocableAccess) {
        let id = (record.name.clone(), record.uid.clone());
        let now = self.environment.now();
        if is_use_outdated(record, now) {
            lock(&self.uses).insert(id.clone(), now);
            self.used.notify_one();
        }
        let access = lock(&self.open).entry(id).or_default().clone();
        self.opened.notify_one();
        (User { uid: Some(record.uid.clone()), ..User::new(record.name.clone(), []) }, access)
    }

    /// Returns whether a read barrier succeeded.
    async fn confirm(&self, deadline: Instant) -> bool {
        let began = Instant::now();
        let is_confirmed = began < deadline && self.store.read_barrier(deadline).await.is_ok();
        if is_confirmed {
            let mut confirmed_at = lock(&self.confirmed_at);
            *confirmed_at = Some(began).max(*confirmed_at);
        }
        is_confirmed
    }

    fn is_confirmed_within(&self, age: Duration) -> bool {
        lock(&self.confirmed_at).is_some_and(|time| time.elapsed() < age)
    }

    async fn watch_open_requests(&self) {
        loop {
            self.opened.notified().await;
            let mut ticks = every(CHECK_INTERVAL);
            // They overlap, because one that was sent to a dead leader lasts until its deadline.
            let mut barriers = FuturesUnordered::new();
            while self.end_invalid_access() {
                tokio::select! {
                    _ = ticks.tick() => barriers.push(self.confirm(Instant::now() + MAX_AGE_FOR_OPEN_REQUESTS)),
                    Some(_) = barriers.next() => {}
                }
            }
        }
    }

    /// Returns whether any access remains open.
    fn end_invalid_access(&self) -> bool {
        // Locked first, so that the state is no older than the one that admitted any of these users.
        let mut open = lock(&self.open);
        let is_confirmed = self.is_confirmed_within(MAX_AGE_FOR_OPEN_REQUESTS);
        let state = self.store.state();
        let now = self.environment.now();
        open.retain(|(name, uid), access| {
            if !access.has_other_holders() {
                return false;
            }
            let stored = StoredUser::get(&state, name);
            let is_valid = stored.is_some_and(|stored| stored.record().uid == *uid && stored.record().is_valid(now));
            if is_valid && is_confirmed {
                return true;
            }
            let reason = if is_valid { "no leader confirms the token" } else { "the token is revoked or has expired" };
            tracing::info!(user = name, reason, "ending the user's open requests");
            access.end();
            false
        });
        !open.is_empty()
    }

    /// A write that fails is repeated at the next use.
    async fn store_uses(&self) {
        loop {
            self.used.notified().await;
            let uses = std::mem::take(&mut *lock(&self.uses));
            for ((name, uid), time) in uses {
                self.store_use(&name, &uid, time).await;
            }
        }
    }

    async fn store_use(&self, name: &str, uid: &str, time: Timestamp) {
        let Some(stored) = StoredUser::get(&self.store.state(), name) else { return };
        if stored.record().uid == uid
            && is_use_outdated(stored.record(), time)
            && let Err(error) = self.store.txn(stored.record_use(time), Instant::now() + STORE_TIMEOUT).await
        {
            tracing::debug!(user = name, %error, "failed to record the use of a token");
        }
    }
}

fn is_use_outdated(record: &UserRecord, now: Timestamp) -> bool {
    record.last_used.is_none_or(|last| now.duration_since(last) >= LAST_USE_PRECISION)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
