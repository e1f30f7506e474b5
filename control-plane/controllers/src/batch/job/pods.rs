//! As many pods as a Job wants at a time: creates what is missing, gives up what is too much.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use xebec_api::value::items;

use super::run::{INDEX, Run, TRACKING, Worker, is_tracked};
use super::tally::{FAILURES, Failure, Failures, IGNORED_FAILURES, Tally};
use super::{BURST, back_off};
use crate::action::{Action, Outcome};
use crate::names::ChildNames;
use crate::resource::Resource;
use crate::workload::order::first_to_go;
use crate::workload::pod::Replica;
use crate::workload::template;
use crate::world::Entry;

/// How a container learns which part of the Job it does.
const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";
/// The longest base of a name, of which a host name is made too.
const LONGEST_BASE: usize = 57;

/// The next step towards as many pods as are wanted.
pub(super) fn settle(run: &Run<'_>, tally: &Tally<'_>) -> Outcome {
    let (wanted, given_up): (Vec<&Worker<'_>>, Vec<&Worker<'_>>) =
        run.active().partition(|pod| is_tracked(pod.entry()) && !run.spec.is_suspended());
    let surplus = surplus(run, tally, &wanted);
    let needless: Vec<&Entry> = given_up.into_iter().map(Worker::entry).chain(surplus).collect();
    if !needless.is_empty() || run.spec.is_suspended() {
        return Outcome::of(needless.into_iter().take(BURST).map(|pod| run.give_up(pod)).collect());
    }
    let ending = if run.spec.replaces_ending() { 0 } else { run.ending().count() };
    let missing = size(run, tally, wanted.len()).saturating_sub(wanted.len() + ending).min(BURST);
    match (missing, run.spec.is_indexed()) {
        (0, _) => Outcome::default(),
        (_, true) => create_indexed(run, tally, missing),
        (_, false) => create(run, missing),
    }
}

/// How many pods there should be at a time. Without a number of completions no more are begun once one has succeeded.
fn size(run: &Run<'_>, tally: &Tally<'_>, active: usize) -> usize {
    let parallelism = run.spec.parallelism.unwrap_or(1);
    match run.spec.completions {
        Some(completions) => parallelism.min(completions.saturating_sub(tally.succeeded)),
        None if tally.succeeded > 0 => active,
        None => parallelism,
    }
}

/// Pods that are too many: second ones of an index, those of none that there is, and whatever is beyond the number.
fn surplus<'a>(run: &Run<'a>, tally: &Tally<'a>, active: &[&Worker<'a>]) -> Vec<&'a Entry> {
    let mut of_index: BTreeMap<Option<usize>, Vec<Replica<'a>>> = BTreeMap::new();
    let (mut needless, mut left) = (Vec::new(), Vec::new());
    for pod in active {
        match run.spec.is_indexed() {
            true if !run.counts(pod) => needless.push(pod.replica),
            true => of_index.entry(pod.index).or_default().push(pod.replica),
            false => left.push(pod.replica),
        }
    }
    for mut pods in of_index.into_values() {
        let doubles = first_to_go(pods.clone(), pods.len() - 1);
        pods.retain(|pod| doubles.iter().all(|double| double.entry.reference != pod.entry.reference));
        needless.extend(doubles);
        left.extend(pods);
    }
    let beyond = left.len().saturating_sub(size(run, tally, left.len()));
    needless.extend(first_to_go(left, beyond));
    needless.into_iter().map(|pod| pod.entry).collect()
}

fn create(run: &Run<'_>, count: usize) -> Outcome {
    if let Some(wait) = back_off::of_job(run) {
        return Outcome::again_in(wait);
    }
    let names = names(run, &run.entry.reference.name, run.workers.iter().map(Worker::name), count);
    Outcome::of(names.iter().map(|name| create_one(run, name, pod(run, name))).collect())
}

/// Creates pods for the first indexes that nobody does. One that has failed may have to wait, and the next take their turn.
fn create_indexed(run: &Run<'_>, tally: &Tally<'_>, count: usize) -> Outcome {
    if run.spec.backoff_limit_per_index.is_none()
        && let Some(wait) = back_off::of_job(run)
    {
        return Outcome::again_in(wait);
    }
    let mut busy = tally.completed.clone();
    busy.unite(&tally.given_up);
    let ending = run.ending().filter(|_| !run.spec.replaces_ending());
    busy.unite(&run.active().chain(ending).filter_map(|pod| pod.index).collect());
    let (mut indexes, mut wait) = (Vec::new(), None);
    for index in busy.missing(run.spec.completions.unwrap_or(0)) {
        match back_off::of_index(tally, index, run.now) {
            Some(left) => wait = Some(wait.map_or(left, |least: Duration| least.min(left))),
            None => indexes.push(index),
        }
        if indexes.len() == count {
            break;
        }
    }
    let mut before: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for (index, pod) in run.workers.iter().filter_map(|pod| Some((pod.index?, pod))) {
        before.entry(index).or_default().push(pod.name());
    }
    let create = |index: usize| {
        let base: String = run.entry.reference.name.chars().take(LONGEST_BASE - 1 - index.to_string().len()).collect();
        let others = before.get(&index).into_iter().flatten().copied();
        let names = names(run, &format!("{base}-{index}"), others, 1);
        let failures = tally.held.get(&index).map(Failure::with_it).unwrap_or_default();
        names.into_iter().map(move |name| create_one(run, &name, of_index(run, &name, index, failures)))
    };
    Outcome { actions: indexes.into_iter().flat_map(create).collect(), requeue: wait }
}

/// The next names after those of the others.
fn names<'a>(run: &Run<'_>, base: &str, others: impl Iterator<Item = &'a str>, count: usize) -> BTreeSet<String> {
    let taken = |name: &str| run.world.knows_pod(&run.entry.reference, name);
    ChildNames::after(base, &run.entry.meta().uid, others).take(count, &taken)
}

fn create_one(run: &Run<'_>, name: &str, object: Value) -> Action {
    let namespace = run.entry.reference.namespace.to_string();
    let create = Action::Create { resource: Resource::PODS, namespace, object };
    create.followed_by(run.event("SuccessfulCreate", format!("Created pod: {name}")))
}

/// A pod that the Job takes note of.
fn pod(run: &Run<'_>, name: &str) -> Value {
    let mut pod = template::pod(&run.spec.template, run.entry, name);
    match pod["metadata"]["finalizers"].as_array_mut() {
        Some(finalizers) => finalizers.push(json!(TRACKING)),
        None => pod["metadata"]["finalizers"] = json!([TRACKING]),
    }
    pod
}

/// The same for one index, which it and its containers know.
fn of_index(run: &Run<'_>, name: &str, index: usize, failures: Failures) -> Value {
    let mut pod = pod(run, name);
    let number = index.to_string();
    pod["metadata"]["labels"][INDEX] = json!(number);
    pod["metadata"]["annotations"][INDEX] = json!(number);
    if run.spec.backoff_limit_per_index.is_some() {
        pod["metadata"]["annotations"][FAILURES] = json!(failures.counted.to_string());
        if failures.ignored > 0 {
            pod["metadata"]["annotations"][IGNORED_FAILURES] = json!(failures.ignored.to_string());
        }
    }
    let spec = &mut pod["spec"];
    spec["hostname"] = json!(format!("{}-{index}", run.entry.reference.name));
    for containers in ["containers", "initContainers"] {
        items(spec, containers).for_each(tell_index);
    }
    pod
}

fn tell_index(container: &mut Value) {
    let field = json!({"fieldRef": {"fieldPath": format!("metadata.labels['{INDEX}']")}});
    let variable = json!({"name": INDEX_VARIABLE, "valueFrom": field});
    match container["env"].as_array_mut() {
        Some(env) if env.iter().any(|one| one["name"] == INDEX_VARIABLE) => {}
        Some(env) => env.push(variable),
        None => container["env"] = json!([variable]),
    }
}
