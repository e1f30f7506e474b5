//! Limits concurrent image downloads, without letting one namespace or one slow registry block the others.
//!
//! A pull waits for one of the node's slots. If it has waited for a while and its namespace has no pull running from
//! that registry, it starts without one.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use xebec_node_host::shares::{Slot, SlotCounter};

/// A namespace and a registry.
type PullSource = (String, String);

pub(super) struct PullSlots {
    slots: Semaphore,
    parallel: usize,
    max_wait: Duration,
    running: SlotCounter<PullSource>,
    /// Pulls without a slot, by namespace: a tenant can name any number of registries.
    extra: SlotCounter<String>,
}

/// Held while a pull fetches content.
pub(super) struct PullPermit<'a> {
    _slot: Option<SemaphorePermit<'a>>,
    _running: Option<Slot<PullSource>>,
    _extra: Option<Slot<String>>,
}

impl PullSlots {
    pub(super) fn new(parallel: usize, max_wait: Duration) -> PullSlots {
        let parallel = parallel.clamp(1, Semaphore::MAX_PERMITS);
        let (running, extra) = Default::default();
        PullSlots { slots: Semaphore::new(parallel), parallel, max_wait, running, extra }
    }

    pub(super) async fn acquire(&self, namespace: &str, registry: &str) -> PullPermit<'_> {
        let source = (namespace.to_owned(), registry.to_owned());
        let mut slot = pin!(self.slots.acquire());
        loop {
            if let Ok(slot) = tokio::time::timeout(self.max_wait, slot.as_mut()).await {
                return PullPermit {
                    _slot: slot.ok(),
                    _running: self.running.take_if(source, |_, _| true),
                    _extra: None,
                };
            }
            if let Some(permit) = self.without_slot(&source) {
                return permit;
            }
        }
    }

    fn without_slot(&self, source: &PullSource) -> Option<PullPermit<'_>> {
        let extra = self.extra.take_if(source.0.clone(), |held, _| held < self.parallel)?;
        let running = self.running.take_if(source.clone(), |held, _| held == 0)?;
        Some(PullPermit { _slot: None, _running: Some(running), _extra: Some(extra) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn start<'a>(slots: &'a PullSlots, namespace: &str, registry: &str) -> PullPermit<'a> {
        tokio::time::timeout(Duration::from_secs(60), slots.acquire(namespace, registry))
            .await
            .expect("the pull starts")
    }

    #[tokio::test]
    async fn pulls_that_never_end_block_only_their_own_namespace_and_registry() {
        let slots = PullSlots::new(1, Duration::from_millis(1));
        let is_blocked = |registry: &str| slots.without_slot(&("a".into(), registry.into())).is_none();
        let _stuck = start(&slots, "a", "slow").await;
        assert!(is_blocked("slow"));
        let _others = (start(&slots, "b", "slow").await, start(&slots, "a", "fast").await);
        assert!(is_blocked("third"), "a namespace gains little by naming more registries");
    }
}
