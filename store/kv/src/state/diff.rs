//! Computes the difference between two states without visiting their shared structure.
//!
//! A checkpoint writes only this difference. Both states come from the same history, so their maps share every
//! unchanged node.

use bytes::Bytes;
use imbl::ordmap::DiffItem;

use crate::model::Revision;
use crate::mvcc::chain::Chain;
use crate::mvcc::version::Version;
use crate::record::VersionRecord;
use crate::state::State;

/// One difference between an older and a newer state.
#[derive(Clone, Copy, Debug)]
pub enum VersionChange<'a> {
    /// The newer state added this version.
    Added(VersionRef<'a>),
    /// The newer state compacted this version.
    Removed(VersionRef<'a>),
    /// The newer state compacted this version and all earlier ones, and does not retain the version that replaced it. A
    /// copy that still has it cannot detect that it is obsolete.
    Buried(VersionRef<'a>),
}

/// A borrowed version. Nothing is copied until it is read.
#[derive(Clone, Copy, Debug)]
pub struct VersionRef<'a> {
    key: &'a Bytes,
    version: &'a Version,
}

impl<'a> VersionRef<'a> {
    pub fn key(self) -> &'a Bytes {
        self.key
    }

    /// Returns the revision that wrote the version.
    pub fn mod_revision(self) -> Revision {
        self.version.mod_revision
    }

    /// Returns the full record.
    pub fn record(self) -> VersionRecord {
        VersionRecord::new(self.key, self.version)
    }
}

impl State {
    /// Returns the changes from `older` to this state.
    pub fn changes_since<'a>(&'a self, older: &'a State) -> impl Iterator<Item = VersionChange<'a>> {
        let compacted = self.compact_revision;
        older.chains.diff(&self.chains).flat_map(move |item| match item {
            DiffItem::Add(key, chain) => chain_changes(key, None, Some(chain), compacted),
            DiffItem::Update { old: (key, old), new: (_, new) } => chain_changes(key, Some(old), Some(new), compacted),
            DiffItem::Remove(key, chain) => chain_changes(key, Some(chain), None, compacted),
        })
    }
}

/// Versions are only ever added at the new end and removed at the old one.
fn chain_changes<'a>(
    key: &'a Bytes,
    old: Option<&'a Chain>,
    new: Option<&'a Chain>,
    compacted: Revision,
) -> impl Iterator<Item = VersionChange<'a>> {
    let newest_old = old.map_or(0, |chain| chain.latest().mod_revision);
    let oldest_new = new.map_or(Revision::MAX, |chain| chain.oldest().mod_revision);
    let removed = move || old.into_iter().flat_map(move |chain| chain.up_to(oldest_new - 1));
    let purged = removed().next().filter(|newest| newest.value.is_some() && oldest_new > compacted);
    let added = new.into_iter().flat_map(move |chain| chain.after(newest_old));
    let version_ref = move |version| VersionRef { key, version };
    let purged = purged.into_iter().map(move |version| VersionChange::Buried(version_ref(version)));
    let removed = removed().map(move |version| VersionChange::Removed(version_ref(version)));
    purged.chain(removed).chain(added.map(move |version| VersionChange::Added(version_ref(version))))
}
