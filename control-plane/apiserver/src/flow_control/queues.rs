//! The fair queues of one priority level.
//!
//! Each queue tracks the work that it has been served, in seat-milliseconds. The queue that has been served least is
//! dispatched next. An idle queue catches up with the others when it becomes active, so idling earns no credit.

use std::collections::VecDeque;

/// Identifies a waiting request. Issued by the owner of the level.
pub(super) type Ticket = u64;

/// Assumed duration of a request until its actual duration is known.
const ESTIMATE_MS: u64 = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct QueuedRequest {
    pub(super) ticket: Ticket,
    pub(super) flow: u64,
    pub(super) seats: u32,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<QueuedRequest>,
    running: u32,
    served_work: u64,
}

impl Queue {
    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running == 0
    }

    fn load(&self) -> u64 {
        u64::from(self.running) + self.waiting.iter().map(|waiting| u64::from(waiting.seats)).sum::<u64>()
    }
}

#[derive(Debug, Default)]
pub(super) struct Queues {
    queues: Vec<Queue>,
    /// Virtual time: the work that the most recently dispatched queue had been served at that point.
    virtual_time: u64,
    waiting: usize,
}

impl Queues {
    /// Ensures that there are at least `count` queues. Never removes a queue.
    pub(super) fn grow(&mut self, count: usize) {
        if self.queues.len() < count {
            self.queues.resize_with(count, Queue::default);
        }
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    /// Returns the least loaded queue among those in the flow's hand.
    pub(super) fn shortest(&self, flow: u64, deck: usize, hand: usize) -> usize {
        let dealt = deal(flow, deck.min(self.queues.len()), hand);
        dealt.into_iter().min_by_key(|index| self.queues[*index].load()).unwrap_or_default()
    }

    pub(super) fn length(&self, queue: usize) -> usize {
        self.queues.get(queue).map_or(0, |queue| queue.waiting.len())
    }

    pub(super) fn push(&mut self, queue: usize, waiting: QueuedRequest) {
        let virtual_time = self.virtual_time;
        let Some(queue) = self.queues.get_mut(queue) else { return };
        if queue.is_idle() {
            queue.served_work = queue.served_work.max(virtual_time);
        }
        queue.waiting.push_back(waiting);
        self.waiting += 1;
    }

    /// Accounts for a request that runs without queuing.
    pub(super) fn start(&mut self, queue: usize, seats: u32) {
        let virtual_time = self.virtual_time;
        let Some(queue) = self.queues.get_mut(queue) else { return };
        if queue.is_idle() {
            queue.served_work = queue.served_work.max(virtual_time);
        }
        queue.running += seats;
        queue.served_work += u64::from(seats) * ESTIMATE_MS;
    }

    /// Removes and returns the next request that fits.
    pub(super) fn pop(&mut self, fits: impl Fn(&QueuedRequest) -> bool) -> Option<(usize, QueuedRequest)> {
        let ready = self.queues.iter().enumerate().filter(|(_, queue)| queue.waiting.front().is_some_and(&fits));
        let (index, _) = ready.min_by_key(|(_, queue)| queue.served_work)?;
        let queue = &mut self.queues[index];
        let next = queue.waiting.pop_front()?;
        self.virtual_time = self.virtual_time.max(queue.served_work);
        queue.running += next.seats;
        queue.served_work += u64::from(next.seats) * ESTIMATE_MS;
        self.waiting -= 1;
        Some((index, next))
    }

    /// Replaces the estimated duration with the actual one.
    pub(super) fn finish(&mut self, queue: usize, seats: u32, duration_ms: u64) {
        let Some(queue) = self.queues.get_mut(queue) else { return };
        queue.running = queue.running.saturating_sub(seats);
        let seats = u64::from(seats);
        queue.served_work = (queue.served_work + seats * duration_ms).saturating_sub(seats * ESTIMATE_MS);
    }

    /// Removes a cancelled request. Returns whether it was queued.
    pub(super) fn cancel(&mut self, ticket: Ticket) -> bool {
        for queue in &mut self.queues {
            if let Some(at) = queue.waiting.iter().position(|waiting| waiting.ticket == ticket) {
                queue.waiting.remove(at);
                self.waiting -= 1;
                return true;
            }
        }
        false
    }
}

/// Shuffle sharding: returns `hand` distinct numbers below `deck`, always the same for a given flow. Two flows rarely
/// share all of them, so a flow that fills its queues leaves most other flows at least one.
pub(super) fn deal(mut flow: u64, deck: usize, hand: usize) -> Vec<usize> {
    let mut dealt: Vec<usize> = Vec::with_capacity(hand.min(deck));
    for remaining in (1..=deck).rev().take(hand) {
        let mut card = (flow % remaining as u64) as usize;
        flow /= remaining as u64;
        let mut taken = dealt.clone();
        taken.sort_unstable();
        for taken in taken {
            card += usize::from(card >= taken);
        }
        dealt.push(card);
    }
    dealt
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deal_returns_distinct_indices_within_the_deck() {
        for flow in (0..500_u64).map(|seed| seed.wrapping_mul(0x9E37_79B9_7F4A_7C15)) {
            let mut hand = deal(flow, 64, 6);
            assert_eq!(hand, deal(flow, 64, 6));
            hand.sort_unstable();
            hand.dedup();
            assert_eq!(hand.len(), 6);
            assert!(hand.iter().all(|card| *card < 64));
        }
        assert_eq!(deal(7, 1, 3), [0]);
        assert!(deal(7, 0, 3).is_empty());
    }

    fn waiting(ticket: Ticket) -> QueuedRequest {
        QueuedRequest { ticket, flow: ticket, seats: 1 }
    }

    #[test]
    fn least_served_queue_is_dispatched_next() {
        let mut queues = Queues::default();
        queues.grow(2);
        (0..3).for_each(|ticket| queues.push(0, waiting(ticket)));
        queues.push(1, waiting(9));
        let served: Vec<Ticket> = std::iter::from_fn(|| queues.pop(|_| true)).map(|(_, next)| next.ticket).collect();
        assert_eq!(served, [0, 9, 1, 2]);
    }

    #[test]
    fn actual_duration_replaces_the_estimate() {
        let mut queues = Queues::default();
        queues.grow(2);
        queues.start(0, 1);
        queues.finish(0, 1, 10_000);
        queues.start(1, 1);
        queues.finish(1, 1, 1);
        queues.push(0, waiting(0));
        (1..4).for_each(|ticket| queues.push(1, waiting(ticket)));
        let served: Vec<Ticket> = std::iter::from_fn(|| queues.pop(|_| true)).map(|(_, next)| next.ticket).collect();
        assert_eq!(served, [1, 2, 3, 0]);
    }

    #[test]
    fn cancelled_request_is_not_dispatched() {
        let mut queues = Queues::default();
        queues.grow(1);
        (0..2).for_each(|ticket| queues.push(0, waiting(ticket)));
        assert!(queues.cancel(0));
        assert!(!queues.cancel(0));
        assert_eq!(queues.pop(|_| true).map(|(_, next)| next.ticket), Some(1));
        assert_eq!(queues.waiting(), 0);
    }
}
