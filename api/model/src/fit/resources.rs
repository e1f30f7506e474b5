//! Node capacity and pod requests as integers.

use std::collections::BTreeMap;

use crate::pod_resources::Amounts;

/// The CPU that kube-scheduler assumes for a container without a CPU request. Used for scoring, not filtering.
const ASSUMED_MILLI_CPU: i64 = 100;
/// The memory assumed in the same way: 200 MB.
const ASSUMED_MEMORY: i64 = 200 * 1024 * 1024;
/// An upper limit above any node's capacity (8 PiB in bytes). Larger quantities are clamped to it, so that the sum over
/// a node's pods stays exact and returns to its old value when a huge request is removed.
const MAX_AMOUNT: i64 = 1 << 53;

/// An amount of each resource. Addition saturates, so huge requests fit nowhere instead of wrapping around.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resources {
    /// Thousandths of a core.
    pub milli_cpu: i64,
    /// Bytes.
    pub memory: i64,
    /// Bytes.
    pub ephemeral_storage: i64,
    /// Number of pods.
    pub pods: i64,
    /// Extended resources and huge pages, by full resource name.
    pub extended: BTreeMap<String, i64>,
}

impl Resources {
    /// Converts quantities to integers, rounding up.
    pub fn of(amounts: &Amounts) -> Self {
        let mut resources = Self::default();
        for (name, amount) in amounts {
            let units = amount.value().min(MAX_AMOUNT);
            match name.as_str() {
                "cpu" => resources.milli_cpu = amount.milli_value().min(MAX_AMOUNT),
                "memory" => resources.memory = units,
                "ephemeral-storage" => resources.ephemeral_storage = units,
                "pods" => resources.pods = units,
                _ => drop(resources.extended.insert(name.clone(), units)),
            }
        }
        resources
    }

    pub fn add(&mut self, other: &Self) {
        self.combine(other, i64::saturating_add);
    }

    pub fn subtract(&mut self, other: &Self) {
        self.combine(other, i64::saturating_sub);
    }

    fn combine(&mut self, other: &Self, with: fn(i64, i64) -> i64) {
        self.milli_cpu = with(self.milli_cpu, other.milli_cpu);
        self.memory = with(self.memory, other.memory);
        self.ephemeral_storage = with(self.ephemeral_storage, other.ephemeral_storage);
        self.pods = with(self.pods, other.pods);
        for (name, amount) in &other.extended {
            let current = self.extended.entry(name.clone()).or_default();
            *current = with(*current, *amount);
        }
    }

    /// Returns a copy with the scoring defaults in place of zero CPU or memory requests.
    pub fn with_scoring_defaults(&self) -> Self {
        let mut defaulted = self.clone();
        if defaulted.milli_cpu == 0 {
            defaulted.milli_cpu = ASSUMED_MILLI_CPU;
        }
        if defaulted.memory == 0 {
            defaulted.memory = ASSUMED_MEMORY;
        }
        defaulted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quantity::Quantity;

    #[test]
    fn removing_huge_request_restores_the_sum() {
        let resources_with = |amount: &str| {
            let amount = Quantity::parse(amount).unwrap();
            let names = ["cpu", "memory", "ephemeral-storage", "example.org/dongle"];
            Resources::of(&names.into_iter().map(|name| (name.to_owned(), amount)).collect())
        };
        let (small, huge) = (resources_with("3"), resources_with("9E"));
        let mut taken = small.clone();
        (0..2).for_each(|_| taken.add(&huge));
        assert!(taken.milli_cpu > huge.milli_cpu && taken.memory > huge.memory);
        (0..2).for_each(|_| taken.subtract(&huge));
        assert_eq!(taken, small);
    }
}
