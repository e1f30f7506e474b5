//! Job defaults, and the generated labels and selector that identify a Job's pods.

use serde_json::Value;
use xebec_model::value::{child, entries, existing, fill, items, text};

use super::pod;

/// Labels on a Job's pods: its UID and name, each under the current and the legacy key.
const UID_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
const NAME_LABELS: [&str; 2] = ["batch.kubernetes.io/job-name", "job-name"];
/// The default `backoffLimit` of a Job that sets `backoffLimitPerIndex`.
const NO_LIMIT: i64 = i32::MAX as i64;

/// Applies defaults to a Job's `spec`.
pub fn spec(spec: &mut Value) {
    if is_missing(spec, "completions") && is_missing(spec, "parallelism") {
        fill(spec, "completions", 1);
    }
    fill(spec, "parallelism", 1);
    let limit = if is_missing(spec, "backoffLimitPerIndex") { 6 } else { NO_LIMIT };
    fill(spec, "backoffLimit", limit);
    fill(spec, "completionMode", "NonIndexed");
    fill(spec, "suspend", false);
    fill(spec, "manualSelector", false);
    let replacement = if is_missing(spec, "podFailurePolicy") { "TerminatingOrFailed" } else { "Failed" };
    fill(spec, "podReplacementPolicy", replacement);
    if let Some(policy) = existing(spec, "podFailurePolicy") {
        for rule in items(policy, "rules") {
            items(rule, "onPodConditions").for_each(|pattern| fill(pattern, "status", "True"));
        }
    }
    pod::template(spec);
}

/// Copies the pod template's labels to a Job that has none.
pub fn labels(job: &mut Value) {
    let labels = job.pointer("/spec/template/metadata/labels").cloned().filter(|l| entries(l, "").next().is_some());
    let unlabelled = entries(job, "/metadata/labels").next().is_none();
    if let (Some(labels), Some(metadata)) = (labels.filter(|_| unlabelled), child(job, "metadata")) {
        metadata["labels"] = labels;
    }
}

/// Adds the Job's UID and name labels to its pod template, and selects pods by the UID.
pub fn select_by_uid(job: &mut Value) {
    let metadata_field =
        |job: &Value, field: &str| text(job, &format!("/metadata/{field}")).unwrap_or_default().to_owned();
    let (uid, name) = (metadata_field(job, "uid"), metadata_field(job, "name"));
    let Some(spec) = child(job, "spec") else { return };
    let labels = child(spec, "template").and_then(|template| child(template, "metadata"));
    if let Some(labels) = labels.and_then(|metadata| child(metadata, "labels")) {
        UID_LABELS.iter().for_each(|key| fill(labels, key, uid.as_str()));
        NAME_LABELS.iter().for_each(|key| fill(labels, key, name.as_str()));
    }
    if let Some(selector) = child(spec, "selector").and_then(|selector| child(selector, "matchLabels")) {
        fill(selector, UID_LABELS[0], uid.as_str());
    }
}

fn is_missing(spec: &Value, field: &str) -> bool {
    spec.get(field).is_none_or(Value::is_null)
}
