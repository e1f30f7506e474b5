//! Distinguishes a slow start from one that hangs, so that no fixed time limit fails a start on a slow machine.
//!
//! A process makes progress while it or one of its children uses the CPU, waits for the CPU, or waits for a disk.

use std::fs;
use std::time::{Duration, Instant};

use xebec_proto::causes::chain;

use super::processes;
use crate::containerd::RuntimeError;

/// `/proc` counts CPU time in these.
const TICK: Duration = Duration::from_millis(10);
/// A process that uses less than this part of a CPU only runs its timers.
const IDLE_SHARE: u32 = 50;
/// Between two samples; each reads the state of all processes.
const INTERVAL: Duration = Duration::from_secs(1);
/// A runtime whose calls time out for so long is broken, not slow.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(300);

/// Follows whether a process makes progress.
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
    /// For how long there has been no progress. Without a process there is none.
    pub fn idle_time(&mut self, pid: Option<u32>) -> Duration {
        let now = Instant::now();
        if now.duration_since(self.sampled_at) >= INTERVAL {
            self.note(pid.map(sample).unwrap_or_default(), now);
        }
        self.sampled_at.duration_since(self.active_at)
    }

    fn note(&mut self, sample: Sample, now: Instant) {
        let used = TICK.saturating_mul(u32::try_from(sample.ticks.saturating_sub(self.last.ticks)).unwrap_or(u32::MAX));
        if sample.is_busy || used >= now.duration_since(self.sampled_at) / IDLE_SHARE {
            self.active_at = now;
        }
        (self.last, self.sampled_at) = (sample, now);
    }
}

fn sample(pid: u32) -> Sample {
    let mut sum = Sample::default();
    for other in processes::all() {
        let stat = fs::read_to_string(format!("/proc/{other}/stat")).ok().and_then(|line| parse(&line));
        if let Some((_, own)) = stat.filter(|(parent, _)| other == pid || *parent == pid) {
            let threads = fs::read_dir(format!("/proc/{other}/task")).into_iter().flatten().flatten();
            let mut threads = threads.filter_map(|thread| parse(&fs::read_to_string(thread.path().join("stat")).ok()?));
            sum.ticks += own.ticks;
            sum.is_busy |= threads.any(|(_, thread)| thread.is_busy);
        }
    }
    sum
}

/// A line of `/proc/PID/stat`: the parent, and the time of the process with that of its children that have ended.
fn parse(line: &str) -> Option<(u32, Sample)> {
    let fields: Vec<&str> = line.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = fields.get(11..15)?.iter().filter_map(|field| field.parse::<u64>().ok()).sum();
    Some((fields[1].parse().ok()?, Sample { ticks, is_busy: matches!(fields[0], "R" | "D") }))
}

/// Repeats a call to the runtime that times out. For the agent's start, where one timeout would end the process.
pub(crate) async fn retry_timeouts<T, F>(mut call: impl FnMut() -> F) -> Result<T, RuntimeError>
where
    F: Future<Output = Result<T, RuntimeError>>,
{
    let begun = tokio::time::Instant::now();
    loop {
        match call().await {
            Err(error @ RuntimeError::Timeout { .. }) if begun.elapsed() < RUNTIME_TIMEOUT => {
                tracing::warn!(error = chain(&error), "the container runtime is slow; trying again");
            }
            done => return done,
        }
        tokio::time::sleep(TICK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_and_waiting_for_a_disk_are_progress_but_timers_are_not() {
        let mut activity = Activity::default();
        let start = activity.sampled_at;
        let mut idle = |second: u64, ticks: u64, is_busy: bool| {
            activity.note(Sample { ticks, is_busy }, start + Duration::from_secs(second));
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

    #[tokio::test]
    async fn calls_that_time_out_are_repeated() {
        let timeout = || Err(RuntimeError::Timeout { operation: "list", object: "containers".into() });
        let mut answers = vec![Ok(7), timeout(), timeout()];
        assert_eq!(retry_timeouts(|| std::future::ready(answers.pop().unwrap())).await.unwrap(), 7);
    }
}
