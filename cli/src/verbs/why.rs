//! `xebec why`: a sentence on why something does not run, and one on what to do about it.
//!
//! Here everything is fetched that can say why; the modules below read it, and ask nobody.

mod claim;
mod container;
mod crash_logs;
mod ended;
mod finding;
mod image;
mod pod;
mod pod_context;
mod probe;
mod reference;
mod rollout;
mod scheduling;
#[cfg(test)]
mod tests;
mod workload;

use anyhow::Result;
use serde_json::Value;
use tonic::Code;
use xebec_proto::v1::{Kind, Representation};

use super::selection::check_names;
use super::tally::Tally;
use super::{Missing, NOTHING, all, events, named, pods};
use crate::args::{Connection, Filter, WhyArguments};
use crate::client::{self, Kinds, Listed, Session};
use crate::print;
pub(super) use crash_logs::CrashLogs;
pub(super) use finding::{Finding, State};
use pod_context::{PodContext, list, text};
pub(super) use scheduling::refusal;

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: WhyArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let (mut found, mut explained) = (Tally::default(), Tally::default());
    let objects = find(&session, &kinds, &arguments, &mut found).await?;
    if objects.is_empty() && !found.has_failed() {
        print::note(NOTHING);
    }
    let mut logs = CrashLogs::awaited();
    for (kind, object) in &objects {
        let own = object["metadata"]["namespace"].as_str().map(|namespace| session.within(namespace));
        let answer = explain(own.as_ref().unwrap_or(&session), &kinds, kind, object, &mut logs).await;
        if let Some(answer) = explained.keep("explained", answer)? {
            tell(&print::qualified_name(kind, print::name(object)), &answer)?;
        }
    }
    explained.finish().and(found.finish())
}

fn tell(name: &str, found: &Finding) -> Result<()> {
    let sentences = [format!("{name} {}", found.why), found.todo.clone()];
    let mut sentences = sentences.iter().filter(|sentence| !sentence.is_empty());
    sentences.try_for_each(|sentence| print::line(&print::escape(&format!("{}.", sentence.trim_end_matches('.')))))
}

/// A name alone is a pod's, or that of what makes pods.
async fn find(
    session: &Session,
    kinds: &Kinds,
    arguments: &WhyArguments,
    tally: &mut Tally,
) -> Result<Vec<(Kind, Value)>> {
    let words = &arguments.what;
    let mut objects = Vec::new();
    if words.first().is_some_and(|word| !word.contains('/') && kinds.find(word).is_err()) {
        for word in words {
            let found = pods::named_in_any_way(session, kinds, word).await;
            objects.extend(tally.keep("found", found)?.map(|(kind, object)| (kind.clone(), object)));
        }
        return Ok(objects);
    }
    for one in kinds.select(words)? {
        let listed =
            Listed { kind: &one.kind, name: None, filter: &arguments.filter, representation: Representation::Object };
        let found = match one.names.is_empty() {
            true => all(session, &listed, tally).await?,
            false => {
                check_names(&arguments.filter, &one.kind)?;
                named(session, &one, Representation::Object, Missing::Told, tally).await?
            }
        };
        objects.extend(found.into_iter().map(|object| (one.kind.clone(), object)));
    }
    Ok(objects)
}

/// How an object is, and why.
pub(super) async fn explain(
    session: &Session,
    kinds: &Kinds,
    kind: &Kind,
    object: &Value,
    logs: &mut CrashLogs,
) -> Result<Finding> {
    if pods::is_pod(kind) {
        return of_pod(session, kinds, object, logs).await;
    }
    let own = about(session, kinds, kind, object).await?;
    if kind.plural == "persistentvolumeclaims" && kind.group.is_empty() {
        return Ok(claim::explain(object, &own));
    }
    let pods = pods::labelled(session, kinds, pods::chosen_by(kind, object)?).await?;
    // A first look at all of them tells at which one to look closely.
    let present = pods.iter().filter(|pod| workload::is_present(object, pod) || workload::waits_for(object, pod));
    let states = present.map(|pod| (pod::explain(&PodContext::alone(pod)).state, pod));
    let worst = states.reduce(|worst, next| if next.0 > worst.0 { next } else { worst });
    let Some((_, pod)) = worst else { return Ok(workload::explain(object, &own, None)) };
    let found = of_pod(session, kinds, pod, logs).await?;
    let of_rollout = rollout::explain(object, pod, &found);
    Ok(of_rollout.unwrap_or_else(|| workload::explain(object, &own, Some((print::name(pod), found)))))
}

async fn of_pod(session: &Session, kinds: &Kinds, pod: &Value, logs: &mut CrashLogs) -> Result<Finding> {
    let mut events = about(session, kinds, kinds.find("pods")?, pod).await?;
    let kind = kinds.find("persistentvolumeclaims")?;
    let mut claims = Vec::new();
    for name in claim_names(pod) {
        let claim = allowed(session.find(session.target(kind, None, &name)).await)?.flatten();
        if let Some(claim) = claim {
            events.extend(about(session, kinds, kind, &claim).await?);
            claims.push(claim);
        }
    }
    events::sort(&mut events);
    let node = node(session, kinds, text(pod, "/spec/nodeName")).await?;
    let seen = PodContext { events: &events, node: node.as_ref(), claims: &claims, ..PodContext::alone(pod) };
    let found = pod::explain(&seen);
    if !found.todo.starts_with(ended::UNREAD) {
        return Ok(found);
    }
    let words = logs.of(session, pod).await;
    Ok(pod::explain(&PodContext { words: &words, ..seen }))
}

/// Those of a pod that has no node: afterwards they are no reason any more.
fn claim_names(pod: &Value) -> Vec<String> {
    let waits = text(pod, "/spec/nodeName").is_empty();
    let volumes = list(pod, "/spec/volumes").iter().filter(|_| waits);
    let name = |volume: &Value| match volume["ephemeral"].is_object() {
        true => Some(format!("{}-{}", print::name(pod), text(volume, "/name"))),
        false => volume["persistentVolumeClaim"]["claimName"].as_str().map(str::to_owned),
    };
    volumes.filter_map(name).collect()
}

/// Null if it is gone.
async fn node(session: &Session, kinds: &Kinds, name: &str) -> Result<Option<Value>> {
    if name.is_empty() {
        return Ok(None);
    }
    let found = allowed(session.find(session.target(kinds.find("nodes")?, None, name)).await)?;
    Ok(found.map(Option::unwrap_or_default))
}

/// The events of this very object, the newest last; a successor may have its name.
async fn about(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<Vec<Value>> {
    let field_selector = Some(events::about(kind, print::name(object)));
    let filter = Filter { field_selector, ..Filter::default() };
    let listed =
        Listed { kind: kinds.find("events")?, name: None, filter: &filter, representation: Representation::Object };
    let mut found = allowed(session.list(&listed).await)?.map(|answer| answer.items).unwrap_or_default();
    let uid = text(object, "/metadata/uid");
    found.retain(|event| events::is_in_group(kind, event) && ["", uid].contains(&text(event, "/involvedObject/uid")));
    events::sort(&mut found);
    Ok(found)
}

/// What this user may not read is left out.
pub(super) fn allowed<T>(answer: Result<T>) -> Result<Option<T>> {
    match answer {
        Err(error) if client::is(&error, Code::PermissionDenied) => Ok(None),
        answer => answer.map(Some),
    }
}

/// What a pod says itself of why it does not run.
pub(super) fn at_a_glance(pod: &Value) -> String {
    pod::explain(&PodContext::alone(pod)).why
}
