//! Validation of a pod's scheduling constraints: node selector, affinity, tolerations and topology spread.

use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelector, NodeSelectorTerm, PodAffinityTerm, PodSpec, Toleration,
    TopologySpreadConstraint,
};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::selectors::LabelSelector;

use crate::checks::{named, one_of, required};

const EFFECTS: [&str; 3] = ["NoExecute", "NoSchedule", "PreferNoSchedule"];

/// Validates the parts of a pod spec that the scheduler reads.
pub fn validate(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    for (key, value) in spec.node_selector.iter().flatten() {
        named(errors, &path.child("nodeSelector"), key, names::qualified_name);
        named(errors, &path.child("nodeSelector"), value, names::label_value);
    }
    for (index, item) in spec.tolerations.iter().flatten().enumerate() {
        toleration(item, &path.child("tolerations").index(index), errors);
    }
    for (index, item) in spec.topology_spread_constraints.iter().flatten().enumerate() {
        topology_spread(item, &path.child("topologySpreadConstraints").index(index), errors);
    }
    if let Some(item) = &spec.affinity {
        affinity(item, &path.child("affinity"), errors);
    }
    for (index, gate) in spec.readiness_gates.iter().flatten().enumerate() {
        let path = path.child("readinessGates").index(index).child("conditionType");
        named(errors, &path, &gate.condition_type, names::qualified_name);
    }
}

fn toleration(toleration: &Toleration, path: &FieldPath, errors: &mut FieldErrors) {
    let key = toleration.key.as_deref().unwrap_or_default();
    let value = toleration.value.as_deref().unwrap_or_default();
    let operator = toleration.operator.as_deref().filter(|o| !o.is_empty());
    if !key.is_empty() {
        named(errors, &path.child("key"), key, names::qualified_name);
    } else if operator != Some("Exists") {
        let detail = "must be 'Exists' when `key` is empty, which matches all keys and values";
        errors.push(FieldError::invalid(&path.child("operator"), operator.unwrap_or_default(), detail));
    }
    match operator {
        None | Some("Equal") => named(errors, &path.child("operator"), value, names::label_value),
        Some("Exists") => errors.require(value.is_empty(), || {
            FieldError::invalid(&path.child("operator"), value, "`value` must be empty when `operator` is 'Exists'")
        }),
        Some(other) => one_of(errors, &path.child("operator"), Some(other), &["Equal", "Exists"]),
    }
    let effect = toleration.effect.as_deref().filter(|e| !e.is_empty());
    one_of(errors, &path.child("effect"), effect, &EFFECTS);
    if toleration.toleration_seconds.is_some() && effect != Some("NoExecute") {
        let detail = "must be 'NoExecute' when `tolerationSeconds` is set";
        errors.push(FieldError::invalid(&path.child("effect"), effect.unwrap_or_default(), detail));
    }
}

/// Validates a topology spread constraint.
pub fn topology_spread(constraint: &TopologySpreadConstraint, path: &FieldPath, errors: &mut FieldErrors) {
    errors.require(constraint.max_skew > 0, || {
        FieldError::invalid(&path.child("maxSkew"), constraint.max_skew, "must be greater than zero")
    });
    required(errors, &path.child("topologyKey"), &constraint.topology_key);
    let actions = ["DoNotSchedule", "ScheduleAnyway"];
    one_of(errors, &path.child("whenUnsatisfiable"), Some(&constraint.when_unsatisfiable), &actions);
    if let Some(selector) = &constraint.label_selector {
        label_selector(selector, &path.child("labelSelector"), errors);
    }
}

type ApiSelector = k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

/// Validates a label selector.
pub fn label_selector(selector: &ApiSelector, path: &FieldPath, errors: &mut FieldErrors) {
    if let Err(error) = LabelSelector::from_typed(selector) {
        let value = serde_json::to_value(selector).unwrap_or_default();
        errors.push(FieldError::invalid(path, value, error.to_string()));
    }
}

fn affinity(affinity: &Affinity, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(node) = &affinity.node_affinity {
        node_affinity(node, &path.child("nodeAffinity"), errors);
    }
    pod_affinities(affinity, path, errors);
}

/// Validates node affinity.
pub fn node_affinity(node: &NodeAffinity, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(required_terms) = &node.required_during_scheduling_ignored_during_execution {
        node_selector(required_terms, &path.child("requiredDuringSchedulingIgnoredDuringExecution"), errors);
    }
    for (index, term) in node.preferred_during_scheduling_ignored_during_execution.iter().flatten().enumerate() {
        let path = path.child("preferredDuringSchedulingIgnoredDuringExecution").index(index);
        weight(term.weight, &path, errors);
        node_term(&term.preference, &path.child("preference"), errors);
    }
}

/// Validates a node selector.
pub fn node_selector(selector: &NodeSelector, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("nodeSelectorTerms");
    let detail = "must have at least one node selector term";
    errors.require(!selector.node_selector_terms.is_empty(), || FieldError::required(&path, detail));
    for (index, term) in selector.node_selector_terms.iter().enumerate() {
        node_term(term, &path.index(index), errors);
    }
}

fn weight(weight: i32, path: &FieldPath, errors: &mut FieldErrors) {
    errors.require((1..=100).contains(&weight), || {
        FieldError::invalid(&path.child("weight"), weight, "must be in the range 1-100")
    });
}

fn node_term(term: &NodeSelectorTerm, path: &FieldPath, errors: &mut FieldErrors) {
    for (index, requirement) in term.match_expressions.iter().flatten().enumerate() {
        let path = path.child("matchExpressions").index(index);
        named(errors, &path.child("key"), &requirement.key, names::qualified_name);
        let count = requirement.values.as_ref().map_or(0, Vec::len);
        let count_is_valid = match requirement.operator.as_str() {
            "In" | "NotIn" => count > 0,
            "Exists" | "DoesNotExist" => count == 0,
            "Gt" | "Lt" => count == 1,
            other => {
                let operators = ["DoesNotExist", "Exists", "Gt", "In", "Lt", "NotIn"];
                errors.push(FieldError::not_supported(&path.child("operator"), other, &operators));
                true
            }
        };
        let detail = format!("wrong number of values for operator '{}'", requirement.operator);
        errors.require(count_is_valid, || {
            FieldError::invalid(&path.child("values"), requirement.values.clone().unwrap_or_default(), detail)
        });
    }
}

fn pod_affinities(affinity: &Affinity, path: &FieldPath, errors: &mut FieldErrors) {
    let affinity_terms = affinity.pod_affinity.as_ref().map(|a| {
        (
            &a.required_during_scheduling_ignored_during_execution,
            &a.preferred_during_scheduling_ignored_during_execution,
        )
    });
    let anti_affinity_terms = affinity.pod_anti_affinity.as_ref().map(|a| {
        (
            &a.required_during_scheduling_ignored_during_execution,
            &a.preferred_during_scheduling_ignored_during_execution,
        )
    });
    for (field, terms) in [("podAffinity", affinity_terms), ("podAntiAffinity", anti_affinity_terms)] {
        let Some((required_terms, preferred)) = terms else { continue };
        let path = path.child(field);
        for (index, term) in required_terms.iter().flatten().enumerate() {
            pod_term(term, &path.child("requiredDuringSchedulingIgnoredDuringExecution").index(index), errors);
        }
        for (index, term) in preferred.iter().flatten().enumerate() {
            let path = path.child("preferredDuringSchedulingIgnoredDuringExecution").index(index);
            weight(term.weight, &path, errors);
            pod_term(&term.pod_affinity_term, &path.child("podAffinityTerm"), errors);
        }
    }
}

fn pod_term(term: &PodAffinityTerm, path: &FieldPath, errors: &mut FieldErrors) {
    if required(errors, &path.child("topologyKey"), &term.topology_key) {
        named(errors, &path.child("topologyKey"), &term.topology_key, names::qualified_name);
    }
    if let Some(selector) = &term.label_selector {
        label_selector(selector, &path.child("labelSelector"), errors);
    }
    for (index, namespace) in term.namespaces.iter().flatten().enumerate() {
        named(errors, &path.child("namespaces").index(index), namespace, names::dns_label);
    }
}
