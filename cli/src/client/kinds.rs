//! Words to kinds: `po`, `pods`, `Pod`, `deployments.apps`, `pod/web-1`, `all`.

use anyhow::{Result, bail};
use xebec_proto::v1::{Kind, KindsRequest};

use super::Session;

/// A word that names no kind of this cluster.
#[derive(Debug, thiserror::Error)]
#[error("this cluster has no kind {word:?}")]
pub(crate) struct UnknownKind {
    pub(super) word: String,
    /// What was meant, most likely; else where all are listed.
    pub(crate) advice: String,
}

/// How alike two words are of which one is a slip of the other: clap takes 0.7 for flags, and kinds are more alike.
const ALIKE: f64 = 0.8;

/// The kinds that the cluster serves.
pub(crate) struct Kinds(Vec<Kind>);

/// A kind, and the names asked for; none means all of it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Selected {
    /// The kind.
    pub(crate) kind: Kind,
    /// In the order given.
    pub(crate) names: Vec<String>,
    /// Where they are, if not in the session's namespace.
    pub(crate) namespace: Option<String>,
    /// A subresource of them, or nothing.
    pub(crate) part: String,
}

impl From<Vec<Kind>> for Kinds {
    fn from(kinds: Vec<Kind>) -> Kinds {
        Kinds(kinds)
    }
}

impl Kinds {
    /// Asks the cluster.
    pub(crate) async fn fetch(session: &Session) -> Result<Kinds> {
        let answer = session.ask(KindsRequest {}, |mut client, message| async move {
            client.kinds(message).await.map(|answer| {
                let cluster_id = answer.metadata().get(xebec_proto::dial::CLUSTER_ID_HEADER).cloned();
                answer.map(|kinds| (cluster_id, kinds))
            })
        });
        let (cluster_id, answer) = answer.await?;
        session.masters.learn(cluster_id.as_ref().and_then(|id| id.to_str().ok()), &answer.masters);
        Ok(Kinds::from(answer.kinds))
    }

    /// Each in every version that is served; the preferred one comes first.
    pub(crate) fn all(&self) -> &[Kind] {
        &self.0
    }

    /// The kind that `word` names.
    pub(crate) fn find(&self, word: &str) -> Result<&Kind, UnknownKind> {
        let lower = word.to_ascii_lowercase();
        let (name, group) = lower.split_once('.').map_or((lower.as_str(), None), |(name, group)| (name, Some(group)));
        let found = self.0.iter().find(|kind| is_called(kind, name) && group.is_none_or(|group| in_group(kind, group)));
        found.ok_or_else(|| self.unknown(word))
    }

    /// The kind of a manifest.
    pub(crate) fn find_manifest(&self, api_version: &str, kind: &str) -> Result<&Kind, UnknownKind> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let matches = |known: &&Kind| known.group == group && known.version == version && known.kind == kind;
        self.0.iter().find(matches).ok_or_else(|| {
            let word = format!("{api_version} {kind}");
            match self.0.iter().find(|known| known.kind.eq_ignore_ascii_case(kind)) {
                Some(known) if known.kind == kind => {
                    UnknownKind { word, advice: format!("{kind} is in {}", api_version_of(known)) }
                }
                Some(known) => UnknownKind { word, advice: format!("kinds are written as in {}", known.kind) },
                None => UnknownKind { advice: self.unknown(kind).advice, word },
            }
        })
    }

    /// What a command line's words name.
    pub(crate) fn select(&self, words: &[String]) -> Result<Vec<Selected>> {
        let Some(first) = words.first() else { bail!("name a kind, for example `pods`") };
        if words.iter().any(|word| word.contains('/')) {
            return words.iter().map(|word| self.select_one(word)).collect();
        }
        let kinds = first.split(',').map(|word| self.expand(word)).collect::<Result<Vec<_>, _>>()?;
        let names = &words[1..];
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
                "{word:?} is not KIND/NAME; either all words are KIND/NAME, or the first is a kind and the others names"
            ),
        }
    }

    /// `all` and other categories stand for several kinds, each in the version that comes first.
    fn expand(&self, word: &str) -> Result<Vec<&Kind>, UnknownKind> {
        let same = |one: &Kind, other: &Kind| (&one.group, &one.plural) == (&other.group, &other.plural);
        let mut members: Vec<&Kind> = Vec::new();
        for kind in self.0.iter().filter(|kind| kind.categories.iter().any(|category| category == word)) {
            if !members.iter().any(|member| same(member, kind)) {
                members.push(kind);
            }
        }
        if members.is_empty() { self.find(word).map(|kind| vec![kind]) } else { Ok(members) }
    }

    fn unknown(&self, word: &str) -> UnknownKind {
        let advice = match self.alike(word) {
            Some(meant) => format!("did you mean {}?", meant.plural),
            None => "`xebec api-resources` lists the kinds that there are".to_owned(),
        };
        UnknownKind { word: word.to_owned(), advice }
    }

    fn alike(&self, word: &str) -> Option<&Kind> {
        let word = word.to_ascii_lowercase();
        let likeness = |kind: &Kind| strsim::jaro(&word, &kind.plural).max(strsim::jaro(&word, &kind.singular));
        let best = self.0.iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)))?;
        (likeness(best) > ALIKE).then_some(best)
    }
}

/// `v1`, `apps/v1`
pub(crate) fn api_version_of(kind: &Kind) -> String {
    if kind.group.is_empty() { kind.version.clone() } else { format!("{}/{}", kind.group, kind.version) }
}

fn is_called(kind: &Kind, name: &str) -> bool {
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
        let found: Vec<_> = selected.iter().map(|one| (one.kind.plural.as_str(), one.names.clone())).collect();
        let expected: Vec<_> = expected
            .iter()
            .map(|(kind, names)| (*kind, names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()))
            .collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn every_way_to_name_a_kind_is_understood() {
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
    fn a_slip_is_told_with_what_was_meant() {
        let advice = |word: &str| kinds().find(word).expect_err(word).advice;
        assert_eq!(advice("deploymnts"), "did you mean deployments?");
        assert_eq!(advice("pdo"), "did you mean pods?");
        assert_eq!(advice("zebra"), "`xebec api-resources` lists the kinds that there are");
        let manifest = |version: &str, kind: &str| kinds().find_manifest(version, kind).expect_err(kind).advice;
        assert_eq!(manifest("extensions/v1beta1", "Deployment"), "Deployment is in apps/v1");
        assert_eq!(manifest("apps/v1", "deployment"), "kinds are written as in Deployment");
        assert_eq!(manifest("apps/v1", "Deploymnt"), "did you mean deployments?");
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        for words in [&["pod/a", "b"][..], &["pod/"], &["pod/a/b"], &["pdo"], &["pods.apps"]] {
            let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
            assert!(kinds().select(&words).is_err(), "{words:?}");
        }
    }
}
