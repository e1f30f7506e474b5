//! Lists the entries that match a query, newest first.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message;
use xebec_apiserver::cache::keys::{self, ObjectKey};
use xebec_apiserver::encryption::Keyring;
use xebec_proto::v1::{HistoryEntry, JournalRecord, ListHistoryRequest, ListHistoryResponse, Target};

use crate::database::{Reader, Topic};
use crate::error::Result;
use crate::secrets;
use crate::viewer::{Viewer, Visible};

/// A page ends after this many blocks even if nothing matched, so that no filter makes one request read everything.
const MAX_BLOCKS: usize = 1_000;

pub(crate) struct Query {
    pub(crate) request: ListHistoryRequest,
    pub(crate) target: Target,
    /// Set if the target is one object.
    pub(crate) key: Option<Bytes>,
}

impl Query {
    pub(crate) fn run(&self, reader: &Reader, viewer: &Viewer, keyring: &Keyring) -> Result<ListHistoryResponse> {
        let newest = viewer.state.revision();
        let through = if self.request.through == 0 { newest } else { self.request.through.min(newest) };
        let oldest = self.oldest(reader)?;
        let limit = if self.request.limit == 0 { usize::MAX } else { self.request.limit as usize };
        let mut visible = HashMap::new();
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut next = through;
        for _ in 0..MAX_BLOCKS {
            let mut records = self.next_block(reader, next)?;
            records.retain(|record| oldest < record.revision && record.revision <= next);
            next = records.first().map_or(0, |first| first.revision - 1);
            records.retain(|record| self.matches(record, reader, viewer, &mut visible));
            while let Some(record) = records.pop_if(|_| entries.len() < limit && bytes < Reader::PAGE_BYTES) {
                // A slice would keep its whole block in memory.
                let [key, before, after] =
                    [&record.key, &record.before, &record.after].map(|part| Bytes::copy_from_slice(part));
                bytes += record.encoded_len();
                entries.push(entry(secrets::masked(keyring, JournalRecord { key, before, after, ..record })));
            }
            next = records.last().map_or(next, |left_over| left_over.revision);
            if next == 0 || !records.is_empty() {
                break;
            }
        }
        Ok(ListHistoryResponse { entries, gaps: reader.gaps(next.max(oldest), through)?, next })
    }

    /// The newest revision at which an entry that the query asks for may have been dropped for lack of space.
    pub(crate) fn dropped_through(&self, reader: &Reader, viewer: &Viewer) -> Result<Option<u64>> {
        if reader.coverage.dropped.is_empty() {
            return Ok(None);
        }
        let oldest = self.oldest(reader)?;
        let revisions = reader.coverage.dropped.iter().filter_map(|(prefix, dropped)| {
            let key = format!("{prefix}any");
            let key = ObjectKey { name: &self.target.name, ..keys::parse(key.as_bytes())? };
            let revision = if self.request.include_routine { dropped.any } else { dropped.notable };
            (revision > oldest && self.is_in_scope(&key) && viewer.authorize(&key).is_ok()).then_some(revision)
        });
        Ok(revisions.max())
    }

    /// A revision before all entries since the requested time.
    fn oldest(&self, reader: &Reader) -> Result<u64> {
        let time_ms = self.request.since_ms.saturating_sub(1);
        reader.last_until(reader.disorder.around(time_ms).map_or(time_ms, |start| start.saturating_sub(1)))
    }

    fn is_in_scope(&self, key: &ObjectKey<'_>) -> bool {
        let Target { resource, group, namespace, .. } = &self.target;
        (resource.is_empty() || (resource == key.plural && group == key.group))
            && (namespace.is_empty() || key.namespace == Some(namespace))
    }

    /// The last block up to the revision that can have a match.
    fn next_block(&self, reader: &Reader, revision: u64) -> Result<Vec<JournalRecord>> {
        let found = match &self.key {
            Some(key) => reader.last_of_object(key, revision)?,
            None => self.last_with_all_topics(reader, revision)?,
        };
        found.map_or(Ok(Vec::new()), |revision| reader.block_at(revision))
    }

    fn last_with_all_topics(&self, reader: &Reader, mut revision: u64) -> Result<Option<u64>> {
        let Target { group, resource: plural, namespace, .. } = &self.target;
        let topics = [
            Some(if self.request.include_routine { Topic::Namespace(namespace) } else { Topic::Notable(namespace) }),
            (!plural.is_empty()).then_some(Topic::Kind { group, plural, namespace }),
            (!self.request.user.is_empty()).then_some(Topic::User(&self.request.user)),
        ];
        // One round skips most; the caller checks the block's records in any case.
        for topic in topics.into_iter().flatten() {
            let Some(block) = reader.last_with_topic(&topic.key(), revision)? else { return Ok(None) };
            revision = block;
        }
        Ok(Some(revision))
    }

    /// `visible` caches the permissions for each kind in each namespace.
    fn matches(
        &self,
        record: &JournalRecord,
        reader: &Reader,
        viewer: &Viewer,
        visible: &mut HashMap<Vec<u8>, Visible>,
    ) -> bool {
        let Some(key) = keys::parse(&record.key) else { return false };
        let Query { request, target, .. } = self;
        let allows = |filter: &str, value: &str| filter.is_empty() || filter == value;
        let is_selected = self.is_in_scope(&key)
            && record.time_ms >= request.since_ms
            && allows(&target.name, key.name)
            && (allows(&request.user, &record.user) || request.user == record.impersonator)
            && (request.include_routine || !record.routine);
        if !is_selected {
            return false;
        }
        let scope = record.key[..record.key.len() - key.name.len()].to_vec();
        let authorize = || viewer.visible(reader, &ObjectKey { name: &target.name, ..key }).unwrap_or_default();
        visible.entry(scope).or_insert_with(authorize).contains(record.revision)
    }
}

pub(crate) fn entry(record: JournalRecord) -> HistoryEntry {
    let target = keys::parse(&record.key).map(|key| Target {
        group: key.group.to_owned(),
        resource: key.plural.to_owned(),
        namespace: key.namespace.unwrap_or_default().to_owned(),
        name: key.name.to_owned(),
        ..Target::default()
    });
    HistoryEntry { target, record: Some(record) }
}
