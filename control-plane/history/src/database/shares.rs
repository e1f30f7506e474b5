//! Decides whose records go first when the journal is full, so that nobody can push out the history of others.

use std::collections::BTreeMap;

use prost::Message;
use xebec_apiserver::cache::keys;
use xebec_proto::v1::{HistoryAction, JournalRecord};

use crate::coverage::prefix_of;

/// With a smaller share than this, dropping frees too little, and the oldest records go instead.
const MIN_SHARE: f64 = 0.1;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Routine,
    User(String),
    /// Its editors can write as any number of ServiceAccounts.
    Namespace(String),
}

impl Group {
    fn of(record: &JournalRecord) -> Vec<Group> {
        let Some(key) = keys::parse(&record.key).filter(|_| record.action() != HistoryAction::Erased) else {
            return Vec::new();
        };
        if record.routine {
            return vec![Group::Routine];
        }
        let user = if record.impersonator.is_empty() { &record.user } else { &record.impersonator };
        vec![Group::User(user.clone()), Group::Namespace(key.namespace.unwrap_or_default().to_owned())]
    }

    pub(super) fn contains(&self, record: &JournalRecord) -> bool {
        Group::of(record).contains(self)
    }

    /// Of each kind in each namespace, the last dropped record stays as a mark, with that key prefix as its message. The
    /// marks are copied to other masters with the records.
    pub(super) fn drop_from(&self, records: &mut Vec<JournalRecord>) {
        let mut marks = BTreeMap::new();
        for JournalRecord { key, revision, time_ms, routine, .. } in
            records.extract_if(.., |record| self.contains(record))
        {
            let message = prefix_of(&key).to_owned();
            marks.insert(message.clone(), JournalRecord { revision, time_ms, routine, message, ..Default::default() });
        }
        records.extend(marks.into_values());
        records.sort_by_key(|record| record.revision);
    }
}

#[derive(Default)]
pub(super) struct Shares {
    bytes: BTreeMap<Group, f64>,
    total: f64,
}

impl Shares {
    /// Adds a sample that stands for this many bytes.
    pub(super) fn add(&mut self, records: &[JournalRecord], bytes: u64) {
        let scale = bytes as f64 / records.iter().map(Message::encoded_len).sum::<usize>() as f64;
        self.total += bytes as f64;
        for record in records {
            for group in Group::of(record) {
                *self.bytes.entry(group).or_default() += record.encoded_len() as f64 * scale;
            }
        }
    }

    /// A user counts double, so that the others in their namespace are spared.
    pub(super) fn first_to_go(self) -> Option<Group> {
        let large = self.bytes.into_iter().filter(|(_, bytes)| *bytes >= self.total * MIN_SHARE);
        let rank = |(group, bytes): &(Group, f64)| match group {
            Group::Routine => u64::MAX,
            Group::User(_) => *bytes as u64 * 2,
            Group::Namespace(_) => *bytes as u64,
        };
        large.max_by_key(rank).map(|(group, _)| group)
    }
}
