//! Distinguishes a slow start from one that hangs, so that no fixed time limit fails a start on a slow machine.
//!
//! A process makes progress while it or one of its children uses the CPU, waits for the CPU, or waits for a disk.

use std::fs;
use std::time::{Duration, Instant};

use super::processes;

/// The unit of CPU time in `/proc`.
const TICK: Duration = Duration::from_millis(10);
/// A process that uses less than one CPU divided by this number is only running its timers.
const IDLE_SHARE: u32 = 50;
/// Minimum time between samples; each one reads the state of all processes.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks whether a process is making progress.
#[derive(Debug)]
pub struct Activity {
    last: Sample,
    sampled_at: Instant,
    active_at: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sample {
    ticks: u64,
    /// Runnable, or in uninterruptible sleep.
    is_busy: bool,
}

impl Default for Activity {
    fn default() -> Activity {
        Activity { last: Sample::default(), sampled_at: Instant::now(), active_at: Instant::now() }
    }
}

impl Activity {
    /// Returns how long there has been no progress. A missing process makes no progress.
    pub fn idle_time(&mut self, pid: Option<u32>) -> Duration {
        let now = Instant::now();
        if now.duration_since(self.sampled_at) >= SAMPLE_INTERVAL {
            self.record(pid.map(sample).unwrap_or_default(), now);
        }
        self.sampled_at.duration_since(self.active_at)
    }

    fn record(&mut self, sample: Sample, now: Instant) {
        let used = TICK.saturating_mul(u32::try_from(sample.ticks.saturating_sub(self.last.ticks)).unwrap_or(u32::MAX));
        if sample.is_busy || used >= now.duration_since(self.sampled_at) / IDLE_SHARE {
            self.active_at = now;
        }
        (self.last, self.sampled_at) = (sample, now);
    }
}

fn sample(pid: u32) -> Sample {
    let mut sum = Sample::default();
    for other_pid in processes::all() {
        let stat = fs::read_to_string(format!("/proc/{other_pid}/stat")).ok().and_then(|line| parse(&line));
        if let Some((_, process_sample)) = stat.filter(|(parent, _)| other_pid == pid || *parent == pid) {
            let threads = fs::read_dir(format!("/proc/{other_pid}/task")).into_iter().flatten().flatten();
            let mut threads = threads.filter_map(|thread| parse(&fs::read_to_string(thread.path().join("stat")).ok()?));
            sum.ticks += process_sample.ticks;
            sum.is_busy |= threads.any(|(_, thread)| thread.is_busy);
        }
    }
    sum
}

/// Parses a line of `/proc/PID/stat`. Returns the parent PID, and the CPU time of the process including its exited
/// children.
fn parse(line: &str) -> Option<(u32, Sample)> {
    let fields: Vec<&str> = line.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = fields.get(11..15)?.iter().filter_map(|field| field.parse::<u64>().ok()).sum();
    Some((fields[1].parse().ok()?, Sample { ticks, is_busy: matches!(fields[0], "R" | "D") }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_and_waiting_for_a_disk_are_progress_but_timers_are_not() {
        let mut activity = Activity::default();
        let start = activity.sampled_at;
        let mut idle = |second: u64, ticks: u64, is_busy: bool| {
            activity.record(Sample { ticks, is_busy }, start + Duration::from_secs(second));
            activity.sampled_at.duration_since(activity.active_at).as_secs()
        };
        let idle = [idle(100, 5000, false), idle(200, 5010, false), idle(300, 5020, false), idle(400, 5020, true)];
        assert_eq!(idle, [0, 100, 200, 0]);
    }

    #[test]
    fn the_kernel_shows_a_running_process_as_busy() {
        assert!(sample(std::process::id()).is_busy);
        let line = "7 (a) b) D 1 7 7 0 -1 4194560 9 0 0 0 10 20 30 40 20 0";
        assert_eq!(parse(line), Some((1, Sample { ticks: 100, is_busy: true })));
        assert_eq!(parse("7 (a) S 1"), None);
    }
}
