//! Finds objects of every kind by a part of their name.

use std::collections::BTreeSet;

use anyhow::Result;
use futures::StreamExt;
use serde::Serialize;
use serde_json::{Value, json};
use xebec_model::Status;
use xebec_proto::percent::encode;
use xebec_proto::v1::Kind;

use super::forward;
use crate::client::{Kinds, Session, api_version_of};

const MATCHES_PER_KIND: usize = 6;
const CONCURRENT_REQUESTS: usize = 16;

#[derive(Serialize)]
struct Match {
    resource: String,
    namespace: Value,
    name: Value,
}

/// Returns the preferred version of each kind that has a live table.
pub(super) fn listable(kinds: &Kinds) -> Vec<&Kind> {
    let mut seen = BTreeSet::new();
    let watchable = kinds.all().iter().filter(|kind| kind.verbs.iter().any(|verb| verb == "watch"));
    watchable.filter(|kind| seen.insert(resource(kind))).collect()
}

pub(super) fn resource(kind: &Kind) -> String {
    if kind.group.is_empty() { kind.plural.clone() } else { format!("{}.{}", kind.plural, kind.group) }
}

/// `text` is `NAME` or `NAMESPACE/NAME`. Kinds that the user may not list everywhere are searched in `own_namespace`.
pub(super) async fn find(session: &Session, text: &str, own_namespace: &str) -> Result<Value> {
    let (namespace, name) = text.split_once('/').unwrap_or(("", text));
    let kinds = Kinds::fetch(session).await?;
    let mut searches = Vec::new();
    // Events are named after their objects, and would crowd them out.
    for kind in listable(&kinds).into_iter().filter(|kind| kind.plural != "events") {
        searches.push(async move {
            let found = match in_kind(session, kind, namespace, name).await {
                Err(status) if status.code == 403 && namespace.is_empty() && !own_namespace.is_empty() => {
                    in_kind(session, kind, own_namespace, name).await
                }
                found => found,
            };
            (resource(kind), found)
        });
    }
    let mut matches = Vec::new();
    let mut failed = Vec::new();
    let mut results = futures::stream::iter(searches).buffered(CONCURRENT_REQUESTS);
    while let Some((resource, found)) = results.next().await {
        match found {
            Ok(found) => matches.extend(found),
            Err(status) if status.code >= 429 => failed.push(resource),
            Err(_) => {}
        }
    }
    Ok(json!({"matches": matches, "failed": failed}))
}

async fn in_kind(session: &Session, kind: &Kind, namespace: &str, name: &str) -> Result<Vec<Match>, Status> {
    if !kind.namespaced && !namespace.is_empty() {
        return Ok(Vec::new());
    }
    let root = if kind.group.is_empty() { "api" } else { "apis" };
    let scope = if namespace.is_empty() { String::new() } else { format!("namespaces/{}/", encode(namespace)) };
    let path = format!(
        "/{root}/{}/{scope}{}?resourceVersion=0&includeObject=None&limit={MATCHES_PER_KIND}&nameContains={}",
        api_version_of(kind),
        kind.plural,
        encode(name)
    );
    let window = forward::read_json(forward::get(session, &path, forward::WINDOW_TYPE).await?).await?;
    let rows = window["rows"].as_array().into_iter().flatten();
    let found = |row: &Value| Match {
        resource: resource(kind),
        namespace: row["namespace"].clone(),
        name: row["name"].clone(),
    };
    Ok(rows.map(found).collect())
}
