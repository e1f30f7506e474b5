//! Validation of a Job.

use k8s_openapi::api::batch::v1::{
    Job, JobSpec, PodFailurePolicy, PodFailurePolicyRule, SuccessPolicy, SuccessPolicyRule,
};
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::pod_resources::containers;
use xebec_model::value::{number, text};
use xebec_model::workloads::indexes::Indexes;

use super::pod::{scheduling, spec};
use super::workload;
use crate::checks::Unique;
use crate::checks::rule::FieldRule;

/// The maximum parallelism and the maximum completions of an indexed Job.
const INDEXED_LIMITS: (i32, i32) = (100_000, 1_000_000);

/// Per-field rules of a Job.
pub const RULES: &[FieldRule] = &[
    FieldRule::at_least("spec.parallelism", 0),
    FieldRule::at_least("spec.completions", 0),
    FieldRule::at_least("spec.activeDeadlineSeconds", 0),
    FieldRule::at_least("spec.backoffLimit", 0),
    FieldRule::at_least("spec.backoffLimitPerIndex", 0),
    FieldRule::at_least("spec.maxFailedIndexes", 0),
    FieldRule::at_least("spec.ttlSecondsAfterFinished", 0),
    FieldRule::one_of("spec.completionMode", &["Indexed", "NonIndexed"]),
    FieldRule::one_of("spec.podReplacementPolicy", &["Failed", "TerminatingOrFailed"]),
    FieldRule::named("spec.managedBy", names::prefixed_path),
    FieldRule::max_items("spec.podFailurePolicy.rules", 20),
    FieldRule::required("spec.podFailurePolicy.rules[].action"),
    FieldRule::one_of("spec.podFailurePolicy.rules[].action", &["Count", "FailIndex", "FailJob", "Ignore"]),
    FieldRule::required("spec.podFailurePolicy.rules[].onExitCodes.operator"),
    FieldRule::one_of("spec.podFailurePolicy.rules[].onExitCodes.operator", &["In", "NotIn"]),
    FieldRule::required("spec.podFailurePolicy.rules[].onExitCodes.values"),
    FieldRule::max_items("spec.podFailurePolicy.rules[].onExitCodes.values", 255),
    FieldRule::required("spec.podFailurePolicy.rules[].onPodConditions[].type"),
    FieldRule::one_of("spec.podFailurePolicy.rules[].onPodConditions[].status", &["False", "True", "Unknown"]),
    FieldRule::required("spec.successPolicy.rules"),
    FieldRule::max_items("spec.successPolicy.rules", 20),
    FieldRule::at_least("spec.successPolicy.rules[].succeededCount", 1),
    FieldRule::immutable("spec.selector"),
    FieldRule::immutable("spec.completionMode"),
    FieldRule::immutable("spec.podFailurePolicy"),
    FieldRule::immutable("spec.successPolicy"),
    FieldRule::immutable("spec.backoffLimitPerIndex"),
    FieldRule::immutable("spec.managedBy"),
];

/// Validates a Job, in addition to [`RULES`].
pub fn validate(job: &Job, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &job.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    match &spec.selector {
        None => errors.push(FieldError::required(&path.child("selector"), "")),
        Some(selector) => {
            scheduling::label_selector(selector, &path.child("selector"), errors);
            let labels = path.child("template").child("metadata").child("labels");
            workload::template_labels(selector, &spec.template, &labels, errors);
        }
    }
    validate_spec(spec, &path, errors);
    host_names(job.metadata.name.as_deref().unwrap_or_default(), spec, errors);
}

/// Checks the hostnames of an indexed Job's pods, which include their index.
fn host_names(name: &str, spec: &JobSpec, errors: &mut FieldErrors) {
    let Some(last) = spec.completions.filter(|completions| *completions > 0 && is_indexed(spec)) else { return };
    let longest = format!("{name}-{}", last - 1);
    if let Err(detail) = names::dns_label(&longest) {
        let detail = format!("the Job's pods would have invalid hostnames such as {longest}: {detail}");
        errors.push(FieldError::invalid(&FieldPath::new("metadata.name"), name, detail));
    }
}

/// Validates the `spec` of a Job or Job template.
pub fn validate_spec(spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    indexes(spec, path, errors);
    template(spec, path, errors);
    if let Some(policy) = &spec.pod_failure_policy {
        failure_policy(policy, spec, path, errors);
    }
    if let Some(policy) = &spec.success_policy {
        success_policy(policy, spec, &path.child("successPolicy"), errors);
    }
}

fn is_indexed(spec: &JobSpec) -> bool {
    spec.completion_mode.as_deref() == Some("Indexed")
}

fn indexes(spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    if is_indexed(spec) {
        let (parallelism, completions) = INDEXED_LIMITS;
        let detail = "when completion mode is Indexed";
        errors.require(spec.completions.is_some(), || FieldError::required(&path.child("completions"), detail));
        for (field, number, max) in
            [("parallelism", spec.parallelism, parallelism), ("completions", spec.completions, completions)]
        {
            if let Some(number) = number.filter(|number| *number > max) {
                let detail = format!("must be less than or equal to {max} {detail}");
                errors.push(FieldError::invalid(&path.child(field), number, detail));
            }
        }
    }
    errors.require(spec.backoff_limit_per_index.is_none() || is_indexed(spec), || {
        let path = path.child("backoffLimitPerIndex");
        FieldError::invalid(&path, spec.backoff_limit_per_index, "requires indexed completion mode")
    });
    errors.require(spec.max_failed_indexes.is_none() || spec.backoff_limit_per_index.is_some(), || {
        FieldError::required(&path.child("backoffLimitPerIndex"), "when maxFailedIndexes is specified")
    });
}

fn template(spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    workload::template_metadata(&spec.template, &path.child("template"), errors);
    let path = path.child("template").child("spec");
    let Some(pod) = &spec.template.spec else {
        errors.push(FieldError::required(&path.child("containers"), ""));
        return;
    };
    spec::validate(pod, &path, errors);
    let path = path.child("restartPolicy");
    match pod.restart_policy.as_deref() {
        Some("Never" | "OnFailure") => {}
        None | Some("" | "Always") => {
            errors.push(FieldError::required(&path, "valid values: \"OnFailure\", \"Never\""));
        }
        Some(other) => errors.push(FieldError::not_supported(&path, other, &["Never", "OnFailure"])),
    }
    let never_restarts = pod.restart_policy.as_deref() == Some("Never");
    errors.require(never_restarts || spec.pod_failure_policy.is_none(), || {
        let detail = "only \"Never\" is supported when podFailurePolicy is specified";
        FieldError::invalid(&path, pod.restart_policy.clone().unwrap_or_default(), detail)
    });
}

fn failure_policy(policy: &PodFailurePolicy, spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let replacement = spec.pod_replacement_policy.as_deref();
    errors.require(replacement.is_none_or(|policy| policy == "Failed"), || {
        let detail = "must be Failed when podFailurePolicy is specified";
        FieldError::invalid(&path.child("podReplacementPolicy"), replacement.unwrap_or_default(), detail)
    });
    let path = path.child("podFailurePolicy").child("rules");
    for (index, rule) in policy.rules.iter().enumerate() {
        failure_rule(rule, spec, &path.index(index), errors);
    }
}

fn failure_rule(rule: &PodFailurePolicyRule, spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let conditions = rule.on_pod_conditions.as_ref().is_some_and(|conditions| !conditions.is_empty());
    errors.require(rule.on_exit_codes.is_some() != conditions, || {
        FieldError::invalid(path, rule.action.as_str(), "specifying one of OnExitCodes and OnPodConditions is required")
    });
    errors.require(rule.action != "FailIndex" || spec.backoff_limit_per_index.is_some(), || {
        let detail = "requires the backoffLimitPerIndex to be set";
        FieldError::invalid(&path.child("action"), rule.action.as_str(), detail)
    });
    let Some(codes) = &rule.on_exit_codes else { return };
    let path = path.child("onExitCodes");
    let mut seen = Unique::default();
    for (index, code) in codes.values.iter().enumerate() {
        let path = path.child("values").index(index);
        seen.add(errors, &path, code.to_string());
        errors.require(codes.operator != "In" || *code != 0, || {
            FieldError::invalid(&path, *code, "must not be 0 for the In operator")
        });
    }
    let Some(name) = codes.container_name.as_deref() else { return };
    let pod = spec.template.spec.as_ref();
    let known = pod.into_iter().flat_map(containers).any(|container| container.name == name);
    errors.require(known, || {
        let detail = "must be one of the container or initContainer names in the pod template";
        FieldError::invalid(&path.child("containerName"), name, detail)
    });
}

fn success_policy(policy: &SuccessPolicy, spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    errors.require(is_indexed(spec), || FieldError::invalid(path, Value::Null, "requires indexed completion mode"));
    for (index, rule) in policy.rules.iter().enumerate() {
        errors.require(rule.succeeded_count.is_some() || rule.succeeded_indexes.is_some(), || {
            let detail = "at least one of succeededCount or succeededIndexes must be specified";
            FieldError::required(&path.child("rules").index(index), detail)
        });
        success_rule(rule, spec, &path.child("rules").index(index), errors);
    }
}

fn success_rule(rule: &SuccessPolicyRule, spec: &JobSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let completions = spec.completions.and_then(|completions| usize::try_from(completions).ok()).unwrap_or(usize::MAX);
    let mut max = completions;
    if let Some(text) = &rule.succeeded_indexes {
        let path = path.child("succeededIndexes");
        match Indexes::parse(text) {
            Err(detail) => errors.push(FieldError::invalid(&path, text.as_str(), detail.to_string())),
            Ok(indexes) if indexes.last().is_some_and(|last| last >= completions) => {
                let detail = format!("must be less than `completions`, which is {completions}");
                errors.push(FieldError::invalid(&path, text.as_str(), detail));
            }
            Ok(indexes) => max = indexes.len(),
        }
    }
    let count = rule.succeeded_count.filter(|count| usize::try_from(*count).is_ok_and(|count| count > max));
    if let Some(count) = count {
        let detail = format!("must be less than or equal to {max}, the number of indexes that can succeed");
        errors.push(FieldError::invalid(&path.child("succeededCount"), count, detail));
    }
}

/// Validates an update. Scheduling directives may change as long as the Job is suspended and has never started.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let (before, after) = (number(old, "/spec/completions"), number(new, "/spec/completions"));
    let elastic = text(new, "/spec/completionMode") == Some("Indexed") && after == number(new, "/spec/parallelism");
    errors.require(before == after || elastic, || FieldError::immutable(&FieldPath::new("spec.completions"), after));
    let template_of = |job: &Value| job.pointer("/spec/template").cloned().unwrap_or_default();
    let (mut template, before) = (template_of(new), template_of(old));
    let never_started =
        old.pointer("/spec/suspend") == Some(&Value::Bool(true)) && text(old, "/status/startTime").is_none();
    if never_started {
        restore_scheduling_fields(&mut template, &before);
    }
    errors.require(template == before, || FieldError::immutable(&FieldPath::new("spec.template"), template_of(new)));
    errors
}

/// Restores the template's scheduling directives, labels and annotations from `before`.
fn restore_scheduling_fields(template: &mut Value, before: &Value) {
    const FIELDS: [(&str, &str); 6] = [
        ("metadata", "annotations"),
        ("metadata", "labels"),
        ("spec", "nodeSelector"),
        ("spec", "affinity"),
        ("spec", "tolerations"),
        ("spec", "schedulingGates"),
    ];
    for (part, field) in FIELDS {
        let Some(part_of_new) = template.get_mut(part).and_then(Value::as_object_mut) else { continue };
        match before.pointer(&format!("/{part}/{field}")) {
            Some(value) => drop(part_of_new.insert(field.to_owned(), value.clone())),
            None => drop(part_of_new.remove(field)),
        }
    }
}
