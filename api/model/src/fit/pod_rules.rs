//! A pod's constraints relative to other pods: affinity, anti-affinity and topology spread.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{PodAffinityTerm, PodSpec, TopologySpreadConstraint, WeightedPodAffinityTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1;

use crate::StringMap;
use crate::meta::string_map::Labels;
use crate::selectors::{LabelSelector, Operator};

/// Selects the pods that a constraint counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodSelector {
    /// Namespaces selected by name.
    pub namespaces: BTreeSet<String>,
    /// Additional namespaces, selected by label.
    pub namespace_selector: Option<LabelSelector>,
    /// The pod label selector.
    pub labels: LabelSelector,
    /// Whether terminating pods are counted.
    pub with_deleted: bool,
}

impl PodSelector {
    /// Whether the selector includes pods in this namespace.
    pub fn covers(&self, namespace: &str, namespace_labels: &impl Labels) -> bool {
        let by_label = self.namespace_selector.as_ref().is_some_and(|selector| selector.matches(namespace_labels));
        by_label || self.namespaces.contains(namespace)
    }
}

/// A pod affinity term. Nodes with the same value for the topology key are in the same domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodTerm {
    pub topology_key: String,
    pub pods: PodSelector,
}

/// A topology spread constraint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpreadConstraint {
    pub topology_key: String,
    pub pods: PodSelector,
    /// Maximum difference in pod count between a domain and the least populated one.
    pub max_skew: i64,
    /// With fewer domains than this, the minimum pod count is taken to be zero.
    pub min_domains: i64,
    /// Whether the constraint is required rather than preferred.
    pub is_required: bool,
    /// Whether only nodes that match the node selector and node affinity are counted.
    pub honors_affinity: bool,
    /// Whether only nodes whose taints are tolerated are counted.
    pub honors_taints: bool,
}

/// A pod's constraints relative to other pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodRules {
    /// Required pod affinity: all terms must be satisfied.
    pub affinity: Vec<PodTerm>,
    /// Required pod anti-affinity: no term may match.
    pub anti_affinity: Vec<PodTerm>,
    /// Preferred terms with their weights, which are negative for anti-affinity.
    pub preferred: Vec<(i64, PodTerm)>,
    pub spread: Vec<SpreadConstraint>,
}

impl PodRules {
    pub(super) fn of(spec: &PodSpec, namespace: &str, labels: &StringMap) -> Option<Self> {
        let parser = ConstraintParser { namespace, labels };
        let mut rules = Self::default();
        let affinity = spec.affinity.as_ref();
        if let Some(pod_affinity) = affinity.and_then(|affinity| affinity.pod_affinity.as_ref()) {
            rules.affinity = parser.terms(pod_affinity.required_during_scheduling_ignored_during_execution.as_deref());
            let preferred = pod_affinity.preferred_during_scheduling_ignored_during_execution.as_deref();
            rules.preferred.extend(parser.preferences(preferred, 1));
        }
        if let Some(pod_anti_affinity) = affinity.and_then(|affinity| affinity.pod_anti_affinity.as_ref()) {
            rules.anti_affinity =
                parser.terms(pod_anti_affinity.required_during_scheduling_ignored_during_execution.as_deref());
            let preferred = pod_anti_affinity.preferred_during_scheduling_ignored_during_execution.as_deref();
            rules.preferred.extend(parser.preferences(preferred, -1));
        }
        rules.spread = spec.topology_spread_constraints.iter().flatten().map(|item| parser.spread(item)).collect();
        (rules != Self::default()).then_some(rules)
    }
}

/// Parses the constraints of a pod. Some depend on the pod's own namespace and labels.
struct ConstraintParser<'a> {
    namespace: &'a str,
    labels: &'a StringMap,
}

impl ConstraintParser<'_> {
    fn terms(&self, terms: Option<&[PodAffinityTerm]>) -> Vec<PodTerm> {
        terms.into_iter().flatten().map(|term| self.term(term)).collect()
    }

    fn preferences(&self, terms: Option<&[WeightedPodAffinityTerm]>, sign: i64) -> Vec<(i64, PodTerm)> {
        let terms = terms.into_iter().flatten();
        terms.map(|item| (sign * i64::from(item.weight), self.term(&item.pod_affinity_term))).collect()
    }

    fn term(&self, term: &PodAffinityTerm) -> PodTerm {
        let mut labels = self.selector(term.label_selector.as_ref(), term.match_label_keys.as_deref());
        for (key, value) in self.own_label_values(term.mismatch_label_keys.as_deref()) {
            labels = labels.and(key, Operator::NotIn(value));
        }
        let mut namespaces: BTreeSet<String> = term.namespaces.iter().flatten().cloned().collect();
        if namespaces.is_empty() && term.namespace_selector.is_none() {
            namespaces.insert(self.namespace.to_owned());
        }
        let namespace_selector = term.namespace_selector.as_ref().map(parse_selector);
        let pods = PodSelector { namespaces, namespace_selector, labels, with_deleted: true };
        PodTerm { topology_key: term.topology_key.clone(), pods }
    }

    /// In a spread constraint, an empty selector counts no pods.
    fn spread(&self, item: &TopologySpreadConstraint) -> SpreadConstraint {
        let labels = self.selector(item.label_selector.as_ref(), item.match_label_keys.as_deref());
        let labels = if labels.is_everything() { LabelSelector::nothing() } else { labels };
        let namespaces = BTreeSet::from([self.namespace.to_owned()]);
        SpreadConstraint {
            topology_key: item.topology_key.clone(),
            pods: PodSelector { namespaces, namespace_selector: None, labels, with_deleted: false },
            max_skew: item.max_skew.into(),
            min_domains: item.min_domains.unwrap_or(1).into(),
            is_required: item.when_unsatisfiable == "DoNotSchedule",
            honors_affinity: item.node_affinity_policy.as_deref() != Some("Ignore"),
            honors_taints: item.node_taints_policy.as_deref() == Some("Honor"),
        }
    }

    /// Builds a selector, adding the pod's own values for the given label keys. A missing selector matches no pods.
    fn selector(&self, selector: Option<&v1::LabelSelector>, match_label_keys: Option<&[String]>) -> LabelSelector {
        let mut labels = selector.map_or_else(LabelSelector::nothing, parse_selector);
        for (key, value) in self.own_label_values(match_label_keys) {
            labels = labels.and(key, Operator::In(value));
        }
        labels
    }

    fn own_label_values<'b>(&'b self, keys: Option<&'b [String]>) -> impl Iterator<Item = (&'b str, BTreeSet<String>)> {
        let keys = keys.into_iter().flatten();
        keys.filter_map(move |key| Some((key.as_str(), BTreeSet::from([self.labels.get(key)?.clone()]))))
    }
}

/// An invalid selector matches no pods. Validation normally rejects it earlier.
fn parse_selector(selector: &v1::LabelSelector) -> LabelSelector {
    LabelSelector::from_typed(selector).unwrap_or_else(|_| LabelSelector::nothing())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use k8s_openapi::api::core::v1::Pod;
    use serde_json::{Value, json};

    use super::*;
    use crate::fit::PodRequirements;

    fn rules(spec: Value) -> Option<Box<PodRules>> {
        let metadata = json!({"namespace": "shop", "labels": {"app": "web", "revision": "7"}});
        let pod: Pod = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        PodRequirements::from_pod(&pod).pod_rules
    }

    fn anti_affinity(mut term: Value) -> PodSelector {
        term["topologyKey"] = json!("zone");
        let terms = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        let rules = rules(json!({"containers": [], "affinity": {"podAntiAffinity": terms}})).unwrap();
        assert_eq!(rules.anti_affinity[0].topology_key, "zone");
        rules.anti_affinity[0].pods.clone()
    }

    #[test]
    fn pod_without_constraints_has_no_rules() {
        assert_eq!(rules(json!({"containers": [], "affinity": {"nodeAffinity": {}}})), None);
    }

    #[test]
    fn term_defaults_to_pod_namespace() {
        let covers = |pods: &PodSelector, namespace: &str, team: &str| {
            pods.covers(namespace, &BTreeMap::from([("team".to_owned(), team.to_owned())]))
        };
        let same_namespace = anti_affinity(json!({"labelSelector": {}}));
        assert!(covers(&same_namespace, "shop", "a") && !covers(&same_namespace, "till", "a"));
        let named = anti_affinity(json!({"labelSelector": {}, "namespaces": ["till"]}));
        assert!(covers(&named, "till", "a") && !covers(&named, "shop", "a"));
        let selected = anti_affinity(json!({"labelSelector": {}, "namespaceSelector": {"matchLabels": {"team": "a"}}}));
        assert!(covers(&selected, "till", "a") && !covers(&selected, "shop", "b"));
        let all_namespaces = anti_affinity(json!({"labelSelector": {}, "namespaceSelector": {}}));
        assert!(covers(&all_namespaces, "till", "a") && covers(&all_namespaces, "shop", "b"));
    }

    #[test]
    fn match_label_keys_use_pod_label_values() {
        let wanted = json!({
            "labelSelector": {"matchLabels": {"app": "web"}},
            "matchLabelKeys": ["revision", "absent"], "mismatchLabelKeys": ["app"],
        });
        assert_eq!(anti_affinity(wanted).labels.to_string(), "app=web,revision=7,app!=web");
        let no_selector = anti_affinity(json!({"matchLabelKeys": ["revision"]}));
        assert!(!no_selector.labels.matches(&BTreeMap::from([("revision".to_owned(), "7".to_owned())])));
    }

    #[test]
    fn spread_constraint_has_kubernetes_defaults() {
        let constraint = |extra_fields: Value| {
            let mut item = json!({"maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"});
            item.as_object_mut().unwrap().extend(extra_fields.as_object().unwrap().clone());
            rules(json!({"containers": [], "topologySpreadConstraints": [item]})).unwrap().spread[0].clone()
        };
        let plain = constraint(json!({}));
        assert!(plain.is_required && plain.honors_affinity && !plain.honors_taints);
        assert_eq!((plain.max_skew, plain.min_domains), (2, 1));
        let full = constraint(json!({
            "minDomains": 3, "nodeAffinityPolicy": "Ignore", "nodeTaintsPolicy": "Honor",
            "labelSelector": {}, "matchLabelKeys": ["revision"],
        }));
        assert!(!full.honors_affinity && full.honors_taints);
        assert_eq!((full.min_domains, full.pods.labels.to_string().as_str()), (3, "revision=7"));
    }
}
