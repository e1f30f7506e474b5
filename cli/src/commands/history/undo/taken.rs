//! Finds what the controllers deleted because of one deletion.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde_json::Value;
use xebec_model::meta::conditions;
use xebec_model::pod::Phase;
use xebec_model::value;
use xebec_proto::v1::{HistoryAction, JournalRecord, ListHistoryRequest, ListUsersRequest, Target};

use super::super::timeline::{Entry, sides};
use crate::client::Session;
use crate::print;

const CONTROLLERS: &str = "system:kube-controller-manager";
/// Dependents are collected within this many writes after their owner.
const COLLECTION_REVISIONS: u64 = 20_000;
/// Allows for masters whose clocks differ.
const MARGIN_MS: i64 = 600_000;
const MAX_BYTES: usize = 256 << 20;

#[derive(Default)]
pub(super) struct Taken {
    /// As they were before, and without those that controllers create again.
    pub(super) objects: Vec<Value>,
    pub(super) warnings: Vec<String>,
}

/// `root` is the object that `entry` has deleted.
pub(super) async fn find(session: &Session, target: &Target, entry: &Entry, root: &Value) -> Result<Taken> {
    let requested = value::text(root, "/metadata/deletionTimestamp").and_then(|time| time.parse::<Timestamp>().ok());
    let since_ms = requested.unwrap_or(entry.time).min(entry.time).as_millisecond() - MARGIN_MS;
    let request =
        ListHistoryRequest { target: Some(target.clone()), since_ms, include_routine: true, ..Default::default() };
    let (own, _) = deletions(session, request.clone(), 0).await?;
    let own = own.iter().filter(|(_, object)| uid(object) == uid(root)).map(|(revision, _)| *revision);
    let [start, end] = [own.clone().min(), own.max()].map(|revision| revision.unwrap_or(entry.revision));
    let (resource, group) = print::name(root).split_once('.').unwrap_or_default();
    let contents = match (target.group.as_str(), target.resource.as_str()) {
        ("", "namespaces") => Some(Target { namespace: target.name.clone(), ..Target::default() }),
        ("apiextensions.k8s.io", _) => {
            Some(Target { group: group.into(), resource: resource.into(), ..Target::default() })
        }
        _ => None,
    };
    let request = ListHistoryRequest { user: CONTROLLERS.to_owned(), through: end, target: contents, ..request };
    let (mut found, mut has_gap) =
        if request.target.is_some() { deletions(session, request.clone(), start).await? } else { Default::default() };
    if root["kind"] != "Namespace" {
        let target = Some(Target { namespace: entry.namespace.clone(), ..Target::default() });
        let request = ListHistoryRequest { target, through: end + COLLECTION_REVISIONS, ..request };
        let (later, has_later_gap) = deletions(session, request, start).await?;
        has_gap |= has_later_gap;
        add_dependents(root, later, &mut found);
    }
    let mut taken = Taken::default();
    taken.warnings.extend(
        has_gap.then(|| "the history has a gap, so some of what was deleted with it may be missing".to_owned()),
    );
    found.retain(|(_, object)| object["metadata"]["deletionTimestamp"].is_null() && !is_derived(object));
    for (revision, object) in found {
        if has_finished(&object) {
            taken.warnings.push("finished Jobs and pods are left out, so that they do not run again".to_owned());
        } else if let Some(user) = former_user(session, &object).await {
            taken
                .warnings
                .push(format!("the role of user {user} is left out, because that user may have been revoked"));
        } else if object["kind"] == "Secret" {
            // Lists mask the values.
            let [whole, _] = sides(&session.history_entry(revision).await?.record.unwrap_or_default());
            taken.objects.push(whole);
        } else {
            taken.objects.push(object);
        }
    }
    Ok(taken)
}

/// Returns the name in a binding from `xebec user add`, unless that user is known to have this role still.
async fn former_user<'a>(session: &Session, object: &'a Value) -> Option<&'a str> {
    let name = print::name(object).strip_prefix("xebec:user:").filter(|_| object["kind"] == "RoleBinding")?;
    let namespace = value::text(object, "/metadata/namespace")?.to_owned();
    let listed = session.users().list_users(session.request(ListUsersRequest { namespace })).await;
    let users = listed.map(|response| response.into_inner().users).unwrap_or_default();
    let remains =
        users.iter().any(|user| user.name == name && user.state == "valid" && object["roleRef"]["name"] == user.role);
    (!remains).then_some(name)
}

/// Returns the deletions after a revision, oldest first, and whether there is a gap among them.
async fn deletions(
    session: &Session,
    mut request: ListHistoryRequest,
    after: u64,
) -> Result<(Vec<(u64, Value)>, bool)> {
    let is_deletion = |record: &JournalRecord| {
        record.revision > after && matches!(record.action(), HistoryAction::Deleted | HistoryAction::Terminating)
    };
    let mut found = Vec::new();
    let mut has_gap = false;
    let mut bytes = 0;
    loop {
        let page = session.list_history(request.clone()).await?;
        has_gap |= page.gaps.iter().any(|gap| gap.range.unwrap_or_default().through > after);
        for record in page.entries.into_iter().filter_map(|entry| entry.record).filter(is_deletion) {
            bytes += record.before.len();
            found.push((record.revision, serde_json::from_slice(&record.before).unwrap_or_default()));
        }
        ensure!(bytes <= MAX_BYTES, "more than 256 MiB of objects were deleted with it; restore a snapshot instead");
        if page.next <= after {
            found.reverse();
            return Ok((found, has_gap));
        }
        request.through = page.next;
    }
}

/// An owner's deletion begins before that of its dependents.
fn add_dependents(root: &Value, later: Vec<(u64, Value)>, found: &mut Vec<(u64, Value)>) {
    let mut owners: BTreeSet<String> = found.iter().map(|(_, object)| object).chain([root]).map(uid).collect();
    let mut endpoints = (root["kind"] == "Service").then(|| print::name(root));
    for (revision, object) in later {
        let references = value::list(&object, "/metadata/ownerReferences");
        let is_dependent = references.iter().any(|owner| owners.contains(owner["uid"].as_str().unwrap_or_default()))
            || endpoints.take_if(|name| object["kind"] == "Endpoints" && print::name(&object) == *name).is_some();
        if is_dependent && owners.insert(uid(&object)) {
            found.push((revision, object));
        }
    }
}

pub(super) fn uid(object: &Value) -> String {
    value::text(object, "/metadata/uid").unwrap_or_default().to_owned()
}

fn is_derived(object: &Value) -> bool {
    let metadata = &object["metadata"];
    match value::text(object, "/kind").unwrap_or_default() {
        "Pod" | "ReplicaSet" | "ControllerRevision" | "EndpointSlice" | "Job" | "CSINode" => {
            metadata["ownerReferences"][0].is_object()
        }
        "Endpoints" => metadata["labels"]["endpoints.kubernetes.io/managed-by"].is_string(),
        "ConfigMap" => metadata["name"] == "kube-root-ca.crt",
        _ => metadata["ownerReferences"][0]["kind"] == "Pod",
    }
}

fn has_finished(object: &Value) -> bool {
    match value::text(object, "/kind") {
        Some("Job") => ["Complete", "Failed"].iter().any(|name| conditions::is_true(object, name)),
        Some("Pod") => Phase::of_value(object).is_final(),
        _ => false,
    }
}
