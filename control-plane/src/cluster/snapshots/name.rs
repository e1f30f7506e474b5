//! Snapshot file names, which encode the time, the revision and the master. Older snapshots sort first.

use std::fmt;
use std::str::FromStr;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

const SUFFIX: &str = ".snap";
/// Has no colons, which cause problems with some file systems and shells.
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_hours(1);

/// A name such as `20300131T120000Z-4711-m1.snap`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotName {
    /// When the snapshot was started, in whole seconds.
    pub taken: Timestamp,
    /// The latest revision in the snapshot.
    pub revision: u64,
    /// The name of the master that took it.
    pub master: String,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is not a snapshot name, such as 20300131T120000Z-4711-m1.snap; run `xebec snapshot list` to see \
     the names"
)]
pub struct NameError(String);

impl SnapshotName {
    /// Names a snapshot that is taken at `now`.
    pub fn new(now: Timestamp, revision: u64, master: &str) -> SnapshotName {
        let taken = Timestamp::from_second(now.as_second()).unwrap_or(now);
        SnapshotName { taken, revision, master: master.to_owned() }
    }

    /// Whether the timestamp is so far in the future that the clock must have been wrong. Tolerates small clock skew
    /// between masters.
    pub(super) fn is_in_future(&self, now: Timestamp) -> bool {
        self.taken.duration_since(now) > MAX_CLOCK_SKEW
    }

    fn parse(text: &str) -> Option<SnapshotName> {
        let (time, rest) = text.strip_suffix(SUFFIX)?.split_once('-')?;
        let (revision, master) = rest.split_once('-')?;
        let taken = DateTime::strptime(TIME_FORMAT, time).ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp();
        let name = SnapshotName { taken, revision: revision.parse().ok()?, master: master.to_owned() };
        // Validate strictly, because the name is used in paths.
        let is_valid = xebec_model::names::dns_subdomain(master).is_ok() && name.to_string() == text;
        is_valid.then_some(name)
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}{SUFFIX}", self.taken.strftime(TIME_FORMAT), self.revision, self.master)
    }
}

impl FromStr for SnapshotName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<SnapshotName, NameError> {
        SnapshotName::parse(text).ok_or_else(|| NameError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_encodes_time_revision_and_master() {
        let name = SnapshotName::new("2030-01-31T12:00:00.5Z".parse().unwrap(), 4711, "m-1.example");
        assert_eq!(name.to_string(), "20300131T120000Z-4711-m-1.example.snap");
        assert_eq!(name.to_string().parse::<SnapshotName>().unwrap(), name);
    }

    #[test]
    fn other_file_names_are_rejected() {
        for text in [
            "",
            "backup.snap",
            "20300131T120000Z-4711-m1.snap.part",
            "20300131T120000Z-4711-.snap",
            "20300131T120000Z-+4711-m1.snap",
            "20300131T120000Z-4711-../../m1.snap",
            "20300132T120000Z-4711-m1.snap",
            "2030131T120000Z-4711-m1.snap",
        ] {
            assert!(text.parse::<SnapshotName>().is_err(), "{text}");
        }
    }
}
