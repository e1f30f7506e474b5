//! The topology manager policies, which choose common NUMA nodes for several resources.

use crate::resources::numa_nodes::NumaNodes;

/// The value of `--topology-manager-policy`, as in the kubelet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopologyPolicy {
    /// `none`: each resource is allocated independently.
    #[default]
    None,
    /// `best-effort`: resources are aligned if possible.
    BestEffort,
    /// `restricted`: resources must be on the minimum number of NUMA nodes that each needs, or the pod is rejected.
    Restricted,
    /// `single-numa-node`: resources must be on one NUMA node, or the pod is rejected.
    SingleNumaNode,
}

/// The unit whose resources are aligned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopologyScope {
    /// `container`: each container.
    #[default]
    Container,
    /// `pod`: all containers of a pod together.
    Pod,
}

/// The NUMA nodes on which a resource request can be satisfied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopologyHint {
    /// The minimum number of NUMA nodes needed on an empty machine; `None` if the machine is too small.
    pub(super) min_nodes: Option<u32>,
    /// The node sets that currently have enough.
    pub(super) fitting: Vec<NumaNodes>,
}

/// The resources cannot be aligned as the policy requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unaligned;

impl TopologyPolicy {
    /// Chooses one of `sets`, which are ordered smallest first. Returns `None` if no alignment is needed, or if no set
    /// fits all resources and the policy tolerates that.
    pub(super) fn choose(self, sets: &[NumaNodes], hints: &[TopologyHint]) -> Result<Option<NumaNodes>, Unaligned> {
        if self == TopologyPolicy::None || hints.is_empty() {
            return Ok(None);
        }
        let fits = |set: &&NumaNodes| hints.iter().all(|hint| hint.fitting.contains(set));
        let is_minimal = |set: &&NumaNodes| hints.iter().all(|hint| hint.min_nodes == Some(set.count()));
        let best = sets.iter().filter(fits).find(is_minimal).copied();
        match self {
            TopologyPolicy::None | TopologyPolicy::BestEffort => Ok(best.or_else(|| sets.iter().find(fits).copied())),
            TopologyPolicy::Restricted => best.map(Some).ok_or(Unaligned),
            TopologyPolicy::SingleNumaNode => best.filter(|set| set.count() == 1).map(Some).ok_or(Unaligned),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(nodes: &[u32]) -> NumaNodes {
        nodes.iter().copied().collect()
    }

    fn hint(min_nodes: u32, fitting: &[&[u32]]) -> TopologyHint {
        TopologyHint { min_nodes: Some(min_nodes), fitting: fitting.iter().map(|nodes| set(nodes)).collect() }
    }

    /// Checks the results of best-effort, restricted and single-numa-node on two nodes.
    fn check(hints: &[TopologyHint], expect: [Result<Option<&[u32]>, Unaligned>; 3]) {
        let policies = [TopologyPolicy::BestEffort, TopologyPolicy::Restricted, TopologyPolicy::SingleNumaNode];
        let found = policies.map(|policy| policy.choose(&set(&[0, 1]).subsets(), hints));
        assert_eq!(found, expect.map(|result| result.map(|nodes| nodes.map(set))), "{hints:?}");
        assert_eq!(TopologyPolicy::None.choose(&set(&[0, 1]).subsets(), hints), Ok(None));
    }

    #[test]
    fn policies_differ_in_the_alignment_they_require() {
        let (anywhere, second) = (hint(1, &[&[0], &[1], &[0, 1]]), hint(1, &[&[1], &[0, 1]]));
        check(&[], [Ok(None); 3]);
        check(&[anywhere.clone(), second.clone()], [Ok(Some(&[1])); 3]);
        let both = hint(2, &[&[0, 1]]);
        check(std::slice::from_ref(&both), [Ok(Some(&[0, 1])), Ok(Some(&[0, 1])), Err(Unaligned)]);
        check(&[both, anywhere], [Ok(Some(&[0, 1])), Err(Unaligned), Err(Unaligned)]);
        let scattered = hint(1, &[&[0, 1]]);
        check(&[scattered], [Ok(Some(&[0, 1])), Err(Unaligned), Err(Unaligned)]);
        check(&[second, hint(1, &[])], [Ok(None), Err(Unaligned), Err(Unaligned)]);
    }
}
