//! Recently deleted pods. New pods do not reuse their names, because a client that waits for a pod's deletion, or
//! stores logs by name, would confuse the two. A new leader does not know them, which at worst causes a reused name.

use std::collections::{BTreeSet, VecDeque};

use crate::resource::ObjectRef;

/// Many times the number of pods that are deleted before their owners replace them.
const CAPACITY: usize = 10_000;

#[derive(Default)]
pub(super) struct DeletedPods {
    in_order: VecDeque<ObjectRef>,
    all: BTreeSet<ObjectRef>,
}

impl DeletedPods {
    pub(super) fn record(&mut self, pod: &ObjectRef) {
        if self.all.insert(pod.clone()) {
            self.in_order.push_back(pod.clone());
        }
        if self.in_order.len() > CAPACITY
            && let Some(oldest) = self.in_order.pop_front()
        {
            self.all.remove(&oldest);
        }
    }

    pub(super) fn contains(&self, pod: &ObjectRef) -> bool {
        self.all.contains(pod)
    }
}
