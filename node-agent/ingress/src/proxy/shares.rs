//! Shares a limited resource so that no holder can take all of it: a holder gets more only while it has less than eight
//! times what is still free. A single holder can use eight ninths, and a new holder always finds room unless very many
//! are at their limit at once.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A larger factor wastes less, but fewer greedy holders suffice to exhaust the resource.
const FACTOR: usize = 8;

/// A limited resource and its usage per holder.
pub(super) struct Shares {
    total: usize,
    /// Holders are identified by a keyed hash, so that taking a unit does not allocate.
    hasher: RandomState,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    used: usize,
    /// Contains no zero counts, so it has at most `total` entries.
    by_holder: HashMap<u64, usize>,
}

impl Shares {
    pub(super) fn new(total: usize) -> Arc<Shares> {
        Arc::new(Shares { total, hasher: RandomState::new(), usage: Mutex::default() })
    }

    /// Takes one unit, unless the holder already has its share.
    pub(super) fn take(self: &Arc<Self>, holder: impl Hash) -> Option<Permit> {
        self.take_up_to(holder, usize::MAX)
    }

    /// Like `take`, with an additional limit for this holder.
    pub(super) fn take_up_to(self: &Arc<Self>, holder: impl Hash, limit: usize) -> Option<Permit> {
        let holder = self.hasher.hash_one(holder);
        let mut usage = self.usage();
        let held = usage.by_holder.get(&holder).copied().unwrap_or_default();
        if held >= limit.min((self.total - usage.used).saturating_mul(FACTOR)) {
            return None;
        }
        usage.used += 1;
        usage.by_holder.insert(holder, held + 1);
        Some(Permit { shares: self.clone(), holder })
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One unit of the resource, released on drop.
pub(super) struct Permit {
    shares: Arc<Shares>,
    holder: u64,
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut usage = self.shares.usage();
        usage.used -= 1;
        if let Some(held) = usage.by_holder.remove(&self.holder).filter(|held| *held > 1) {
            usage.by_holder.insert(self.holder, held - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greedy_holders_leave_room_for_a_newcomer() {
        let shares = Shares::new(900);
        let take_all = |holder: &str| std::iter::from_fn(|| shares.take(holder)).collect::<Vec<_>>();
        let taken = ["a", "b", "c"].map(take_all);
        assert_eq!(taken.each_ref().map(Vec::len), [800, 89, 10]);
        assert!(shares.take("d").is_some());
        drop(taken);
        let usage = shares.usage();
        assert_eq!((usage.used, usage.by_holder.len()), (0, 0));
    }
}
