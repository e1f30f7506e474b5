//! Resources of aggregated APIs, such as `metrics.k8s.io`. They are served only over REST, so [`Kinds`] does not list
//! them. Naming one yields an error that explains how to read it.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;
use xebec_model::value;
use xebec_proto::v1::Kind;

use super::{CONNECT_TIMEOUT, Kinds, Session, UnknownKind, api_version_of};
use crate::args::Connection;

/// Error for a resource name that belongs to an aggregated API.
#[derive(Debug, thiserror::Error)]
#[error("{word:?} belongs to the aggregated API {api_version}, which `xebec` can read only as JSON")]
pub(crate) struct AggregatedKind {
    word: String,
    api_version: String,
    plural: String,
}

impl AggregatedKind {
    /// Returns a hint on how to read the resource.
    pub(crate) fn advice(&self) -> String {
        let AggregatedKind { word, api_version, plural } = self;
        format!("`kubectl get {word}` shows it; `xebec get --raw /apis/{api_version}/{plural}` prints the JSON")
    }
}

/// Replaces an unknown-kind error with a more specific one if an aggregated API serves that resource. Other errors are
/// returned unchanged.
pub(crate) async fn explain_unknown_kind(connection: &Connection, error: anyhow::Error) -> anyhow::Error {
    let Some(unknown) = error.downcast_ref::<UnknownKind>() else { return error };
    let found = tokio::time::timeout(CONNECT_TIMEOUT, find(connection, &unknown.word)).await;
    match found {
        Ok(Ok(Some(kind))) => kind.into(),
        _ => error,
    }
}

async fn find(connection: &Connection, word: &str) -> Result<Option<AggregatedKind>> {
    let session = Session::open(connection).await?;
    let known: BTreeSet<String> = Kinds::fetch(&session).await?.all().iter().map(api_version_of).collect();
    let index = session.fetch("/apis").await?;
    for api_version in api_versions(&index).filter(|version| !known.contains(*version)) {
        // Skip an aggregated API server that is down; the others may still have the resource.
        let Ok(list) = session.fetch(&format!("/apis/{api_version}")).await else { continue };
        if let Some(kind) = find_in_list(word, &list) {
            return Ok(Some(kind));
        }
    }
    Ok(None)
}

/// Returns all group versions in an `APIGroupList`.
fn api_versions(index: &Value) -> impl Iterator<Item = &str> {
    let versions = value::list(index, "/groups").iter().flat_map(|group| value::list(group, "/versions"));
    versions.filter_map(|version| version["groupVersion"].as_str())
}

/// Looks up `word` in an `APIResourceList`.
fn find_in_list(word: &str, list: &Value) -> Option<AggregatedKind> {
    let (group, version) = list["groupVersion"].as_str()?.split_once('/')?;
    let kind = |resource: &Value| {
        let text = |field: &str| resource[field].as_str().unwrap_or_default().to_owned();
        Kind {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: text("kind"),
            plural: text("name"),
            // Some servers omit the singular name.
            singular: Some(text("singularName")).filter(|name| !name.is_empty()).unwrap_or(text("kind").to_lowercase()),
            short_names: value::list(resource, "/shortNames")
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
            ..Kind::default()
        }
    };
    let is_not_subresource = |kind: &Kind| !kind.plural.contains('/');
    let kinds =
        Kinds::from(value::list(list, "/resources").iter().map(kind).filter(is_not_subresource).collect::<Vec<_>>());
    let kind = kinds.find(word).ok()?;
    Some(AggregatedKind { word: word.to_owned(), api_version: api_version_of(kind), plural: kind.plural.clone() })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn aggregated_kind_error_explains_how_to_read_it() {
        let resources = json!([
            {"name": "pods", "singularName": "", "kind": "PodMetrics", "shortNames": ["pm"]},
            {"name": "pods/status", "singularName": "", "kind": "Status"},
        ]);
        let list = json!({"groupVersion": "metrics.k8s.io/v1beta1", "resources": resources});
        for word in ["podmetrics", "PodMetrics", "pm", "pods.metrics.k8s.io", "pods.v1beta1.metrics.k8s.io"] {
            let kind = find_in_list(word, &list).expect(word);
            let json = "`xebec get --raw /apis/metrics.k8s.io/v1beta1/pods` prints the JSON";
            assert_eq!(kind.advice(), format!("`kubectl get {word}` shows it; {json}"));
        }
        for word in ["", "status", "nodemetrics", "pods.apps"] {
            assert!(find_in_list(word, &list).is_none(), "{word:?}");
        }
    }

    #[test]
    fn api_versions_lists_every_version_of_a_group() {
        let versions = json!([{"groupVersion": "a.example/v2"}, {"groupVersion": "a.example/v1"}]);
        let index = json!({"groups": [{"versions": versions}, {"versions": [{"groupVersion": "b.example/v1"}]}]});
        assert_eq!(api_versions(&index).collect::<Vec<_>>(), ["a.example/v2", "a.example/v1", "b.example/v1"]);
    }
}
