//! What a query can filter by. The index of topics lets it skip the blocks without a match.

use std::collections::BTreeSet;

use xebec_apiserver::cache::keys;
use xebec_proto::v1::JournalRecord;

/// An empty namespace stands for all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic<'a> {
    User(&'a str),
    Kind {
        group: &'a str,
        plural: &'a str,
        namespace: &'a str,
    },
    Namespace(&'a str),
    /// The records of a namespace that are not routine.
    Notable(&'a str),
}

impl Topic<'_> {
    pub(super) fn of(records: &[JournalRecord]) -> BTreeSet<Topic<'_>> {
        let mut topics = BTreeSet::new();
        for record in records {
            let Some(key) = keys::parse(&record.key) else { continue };
            topics.extend(
                [&record.user, &record.impersonator]
                    .into_iter()
                    .filter(|name| !name.is_empty())
                    .map(|name| Topic::User(name)),
            );
            for namespace in key.namespace.into_iter().chain([""]) {
                topics.insert(Topic::Kind { group: key.group, plural: key.plural, namespace });
                topics.insert(Topic::Namespace(namespace));
                topics.extend((!record.routine).then_some(Topic::Notable(namespace)));
            }
        }
        topics
    }

    pub(crate) fn key(self) -> String {
        match self {
            Topic::User(name) => format!("u{name}"),
            Topic::Kind { group, plural, namespace } => format!("k{group}/{plural}/{namespace}"),
            Topic::Namespace(name) => format!("n{name}"),
            Topic::Notable(name) => format!("N{name}"),
        }
    }
}
