//! Implements `xebec why`: prints one sentence on why an object is not running and one on how to fix it.
//!
//! This module fetches the data of pods and workloads. `crash_logs`, `last_change`, `service` and `ingress` fetch their
//! own; the other submodules only interpret.

mod claim;
mod conditions;
mod container;
mod crash_logs;
mod finding;
mod image;
mod ingress;
pub(in crate::commands) mod last_change;
mod pod;
mod pod_context;
mod probe;
mod reference;
mod rollout;
mod scheduling;
mod service;
mod suspects;
mod termination;
#[cfg(test)]
mod tests;
mod volume;
mod workload;

use anyhow::Result;
pub(in crate::commands) use crash_logs::CrashLogs;
use finding::Subject;
pub(in crate::commands) use finding::{Finding, Health};
use pod_context::{PodContext, list, text};
pub(in crate::commands) use scheduling::summarize_unschedulable;
use serde_json::Value;
use tonic::Code;
use xebec_proto::v1::{Kind, Representation};

use super::events;
use crate::args::{Connection, Filter, WhyArguments};
use crate::client::{self, Kinds, ListQuery, Session};
use crate::commands::selection::check_names;
use crate::commands::tally::Tally;
use crate::commands::{NO_RESOURCES, OnMissing, get_named, list_all, pods};
use crate::print;

pub(crate) async fn run(connection: &Connection, arguments: WhyArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let (mut found, mut explained) = (Tally::default(), Tally::default());
    let objects = find(&session, &kinds, &arguments, &mut found).await?;
    if objects.is_empty() && !found.has_failed() {
        print::note(NO_RESOURCES);
    }
    let mut logs = CrashLogs::blocking();
    for (kind, object) in &objects {
        let scoped = object["metadata"]["namespace"].as_str().map(|namespace| session.in_namespace(namespace));
        let scoped = scoped.as_ref().unwrap_or(&session);
        let result = explain(scoped, &kinds, kind, object, &mut logs).await;
        if let Some(result) = explained.count_value("explained", result)? {
            // The context may name another namespace than `default`.
            let is_explicit = connection.namespace.is_some() || arguments.filter.all_namespaces;
            let mut result = if is_explicit && kind.namespaced {
                result.in_namespace(text(object, "/metadata/namespace"))
            } else {
                result
            };
            let change = last_change::explain(scoped, &kinds, kind, object, &mut result).await;
            print_finding(&print::qualified_name(kind, print::name(object)), &result)?;
            if let Some(change) = change {
                print::line(&print::escape(&format!("{change}.")))?;
            }
        }
    }
    explained.finish().and(found.finish())
}

fn print_finding(name: &str, found: &Finding) -> Result<()> {
    let sentences = [format!("{name} {}", found.explanation), found.advice.clone()];
    let mut sentences = sentences.iter().filter(|sentence| !sentence.is_empty());
    sentences.try_for_each(|sentence| print::line(&print::escape(&format!("{}.", sentence.trim_end_matches('.')))))
}

/// Finds the objects to explain. A bare name refers to a pod or a workload.
async fn find(
    session: &Session,
    kinds: &Kinds,
    arguments: &WhyArguments,
    tally: &mut Tally,
) -> Result<Vec<(Kind, Value)>> {
    let resource_args = &arguments.what;
    let mut objects = Vec::new();
    if resource_args.first().is_some_and(|word| !word.contains('/') && kinds.find(word).is_err()) {
        for word in resource_args {
            let found = pods::get_named_or_owner(session, kinds, word).await;
            objects.extend(tally.count_value("found", found)?.map(|(kind, object)| (kind.clone(), object)));
        }
        return Ok(objects);
    }
    for selection in kinds.select(resource_args)? {
        let listed = ListQuery {
            kind: &selection.kind,
            name: None,
            filter: &arguments.filter,
            representation: Representation::Object,
        };
        let found = match selection.names.is_empty() {
            true => list_all(session, &listed, tally).await?,
            false => {
                check_names(&arguments.filter, &selection.kind)?;
                get_named(session, &selection, Representation::Object, OnMissing::Report, tally).await?
            }
        };
        objects.extend(found.into_iter().map(|object| (selection.kind.clone(), object)));
    }
    Ok(objects)
}

/// Diagnoses an object.
pub(in crate::commands) async fn explain(
    session: &Session,
    kinds: &Kinds,
    kind: &Kind,
    object: &Value,
    logs: &mut CrashLogs,
) -> Result<Finding> {
    let events = if pods::is_pod(kind) { Vec::new() } else { events_of(session, kinds, kind, object).await? };
    let found = match (kind.group.as_str(), kind.plural.as_str()) {
        ("", "pods") => {
            Finding { subject: Subject::Pod(object.clone().into()), ..explain_pod(session, kinds, object, logs).await? }
        }
        ("", "persistentvolumeclaims") => claim::upkeep(object).unwrap_or_else(|| claim::explain(object, &events)),
        ("", "nodes") => conditions::node(object),
        ("networking.k8s.io", "ingresses") => ingress::explain(session, kinds, object, &events, logs).await?,
        _ => rollout::with_rollback(object, explain_by_pods(session, kinds, kind, object, &events, logs).await?),
    };
    Ok(match text(object, "/metadata/namespace") {
        "" | "default" => found,
        namespace => found.in_namespace(namespace),
    })
}

async fn explain_by_pods(
    session: &Session,
    kinds: &Kinds,
    kind: &Kind,
    object: &Value,
    own_events: &[Value],
    logs: &mut CrashLogs,
) -> Result<Finding> {
    let is_service = kind.plural == "services" && kind.group.is_empty();
    let without_pods = if is_service {
        service::without_selector(object)
    } else {
        conditions::explain(object).filter(|_| object["spec"]["selector"].is_null())
    };
    if let Some(found) = without_pods {
        return Ok(found);
    }
    let pods = pods::labelled(session, kinds, pods::selector_of(kind, object)?).await?;
    // Use the pod status alone to pick the worst pod, then examine only that one in detail.
    let present = pods.iter().filter(|pod| workload::is_relevant(object, pod) || workload::waits_for(object, pod));
    // On a node that is down, only the Ready condition of a pod changes.
    let is_stranded =
        |pod: &Value| pod_context::condition(pod, "Ready").is_some_and(|ready| ready["reason"] == "NodeNotReady");
    let states = present.map(|pod| ((pod::explain(&PodContext::from_pod(pod)).state, is_stranded(pod)), pod));
    let worst = states.reduce(|worst, next| if next.0 > worst.0 { next } else { worst });
    let Some((_, pod)) = worst else {
        let stopped = if is_service { service::scaled_to_zero(session, kinds, object).await? } else { None };
        return Ok(stopped.unwrap_or_else(|| workload::explain(object, own_events, None)));
    };
    let found = explain_pod(session, kinds, pod, logs).await?;
    if is_service
        && found.state == Health::Healthy
        && let Some(wrong) = service::wrong_target_port(session, object, pod).await
    {
        return Ok(wrong);
    }
    let of_rollout = rollout::explain(object, pod, &found);
    let subject = if found.state == Health::Unhealthy { Subject::Pod(pod.clone().into()) } else { Subject::Itself };
    let found = of_rollout.unwrap_or_else(|| workload::explain(object, own_events, Some((print::name(pod), found))));
    Ok(Finding { subject, ..found })
}

async fn explain_pod(session: &Session, kinds: &Kinds, pod: &Value, logs: &mut CrashLogs) -> Result<Finding> {
    let mut events = events_of(session, kinds, kinds.find("pods")?, pod).await?;
    let kind = kinds.find("persistentvolumeclaims")?;
    let mut claims = Vec::new();
    for name in claim_names(pod) {
        let claim = ignore_forbidden(session.find(session.target(kind, None, &name)).await)?.flatten();
        if let Some(claim) = claim {
            events.extend(events_of(session, kinds, kind, &claim).await?);
            claims.push(claim);
        }
    }
    events::sort(&mut events);
    let node = node(session, kinds, text(pod, "/spec/nodeName")).await?;
    let context = PodContext { events: &events, node: node.as_ref(), claims: &claims, ..PodContext::from_pod(pod) };
    let found = pod::explain(&context);
    if !found.advice.starts_with(termination::CHECK_LOGS) {
        let advice = found.advice.replace("`xebec describe`", &format!("`xebec describe pod {}`", context.name()));
        return Ok(Finding { advice, ..found });
    }
    let log_lines = logs.for_pod(session, pod).await;
    Ok(pod::explain(&PodContext { log_lines: &log_lines, ..context }))
}

/// Returns the claim names of an unscheduled pod. Once the pod is scheduled, its claims cannot be the cause.
fn claim_names(pod: &Value) -> Vec<String> {
    let is_unscheduled = text(pod, "/spec/nodeName").is_empty();
    let volumes = list(pod, "/spec/volumes").iter().filter(|_| is_unscheduled);
    let name = |volume: &Value| match volume["ephemeral"].is_object() {
        true => Some(format!("{}-{}", print::name(pod), text(volume, "/name"))),
        false => volume["persistentVolumeClaim"]["claimName"].as_str().map(str::to_owned),
    };
    volumes.filter_map(name).collect()
}

/// Fetches a node. Returns JSON null if it no longer exists.
async fn node(session: &Session, kinds: &Kinds, name: &str) -> Result<Option<Value>> {
    if name.is_empty() {
        return Ok(None);
    }
    let found = ignore_forbidden(session.find(session.target(kinds.find("nodes")?, None, name)).await)?;
    Ok(found.map(Option::unwrap_or_default))
}

/// Returns the events of this object, oldest first. Matches by UID, because another object may have had the same name.
async fn events_of(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<Vec<Value>> {
    let field_selector = Some(events::field_selector_for(kind, print::name(object)));
    let filter = Filter { field_selector, ..Filter::default() };
    let listed =
        ListQuery { kind: kinds.find("events")?, name: None, filter: &filter, representation: Representation::Object };
    let mut found = ignore_forbidden(session.list(&listed).await)?.map(|result| result.items).unwrap_or_default();
    let uid = text(object, "/metadata/uid");
    found.retain(|event| events::is_in_group(kind, event) && ["", uid].contains(&text(event, "/involvedObject/uid")));
    events::sort(&mut found);
    Ok(found)
}

/// Lists a resource in the session's namespace. Returns `None` if the user may not.
pub(in crate::commands) async fn list_if_allowed(session: &Session, kind: &Kind) -> Result<Option<Vec<Value>>> {
    let query = ListQuery { kind, name: None, filter: &Filter::default(), representation: Representation::Object };
    Ok(ignore_forbidden(session.list(&query).await)?.map(|result| result.items))
}

/// Turns a permission error into `None`, so that data the user may not read is left out.
pub(in crate::commands) fn ignore_forbidden<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if client::has_code(&error, Code::PermissionDenied) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the diagnosis of a pod from its own status, without further requests.
pub(in crate::commands) fn quick_status(pod: &Value) -> String {
    pod::explain(&PodContext::from_pod(pod)).explanation
}
