//! Keeps the desired number of a Job's pods running: creates missing pods and discards excess ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use xebec_model::value::items;

use super::context::{COMPLETION_INDEX, JobContext, JobPod, TRACKING_FINALIZER, is_tracked};
use super::tally::{FAILURE_COUNT_ANNOTATION, FailureCounts, IGNORED_FAILURE_COUNT_ANNOTATION, PodFailure, Tally};
use super::{BURST, back_off};
use crate::action::{Action, Outcome};
use crate::names::ChildNames;
use crate::resource::Resource;
use crate::state::Entry;
use crate::state::replica::Replica;
use crate::workloads::order::pods_to_delete;
use crate::workloads::template;

/// The environment variable that holds a container's completion index.
const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";
/// Maximum length of the pod name prefix; the pod name must also be a valid hostname.
const MAX_NAME_PREFIX_LEN: usize = 57;

/// Computes the next actions towards the desired number of pods.
pub(super) fn reconcile_pod_count(run: &JobContext<'_>, tally: &Tally<'_>) -> Outcome {
    let (retained, discarded): (Vec<&JobPod<'_>>, Vec<&JobPod<'_>>) =
        run.active().partition(|pod| is_tracked(pod.entry()) && !run.spec.is_suspended());
    let excess_pods = excess_pods(run, tally, &retained);
    let excess: Vec<&Entry> = discarded.into_iter().map(JobPod::entry).chain(excess_pods).collect();
    if !excess.is_empty() || run.spec.is_suspended() {
        return Outcome::of(excess.into_iter().take(BURST).map(|pod| run.discard(pod)).collect());
    }
    let terminating = if run.spec.replaces_terminating() { 0 } else { run.terminating().count() };
    let missing = desired_active(run, tally, retained.len()).saturating_sub(retained.len() + terminating).min(BURST);
    match (missing, run.spec.is_indexed()) {
        (0, _) => Outcome::default(),
        (_, true) => create_indexed(run, tally, missing),
        (_, false) => create(run, missing),
    }
}

/// Returns how many pods should run at once. Without `completions`, no new pods start after the first success.
fn desired_active(run: &JobContext<'_>, tally: &Tally<'_>, active: usize) -> usize {
    let parallelism = run.spec.parallelism.unwrap_or(1);
    match run.spec.completions {
        Some(completions) => parallelism.min(completions.saturating_sub(tally.succeeded)),
        None if tally.succeeded > 0 => active,
        None => parallelism,
    }
}

/// Returns the excess pods: duplicates of an index, pods without a valid index, and pods beyond the desired count.
fn excess_pods<'a>(run: &JobContext<'a>, tally: &Tally<'a>, active: &[&JobPod<'a>]) -> Vec<&'a Entry> {
    let mut by_index: BTreeMap<Option<usize>, Vec<Replica<'a>>> = BTreeMap::new();
    let (mut excess, mut candidates) = (Vec::new(), Vec::new());
    for pod in active {
        match run.spec.is_indexed() {
            true if !run.is_countable(pod) => excess.push(pod.replica),
            true => by_index.entry(pod.index).or_default().push(pod.replica),
            false => candidates.push(pod.replica),
        }
    }
    for mut pods in by_index.into_values() {
        let duplicates = pods_to_delete(pods.clone(), pods.len() - 1);
        pods.retain(|pod| duplicates.iter().all(|duplicate| duplicate.entry.reference != pod.entry.reference));
        excess.extend(duplicates);
        candidates.extend(pods);
    }
    let over_limit = candidates.len().saturating_sub(desired_active(run, tally, candidates.len()));
    excess.extend(pods_to_delete(candidates, over_limit));
    excess.into_iter().map(|pod| pod.entry).collect()
}

fn create(run: &JobContext<'_>, count: usize) -> Outcome {
    if let Some(wait) = back_off::remaining_for_job(run) {
        return Outcome::requeue_after(wait);
    }
    let names = names(run, &run.entry.reference.name, run.pods.iter().map(JobPod::name), count);
    Outcome::of(names.iter().map(|name| create_pod_action(run, name, pod(run, name))).collect())
}

/// Creates pods for the lowest indexes that have none. An index in backoff is skipped in favour of the next ones.
fn create_indexed(run: &JobContext<'_>, tally: &Tally<'_>, count: usize) -> Outcome {
    if run.spec.backoff_limit_per_index.is_none()
        && let Some(wait) = back_off::remaining_for_job(run)
    {
        return Outcome::requeue_after(wait);
    }
    let mut taken_indexes = tally.completed.clone();
    taken_indexes.union_with(&tally.failed_indexes);
    let terminating = run.terminating().filter(|_| !run.spec.replaces_terminating());
    taken_indexes.union_with(&run.active().chain(terminating).filter_map(|pod| pod.index).collect());
    let (mut indexes, mut wait) = (Vec::new(), None);
    for index in taken_indexes.missing(run.spec.completions.unwrap_or(0)) {
        match back_off::remaining_for_index(tally, index, run.now) {
            Some(remaining) => wait = Some(wait.map_or(remaining, |least: Duration| least.min(remaining))),
            None => indexes.push(index),
        }
        if indexes.len() == count {
            break;
        }
    }
    let mut names_by_index: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for (index, pod) in run.pods.iter().filter_map(|pod| Some((pod.index?, pod))) {
        names_by_index.entry(index).or_default().push(pod.name());
    }
    let create = |index: usize| {
        let base: String =
            run.entry.reference.name.chars().take(MAX_NAME_PREFIX_LEN - 1 - index.to_string().len()).collect();
        let existing = names_by_index.get(&index).into_iter().flatten().copied();
        let names = names(run, &format!("{base}-{index}"), existing, 1);
        let failures = tally.held.get(&index).map(PodFailure::counts_including_this).unwrap_or_default();
        names.into_iter().map(move |name| create_pod_action(run, &name, indexed_pod(run, &name, index, failures)))
    };
    Outcome { actions: indexes.into_iter().flat_map(create).collect(), requeue: wait }
}

/// Generates `count` pod names that follow those of the existing pods.
fn names<'a>(
    run: &JobContext<'_>,
    base: &str,
    existing: impl Iterator<Item = &'a str>,
    count: usize,
) -> BTreeSet<String> {
    let taken = |name: &str| run.state.is_pod_name_used(&run.entry.reference, name);
    ChildNames::after(base, &run.entry.meta().uid, existing).take(count, &taken)
}

fn create_pod_action(run: &JobContext<'_>, name: &str, object: Value) -> Action {
    let namespace = run.entry.reference.namespace.to_string();
    let create = Action::Create { resource: Resource::PODS, namespace, object };
    create.with_event(run.event("SuccessfulCreate", format!("Created pod: {name}")))
}

/// Builds a pod with the tracking finalizer.
fn pod(run: &JobContext<'_>, name: &str) -> Value {
    let mut pod = template::pod(&run.spec.template, run.entry, name);
    match pod["metadata"]["finalizers"].as_array_mut() {
        Some(finalizers) => finalizers.push(json!(TRACKING_FINALIZER)),
        None => pod["metadata"]["finalizers"] = json!([TRACKING_FINALIZER]),
    }
    pod
}

/// Builds the pod for one index, with the index in its metadata, hostname and container environment.
fn indexed_pod(run: &JobContext<'_>, name: &str, index: usize, failures: FailureCounts) -> Value {
    let mut pod = pod(run, name);
    let number = index.to_string();
    pod["metadata"]["labels"][COMPLETION_INDEX] = json!(number);
    pod["metadata"]["annotations"][COMPLETION_INDEX] = json!(number);
    if run.spec.backoff_limit_per_index.is_some() {
        pod["metadata"]["annotations"][FAILURE_COUNT_ANNOTATION] = json!(failures.counted.to_string());
        if failures.ignored > 0 {
            pod["metadata"]["annotations"][IGNORED_FAILURE_COUNT_ANNOTATION] = json!(failures.ignored.to_string());
        }
    }
    let spec = &mut pod["spec"];
    spec["hostname"] = json!(format!("{}-{index}", run.entry.reference.name));
    for containers in ["containers", "initContainers"] {
        items(spec, containers).for_each(add_index_env);
    }
    pod
}

fn add_index_env(container: &mut Value) {
    let field = json!({"fieldRef": {"fieldPath": format!("metadata.labels['{COMPLETION_INDEX}']")}});
    let variable = json!({"name": INDEX_VARIABLE, "valueFrom": field});
    match container["env"].as_array_mut() {
        Some(env) if env.iter().any(|existing_var| existing_var["name"] == INDEX_VARIABLE) => {}
        Some(env) => env.push(variable),
        None => container["env"] = json!([variable]),
    }
}
