//! Resolves command-line words to resource kinds: `po`, `pods`, `Pod`, `deployments.apps`, `pod/web-1`, `all`.

use anyhow::{Result, bail};
use xebec_proto::v1::{Kind, KindsRequest};

use super::Session;

/// Error for a name that matches no kind served by the cluster.
#[derive(Debug, thiserror::Error)]
#[error("the server doesn't have a resource type {word:?}")]
pub(crate) struct UnknownKind {
    pub(super) word: String,
    /// A suggested correction, or a pointer to the list of all kinds.
    pub(crate) advice: String,
}

/// Jaro similarity above which a word counts as a typo of a kind. clap uses 0.7 for flags, but kind names resemble each
/// other more.
const TYPO_SIMILARITY: f64 = 0.8;

/// The kinds that the cluster serves.
pub(crate) struct Kinds(Vec<Kind>);

/// A kind and the requested object names; no names means all objects.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Selected {
    pub(crate) kind: Kind,
    /// In the order given.
    pub(crate) names: Vec<String>,
    /// Overrides the session's namespace.
    pub(crate) namespace: Option<String>,
    /// Subresource name, or empty.
    pub(crate) subresource: String,
}

impl From<Vec<Kind>> for Kinds {
    fn from(kinds: Vec<Kind>) -> Kinds {
        Kinds(kinds)
    }
}

impl Kinds {
    /// Fetches the served kinds from the cluster.
    pub(crate) async fn fetch(session: &Session) -> Result<Kinds> {
        let response = session.call_with_retry(KindsRequest {}, |mut client, message| async move {
            client.kinds(message).await.map(|response| {
                let cluster_id = response.metadata().get(xebec_proto::dial::CLUSTER_ID_HEADER).cloned();
                response.map(|kinds| (cluster_id, kinds))
            })
        });
        let (cluster_id, response) = response.await?;
        session.masters.update(cluster_id.as_ref().and_then(|id| id.to_str().ok()), &response.masters);
        Ok(Kinds::from(response.kinds))
    }

    /// Returns every kind in every served version, preferred version first.
    pub(crate) fn all(&self) -> &[Kind] {
        &self.0
    }

    /// Finds the kind that `word` names.
    pub(crate) fn find(&self, word: &str) -> Result<&Kind, UnknownKind> {
        let lower = word.to_ascii_lowercase();
        let (name, group) = lower.split_once('.').map_or((lower.as_str(), None), |(name, group)| (name, Some(group)));
        let found = self.0.iter().find(|kind| has_name(kind, name) && group.is_none_or(|group| in_group(kind, group)));
        found.ok_or_else(|| self.unknown(word))
    }

    /// Finds the kind for a manifest's `apiVersion` and `kind`.
    pub(crate) fn find_manifest(&self, api_version: &str, kind: &str) -> Result<&Kind, UnknownKind> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let matches = |known: &&Kind| known.group == group && known.version == version && known.kind == kind;
        self.0.iter().find(matches).ok_or_else(|| {
            let word = format!("{api_version} {kind}");
            match self.0.iter().find(|known| known.kind.eq_ignore_ascii_case(kind)) {
                Some(known) if known.kind == kind => {
                    UnknownKind { word, advice: format!("{kind} is in {}", api_version_of(known)) }
                }
                Some(known) => UnknownKind { word, advice: format!("kinds are case-sensitive: use {}", known.kind) },
                None => UnknownKind { advice: self.unknown(kind).advice, word },
            }
        })
    }

    /// Resolves the positional arguments of a command to kinds and names.
    pub(crate) fn select(&self, resource_args: &[String]) -> Result<Vec<Selected>> {
        let Some(first) = resource_args.first() else { bail!("you must specify a resource type, for example `pods`") };
        if resource_args.iter().any(|word| word.contains('/')) {
            return resource_args.iter().map(|word| self.select_one(word)).collect();
        }
        let kinds = first.split(',').map(|word| self.expand(word)).collect::<Result<Vec<_>, _>>()?;
        let names = &resource_args[1..];
        Ok(kinds
            .into_iter()
            .flatten()
            .map(|kind| Selected { kind: kind.clone(), names: names.to_vec(), ..Selected::default() })
            .collect())
    }

    fn select_one(&self, word: &str) -> Result<Selected> {
        match word.split_once('/') {
            Some((kind, name)) if !name.is_empty() && !name.contains('/') => {
                Ok(Selected { kind: self.find(kind)?.clone(), names: vec![name.to_owned()], ..Selected::default() })
            }
            _ => bail!(
                "{word:?} is not in KIND/NAME form; use KIND/NAME for every argument, or one kind followed by \
                 names"
            ),
        }
    }

    /// Expands `all` and other categories to their kinds, each in its preferred version.
    fn expand(&self, word: &str) -> Result<Vec<&Kind>, UnknownKind> {
        let same = |a: &Kind, b: &Kind| (&a.group, &a.plural) == (&b.group, &b.plural);
        let mut members: Vec<&Kind> = Vec::new();
        for kind in self.0.iter().filter(|kind| kind.categories.iter().any(|category| category == word)) {
            if !members.iter().any(|member| same(member, kind)) {
                members.push(kind);
            }
        }
        if members.is_empty() { self.find(word).map(|kind| vec![kind]) } else { Ok(members) }
    }

    fn unknown(&self, word: &str) -> UnknownKind {
        let advice = match self.most_similar(word) {
            Some(similar) => format!("did you mean {}?", similar.plural),
            None => "run `xebec api-resources` for a list of supported resources".to_owned(),
        };
        UnknownKind { word: word.to_owned(), advice }
    }

    fn most_similar(&self, word: &str) -> Option<&Kind> {
        let word = word.to_ascii_lowercase();
        let similarity = |kind: &Kind| strsim::jaro(&word, &kind.plural).max(strsim::jaro(&word, &kind.singular));
        let best = self.0.iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)))?;
        (similarity(best) > TYPO_SIMILARITY).then_some(best)
    }
}

/// Formats the `apiVersion` of a kind, such as `v1` or `apps/v1`.
pub(crate) fn api_version_of(kind: &Kind) -> String {
    if kind.group.is_empty() { kind.version.clone() } else { format!("{}/{}", kind.group, kind.version) }
}

fn has_name(kind: &Kind, name: &str) -> bool {
    kind.plural == name
        || kind.singular == name
        || kind.kind.eq_ignore_ascii_case(name)
        || kind.short_names.iter().any(|short| short == name)
}

fn in_group(kind: &Kind, group: &str) -> bool {
    kind.group == group || format!("{}.{}", kind.version, kind.group) == group
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(group: &str, kind: &str, plural: &str, short: &str) -> Kind {
        Kind {
            group: group.to_owned(),
            version: "v1".to_owned(),
            kind: kind.to_owned(),
            plural: plural.to_owned(),
            singular: kind.to_ascii_lowercase(),
            short_names: vec![short.to_owned()],
            categories: vec!["all".to_owned()],
            namespaced: true,
            verbs: vec!["get".to_owned()],
        }
    }

    fn kinds() -> Kinds {
        Kinds(vec![kind("", "Pod", "pods", "po"), kind("apps", "Deployment", "deployments", "deploy")])
    }

    fn check(words: &[&str], expected: &[(&str, &[&str])]) {
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        let selected = kinds().select(&words).expect("known kinds");
        let found: Vec<_> =
            selected.iter().map(|selection| (selection.kind.plural.as_str(), selection.names.clone())).collect();
        let expected: Vec<_> = expected
            .iter()
            .map(|(kind, names)| (*kind, names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()))
            .collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn resolves_plural_singular_short_and_qualified_names() {
        for word in ["po", "pods", "pod", "Pod", "PODS"] {
            check(&[word], &[("pods", &[])]);
        }
        check(&["deployments.apps"], &[("deployments", &[])]);
        check(&["deploy.v1.apps"], &[("deployments", &[])]);
    }

    #[test]
    fn names_follow_a_kind_or_a_slash() {
        check(&["pod", "a", "b"], &[("pods", &["a", "b"])]);
        check(&["pod/a", "deploy/b"], &[("pods", &["a"]), ("deployments", &["b"])]);
        check(&["po,deploy"], &[("pods", &[]), ("deployments", &[])]);
        check(&["all"], &[("pods", &[]), ("deployments", &[])]);
    }

    #[test]
    fn typo_gets_a_suggestion() {
        let advice = |word: &str| kinds().find(word).expect_err(word).advice;
        assert_eq!(advice("deploymnts"), "did you mean deployments?");
        assert_eq!(advice("pdo"), "did you mean pods?");
        assert_eq!(advice("zebra"), "run `xebec api-resources` for a list of supported resources");
        let manifest = |version: &str, kind: &str| kinds().find_manifest(version, kind).expect_err(kind).advice;
        assert_eq!(manifest("extensions/v1beta1", "Deployment"), "Deployment is in apps/v1");
        assert_eq!(manifest("apps/v1", "deployment"), "kinds are case-sensitive: use Deployment");
        assert_eq!(manifest("apps/v1", "Deploymnt"), "did you mean deployments?");
    }

    #[test]
    fn rejects_malformed_or_unknown_selections() {
        for words in [&["pod/a", "b"][..], &["pod/"], &["pod/a/b"], &["pdo"], &["pods.apps"]] {
            let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
            assert!(kinds().select(&words).is_err(), "{words:?}");
        }
    }
}
