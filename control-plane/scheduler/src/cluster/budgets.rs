//! Tracks PodDisruptionBudgets, so that preemption can prefer victims whose eviction violates none.

use std::collections::BTreeMap;

use xebec_model::LabelSelector;

use crate::cluster::pod_counts::PodIdentity;

/// The parts of a PodDisruptionBudget that preemption uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Selects the protected pods.
    pub selector: LabelSelector,
    /// How many of the selected pods may be disrupted now.
    pub disruptions_allowed: i64,
}

#[derive(Default)]
pub(crate) struct Budgets(BTreeMap<String, BTreeMap<String, Budget>>);

impl Budgets {
    /// Adds, updates or, for `None`, removes a budget.
    pub(crate) fn apply(&mut self, namespace: &str, name: &str, budget: Option<Budget>) {
        let in_namespace = self.0.entry(namespace.to_owned()).or_default();
        match budget {
            Some(budget) => in_namespace.insert(name.to_owned(), budget),
            None => in_namespace.remove(name),
        };
        self.0.retain(|_, in_namespace| !in_namespace.is_empty());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Charges a preempted pod to its budgets, ahead of the update of their status.
    pub(crate) fn spend(&mut self, pod: &PodIdentity) {
        let in_namespace = self.0.get_mut(&pod.namespace).into_iter().flat_map(BTreeMap::values_mut);
        in_namespace
            .filter(|budget| budget.selector.matches(&pod.labels))
            .for_each(|budget| budget.disruptions_allowed -= 1);
    }

    /// Returns, for each pod, whether evicting it after the preceding ones would violate a budget.
    pub(crate) fn violations<'a>(&self, pods: impl Iterator<Item = &'a PodIdentity>) -> Vec<bool> {
        let mut spent: BTreeMap<(&str, &str), i64> = BTreeMap::new();
        let violates = |pod: &'a PodIdentity| {
            let in_namespace = self.0.get(&pod.namespace).into_iter().flatten();
            let mut is_violated = false;
            for (name, budget) in in_namespace.filter(|(_, budget)| budget.selector.matches(&pod.labels)) {
                let spent = spent.entry((pod.namespace.as_str(), name.as_str())).or_default();
                *spent += 1;
                is_violated |= *spent > budget.disruptions_allowed;
            }
            is_violated
        };
        pods.map(violates).collect()
    }
}
