//! Renders a plan as text or as a JSON or YAML document.

use anyhow::Result;
use serde_json::{Value, json};
use xebec_model::quota::QuotaError;
use xebec_scheduler::Resources;
use xebec_scheduler::profiles::{NAME, NAMESPACE};

use super::fields::FieldChange;
use super::object::{ApplyEffect, PlannedObject};
use super::scheduling::SchedulingResult;
use crate::args::DocumentFormat;
use crate::commands::debugging::why;
use crate::print;

/// Longer values are omitted; `xebec diff` shows them.
const MAX_VALUE_LENGTH: usize = 60;

/// The predicted changes, and the capacity and quota that they need.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) objects: Vec<PlannedObject>,
    /// The default namespace, which is omitted from names.
    pub(super) default_namespace: String,
    /// Workloads that get new pods.
    pub(super) growing: Vec<GrowingWorkload>,
    /// The number of schedulable nodes and their free resources; `None` if scheduling was not simulated.
    pub(super) free: Option<(usize, Resources)>,
    pub(super) exceeded: Vec<ExceededQuota>,
    /// Resources that the user may not read, which were therefore not checked.
    pub(super) unreadable: Vec<&'static str>,
    /// Whether the user may not read the scheduler profiles, so that the default profile is assumed for all pods.
    pub(super) lacks_profiles: bool,
}

/// A workload that gets new pods.
pub(super) struct GrowingWorkload {
    name: String,
    namespace: String,
    /// The number of old pods that they replace.
    replaced: usize,
    fit: SchedulingResult,
}

/// A change that a quota would reject.
pub(super) struct ExceededQuota {
    name: String,
    namespace: String,
    /// The number of rejected pods of a workload; `None` if the object itself is rejected.
    pods: Option<usize>,
    reason: String,
}

impl Plan {
    /// Records that `resource` could not be read.
    pub(super) fn note_unreadable(&mut self, resource: &'static str, is_unreadable: bool) {
        if is_unreadable && !self.unreadable.contains(&resource) {
            self.unreadable.push(resource);
        }
    }

    /// Formats a display name such as `deployment.apps/web in shop`.
    fn display_name(&self, name: &str, namespace: &str) -> String {
        if namespace.is_empty() || namespace == self.default_namespace {
            return name.to_owned();
        }
        format!("{name} in {namespace}")
    }
}

impl GrowingWorkload {
    pub(super) fn new(planned: &PlannedObject, replaced: usize, fit: SchedulingResult) -> GrowingWorkload {
        GrowingWorkload { name: planned.name.clone(), namespace: planned.namespace.clone(), replaced, fit }
    }
}

impl ExceededQuota {
    pub(super) fn new(planned: &PlannedObject, pods: Option<usize>, error: &QuotaError) -> ExceededQuota {
        let (name, namespace) = (planned.name.clone(), planned.namespace.clone());
        ExceededQuota { name, namespace, pods, reason: error.to_string() }
    }
}

pub(super) fn show(plan: &Plan, output: Option<DocumentFormat>) -> Result<()> {
    match output {
        Some(output) => print::out(&print::document(&document(plan), output.into())?),
        None => lines(plan).iter().try_for_each(|line| print::line(&print::escape(line))),
    }
}

fn lines(plan: &Plan) -> Vec<String> {
    let objects = plan.objects.iter().flat_map(|planned| {
        let name = plan.display_name(&planned.name, &planned.namespace);
        let unchecked = planned.unchecked_reason.map(|reason| format!(" (not checked: {reason})")).unwrap_or_default();
        match &planned.effect {
            ApplyEffect::Created => vec![format!("+ {name}{unchecked}")],
            ApplyEffect::Changed(fields) => {
                std::iter::once(format!("~ {name}")).chain(fields.iter().map(field)).collect()
            }
            ApplyEffect::Rejected(reason) => {
                std::iter::once(format!("! {name}")).chain(reason.lines().map(indented)).collect()
            }
            ApplyEffect::Unchanged => Vec::new(),
        }
    });
    let exceeded = plan.exceeded.iter().map(|entry| {
        let name = plan.display_name(&entry.name, &entry.namespace);
        let describe_pods = |pods| format!("{} of {name}", counted(pods, "new pod"));
        let subject = entry.pods.map_or_else(|| name.clone(), describe_pods);
        format!("A quota forbids {subject}: {}.", entry.reason)
    });
    let unreadable = (!plan.unreadable.is_empty())
        .then(|| format!("You are not allowed to read {}, so they were not checked.", plan.unreadable.join(", ")));
    let by_default = plan.lacks_profiles.then(|| {
        format!(
            "You are not allowed to read configmap/{NAME} in {NAMESPACE}, so the default scheduler profile is \
             assumed for all new pods."
        )
    });
    let found = capacity_lines(plan).into_iter().chain(by_default).chain(exceeded).chain(unreadable);
    objects.chain([summary(&plan.objects)]).chain(found).collect()
}

fn indented(line: &str) -> String {
    format!("    {line}")
}

fn field(field: &FieldChange) -> String {
    let FieldChange { path, values, is_secret } = field;
    let formatted = values.each_ref().map(|value| value.as_ref().map_or_else(|| Some("(none)".to_owned()), short));
    match formatted {
        _ if *is_secret => indented(&format!("{path} (its value is not shown)")),
        [Some(before), Some(after)] => indented(&format!("{path}: {before} → {after}")),
        _ => indented(&format!("{path} (see `xebec diff`)")),
    }
}

/// Formats a value if it fits on one short line.
pub(in crate::commands) fn short(value: &Value) -> Option<String> {
    let text = value.as_str().filter(|text| !text.is_empty()).map_or_else(|| value.to_string(), str::to_owned);
    (text.chars().count() <= MAX_VALUE_LENGTH && !text.contains('\n')).then_some(text)
}

/// Formats a summary such as `2 to create, 1 to change, 3 unchanged`.
fn summary(objects: &[PlannedObject]) -> String {
    let counts = counts(objects).map(|(noun, count)| (count > 0).then(|| format!("{count} {noun}")));
    format!("{}.", counts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

fn counts(objects: &[PlannedObject]) -> [(&'static str, usize); 4] {
    let count =
        |predicate: fn(&ApplyEffect) -> bool| objects.iter().filter(|planned| predicate(&planned.effect)).count();
    [
        ("to create", count(|effect| *effect == ApplyEffect::Created)),
        ("to change", count(|effect| matches!(effect, ApplyEffect::Changed(_)))),
        ("unchanged", count(|effect| *effect == ApplyEffect::Unchanged)),
        ("refused", count(|effect| matches!(effect, ApplyEffect::Rejected(_)))),
    ]
}

/// Reports whether the new pods fit: one sentence if all do, or one per workload that does not. Then lists the
/// workloads that use another scheduler.
fn capacity_lines(plan: &Plan) -> Vec<String> {
    let Some((nodes, free)) = &plan.free else { return Vec::new() };
    let is_built_in = |entry: &&GrowingWorkload| entry.fit.other_scheduler.is_none();
    let (built_in, others): (Vec<&GrowingWorkload>, Vec<&GrowingWorkload>) = plan.growing.iter().partition(is_built_in);
    let unschedulable = built_in.iter().filter(|entry| entry.fit.unschedulable > 0);
    let mut output: Vec<String> = unschedulable
        .map(|entry| unschedulable_line(&plan.display_name(&entry.name, &entry.namespace), &entry.fit))
        .collect();
    if output.is_empty() && !built_in.is_empty() {
        output.push(fits(&built_in, *nodes, free));
    }
    output.extend(
        others.iter().map(|entry| other_scheduler_line(&plan.display_name(&entry.name, &entry.namespace), &entry.fit)),
    );
    output
}

fn fits(growing: &[&GrowingWorkload], nodes: usize, free: &Resources) -> String {
    let sum = |count_of: fn(&GrowingWorkload) -> usize| growing.iter().map(|entry| count_of(entry)).sum::<usize>();
    let mut requested = Resources::default();
    growing.iter().for_each(|entry| requested.add(&entry.fit.requests));
    let pods = counted(sum(|entry| entry.fit.pods), "new pod");
    let replaced = match sum(|entry| entry.replaced) {
        0 => String::new(),
        replaced => format!(" (replacing {replaced})"),
    };
    let displaced = match sum(|entry| entry.fit.preempted) {
        0 => String::new(),
        displaced => format!(" after preempting {} of lower priority", counted(displaced, "pod")),
    };
    let (requested, free, nodes) = (amounts(&requested), amounts(free), counted(nodes, "node"));
    format!("There is room for {pods}{replaced} with requests of {requested}{displaced}: {free} are left on {nodes}.")
}

fn other_scheduler_line(name: &str, fit: &SchedulingResult) -> String {
    let (pods, scheduler) = (counted(fit.pods, "new pod"), fit.other_scheduler.as_deref().unwrap_or_default());
    format!("Left to another scheduler: {pods} of {name}. The built-in scheduler has no profile named {scheduler}.")
}

fn unschedulable_line(name: &str, fit: &SchedulingResult) -> String {
    let (summary, advice) = why::summarize_unschedulable(&fit.message);
    let pods = i64::try_from(fit.pods.max(1)).unwrap_or(i64::MAX);
    let [milli_cpu, memory] = [fit.requests.milli_cpu, fit.requests.memory].map(|amount| amount / pods);
    let each = amounts(&Resources { milli_cpu, memory, ..Resources::default() });
    let (condition, alternative) = match fit.is_stuck {
        true => (" while the old pods are running", ", or let an old pod terminate first (maxUnavailable: 1)"),
        false => ("", ""),
    };
    let pods = format!("{} of {} of {name}", fit.unschedulable, counted(fit.pods, "new pod"));
    format!(
        "{pods}, each with requests of {each}, could not be scheduled{condition}: {summary}. {advice}{alternative}."
    )
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn amounts(resources: &Resources) -> String {
    format!("{}m CPU and {}Mi memory", resources.milli_cpu, resources.memory >> 20)
}

fn document(plan: &Plan) -> Value {
    let counts = counts(&plan.objects).map(|(_, count)| count);
    let capacity = plan.free.as_ref().map(|(nodes, free)| {
        json!({"fits": plan.growing.iter().all(|entry| entry.fit.unschedulable == 0), "nodes": nodes, "left": resources(free)})
    });
    let growing = plan.growing.iter().map(|GrowingWorkload { name, namespace, replaced, fit }| {
        json!({
            "name": name, "namespace": namespace, "newPods": fit.pods, "oldPods": replaced,
            "requests": resources(&fit.requests), "withoutNode": fit.unschedulable, "preempted": fit.preempted,
            "reason": if fit.unschedulable > 0 { fit.message.as_str() } else { "" }, "otherScheduler": fit.other_scheduler,
        })
    });
    let exceeded = plan.exceeded.iter().map(|ExceededQuota { name, namespace, pods, reason }| {
        json!({"name": name, "namespace": namespace, "pods": pods, "reason": reason})
    });
    let unknown = plan.unreadable.iter().copied().chain(plan.lacks_profiles.then_some("profiles of the scheduler"));
    json!({
        "create": counts[0], "change": counts[1], "unchanged": counts[2], "refused": counts[3],
        "objects": plan.objects.iter().map(object).collect::<Vec<_>>(),
        "room": capacity,
        "workloads": growing.collect::<Vec<_>>(),
        "quotasExceeded": exceeded.collect::<Vec<_>>(),
        "unknown": unknown.collect::<Vec<_>>(),
    })
}

fn resources(resources: &Resources) -> Value {
    json!({"cpuMillis": resources.milli_cpu, "memoryBytes": resources.memory})
}

fn object(planned: &PlannedObject) -> Value {
    let (effect, more) = match &planned.effect {
        ApplyEffect::Created => ("create", json!({ "unchecked": planned.unchecked_reason })),
        ApplyEffect::Changed(fields) => ("change", json!({"fields": fields.iter().map(changed).collect::<Vec<_>>()})),
        ApplyEffect::Unchanged => ("unchanged", json!({})),
        ApplyEffect::Rejected(reason) => ("refused", json!({ "reason": reason })),
    };
    let mut object = json!({"name": planned.name, "namespace": planned.namespace, "effect": effect});
    for (field, value) in more.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        object[field] = value.clone();
    }
    object
}

fn changed(FieldChange { path, values: [before, after], is_secret }: &FieldChange) -> Value {
    match is_secret {
        true => json!({"path": path, "secret": true}),
        false => json!({"path": path, "before": before, "after": after}),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn planned(name: &str, effect: ApplyEffect) -> PlannedObject {
        let (name, namespace) = (name.to_owned(), "shop".to_owned());
        PlannedObject { name, namespace, effect, before: None, after: Value::Null, unchecked_reason: None }
    }

    fn field(path: &str, before: Value, after: Value, is_secret: bool) -> FieldChange {
        FieldChange { path: path.to_owned(), values: [Some(before), Some(after)], is_secret }
    }

    fn plan(fits: &[(&str, SchedulingResult)]) -> Plan {
        let fields = vec![
            field("spec.replicas", json!(2), json!(5), false),
            field("data.page", json!("a"), json!("a\nb"), false),
        ];
        let objects = vec![
            PlannedObject {
                unchecked_reason: Some("its namespace is new"),
                ..planned("configmap/a", ApplyEffect::Created)
            },
            planned("deployment.apps/web", ApplyEffect::Changed(fields)),
            planned(
                "secret/db",
                ApplyEffect::Changed(vec![field("data.password", json!("b2xk"), json!("bmV3"), true)]),
            ),
            planned("service/web", ApplyEffect::Unchanged),
            planned("pod/x", ApplyEffect::Rejected("error: no\nhint: do".to_owned())),
        ];
        let growing =
            fits.iter().map(|(name, fit)| GrowingWorkload::new(&planned(name, ApplyEffect::Created), 1, fit.clone()));
        let free = Resources { milli_cpu: 3000, memory: 7 << 30, ..Resources::default() };
        let growing = growing.collect();
        Plan { objects, default_namespace: "shop".to_owned(), growing, free: Some((2, free)), ..Plan::default() }
    }

    fn fit(waiting: usize) -> SchedulingResult {
        let requests = Resources { milli_cpu: 1500, memory: 768 << 20, ..Resources::default() };
        let reason =
            "0/2 nodes are available: 2 Insufficient cpu. preemption: 0/2 nodes are available: 2 x.".to_owned();
        SchedulingResult {
            pods: 3,
            requests,
            unschedulable: waiting,
            message: reason,
            is_stuck: waiting > 0,
            preempted: 0,
            other_scheduler: None,
        }
    }

    #[test]
    fn text_shows_changes_and_capacity() {
        let expected = expect![[r#"
            + configmap/a (not checked: its namespace is new)
            ~ deployment.apps/web
                spec.replicas: 2 → 5
                data.page (see `xebec diff`)
            ~ secret/db
                data.password (its value is not shown)
            ! pod/x
                error: no
                hint: do
            1 to create, 2 to change, 1 unchanged, 1 refused.
            There is room for 3 new pods (replacing 1) with requests of 1500m CPU and 768Mi memory: 3000m CPU and 7168Mi memory are left on 2 nodes."#]];
        expected.assert_eq(&lines(&plan(&[("deployment.apps/web", fit(0))])).join("\n"));
    }

    #[test]
    fn unschedulable_pods_are_reported_with_reason_and_fix() {
        let mut plan = plan(&[("deployment.apps/web", fit(2)), ("deployment.apps/db", fit(0))]);
        plan.objects.truncate(1);
        plan.exceeded.push(ExceededQuota {
            name: "job.batch/x".to_owned(),
            namespace: "till".to_owned(),
            pods: Some(1),
            reason: "exceeded quota: q".to_owned(),
        });
        plan.note_unreadable("quotas", true);
        let output = lines(&plan);
        let web = "2 of 3 new pods of deployment.apps/web, each with requests of 500m CPU and 256Mi memory, could \
             not be scheduled while the old pods are running: 0 of 2 nodes fit: 2 with insufficient cpu. Lower \
             its cpu request (resources.requests), free up capacity, or add a node, or let an old pod \
             terminate first (maxUnavailable: 1).";
        assert_eq!(output[2], web);
        assert_eq!(output[3], "A quota forbids 1 new pod of job.batch/x in till: exceeded quota: q.");
        assert_eq!(output[4], "You are not allowed to read quotas, so they were not checked.");
    }

    #[test]
    fn pods_of_another_scheduler_are_reported_separately() {
        let external = SchedulingResult { other_scheduler: Some("mine".to_owned()), ..fit(0) };
        let both = plan(&[("deployment.apps/web", fit(0)), ("job.batch/x", external.clone())]);
        let output = capacity_lines(&both);
        let of_other = "Left to another scheduler: 3 new pods of job.batch/x. The built-in scheduler has no profile \
             named mine.";
        assert!(
            output.len() == 2 && output[0].starts_with("There is room for 3 new pods (replacing 1) with"),
            "{output:?}"
        );
        assert_eq!(output[1], of_other);
        assert_eq!(capacity_lines(&plan(&[("job.batch/x", external)])), [of_other]);
        let workloads = &document(&both)["workloads"];
        assert_eq!([&workloads[0]["otherScheduler"], &workloads[1]["otherScheduler"]], [&Value::Null, &json!("mine")]);
    }

    #[test]
    fn unreadable_profiles_are_reported_as_assuming_the_default() {
        let plan = Plan { lacks_profiles: true, ..plan(&[("deployment.apps/web", fit(0))]) };
        let expected = "You are not allowed to read configmap/xebec-scheduler in kube-system, so the default scheduler \
             profile is assumed for all new pods.";
        assert_eq!(lines(&plan).last().map(String::as_str), Some(expected));
        assert_eq!(document(&plan)["unknown"], json!(["profiles of the scheduler"]));
    }

    #[test]
    fn no_document_holds_the_value_of_a_secret() {
        let document = document(&plan(&[("deployment.apps/web", fit(2))]));
        let text = document.to_string();
        assert!(!text.contains("b2xk") && !text.contains("bmV3"), "{text}");
        assert_eq!((&document["create"], &document["room"]["fits"]), (&json!(1), &json!(false)));
        assert_eq!(document["objects"][1]["fields"][0], json!({"path": "spec.replicas", "before": 2, "after": 5}));
        assert_eq!(document["workloads"][0]["withoutNode"], 2);
    }
}
