//! Validation of workloads, the kinds that run replicas of a pod template.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    DaemonSet, Deployment, DeploymentSpec, ReplicaSet, RollingUpdateDaemonSet, RollingUpdateDeployment, StatefulSet,
};
use k8s_openapi::api::core::v1::{PodTemplate, PodTemplateSpec, ReplicationController};
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as metav1;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::selectors::LabelSelector;

use super::pod::{scheduling, spec};
use crate::checks;
use crate::checks::{not_negative, one_of};

/// Validates a ReplicaSet.
pub fn replica_set(set: &ReplicaSet, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &set.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    not_negative(errors, &path.child("replicas"), spec.replicas.map(i64::from));
    not_negative(errors, &path.child("minReadySeconds"), spec.min_ready_seconds.map(i64::from));
    selector_and_template(&spec.selector, (spec.template.as_ref(), &[]), &path, errors);
}

/// Validates a Deployment.
pub fn deployment(deployment: &Deployment, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &deployment.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    not_negative(errors, &path.child("replicas"), spec.replicas.map(i64::from));
    not_negative(errors, &path.child("minReadySeconds"), spec.min_ready_seconds.map(i64::from));
    not_negative(errors, &path.child("revisionHistoryLimit"), spec.revision_history_limit.map(i64::from));
    selector_and_template(&spec.selector, (Some(&spec.template), &[]), &path, errors);
    strategy(spec, &path.child("strategy"), errors);
    progress_deadline(spec, &path.child("progressDeadlineSeconds"), errors);
}

/// Validates a DaemonSet, beyond the field rules in the kind table.
pub fn daemon_set(set: &DaemonSet, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &set.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    selector_and_template(&spec.selector, (Some(&spec.template), &[]), &path, errors);
    let rolling = spec.update_strategy.as_ref().and_then(|strategy| strategy.rolling_update.as_ref());
    if let Some(rolling) = rolling {
        daemon_set_rolling_update(rolling, &path.child("updateStrategy").child("rollingUpdate"), errors);
    }
}

fn daemon_set_rolling_update(rolling: &RollingUpdateDaemonSet, path: &FieldPath, errors: &mut FieldErrors) {
    let unavailable = int_or_percent(rolling.max_unavailable.as_ref(), &path.child("maxUnavailable"), errors);
    at_most_100_percent(rolling.max_unavailable.as_ref(), &path.child("maxUnavailable"), errors);
    let surge = int_or_percent(rolling.max_surge.as_ref(), &path.child("maxSurge"), errors);
    at_most_100_percent(rolling.max_surge.as_ref(), &path.child("maxSurge"), errors);
    match (unavailable, surge) {
        (Some(0), Some(0)) => {
            let detail = "may not be 0 when `maxSurge` is 0";
            errors.push(FieldError::invalid(&path.child("maxUnavailable"), 0, detail));
        }
        (Some(1..), Some(1..)) => {
            let detail = "may not be set when `maxUnavailable` is not 0";
            let value = serde_json::to_value(&rolling.max_surge).unwrap_or_default();
            errors.push(FieldError::invalid(&path.child("maxSurge"), value, detail));
        }
        _ => {}
    }
}

/// Validates a StatefulSet, beyond the field rules in the kind table.
pub fn stateful_set(set: &StatefulSet, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &set.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    // Pods get a volume for each claim template, although the pod template does not list it.
    let claims = spec.volume_claim_templates.iter().flatten().filter_map(|claim| claim.metadata.name.as_deref());
    let claims: Vec<&str> = claims.collect();
    selector_and_template(&spec.selector, (Some(&spec.template), &claims), &path, errors);
    let rolling = spec.update_strategy.as_ref().and_then(|strategy| strategy.rolling_update.as_ref());
    if let Some(rolling) = rolling {
        let path = path.child("updateStrategy").child("rollingUpdate").child("maxUnavailable");
        let unavailable = int_or_percent(rolling.max_unavailable.as_ref(), &path, errors);
        at_most_100_percent(rolling.max_unavailable.as_ref(), &path, errors);
        errors.require(unavailable != Some(0), || FieldError::invalid(&path, 0, "must be greater than 0"));
    }
    for (index, claim) in spec.volume_claim_templates.iter().flatten().enumerate() {
        let claim = serde_json::to_value(claim).unwrap_or_default();
        super::storage::claim_at(&claim, &path.child("volumeClaimTemplates").index(index), errors);
    }
}

/// Validates a StatefulSet update: fields that determine the identity of its pods are immutable.
pub fn stateful_set_update(new: &Value, old: &Value) -> FieldErrors {
    const MUTABLE_FIELDS: [&str; 7] = [
        "minReadySeconds",
        "ordinals",
        "persistentVolumeClaimRetentionPolicy",
        "replicas",
        "revisionHistoryLimit",
        "template",
        "updateStrategy",
    ];
    let immutable_fields = |set: &Value| -> BTreeMap<String, Value> {
        let fields =
            xebec_model::value::entries(set, "/spec").filter(|(key, _)| !MUTABLE_FIELDS.contains(&key.as_str()));
        fields.map(|(key, value)| (key.clone(), value.clone())).collect()
    };
    let mut errors = FieldErrors::new();
    errors.require(immutable_fields(new) == immutable_fields(old), || {
        let quoted: Vec<String> = MUTABLE_FIELDS.iter().map(|field| format!("'{field}'")).collect();
        let detail = format!("updates to statefulset spec for fields other than {} are forbidden", quoted.join(", "));
        FieldError::forbidden(&FieldPath::new("spec"), detail)
    });
    errors
}

/// Validates a ReplicationController, beyond the field rules in the kind table.
pub fn replication_controller(controller: &ReplicationController, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &controller.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    let selector = metav1::LabelSelector { match_labels: spec.selector.clone(), ..Default::default() };
    selector_and_template(&selector, (spec.template.as_ref(), &[]), &path, errors);
}

/// Validates a PodTemplate.
pub fn pod_template(template: &PodTemplate, errors: &mut FieldErrors) {
    let path = FieldPath::new("template");
    let Some(template) = &template.template else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    let labels = serde_json::to_value(&template.metadata).unwrap_or_default();
    crate::kind::metadata::labels(&labels, "/labels", &path.child("labels"), errors);
    template_metadata(template, &path, errors);
    if let Some(spec) = &template.spec {
        spec::validate(spec, &path.child("spec"), errors);
    }
}

/// Rejects a change of a workload's selector, which would orphan its pods.
pub fn selector_is_immutable(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let selector_of = |object: &Value| object.pointer("/spec/selector").cloned().unwrap_or_default();
    errors.require(selector_of(new) == selector_of(old), || {
        FieldError::immutable(&FieldPath::new("spec.selector"), selector_of(new))
    });
    errors
}

fn progress_deadline(spec: &DeploymentSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(deadline) = spec.progress_deadline_seconds else { return };
    not_negative(errors, path, Some(deadline.into()));
    errors.require(deadline > spec.min_ready_seconds.unwrap_or(0), || {
        FieldError::invalid(path, deadline, "must be greater than minReadySeconds")
    });
}

fn selector_and_template(
    selector: &metav1::LabelSelector,
    (template, claims): (Option<&PodTemplateSpec>, &[&str]),
    path: &FieldPath,
    errors: &mut FieldErrors,
) {
    let selector_path = path.child("selector");
    let is_empty = selector.match_labels.as_ref().is_none_or(|l| l.is_empty())
        && selector.match_expressions.as_ref().is_none_or(Vec::is_empty);
    if is_empty {
        errors.push(FieldError::required(&selector_path, "an empty selector would select every pod"));
    }
    scheduling::label_selector(selector, &selector_path, errors);
    let path = path.child("template");
    let Some(template) = template else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    template_labels(selector, template, &path.child("metadata").child("labels"), errors);
    template_metadata(template, &path, errors);
    template_spec(template, claims, &path.child("spec"), errors);
}

/// Validates a template's annotation keys, as those of its pods will be, and rejects ephemeral containers, which are
/// only for debugging running pods.
pub(super) fn template_metadata(template: &PodTemplateSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let keys = template.metadata.iter().flat_map(|metadata| metadata.annotations.iter().flatten());
    let annotations_path = path.child("annotations");
    for (key, _) in keys {
        let error = xebec_model::names::qualified_name(&key.to_ascii_lowercase()).err();
        errors.extend(error.map(|reason| FieldError::invalid(&annotations_path, key.as_str(), reason)));
    }
    let ephemeral_containers =
        template.spec.as_ref().and_then(|spec| spec.ephemeral_containers.as_deref()).unwrap_or_default();
    errors.require(ephemeral_containers.is_empty(), || {
        let path = path.child("spec").child("ephemeralContainers");
        FieldError::forbidden(&path, "ephemeral containers not allowed in pod template")
    });
}

/// Requires a template's labels to be valid and to match the selector.
pub(super) fn template_labels(
    selector: &metav1::LabelSelector,
    template: &PodTemplateSpec,
    path: &FieldPath,
    errors: &mut FieldErrors,
) {
    let labels = template.metadata.as_ref().and_then(|m| m.labels.clone()).unwrap_or_default();
    for (key, value) in &labels {
        checks::named(errors, path, key, xebec_model::names::qualified_name);
        checks::named(errors, path, value, xebec_model::names::label_value);
    }
    if LabelSelector::from_typed(selector).is_ok_and(|s| !s.is_everything() && !s.matches(&labels)) {
        let value = serde_json::to_value(&labels).unwrap_or_default();
        errors.push(FieldError::invalid(path, value, "`selector` does not match template `labels`"));
    }
}

fn template_spec(template: &PodTemplateSpec, claims: &[&str], path: &FieldPath, errors: &mut FieldErrors) {
    let Some(spec) = &template.spec else {
        errors.push(FieldError::required(&path.child("containers"), ""));
        return;
    };
    spec::validate_with(spec, claims, path, errors);
    one_of(errors, &path.child("restartPolicy"), spec.restart_policy.as_deref(), &["Always"]);
    errors.require(spec.active_deadline_seconds.is_none(), || {
        FieldError::forbidden(
            &path.child("activeDeadlineSeconds"),
            "activeDeadlineSeconds is not supported in a workload that restarts its pods",
        )
    });
}

fn strategy(spec: &DeploymentSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(strategy) = &spec.strategy else { return };
    let types = ["Recreate", "RollingUpdate"];
    one_of(errors, &path.child("type"), strategy.type_.as_deref(), &types);
    let path = path.child("rollingUpdate");
    match (strategy.type_.as_deref(), &strategy.rolling_update) {
        (Some("Recreate"), Some(_)) => {
            errors.push(FieldError::forbidden(&path, "may not be specified when strategy `type` is 'Recreate'"));
        }
        (Some("RollingUpdate"), None) => {
            errors.push(FieldError::required(&path, "must be set when strategy `type` is 'RollingUpdate'"))
        }
        (_, Some(rolling)) => rolling_update(rolling, &path, errors),
        _ => {}
    }
}

fn rolling_update(rolling: &RollingUpdateDeployment, path: &FieldPath, errors: &mut FieldErrors) {
    let unavailable = int_or_percent(rolling.max_unavailable.as_ref(), &path.child("maxUnavailable"), errors);
    let surge = int_or_percent(rolling.max_surge.as_ref(), &path.child("maxSurge"), errors);
    if unavailable == Some(0) && surge == Some(0) {
        let detail = "may not be 0 when `maxSurge` is 0";
        errors.push(FieldError::invalid(&path.child("maxUnavailable"), 0, detail));
    }
    at_most_100_percent(rolling.max_unavailable.as_ref(), &path.child("maxUnavailable"), errors);
}

/// Rejects a percentage above 100.
fn at_most_100_percent(value: Option<&IntOrString>, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(IntOrString::String(text)) = value else { return };
    let percent = text.strip_suffix('%').and_then(|digits| digits.parse::<u64>().ok());
    errors.require(percent.is_none_or(|percent| percent <= 100), || {
        FieldError::invalid(path, text.as_str(), "must not be greater than 100%")
    });
}

/// Validates a non-negative integer or percentage and returns its numeric value.
pub(super) fn int_or_percent(value: Option<&IntOrString>, path: &FieldPath, errors: &mut FieldErrors) -> Option<i64> {
    match value? {
        IntOrString::Int(number) => {
            not_negative(errors, path, Some((*number).into()));
            Some((*number).into())
        }
        IntOrString::String(text) => {
            let digits = text.strip_suffix('%').filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()));
            let percent = digits.and_then(|digits| digits.parse().ok());
            errors.require(percent.is_some(), || {
                FieldError::invalid(path, text.as_str(), "must be a non-negative integer or a percentage such as '25%'")
            });
            percent
        }
    }
}
