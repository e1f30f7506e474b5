//! The scheduling constraints of the benchmark pods, and checks that placements satisfy them.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use serde_json::{Value, json};

use crate::nodes::{self, DISK, HOST, SSD, ZONE, ZONES};

/// The PriorityClass of the preempting pods.
pub(super) const URGENT: &str = "urgent";

/// A set of scheduling constraints shared by a group of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Shape {
    /// CPU and memory requests only
    Basic,
    /// Node affinity to a disk type
    NodeAffinity,
    /// Pod affinity: all pods in one zone
    PodAffinity,
    /// Pod anti-affinity: one pod per node
    PodAntiAffinity,
    /// Even spread across zones
    TopologySpread,
    /// Preemption of a lower-priority pod
    Preemption,
    /// Each of the first five in turn
    Mixed,
}

const MIXTURE: [Shape; 5] =
    [Shape::Basic, Shape::NodeAffinity, Shape::PodAffinity, Shape::PodAntiAffinity, Shape::TopologySpread];

/// A pod number and the number of its node.
pub(super) type Placement = (usize, usize);

impl Shape {
    /// The display name, also used as the label value of the pods.
    pub(super) fn name(self) -> &'static str {
        match self {
            Shape::Basic => "basic",
            Shape::NodeAffinity => "node-affinity",
            Shape::PodAffinity => "pod-affinity",
            Shape::PodAntiAffinity => "pod-anti-affinity",
            Shape::TopologySpread => "topology-spread",
            Shape::Preemption => "preemption",
            Shape::Mixed => "mixed",
        }
    }

    /// Returns how many pods of this shape fit on `nodes` nodes.
    pub(super) fn max_pods(self, nodes: usize) -> usize {
        match self {
            Shape::PodAntiAffinity | Shape::Preemption => nodes,
            Shape::Mixed => nodes * MIXTURE.len(),
            _ => usize::MAX,
        }
    }

    /// Returns the shape of the pod with this number.
    fn for_pod(self, pod: usize) -> Shape {
        if self == Shape::Mixed { MIXTURE[pod % MIXTURE.len()] } else { self }
    }

    /// Returns the pod with this number, without a name.
    pub(super) fn pod(self, number: usize) -> Value {
        let shape = self.for_pod(number);
        let app = json!({"app": shape.name()});
        json!({"metadata": {"labels": app}, "spec": shape.spec(&json!({"matchLabels": app}))})
    }

    fn spec(self, selector: &Value) -> Value {
        let affinity_terms = |key: &str| json!([{"topologyKey": key, "labelSelector": selector}]);
        let required = |terms: Value| json!({"requiredDuringSchedulingIgnoredDuringExecution": terms});
        let mut spec = json!({"containers": [container("100m")]});
        match self {
            Shape::Basic | Shape::Mixed => {}
            Shape::NodeAffinity => {
                let disk = json!({"key": DISK, "operator": "In", "values": [SSD]});
                let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [disk]}]});
                spec["affinity"] = json!({"nodeAffinity": required(terms)});
            }
            Shape::PodAffinity => spec["affinity"] = json!({"podAffinity": required(affinity_terms(ZONE))}),
            Shape::PodAntiAffinity => spec["affinity"] = json!({"podAntiAffinity": required(affinity_terms(HOST))}),
            Shape::TopologySpread => {
                let when = "DoNotSchedule";
                spec["topologySpreadConstraints"] =
                    json!([{"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": when, "labelSelector": selector}]);
            }
            Shape::Preemption => {
                spec["containers"] = json!([container("3")]);
                spec["priorityClassName"] = json!(URGENT);
            }
        }
        spec
    }

    /// Checks that all placements satisfy the constraints. Returns the skew between the fullest and the emptiest
    /// topology domain; for a mixture, the largest skew of its shapes.
    pub(super) fn check_placements(self, placements: &[Placement], all_nodes: usize) -> Result<usize> {
        let mut shapes: BTreeMap<Shape, Vec<usize>> = BTreeMap::new();
        for (pod, node) in placements {
            shapes.entry(self.for_pod(*pod)).or_default().push(*node);
        }
        for (shape, nodes) in &shapes {
            ensure!(
                shape.is_satisfied(nodes, all_nodes),
                "pods of shape {} were placed in violation of their constraints",
                shape.name()
            );
        }
        Ok(shapes.iter().map(|(shape, nodes)| shape.skew(nodes, all_nodes)).max().unwrap_or_default())
    }

    fn is_satisfied(self, nodes: &[usize], all_nodes: usize) -> bool {
        match self {
            Shape::Basic | Shape::Mixed => true,
            Shape::NodeAffinity => nodes.iter().all(|node| nodes::has_ssd(*node)),
            Shape::PodAffinity => nodes.iter().all(|node| nodes::zone(*node) == nodes::zone(nodes[0])),
            Shape::PodAntiAffinity | Shape::Preemption => {
                counts([], nodes.iter().copied()).values().all(|pods| *pods == 1)
            }
            Shape::TopologySpread => self.skew(nodes, all_nodes) <= 1,
        }
    }

    /// Returns the skew among zones or, for pod affinity, among the nodes of the shared zone.
    fn skew(self, nodes: &[usize], all_nodes: usize) -> usize {
        let counts = match (self, nodes.first()) {
            (Shape::PodAffinity, Some(first)) => {
                counts((nodes::zone(*first)..all_nodes).step_by(ZONES), nodes.iter().copied())
            }
            _ => counts(0..ZONES.min(all_nodes), nodes.iter().map(|node| nodes::zone(*node))),
        };
        let max = counts.values().max().copied().unwrap_or_default();
        max - counts.values().min().copied().unwrap_or_default()
    }
}

/// Counts the pods in each topology domain, including empty domains.
fn counts(domains: impl IntoIterator<Item = usize>, pods: impl Iterator<Item = usize>) -> BTreeMap<usize, usize> {
    let mut counts: BTreeMap<usize, usize> = domains.into_iter().map(|domain| (domain, 0)).collect();
    pods.for_each(|domain| *counts.entry(domain).or_default() += 1);
    counts
}

/// Returns the low-priority pod that fills this node and must be preempted.
pub(super) fn victim_pod(node: usize) -> Value {
    let spec = json!({
        "nodeName": nodes::name(node), "terminationGracePeriodSeconds": 0, "containers": [container("3")],
    });
    json!({"metadata": {"name": format!("in-the-way-{node}")}, "spec": spec})
}

fn container(cpu: &str) -> Value {
    let requests = json!({"cpu": cpu, "memory": "100Mi"});
    json!({"name": "main", "image": "registry.example/shop/till:1", "resources": {"requests": requests}})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_placements(shape: Shape, nodes: &[usize]) -> Option<usize> {
        let placements: Vec<Placement> = nodes.iter().copied().enumerate().collect();
        shape.check_placements(&placements, 40).ok()
    }

    #[test]
    fn constraint_violations_are_detected() {
        for (shape, good, bad) in [
            (Shape::NodeAffinity, [0, 1, 21], [0, 1, 11]),
            (Shape::PodAffinity, [3, 13, 13], [3, 13, 14]),
            (Shape::PodAntiAffinity, [3, 4, 5], [3, 4, 3]),
            (Shape::TopologySpread, [3, 4, 5], [3, 4, 13]),
        ] {
            assert!(check_placements(shape, &good).is_some() && check_placements(shape, &bad).is_none(), "{shape:?}");
        }
    }

    #[test]
    fn skew_includes_empty_domains() {
        assert_eq!(check_placements(Shape::Basic, &[0, 10, 20, 1]), Some(3));
        assert_eq!(check_placements(Shape::PodAffinity, &[0, 10, 20, 30]), Some(0));
        assert_eq!(check_placements(Shape::PodAffinity, &[0, 10, 20, 20]), Some(2));
        assert_eq!(check_placements(Shape::Basic, &[]), Some(0));
    }

    #[test]
    fn mixed_pods_are_checked_against_their_own_shape() {
        let pods = |shape: Shape| (0..50).filter(|pod| Shape::Mixed.for_pod(*pod) == shape).count();
        assert!(MIXTURE.iter().all(|shape| pods(*shape) == 10));
        assert_eq!(Shape::Mixed.pod(6)["metadata"]["labels"]["app"], "node-affinity");
        assert!(check_placements(Shape::Mixed, &[0, 11]).is_none(), "the second pod requires an SSD");
    }
}
