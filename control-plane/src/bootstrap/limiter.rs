//! Rate-limits failed join attempts by source address, to slow down token guessing.
//!
//! Ten failures within a minute block the address until that minute is over. The table is bounded: when it is full, the
//! address with the oldest window is evicted. IPv6 clients are counted per /64, because a single host controls a whole
//! /64.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const MAX_FAILURES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
const MAX_ADDRESSES: usize = 1024;

/// Counts failures by address.
#[derive(Default)]
pub struct FailureLimiter {
    failures: Mutex<BTreeMap<IpAddr, Failures>>,
}

struct Failures {
    since: Instant,
    count: u32,
}

impl FailureLimiter {
    /// Whether this address may make an attempt now.
    pub fn allows(&self, address: IpAddr, now: Instant) -> bool {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let address = network(address);
        match failures.get(&address) {
            Some(entry_failures) if is_window_over(entry_failures, now) => {
                failures.remove(&address);
                true
            }
            Some(entry_failures) => entry_failures.count < MAX_FAILURES,
            None => true,
        }
    }

    /// Records a failed attempt.
    pub fn record_failure(&self, address: IpAddr, now: Instant) {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let address = network(address);
        if !failures.contains_key(&address) && failures.len() >= MAX_ADDRESSES {
            evict(&mut failures, now);
        }
        let entry = failures.entry(address).or_insert(Failures { since: now, count: 0 });
        if is_window_over(entry, now) {
            *entry = Failures { since: now, count: 0 };
        }
        entry.count = entry.count.saturating_add(1);
    }
}

fn is_window_over(failures: &Failures, now: Instant) -> bool {
    now.duration_since(failures.since) >= WINDOW
}

fn evict(failures: &mut BTreeMap<IpAddr, Failures>, now: Instant) {
    failures.retain(|_, entry_failures| !is_window_over(entry_failures, now));
    let oldest = failures.iter().min_by_key(|(_, entry_failures)| entry_failures.since).map(|(address, _)| *address);
    if let Some(oldest) = oldest.filter(|_| failures.len() >= MAX_ADDRESSES) {
        failures.remove(&oldest);
    }
}

fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) => {
            let [a, b, c, d, ..] = v6.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_failures_block_address_for_a_minute() {
        let limiter = FailureLimiter::default();
        let (start, address, other) = (Instant::now(), IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        for _ in 0..MAX_FAILURES {
            assert!(limiter.allows(address, start));
            limiter.record_failure(address, start);
        }
        assert!(!limiter.allows(address, start + WINDOW / 2));
        assert!(limiter.allows(other, start));
        assert!(limiter.allows(address, start + WINDOW));
    }

    #[test]
    fn the_table_is_bounded() {
        let limiter = FailureLimiter::default();
        let start = Instant::now();
        for i in 0..2 * MAX_ADDRESSES {
            let [.., b, c] = i.to_be_bytes();
            limiter.record_failure(IpAddr::from([10, 0, b, c]), start);
        }
        assert_eq!(limiter.failures.lock().unwrap().len(), MAX_ADDRESSES);
    }

    #[test]
    fn ipv6_addresses_are_counted_per_64() {
        assert_eq!(network("10.0.0.1".parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
        assert_eq!(network("fd00::1:2:3:4".parse::<IpAddr>().unwrap()), "fd00::".parse::<IpAddr>().unwrap());
    }
}
