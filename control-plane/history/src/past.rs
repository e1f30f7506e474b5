//! Finds what objects were at a revision.
//!
//! The journal needs no copy of the state: an object was what its next change replaced, or what it is now if there is
//! none. If that version is older than the revision, it is exact. Otherwise only its status can have differed, provided
//! that no gap lies between.

use std::ops::ControlFlow;

use bytes::Bytes;
use xebec_kv::State;

use crate::coverage::ORIGIN;
use crate::database::{Neighbours, Reader, Version};
use crate::error::Result;

pub(crate) struct Past<'a> {
    pub(crate) reader: &'a Reader,
    pub(crate) state: &'a State,
    pub(crate) at: u64,
}

pub(crate) struct Found {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// `None` if the value may have had another status.
    pub(crate) revision: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Page {
    pub(crate) found: Vec<Found>,
    /// Whether a gap or an erasure hides an object.
    pub(crate) is_incomplete: bool,
    pub(crate) has_more: bool,
    bytes: usize,
}

enum Lookup {
    Exact(Bytes, u64),
    WithoutStatus(Bytes),
    Absent,
    Unknown,
}

impl Past<'_> {
    pub(crate) fn get(&self, key: &[u8]) -> Result<Page> {
        let mut page = Page::default();
        page.add(key, self.look_up(key, self.reader.neighbours(key, self.at)?)?);
        Ok(page)
    }

    /// Merges the objects that have records with those that exist now, in key order.
    pub(crate) fn list(&self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Page> {
        let coverage = &self.reader.coverage;
        // An object that was deleted in a gap may have left no trace.
        let mut dropped = coverage.dropped.iter().filter(|(scope, _)| scope.as_bytes().starts_with(prefix));
        let has_gap_since = !coverage.covers(self.at, self.state.revision());
        let is_incomplete = (has_gap_since && !coverage.covers(ORIGIN, self.at))
            || dropped.any(|(_, dropped)| has_gap_since || dropped.any > self.at);
        let mut page = Page { is_incomplete, ..Page::default() };
        let mut add = |key: &[u8], neighbours| -> Result<ControlFlow<()>> {
            page.add(key, self.look_up(key, neighbours)?);
            let is_full = (limit > 0 && page.found.len() >= limit) || page.bytes >= Reader::PAGE_BYTES;
            Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };
        let mut existing = self.state.range(prefix, Some(after)).map(|pair| pair.key).peekable();
        let mut flow = self.reader.each_object(prefix, after, self.at, |key, neighbours| {
            let mut flow = ControlFlow::Continue(());
            while let Some(unchanged) = existing.next_if(|next| flow.is_continue() && **next < *key) {
                flow = add(&unchanged, Neighbours::default())?;
            }
            existing.next_if(|next| next == key);
            if flow.is_break() { Ok(flow) } else { add(key, neighbours) }
        })?;
        while flow.is_continue()
            && let Some(unchanged) = existing.next()
        {
            flow = add(&unchanged, Neighbours::default())?;
        }
        Ok(Page { has_more: flow.is_break(), ..page })
    }

    fn look_up(&self, key: &[u8], Neighbours { earlier, later, erased }: Neighbours) -> Result<Lookup> {
        let Reader { coverage, erasures, .. } = self.reader;
        if erasures.hides(key, self.at) || erased > self.at {
            return Ok(Lookup::Unknown);
        }
        // A restored cluster has versions that are older than changes which it has lost.
        let last_change = earlier.map_or(0, |version| version.revision);
        let earlier = earlier.filter(|version| coverage.covers_object(key, version.revision, self.at));
        if earlier.is_some_and(|version| !version.exists) {
            return Ok(Lookup::Absent);
        }
        let until = later.map_or(self.state.revision(), |version| version.revision);
        Ok(match (earlier, self.replaced(key, later)?) {
            (_, Some((value, written)))
                if (last_change..=self.at).contains(&written)
                    && coverage.proves_unchanged(key, written, self.at, until) =>
            {
                Lookup::Exact(value, written)
            }
            (Some(version), _) => match self.reader.record_at(version.revision)? {
                Some(record) if record.revision == self.at => Lookup::Exact(record.after, self.at),
                Some(record) => Lookup::WithoutStatus(record.after),
                None => Lookup::Unknown,
            },
            (None, next) if coverage.covers_object(key, self.at, until) => {
                next.map_or(Lookup::Absent, |(value, _)| Lookup::WithoutStatus(value))
            }
            _ if coverage.covers_object(key, ORIGIN, self.at) && erased == 0 && !erasures.hides(key, ORIGIN) => {
                Lookup::Absent
            }
            _ => Lookup::Unknown,
        })
    }

    /// The value that the next change replaced, or the current one, and the revision that wrote it.
    fn replaced(&self, key: &[u8], later: Option<Version>) -> Result<Option<(Bytes, u64)>> {
        Ok(match later {
            None => self.state.get(key).map(|current| (current.value, current.mod_revision)),
            Some(Version { exists: false, .. }) => None,
            Some(version) => {
                self.reader.record_at(version.revision)?.map(|record| (record.before, record.before_revision))
            }
        })
    }
}

impl Page {
    fn add(&mut self, key: &[u8], lookup: Lookup) {
        self.is_incomplete |= matches!(lookup, Lookup::Unknown);
        let (value, revision) = match lookup {
            Lookup::Exact(value, revision) => (value, Some(revision)),
            Lookup::WithoutStatus(value) => (value, None),
            Lookup::Absent | Lookup::Unknown => return,
        };
        self.bytes += value.len();
        // A slice would keep its whole block in memory.
        self.found.push(Found { key: Bytes::copy_from_slice(key), value: Bytes::copy_from_slice(&value), revision });
    }
}
