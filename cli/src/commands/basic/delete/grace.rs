//! The grace period of a deletion. With a grace period of zero, the pod object is removed while its containers may
//! still run, and a replacement starts alongside them. So, as in kubectl, only `--force` requests zero.

use anyhow::{Result, ensure};

use crate::args::DeletionOptions;
use crate::print;

/// Returns the grace period to request in seconds; `None` uses the pod's own.
pub(super) fn period(deletion: &DeletionOptions) -> Result<Option<u32>> {
    let requested = deletion.grace_period.and_then(|seconds| u32::try_from(seconds).ok());
    ensure!(!deletion.now || requested.is_none(), "--now and --grace-period cannot be specified together");
    let wanted = if deletion.now { Some(1) } else { requested };
    let seconds = wanted.unwrap_or_default();
    ensure!(!deletion.force || seconds == 0, "--force and --grace-period greater than 0 cannot be specified together");
    Ok(if deletion.force { Some(0) } else { wanted.map(|seconds| seconds.max(1)) })
}

/// Warns about the consequences of a forced deletion.
pub(super) fn warn(period: Option<u32>) {
    if period == Some(0) {
        print::note(
            "Warning: Immediate deletion does not wait for confirmation that the running resource has been terminated. \
             The resource may continue to run on the cluster indefinitely.",
        );
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command};

    fn check(flags: &str, expected: Result<Option<u32>, &str>) {
        let line = format!("xebec delete pod a {flags}");
        let Command::Delete(arguments) = Arguments::parse_from(line.split_whitespace()).command else {
            panic!("{line} should parse as delete")
        };
        let found = period(&arguments.deletion).map_err(|error| error.to_string());
        assert_eq!(found, expected.map_err(str::to_owned), "{flags}");
    }

    #[test]
    fn only_force_requests_a_zero_grace_period() {
        check("", Ok(None));
        check("--grace-period=0", Ok(Some(1)));
        check("--grace-period 0", Ok(Some(1)));
        check("--grace-period 30", Ok(Some(30)));
        check("--grace-period=-1", Ok(None));
        check("--now", Ok(Some(1)));
        check("--force", Ok(Some(0)));
        check("--force --grace-period=0", Ok(Some(0)));
        check("--force --grace-period=-1", Ok(Some(0)));
    }

    #[test]
    fn conflicting_flags_are_rejected_like_kubectl() {
        let force = "--force and --grace-period greater than 0 cannot be specified together";
        check("--force --grace-period=5", Err(force));
        check("--force --now", Err(force));
        check("--now --grace-period=0", Err("--now and --grace-period cannot be specified together"));
    }
}
