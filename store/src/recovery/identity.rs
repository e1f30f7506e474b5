//! The identity of a data directory. It is verified on every start, so that disks cannot be swapped
//! between members or clusters.
//!
//! A member ID is generated for its directory and never outlives it, so it also serves as the disk's epoch: an empty
//! directory with a previously used ID is rejected (`mod.rs`), and a new ID cannot vote until it has caught up.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::disk::{Disk, small_file};
use crate::error::StoreError;

const FILE_NAME: &str = "member.json";

/// The cluster and member to which a data directory belongs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    format: u32,
    cluster_id: String,
    node_id: u64,
    /// Whether the directory must have an end mark. Those of older releases have none.
    #[serde(default)]
    pub(super) has_end_mark: bool,
}

/// The file's contents. The checksum prevents a bit flip from changing the identity.
#[derive(Serialize, Deserialize)]
struct IdentityFile {
    #[serde(flatten)]
    identity: Identity,
    /// Missing in files written by older releases.
    checksum: Option<u32>,
}

impl IdentityFile {
    fn of(identity: Identity) -> IdentityFile {
        IdentityFile { checksum: Some(identity.checksum()), identity }
    }

    fn checked(self) -> Result<Identity, String> {
        match self.checksum {
            Some(checksum) if checksum != self.identity.checksum() => Err("checksum mismatch".to_owned()),
            _ => Ok(self.identity),
        }
    }
}

impl Identity {
    fn checksum(&self) -> u32 {
        crc32c::crc32c(format!("{} {} {}", self.format, self.cluster_id, self.node_id).as_bytes())
    }

    pub(crate) fn new(cluster_id: &str, node_id: u64) -> Identity {
        Identity { format: 1, cluster_id: cluster_id.to_owned(), node_id, has_end_mark: false }
    }

    pub(super) fn with_end_mark(&self, has_end_mark: bool) -> Identity {
        Identity { has_end_mark, ..self.clone() }
    }

    pub(crate) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.node_id
    }

    /// Fails with `WrongDisk` unless this identity equals `expected_identity`.
    pub(crate) fn check(&self, expected_identity: &Identity, dir: &Path) -> Result<(), StoreError> {
        if *self == expected_identity.with_end_mark(self.has_end_mark) {
            return Ok(());
        }
        Err(StoreError::WrongDisk {
            path: dir.to_owned(),
            found: describe(self),
            expected: describe(expected_identity),
        })
    }
}

/// Reads a directory's identity. Returns `None` if it has never been used.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Identity>, StoreError> {
    let Some(bytes) = small_file::read(disk, dir, FILE_NAME)? else { return Ok(None) };
    let path = dir.join(FILE_NAME);
    let parsed = serde_json::from_slice::<IdentityFile>(&bytes).map_err(|error| error.to_string());
    parsed.and_then(IdentityFile::checked).map(Some).map_err(|reason| StoreError::Corrupt { path, reason })
}

/// Durably writes a directory's identity.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, expected_identity: &Identity) -> Result<(), StoreError> {
    let bytes = serde_json::to_vec(&IdentityFile::of(expected_identity.clone()))
        .expect("numbers and a string always serialize");
    small_file::write(disk, dir, FILE_NAME, &bytes)
}

fn describe(identity: &Identity) -> String {
    format!("member {:x} of cluster {}", identity.node_id, identity.cluster_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::memory::MemoryDisk;

    #[test]
    fn disk_of_other_member_or_cluster_is_rejected() {
        let (disk, dir) = (MemoryDisk::default(), Path::new("data"));
        assert!(read(&disk, dir).unwrap().is_none());
        let expected_identity = Identity::new("a", 1);
        write(&disk, dir, &expected_identity).unwrap();
        let found = read(&disk, dir).unwrap().unwrap();
        assert!(found.check(&expected_identity, dir).is_ok());
        for other in [Identity::new("a", 2), Identity::new("b", 1)] {
            assert!(matches!(found.check(&other, dir), Err(StoreError::WrongDisk { .. })));
        }
    }

    #[test]
    fn bit_flip_never_changes_identity() {
        let (disk, dir, expected_identity) = (MemoryDisk::default(), Path::new("data"), Identity::new("a1", 71));
        write(&disk, dir, &expected_identity).unwrap();
        let path = dir.join(FILE_NAME);
        let bits = 8 * disk.open(&path).unwrap().length().unwrap() as usize;
        let mut rejected = 0;
        for bit in 0..bits {
            let flip = || disk.damage(&path, bit / 8, |byte| *byte ^= 1 << (bit % 8));
            flip();
            match read(&disk, dir) {
                Ok(found) => assert_eq!(found.as_ref(), Some(&expected_identity), "bit {bit}"),
                Err(error) => rejected += usize::from(matches!(error, StoreError::Corrupt { .. })),
            }
            flip();
        }
        assert!(rejected > bits / 2, "{rejected} of {bits}");
    }

    #[test]
    fn file_without_checksum_is_accepted() {
        let (disk, dir) = (MemoryDisk::default(), Path::new("data"));
        let file = disk.create(&dir.join(FILE_NAME), 0).unwrap();
        file.write_at(0, br#"{"format":1,"cluster_id":"a","node_id":7}"#).unwrap();
        assert_eq!(read(&disk, dir).unwrap(), Some(Identity::new("a", 7)));
    }
}
