//! Records when taints without `timeAdded`, such as those that users set, were first observed. `tolerationSeconds` is
//! measured from that time.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;

/// The first observation times, by node and taint key.
#[derive(Default)]
pub(super) struct UntimedTaints(BTreeMap<Arc<str>, BTreeMap<String, Timestamp>>);

impl UntimedTaints {
    /// Records a node's current taints.
    pub(super) fn record(&mut self, node: &Arc<str>, taints: &[Taint], now: Timestamp) {
        let known = self.0.remove(node).unwrap_or_default();
        let untimed = taints.iter().filter(|taint| taint.effect == "NoExecute" && taint.time_added.is_none());
        let since = |taint: &Taint| (taint.key.clone(), known.get(&taint.key).copied().unwrap_or(now));
        let observed: BTreeMap<String, Timestamp> = untimed.map(since).collect();
        if !observed.is_empty() {
            self.0.insert(node.clone(), observed);
        }
    }

    pub(super) fn since(&self, node: &str, key: &str) -> Option<Timestamp> {
        self.0.get(node)?.get(key).copied()
    }
}
