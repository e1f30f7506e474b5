//! Reads, verifies and summarizes an exported file.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use xebec_kv::{Revision, State};

use crate::disk::{DiskFile, io_error};
use crate::error::StoreError;
use crate::member::Member;
use crate::snapshot::file;
use crate::state::StateImage;

/// A summary of a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateSummary {
    /// The cluster that the state was exported from.
    pub cluster_id: String,
    pub revision: Revision,
    /// The oldest readable revision.
    pub compact_revision: Revision,
    /// The last log entry included in the state.
    pub applied_index: u64,
    /// The state hash, which all members of the cluster had at that entry.
    pub hash: u64,
    /// The latest leader timestamp, in Unix milliseconds.
    pub time_ms: u64,
    pub members: Vec<Member>,
    /// The usage of all keys.
    pub total: KeyUsage,
    /// The usage per group, as assigned by the caller's grouping function.
    pub groups: BTreeMap<String, KeyUsage>,
    /// The size of the file.
    pub file_bytes: u64,
}

/// The key count and size of a set of keys, excluding history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyUsage {
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

impl KeyUsage {
    fn add(&mut self, bytes: usize) {
        self.keys += 1;
        self.bytes += bytes as u64;
    }
}

/// The state in an exported file.
pub struct SavedState {
    cluster_id: String,
    pub(super) image: StateImage,
    file_bytes: u64,
}

impl SavedState {
    /// Reads a file and verifies all checksums and the state hash.
    pub fn read(path: &Path) -> Result<SavedState, StoreError> {
        let file = File::open(path).map_err(io_error("open", path))?;
        let file_bytes = DiskFile::length(&file).map_err(io_error("read", path))?;
        let (cluster_id, image) = file::read_any(&file)
            .map_err(|error| StoreError::Corrupt { path: path.to_owned(), reason: error.to_string() })?;
        Ok(SavedState { cluster_id, image, file_bytes })
    }

    pub fn state(&self) -> &State {
        &self.image.state
    }

    /// Summarizes the state. `group` maps a key to its group name.
    pub fn summary(&self, group: impl Fn(&[u8]) -> String) -> StateSummary {
        summarize(self.cluster_id.clone(), &self.image, self.file_bytes, group)
    }
}

/// Reads, verifies and summarizes a file. `group` maps a key to its group name.
pub fn inspect(path: &Path, group: impl Fn(&[u8]) -> String) -> Result<StateSummary, StoreError> {
    SavedState::read(path).map(|saved| saved.summary(group))
}

pub(super) fn summarize(
    cluster_id: String,
    image: &StateImage,
    file_bytes: u64,
    group: impl Fn(&[u8]) -> String,
) -> StateSummary {
    let (mut total, mut groups) = (KeyUsage::default(), BTreeMap::<String, KeyUsage>::new());
    for kv in image.state.range(b"", None) {
        let bytes = kv.key.len() + kv.value.len();
        total.add(bytes);
        groups.entry(group(&kv.key)).or_default().add(bytes);
    }
    StateSummary {
        cluster_id,
        revision: image.state.revision(),
        compact_revision: image.state.compact_revision(),
        applied_index: image.applied_index(),
        hash: image.state.hash(),
        time_ms: image.state.time_ms(),
        members: image.membership.nodes().map(|(id, node)| Member::from_node(*id, node)).collect(),
        total,
        groups,
        file_bytes,
    }
}
