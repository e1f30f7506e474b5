//! Sets of NUMA nodes.

use serde::{Deserialize, Serialize};

use crate::resources::cpus::CpuSet;

/// With more nodes than this, only single nodes and the full set are considered, because the number of subsets doubles
/// with each node.
const MAX_NODES_FOR_ALL_SUBSETS: u32 = 8;

/// A bit set of NUMA nodes. Node numbers of 64 and above are ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NumaNodes(u64);

impl NumaNodes {
    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// Iterates over the node numbers in ascending order.
    pub fn iter(self) -> impl Iterator<Item = u32> {
        (0..u64::BITS).filter(move |number| self.0 & (1_u64 << number) != 0)
    }

    /// Whether the sets have a node in common.
    pub fn intersects(self, other: NumaNodes) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns the non-empty subsets, smallest first.
    pub fn subsets(self) -> Vec<NumaNodes> {
        let mut sets: Vec<NumaNodes> = self.iter().map(|number| [number].into_iter().collect()).collect();
        if self.count() > MAX_NODES_FOR_ALL_SUBSETS {
            sets.push(self);
            return sets;
        }
        let (mask, is_non_empty) = (self.0, |set: &u64| *set != 0);
        let every =
            std::iter::successors(Some(mask).filter(is_non_empty), |set| Some((set - 1) & mask).filter(is_non_empty));
        sets.extend(every.map(NumaNodes).filter(|set| set.count() > 1));
        sets.sort_unstable_by_key(|set| (set.count(), set.0));
        sets
    }

    /// Converts to a set that formats in the kernel's list syntax, which is the same as for CPUs.
    pub fn list(self) -> CpuSet {
        self.iter().collect()
    }
}

impl FromIterator<u32> for NumaNodes {
    fn from_iter<T: IntoIterator<Item = u32>>(numbers: T) -> NumaNodes {
        let bits = numbers.into_iter().map(|number| 1_u64.checked_shl(number).unwrap_or(0));
        NumaNodes(bits.fold(0, |mask, bit| mask | bit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subsets(nodes: impl IntoIterator<Item = u32>) -> Vec<String> {
        nodes.into_iter().collect::<NumaNodes>().subsets().iter().map(|set| set.list().to_string()).collect()
    }

    #[test]
    fn all_subsets_are_listed_only_for_few_nodes() {
        assert_eq!(subsets([]), [""; 0]);
        assert_eq!(subsets([3]), ["3"]);
        assert_eq!(subsets([0, 1, 4]), ["0", "1", "4", "0-1", "0,4", "1,4", "0-1,4"]);
        assert_eq!(subsets(0..8).len(), 255);
        assert_eq!((subsets(0..9).len(), subsets([63, 64, 1000])), (10, vec!["63".to_owned()]));
    }
}
