//! Computes completion candidates.

use std::collections::BTreeSet;

use anyhow::Result;
use xebec_proto::v1::{Kind, Representation};

use super::CompletionKind;
use super::line::PartialLine;
use crate::args::Filter;
use crate::client::{Kinds, ListQuery, Session};
use crate::{commands, kubeconfig, print};

/// Returns the candidates for an argument, given the preceding words. They are not yet filtered by the prefix `typed`.
pub(crate) async fn find_candidates(wanted: CompletionKind, line: &PartialLine, typed: &str) -> Result<Vec<String>> {
    if let CompletionKind::Entries(part) = wanted {
        let sources = kubeconfig::sources(line.connection.kubeconfig.as_deref())?;
        return Ok(sources.names(part).into_iter().map(str::to_owned).collect());
    }
    let session = Session::open(&line.connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    match (wanted, typed.split_once('/')) {
        (CompletionKind::Objects | CompletionKind::Pods, Some((word, _))) => {
            let names = names(&session, kinds.find(word)?).await?;
            Ok(names.iter().map(|name| format!("{word}/{name}")).collect())
        }
        (CompletionKind::Pods, None) => names(&session, kinds.find("pods")?).await,
        (CompletionKind::Objects, None) => objects(&session, &kinds, line).await,
        (CompletionKind::Resource(plural), _) => names(&session, kinds.find(plural)?).await,
        (CompletionKind::Containers, _) => containers(&session, line).await,
        (CompletionKind::Kinds | CompletionKind::Entries(_), _) => Ok(resource_names(&kinds)),
    }
}

/// Returns kinds or, once a kind is on the line, the names of its objects that have not been typed yet.
async fn objects(session: &Session, kinds: &Kinds, line: &PartialLine) -> Result<Vec<String>> {
    // `what` and `words` are the clap IDs of the positional arguments that name resources.
    let typed_args: Vec<String> = ["what", "words"].iter().flat_map(|argument| line.values(argument)).collect();
    match typed_args.first().filter(|word| !word.contains('/')) {
        None => Ok(resource_names(kinds)),
        Some(word) => {
            let mut names = names(session, kinds.find(word)?).await?;
            names.retain(|name| !typed_args.contains(name));
            Ok(names)
        }
    }
}

/// Returns the listable resources, qualified by group where the name is ambiguous.
fn resource_names(kinds: &Kinds) -> Vec<String> {
    let listed = || kinds.all().iter().filter(|kind| kind.verbs.iter().any(|verb| verb == "list"));
    let groups = |plural: &str| {
        let same = listed().filter(|kind| kind.plural == plural);
        same.map(|kind| kind.group.as_str()).collect::<BTreeSet<_>>().len()
    };
    let name = |kind: &Kind| match kind.group.is_empty() || groups(&kind.plural) == 1 {
        true => kind.plural.clone(),
        false => format!("{}.{}", kind.plural, kind.group),
    };
    listed().map(name).collect::<BTreeSet<_>>().into_iter().collect()
}

async fn names(session: &Session, kind: &Kind) -> Result<Vec<String>> {
    let filter = Filter::default();
    let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    Ok(session.list(&listed).await?.items.iter().map(|object| print::name(object).to_owned()).collect())
}

async fn containers(session: &Session, line: &PartialLine) -> Result<Vec<String>> {
    let before = ["pod", "what"].iter().flat_map(|argument| line.values(argument)).collect::<Vec<_>>();
    commands::pods::containers_of(session, &before.join("/")).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_resources_are_qualified_by_group() {
        let kind = |group: &str, plural: &str, verb: &str| Kind {
            group: group.to_owned(),
            plural: plural.to_owned(),
            verbs: vec![verb.to_owned()],
            ..Kind::default()
        };
        let kinds = Kinds::from(vec![
            kind("", "events", "list"),
            kind("events.k8s.io", "events", "list"),
            kind("apps", "deployments", "list"),
            kind("authentication.k8s.io", "tokenreviews", "create"),
        ]);
        assert_eq!(resource_names(&kinds), ["deployments", "events", "events.events.k8s.io"]);
    }
}
