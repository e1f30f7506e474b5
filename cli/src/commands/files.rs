//! Loads a command's manifests and resolves them to API targets.

use anyhow::{Context, Result, bail};
use xebec_proto::v1::{Kind, Target};

use crate::args::{Connection, Files};
use crate::client::{Kinds, Selected, Session};
use crate::manifest::{self, Manifest};
use crate::print;

/// A manifest's namespace differs from the `--namespace` flag.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}: the namespace from the provided object {named:?} does not match the namespace {requested:?}. You must pass '--namespace={named}' to perform this operation."
)]
pub(super) struct NamespaceMismatch {
    origin: String,
    named: String,
    requested: String,
}

/// Reads the manifests and connects. Errors in the files are reported before the server is contacted, and nothing is
/// done if any object's namespace conflicts with `-n`.
pub(super) async fn open(connection: &Connection, files: &Files) -> Result<(Session, Kinds, Vec<Manifest>)> {
    let manifests = if files.files.is_empty() { Vec::new() } else { manifest::read_all(files)? };
    connect(connection, manifests).await
}

/// Like `open`, for manifests that have already been read.
pub(super) async fn connect(
    connection: &Connection,
    manifests: Vec<Manifest>,
) -> Result<(Session, Kinds, Vec<Manifest>)> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    check_namespaces(connection.namespace.as_deref().unwrap_or_default(), &kinds, &manifests)?;
    Ok((session, kinds, manifests))
}

/// Checks the manifests against the `-n` namespace. An unknown kind is assumed to be namespaced: its CRD may be in the
/// same files, and most kinds are.
pub(super) fn check_namespaces(
    requested: &str,
    kinds: &Kinds,
    manifests: &[Manifest],
) -> Result<(), NamespaceMismatch> {
    let namespaced = |manifest: &&Manifest| kind(kinds, manifest).ok().is_none_or(|kind| kind.namespaced);
    for manifest in manifests.iter().filter(namespaced) {
        let named = manifest.namespace().unwrap_or_default();
        if !requested.is_empty() && !named.is_empty() && named != requested {
            let (origin, named, requested) = (manifest.origin.clone(), named.to_owned(), requested.to_owned());
            return Err(NamespaceMismatch { origin, named, requested });
        }
    }
    Ok(())
}

/// Returns the kind of a manifest. The error names its file.
pub(super) fn kind<'a>(kinds: &'a Kinds, manifest: &Manifest) -> Result<&'a Kind> {
    kinds.find_manifest(manifest.api_version(), manifest.kind()).with_context(|| manifest.origin.clone())
}

/// Converts the manifests to the same selection as command-line arguments would give.
pub(super) fn selected(kinds: &Kinds, manifests: &[Manifest]) -> Result<Vec<Selected>> {
    let to_selection = |manifest: &Manifest| {
        let (names, namespace) = (vec![manifest.name().to_owned()], manifest.namespace().map(str::to_owned));
        Ok(Selected { kind: kind(kinds, manifest)?.clone(), names, namespace, ..Selected::default() })
    };
    manifests.iter().map(to_selection).collect()
}

/// Connects for a command on a single object: `word`, or the only object in the files.
pub(super) async fn only(connection: &Connection, word: Option<&str>, files: &Files) -> Result<(Session, String)> {
    let (session, kinds, manifests) = open(connection, files).await?;
    match (word, manifests.as_slice()) {
        (Some(word), _) => Ok((session, word.to_owned())),
        (None, [only]) => {
            let session = session.in_namespace(only.namespace().unwrap_or(session.namespace()));
            Ok((session, print::qualified_name(kind(&kinds, only)?, only.name())))
        }
        (None, _) => bail!("the files contain {} objects, but exactly one is required", manifests.len()),
    }
}

/// Returns the display name and the API target of a manifest.
pub(super) fn address(session: &Session, kinds: &Kinds, manifest: &Manifest) -> Result<(String, Target)> {
    let kind = kind(kinds, manifest)?;
    let name = print::qualified_name(kind, manifest.name());
    Ok((name, session.target(kind, manifest.namespace(), manifest.name())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn kinds() -> Kinds {
        let kind = |kind: &str, namespaced| Kind {
            version: "v1".to_owned(),
            kind: kind.to_owned(),
            namespaced,
            ..Kind::default()
        };
        Kinds::from(vec![kind("ConfigMap", true), kind("Node", false)])
    }

    fn check(requested: &str, kind: &str, named: Option<&str>, is_accepted: bool) {
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a", "namespace": named}});
        let manifests = [Manifest { object, origin: "w.yaml".to_owned() }];
        assert_eq!(
            check_namespaces(requested, &kinds(), &manifests).is_ok(),
            is_accepted,
            "-n {requested:?}, {kind} in {named:?}"
        );
    }

    #[test]
    fn manifest_in_another_namespace_is_rejected() {
        check("shop", "ConfigMap", Some("app"), false);
        check("app", "ConfigMap", Some("app"), true);
        check("shop", "ConfigMap", None, true);
        check("", "ConfigMap", Some("app"), true);
        check("shop", "Node", Some("app"), true);
        check("shop", "Cart", Some("app"), false);
    }

    #[test]
    fn mismatch_error_names_both_namespaces() {
        let error = NamespaceMismatch { origin: "w.yaml".into(), named: "app".into(), requested: "shop".into() };
        assert_eq!(
            error.to_string(),
            "w.yaml: the namespace from the provided object \"app\" does not match the namespace \"shop\". \
             You must pass '--namespace=app' to perform this operation."
        );
    }
}
