//! Whether the clock is right enough for certificates and tokens: by itself, and beside that of a master.

use jiff::{SignedDuration, Timestamp};

use super::Finding;

const CHECK: &str = "clock";
const REMEDY: &str = "set the clock and keep it synchronized: `timedatectl set-ntp true`, or install chrony";
/// 2026-01-01. A machine without a battery for its clock starts at 1970, or at the date of its image.
const EARLIEST: Timestamp = Timestamp::constant(1_767_225_600, 0);
/// Beyond this, times in statuses and events mislead.
const NOTICEABLE: SignedDuration = SignedDuration::from_secs(30);
/// Masters backdate certificates by this much.
const TOO_FAR: SignedDuration = SignedDuration::from_hours(1);

/// Whether the clock has been set at all.
pub fn clock() -> Finding {
    plausible(Timestamp::now())
}

fn plausible(now: Timestamp) -> Finding {
    match now < EARLIEST {
        true => Finding::failed(CHECK, format!("it is {now:.0} here, which is before this program was built"), REMEDY),
        false => Finding::passed(CHECK, format!("it is {now:.0}")),
    }
}

/// Compares with the time that a master gave between `asked` and `answered`. A slow answer is no difference.
pub(super) fn compare(master: &str, theirs: Timestamp, (asked, answered): (Timestamp, Timestamp)) -> Finding {
    let (ahead, behind) = (asked.duration_since(theirs), theirs.duration_since(answered));
    let (difference, side) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    if difference <= NOTICEABLE {
        return Finding::passed(CHECK, format!("agrees with {master}"));
    }
    let finding = Finding::failed(CHECK, format!("{} s {side} the clock of {master}", difference.as_secs()), REMEDY);
    if difference >= TOO_FAR { finding } else { finding.tolerated() }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[test]
    fn a_clock_that_was_never_set_fails() {
        assert!(plausible(Timestamp::UNIX_EPOCH).is_failure());
        assert_eq!(clock().status, Status::Passed);
    }

    #[test]
    fn the_difference_to_a_master_counts_and_a_slow_answer_does_not() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let status = |theirs| compare("m1", at(theirs), (at(10_000), at(10_100))).status;
        assert_eq!([9_990, 10_090].map(status), [Status::Passed; 2]);
        assert_eq!([9_900, 10_200].map(status), [Status::Warning; 2]);
        assert_eq!([0, 20_000].map(status), [Status::Failed; 2]);
    }
}
