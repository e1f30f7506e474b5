//! ID ranges for pods with user namespaces (`hostUsers: false`). Each such pod gets a range of host IDs that nothing
//! else on the node uses. Its root maps to the first of them and owns nothing on the node.

use std::collections::BTreeSet;

/// The number of user and group IDs per pod, starting at 0. Images use no higher ones.
pub const IDS_PER_POD: u32 = 1 << 16;
/// The first host ID for pods. `useradd` and systemd allocate only lower ones.
const FIRST: u32 = 0x7000_0000;
/// The start of systemd's foreign UID range. Some software also rejects IDs from 2^31 upwards.
const END: u32 = 0x7ffe_0000;
/// The name prefix of the marker file that records a range.
const FILE_PREFIX: &str = "users-";

/// The ID range of one pod. The default is the host's own range, which is never allocated to a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UserRange(u32);

impl UserRange {
    /// Returns the lowest free range, or `None` if all are taken.
    pub fn free(taken: &BTreeSet<UserRange>) -> Option<UserRange> {
        (FIRST..END).step_by(IDS_PER_POD as usize).map(UserRange).find(|range| !taken.contains(range))
    }

    /// Returns the host ID of the pod's root.
    pub fn root(self) -> u32 {
        self.0
    }

    /// Maps a user or group ID in the pod to its host ID, or returns `None` if it is out of range.
    pub fn to_host_id(self, id: u32) -> Option<u32> {
        (id < IDS_PER_POD).then(|| self.0 + id)
    }

    /// Returns the name of the range's marker file.
    pub fn file_name(self) -> String {
        format!("{FILE_PREFIX}{}", self.0)
    }

    /// Parses the name of a marker file.
    pub fn from_file_name(name: &str) -> Option<UserRange> {
        name.strip_prefix(FILE_PREFIX)?.parse().ok().map(UserRange)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_do_not_overlap_and_are_reused() {
        let mut taken = BTreeSet::new();
        let allocated = [(); 3].map(|()| {
            let range = UserRange::free(&taken).unwrap();
            taken.insert(range);
            range
        });
        assert!(allocated.windows(2).all(|pair| pair[0].to_host_id(IDS_PER_POD - 1) < pair[1].to_host_id(0)));
        taken.remove(&allocated[1]);
        assert_eq!(UserRange::free(&taken), Some(allocated[1]), "a released range is reused");
        let all_ranges = (FIRST..END).step_by(IDS_PER_POD as usize).map(UserRange).collect();
        assert_eq!(UserRange::free(&all_ranges), None);
    }

    #[test]
    fn range_round_trips_through_its_file_name() {
        let range = UserRange::free(&BTreeSet::new()).unwrap();
        assert_eq!(UserRange::from_file_name(&range.file_name()), Some(range));
        assert_eq!([UserRange::from_file_name("net"), UserRange::from_file_name("users-x")], [None, None]);
        assert_eq!((range.to_host_id(0), range.to_host_id(IDS_PER_POD)), (Some(range.root()), None));
    }
}
