//! The objects that a command's files name, and where in the cluster they are.

use anyhow::{Context, Result, bail};
use xebec_proto::v1::{Kind, Target};

use crate::args::{Connection, Files};
use crate::client::{Kinds, Selected, Session};
use crate::manifest::{self, Manifest};
use crate::print;

/// An object of a file that is meant for another namespace than the command.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}: the namespace from the provided object {named:?} does not match the namespace {asked:?}. You must pass '--namespace={named}' to perform this operation."
)]
pub(super) struct OtherNamespace {
    origin: String,
    named: String,
    asked: String,
}

/// How every command with files begins: a mistake in a file is told before anybody is asked, and if an object names another
/// namespace than `-n` does, nothing is done at all.
pub(super) async fn open(connection: &Connection, files: &Files) -> Result<(Session, Kinds, Vec<Manifest>)> {
    let manifests = if files.files.is_empty() { Vec::new() } else { manifest::read_all(files)? };
    connect(connection, manifests).await
}

/// The same for objects that have been read.
pub(super) async fn connect(
    connection: &Connection,
    manifests: Vec<Manifest>,
) -> Result<(Session, Kinds, Vec<Manifest>)> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    agree(connection.namespace.as_deref().unwrap_or_default(), &kinds, &manifests)?;
    Ok((session, kinds, manifests))
}

/// A kind that the cluster does not know may come with the same files, and most kinds are in namespaces.
pub(super) fn agree(asked: &str, kinds: &Kinds, manifests: &[Manifest]) -> Result<(), OtherNamespace> {
    let namespaced = |manifest: &&Manifest| kind(kinds, manifest).ok().is_none_or(|kind| kind.namespaced);
    for manifest in manifests.iter().filter(namespaced) {
        let named = manifest.namespace().unwrap_or_default();
        if !asked.is_empty() && !named.is_empty() && named != asked {
            let (origin, named, asked) = (manifest.origin.clone(), named.to_owned(), asked.to_owned());
            return Err(OtherNamespace { origin, named, asked });
        }
    }
    Ok(())
}

/// The kind of an object; the error says in which file it is.
pub(super) fn kind<'a>(kinds: &'a Kinds, manifest: &Manifest) -> Result<&'a Kind> {
    kinds.find_manifest(manifest.api_version(), manifest.kind()).with_context(|| manifest.origin.clone())
}

/// What the files name, as a command line would.
pub(super) fn selected(kinds: &Kinds, manifests: &[Manifest]) -> Result<Vec<Selected>> {
    let one = |manifest: &Manifest| {
        let (names, namespace) = (vec![manifest.name().to_owned()], manifest.namespace().map(str::to_owned));
        Ok(Selected { kind: kind(kinds, manifest)?.clone(), names, namespace, ..Selected::default() })
    };
    manifests.iter().map(one).collect()
}

/// Connects for a command on one object: `word`, or what its only file names.
pub(super) async fn only(connection: &Connection, word: Option<&str>, files: &Files) -> Result<(Session, String)> {
    let (session, kinds, manifests) = open(connection, files).await?;
    match (word, manifests.as_slice()) {
        (Some(word), _) => Ok((session, word.to_owned())),
        (None, [only]) => {
            let session = session.within(only.namespace().unwrap_or(session.namespace()));
            Ok((session, print::qualified_name(kind(&kinds, only)?, only.name())))
        }
        (None, _) => bail!("the files name {} objects, and one is needed", manifests.len()),
    }
}

/// The name to print, and where the object goes.
pub(super) fn address(session: &Session, kinds: &Kinds, manifest: &Manifest) -> Result<(String, Target)> {
    let kind = kind(kinds, manifest)?;
    let name = print::qualified_name(kind, manifest.name());
    Ok((name, session.target(kind, manifest.namespace(), manifest.name())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn kinds() -> Kinds {
        let kind = |kind: &str, namespaced| Kind {
            version: "v1".to_owned(),
            kind: kind.to_owned(),
            namespaced,
            ..Kind::default()
        };
        Kinds::from(vec![kind("ConfigMap", true), kind("Node", false)])
    }

    fn check(asked: &str, kind: &str, named: Option<&str>, agrees: bool) {
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a", "namespace": named}});
        let manifests = [Manifest { object, origin: "w.yaml".to_owned() }];
        assert_eq!(agree(asked, &kinds(), &manifests).is_ok(), agrees, "-n {asked:?}, {kind} in {named:?}");
    }

    #[test]
    fn what_is_meant_for_another_namespace_is_refused() {
        check("shop", "ConfigMap", Some("app"), false);
        check("app", "ConfigMap", Some("app"), true);
        check("shop", "ConfigMap", None, true);
        check("", "ConfigMap", Some("app"), true);
        check("shop", "Node", Some("app"), true);
        check("shop", "Cart", Some("app"), false);
    }

    #[test]
    fn both_namespaces_are_named() {
        let refused = OtherNamespace { origin: "w.yaml".into(), named: "app".into(), asked: "shop".into() };
        assert_eq!(
            refused.to_string(),
            "w.yaml: the namespace from the provided object \"app\" does not match the namespace \"shop\". \
             You must pass '--namespace=app' to perform this operation."
        );
    }
}
