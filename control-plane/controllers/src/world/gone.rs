//! The pods that went last. A new pod gets none of their names: who waits for a pod to be gone, or keeps logs by name, would take the one
//! for the other. Another leader does not know them, which costs no more than a name that comes again.

use std::collections::{BTreeSet, VecDeque};

use crate::resource::ObjectRef;

/// Many times those that go before their owners have replaced them.
const REMEMBERED: usize = 10_000;

#[derive(Default)]
pub(super) struct GonePods {
    in_order: VecDeque<ObjectRef>,
    all: BTreeSet<ObjectRef>,
}

impl GonePods {
    pub(super) fn note(&mut self, pod: &ObjectRef) {
        if self.all.insert(pod.clone()) {
            self.in_order.push_back(pod.clone());
        }
        if self.in_order.len() > REMEMBERED
            && let Some(oldest) = self.in_order.pop_front()
        {
            self.all.remove(&oldest);
        }
    }

    pub(super) fn contains(&self, pod: &ObjectRef) -> bool {
        self.all.contains(pod)
    }
}
