//! Decides whether a request runs, waits or is rejected: a pure state machine over all priority levels.
//!
//! A level has `nominal` seats, its share of the total. It always reserves `least` of them and lends the rest. It may
//! exceed its nominal seats, up to `most`, by borrowing from other levels. Invariant: the seats that the levels use or
//! reserve never exceed the total.

use std::collections::BTreeMap;

use super::config::Config;
use super::level::LevelSpec;
use super::queues::{QueuedRequest, Queues, Ticket};

/// Maximum number of waiting exempt requests: more than any client sends, yet cheap to hold.
const MAX_EXEMPT_WAITING: usize = 10_000;

/// The seats held by a running request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) level: String,
    pub(super) queue: usize,
    pub(super) flow: u64,
    pub(super) seats: u32,
}

/// The decision on an arriving request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The request is dispatched immediately.
    Runs(Grant),
    /// The request waits until [`FairnessCore::finish`] returns its ticket.
    Waits(Ticket),
    /// Rejected, with the reason as a metric label value.
    Rejected(&'static str),
}

/// A queued request that may now run.
pub(super) type Dispatch = (Ticket, Grant);

#[derive(Debug)]
struct Level {
    spec: LevelSpec,
    nominal: u32,
    min_seats: u32,
    max_seats: u32,
    in_use: u32,
    /// Seats in use per flow, so that no flow takes more than half of the level's maximum.
    flows: BTreeMap<u64, u32>,
    queues: Queues,
}

impl Level {
    fn new(spec: LevelSpec) -> Level {
        Level {
            spec,
            nominal: 0,
            min_seats: 0,
            max_seats: 0,
            in_use: 0,
            flows: BTreeMap::new(),
            queues: Queues::default(),
        }
    }

    /// Computes the level's seat limits, given `total` seats and the sum `total_shares` of the shares of all levels.
    fn resize(&mut self, total: u32, total_shares: u32) {
        let part = |seats: u32, percent: u32| u64::from(seats) * u64::from(percent) / 100;
        let nominal = u64::from(total) * u64::from(self.spec.shares) / u64::from(total_shares.max(1));
        self.nominal = u32::try_from(nominal).unwrap_or(total).max(1);
        self.min_seats =
            self.nominal - u32::try_from(part(self.nominal, self.spec.lendable_percent)).unwrap_or_default();
        let borrowed = self.spec.borrowing_percent.map_or(u64::from(total), |percent| part(self.nominal, percent));
        self.max_seats = u32::try_from(u64::from(self.nominal) + borrowed).unwrap_or(total).min(total).max(1);
        self.queues.grow(self.spec.queuing.map_or(1, |queuing| queuing.queues));
    }

    fn used_or_reserved(&self, extra: u32) -> u64 {
        u64::from((self.in_use + extra).max(self.min_seats))
    }

    /// Whether the flow stays within its limit in this level.
    fn flow_fits(&self, flow: u64, seats: u32) -> bool {
        let used = self.flows.get(&flow).copied().unwrap_or_default();
        used == 0 || used + seats <= self.max_seats.div_ceil(2)
    }

    fn take(&mut self, flow: u64, seats: u32) {
        self.in_use += seats;
        *self.flows.entry(flow).or_default() += seats;
    }

    fn release(&mut self, grant: &Grant) {
        self.in_use = self.in_use.saturating_sub(grant.seats);
        if let Some(used) = self.flows.get_mut(&grant.flow) {
            *used = used.saturating_sub(grant.seats);
            if *used == 0 {
                self.flows.remove(&grant.flow);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.in_use == 0 && self.queues.waiting() == 0
    }
}

/// The state of all priority levels.
#[derive(Debug)]
pub(super) struct FairnessCore {
    total: u32,
    levels: BTreeMap<String, Level>,
    next: Ticket,
}

impl FairnessCore {
    pub(super) fn new(total: u32, config: &Config) -> FairnessCore {
        let mut core = FairnessCore { total: total.max(1), levels: BTreeMap::new(), next: 0 };
        core.configure(config);
        core
    }

    /// Applies a new configuration. Running and waiting requests are unaffected; a deleted level is removed once it is
    /// empty.
    pub(super) fn configure(&mut self, config: &Config) {
        self.levels.retain(|name, level| config.level(name).is_some() || !level.is_empty());
        for spec in config.levels() {
            let level = self.levels.entry(spec.name.clone()).or_insert_with(|| Level::new(spec.clone()));
            level.spec = spec.clone();
        }
        let limited = |level: &&Level| !level.spec.exempt && config.level(&level.spec.name).is_some();
        let total_shares = self.levels.values().filter(limited).map(|level| level.spec.shares).sum();
        self.levels.values_mut().for_each(|level| level.resize(self.total, total_shares));
    }

    /// Decides on a request of `flow` that needs `seats`.
    pub(super) fn arrive(&mut self, level: &str, flow: u64, seats: u32) -> Arrival {
        let Some(state) = self.levels.get(level) else { return Arrival::Rejected("no-level") };
        if state.spec.exempt {
            return self.exempt(level, flow);
        }
        let seats = seats.clamp(1, state.nominal);
        let queuing = state.spec.queuing;
        let queue = queuing.map_or(0, |queuing| state.queues.shortest(flow, queuing.queues, queuing.hand_size));
        if state.queues.waiting() == 0 && self.fits(level, flow, seats) {
            return Arrival::Runs(self.run(level, queue, flow, seats));
        }
        let Some(queuing) = queuing else { return Arrival::Rejected("concurrency-limit") };
        if state.queues.length(queue) >= queuing.length_limit {
            return Arrival::Rejected("queue-full");
        }
        self.wait(level, queue, flow, seats)
    }

    /// Exempt requests have a separate pool of seats, as large as the total of the other levels, which bounds the
    /// process's memory. When that pool is full, they wait only behind other exempt requests.
    fn exempt(&mut self, level: &str, flow: u64) -> Arrival {
        match self.levels[level].queues.waiting() {
            0 if self.fits(level, flow, 1) => Arrival::Runs(self.run(level, 0, flow, 1)),
            MAX_EXEMPT_WAITING.. => Arrival::Rejected("queue-full"),
            _ => self.wait(level, 0, flow, 1),
        }
    }

    fn wait(&mut self, level: &str, queue: usize, flow: u64, seats: u32) -> Arrival {
        let ticket = self.next;
        self.next += 1;
        if let Some(state) = self.levels.get_mut(level) {
            state.queues.push(queue, QueuedRequest { ticket, flow, seats });
        }
        Arrival::Waits(ticket)
    }

    fn run(&mut self, level: &str, queue: usize, flow: u64, seats: u32) -> Grant {
        if let Some(state) = self.levels.get_mut(level) {
            state.take(flow, seats);
            state.queues.start(queue, seats);
        }
        Grant { level: level.to_owned(), queue, flow, seats }
    }

    /// Whether the level may use this many additional seats.
    fn fits(&self, level: &str, flow: u64, seats: u32) -> bool {
        let Some(state) = self.levels.get(level) else { return false };
        if state.spec.exempt {
            return state.in_use + seats <= self.total;
        }
        state.in_use + seats <= state.max_seats && state.flow_fits(flow, seats) && self.within_total(level, seats)
    }

    fn within_total(&self, level: &str, seats: u32) -> bool {
        let limited = self.levels.iter().filter(|(_, other)| !other.spec.exempt);
        let reserved: u64 =
            limited.map(|(name, other)| other.used_or_reserved(if name == level { seats } else { 0 })).sum();
        let state = &self.levels[level];
        reserved <= u64::from(self.total) || state.in_use + seats <= state.min_seats
    }

    /// Releases the seats of a finished request. Returns the requests that may now run.
    pub(super) fn finish(&mut self, grant: &Grant, duration_ms: u64) -> Vec<Dispatch> {
        if let Some(state) = self.levels.get_mut(&grant.level) {
            state.release(grant);
            state.queues.finish(grant.queue, grant.seats, duration_ms);
        }
        self.dispatch()
    }

    /// Removes a cancelled request from its queue. Returns the requests that may now run, since a request for many
    /// seats may have blocked others.
    pub(super) fn cancel(&mut self, ticket: Ticket) -> Vec<Dispatch> {
        self.levels.values_mut().any(|level| level.queues.cancel(ticket));
        self.dispatch()
    }

    /// Returns the queued requests that fit into the free seats. The level that uses the smallest fraction of its
    /// nominal seats goes first.
    pub(super) fn dispatch(&mut self) -> Vec<Dispatch> {
        let mut out = Vec::new();
        while let Some(dispatch) = self.dispatch_one() {
            out.push(dispatch);
        }
        out
    }

    fn dispatch_one(&mut self) -> Option<Dispatch> {
        let mut waiting: Vec<(&String, &Level)> =
            self.levels.iter().filter(|(_, level)| level.queues.waiting() > 0).collect();
        waiting.sort_by_key(|(_, level)| u64::from(level.in_use) * 1_000 / u64::from(level.nominal.max(1)));
        let names: Vec<String> = waiting.into_iter().map(|(name, _)| name.clone()).collect();
        names.into_iter().find_map(|name| self.dispatch_from(&name))
    }

    fn dispatch_from(&mut self, name: &str) -> Option<Dispatch> {
        let mut queues = std::mem::take(&mut self.levels.get_mut(name)?.queues);
        let popped = queues.pop(|waiting| self.fits(name, waiting.flow, waiting.seats));
        let state = self.levels.get_mut(name)?;
        state.queues = queues;
        let (queue, QueuedRequest { ticket, flow, seats }) = popped?;
        state.take(flow, seats);
        Some((ticket, Grant { level: name.to_owned(), queue, flow, seats }))
    }

    /// Returns the nominal seats, seats in use and waiting requests of each level.
    pub(super) fn loads(&self) -> impl Iterator<Item = (&str, [u32; 2], usize)> {
        self.levels.iter().map(|(name, level)| (name.as_str(), [level.nominal, level.in_use], level.queues.waiting()))
    }
}

#[cfg(test)]
mod tests;
