//! Node affinity: the nodes that a pod requires or prefers.

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, PodSpec};

use crate::meta::string_map::Labels;

/// One node selector term. All its requirements must match.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SelectorTerm {
    /// Requirements on node labels.
    pub labels: Vec<Requirement>,
    /// Requirements on node fields. Only `metadata.name` is supported.
    pub fields: Vec<Requirement>,
}

/// One requirement of a term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    /// The label or field name.
    pub key: String,
    pub operator: RequirementOperator,
    pub values: Vec<String>,
}

/// The operators of node selectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequirementOperator {
    /// The value is in the list.
    In,
    /// The key is absent, or its value is not in the list.
    NotIn,
    /// The key is present.
    Exists,
    /// The key is absent.
    DoesNotExist,
    /// The value is an integer greater than the given one.
    Gt,
    /// The value is an integer less than the given one.
    Lt,
    /// An unknown operator, which matches nothing.
    Unknown,
}

impl SelectorTerm {
    /// Whether the term matches a node. An empty term matches nothing.
    pub fn matches(&self, labels: &impl Labels, name: &str) -> bool {
        let is_empty = self.labels.is_empty() && self.fields.is_empty();
        let labels_match = self.labels.iter().all(|item| item.holds(labels.value(&item.key)));
        let field = |key: &str| (key == "metadata.name").then_some(name);
        !is_empty && labels_match && self.fields.iter().all(|item| item.holds(field(&item.key)))
    }

    /// Returns the only node that the term can match, if it selects one by name.
    pub(super) fn only_name(&self) -> Option<&str> {
        let is_name = |item: &&Requirement| item.key == "metadata.name" && item.operator == RequirementOperator::In;
        let mut names = self.fields.iter().filter(is_name);
        names.find_map(|item| if let [name] = item.values.as_slice() { Some(name.as_str()) } else { None })
    }
}

impl Requirement {
    fn holds(&self, value: Option<&str>) -> bool {
        let is_listed = value.is_some_and(|value| self.values.iter().any(|item| item == value));
        match self.operator {
            RequirementOperator::In => is_listed,
            RequirementOperator::NotIn => !is_listed,
            RequirementOperator::Exists => value.is_some(),
            RequirementOperator::DoesNotExist => value.is_none(),
            RequirementOperator::Gt => self.parse_operands(value).is_some_and(|(value, bound)| value > bound),
            RequirementOperator::Lt => self.parse_operands(value).is_some_and(|(value, bound)| value < bound),
            RequirementOperator::Unknown => false,
        }
    }

    fn parse_operands(&self, value: Option<&str>) -> Option<(i64, i64)> {
        Some((value?.parse().ok()?, self.values.first()?.parse().ok()?))
    }
}

/// A term with its weight.
type Preference = (i32, SelectorTerm);

/// Returns the required and preferred node affinity of a pod.
pub(super) fn from_pod_spec(spec: &PodSpec) -> (Option<Box<[SelectorTerm]>>, Box<[Preference]>) {
    let Some(node) = spec.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref()) else {
        return (None, Box::default());
    };
    let required = node.required_during_scheduling_ignored_during_execution.as_ref();
    let preferred = node.preferred_during_scheduling_ignored_during_execution.iter().flatten();
    (
        required.map(|required| required.node_selector_terms.iter().map(selector_term).collect()),
        preferred.map(|item| (item.weight, selector_term(&item.preference))).collect(),
    )
}

/// Converts a `NodeSelectorTerm`.
pub fn selector_term(term: &NodeSelectorTerm) -> SelectorTerm {
    SelectorTerm {
        labels: term.match_expressions.iter().flatten().map(requirement).collect(),
        fields: term.match_fields.iter().flatten().map(requirement).collect(),
    }
}

fn requirement(from: &NodeSelectorRequirement) -> Requirement {
    use RequirementOperator::{DoesNotExist, Exists, Gt, In, Lt, NotIn, Unknown};
    let operator = match from.operator.as_str() {
        "In" => In,
        "NotIn" => NotIn,
        "Exists" => Exists,
        "DoesNotExist" => DoesNotExist,
        "Gt" => Gt,
        "Lt" => Lt,
        _ => Unknown,
    };
    Requirement { key: from.key.clone(), operator, values: from.values.clone().unwrap_or_default() }
}
