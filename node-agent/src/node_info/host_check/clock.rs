//! Checks that the clock is accurate enough for certificates and tokens, on its own and compared with a master's.

use jiff::{SignedDuration, Timestamp};

use super::Finding;

const CHECK: &str = "clock";
const REMEDY: &str = "set the clock and keep it synchronized: `timedatectl set-ntp true`, or install chrony";
/// 2026-01-01. A machine without a clock battery starts at 1970, or at the date of its image.
const EARLIEST_PLAUSIBLE_TIME: Timestamp = Timestamp::constant(1_767_225_600, 0);
/// With a larger skew, timestamps in statuses and events are misleading.
const WARNING_SKEW: SignedDuration = SignedDuration::from_secs(30);
/// Masters backdate certificates by this much.
const MAX_SKEW: SignedDuration = SignedDuration::from_hours(1);

/// Checks that the clock has been set at all.
pub fn clock() -> Finding {
    check_plausible(Timestamp::now())
}

fn check_plausible(now: Timestamp) -> Finding {
    match now < EARLIEST_PLAUSIBLE_TIME {
        true => Finding::failed(
            CHECK,
            format!("the system time is {now:.0}, which is before this binary was built"),
            REMEDY,
        ),
        false => Finding::passed(CHECK, format!("the system time is {now:.0}")),
    }
}

/// Compares the local clock with the time that a master reported between `sent_at` and `received_at`. The response
/// latency does not count as skew.
pub(super) fn compare(master: &str, master_time: Timestamp, (sent_at, received_at): (Timestamp, Timestamp)) -> Finding {
    let (ahead, behind) = (sent_at.duration_since(master_time), master_time.duration_since(received_at));
    let (difference, side) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    if difference <= WARNING_SKEW {
        return Finding::passed(CHECK, format!("agrees with {master}"));
    }
    let finding = Finding::failed(CHECK, format!("{} s {side} the clock of {master}", difference.as_secs()), REMEDY);
    if difference >= MAX_SKEW { finding } else { finding.into_warning() }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[test]
    fn unset_clock_fails_the_check() {
        assert!(check_plausible(Timestamp::UNIX_EPOCH).is_failure());
        assert_eq!(clock().status, Status::Passed);
    }

    #[test]
    fn skew_is_reported_but_response_latency_is_not() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let status = |master_time| compare("m1", at(master_time), (at(10_000), at(10_100))).status;
        assert_eq!([9_990, 10_090].map(status), [Status::Passed; 2]);
        assert_eq!([9_900, 10_200].map(status), [Status::Warning; 2]);
        assert_eq!([0, 20_000].map(status), [Status::Failed; 2]);
    }
}
