//! Which loads to run, and for how long.

use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::api::load::WatchLoad;
use crate::load::RunDuration;

/// Number of pods that the get benchmark reads from.
const GET_POD_COUNT: usize = 1_000;
const WARM_UP: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Benchmark {
    /// Create pods
    Creates,
    /// Get single pods
    Gets,
    /// Watch pods that are created at a steady rate
    Watch,
    /// List many pods and measure their memory use
    Lists,
}

/// Command-line options. The defaults run every benchmark in about ten minutes.
#[derive(Args, Clone, Debug)]
pub struct PlanOptions {
    /// Use longer runs and three rounds (about twenty minutes)
    #[arg(long)]
    pub full: bool,
    /// Run only these benchmarks
    #[arg(long, value_delimiter = ',')]
    pub parts: Vec<Benchmark>,
    /// Client counts to test
    #[arg(long, value_delimiter = ',', default_values_t = [1, 32])]
    pub clients: Vec<usize>,
    /// Pod counts for the list benchmark; without the large count the run takes about two minutes
    #[arg(long, value_delimiter = ',', default_values_t = [10_000, 150_000])]
    pub pods: Vec<usize>,
    /// Number of watchers
    #[arg(long, default_value_t = 1_000)]
    pub watchers: usize,
    /// Events per second that each watcher receives
    #[arg(long, default_value_t = 100)]
    pub events_per_second: usize,
    /// Duration of each run in seconds, excluding warm-up
    #[arg(long)]
    pub seconds: Option<f64>,
    /// Number of rounds per candidate
    #[arg(long)]
    pub rounds: Option<usize>,
}

/// The resolved benchmark settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The benchmarks to run.
    pub parts: Vec<Benchmark>,
    /// Client counts to test.
    pub clients: Vec<usize>,
    /// Pod counts for the list benchmark; each gets a new cluster.
    pub listed: Vec<usize>,
    /// Number of pods that the get benchmark reads from.
    pub read: usize,
    /// The size and rate of the watch workload.
    pub pace: WatchLoad,
    /// Duration of the create and get runs.
    pub span: RunDuration,
    /// Number of rounds per candidate.
    pub rounds: usize,
}

impl PlanOptions {
    /// Resolves the options, using defaults for those not given.
    pub fn plan(&self) -> Plan {
        let seconds = self.seconds.unwrap_or(if self.full { 5.0 } else { 2.0 });
        let events = (seconds * self.events_per_second as f64).ceil() as usize;
        Plan {
            parts: if self.parts.is_empty() { Benchmark::value_variants().to_vec() } else { self.parts.clone() },
            clients: self.clients.clone(),
            listed: self.pods.clone(),
            read: GET_POD_COUNT,
            pace: WatchLoad { watchers: self.watchers, per_second: self.events_per_second, events: events.max(1) },
            span: RunDuration {
                warm_up: WARM_UP,
                measured: Duration::try_from_secs_f64(seconds).unwrap_or(Duration::from_secs(1)),
            },
            rounds: self.rounds.unwrap_or(if self.full { 3 } else { 1 }).max(1),
        }
    }
}

impl Plan {
    pub(super) fn has(&self, part: Benchmark) -> bool {
        self.parts.contains(&part)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(clap::Parser)]
    struct CommandLine {
        #[command(flatten)]
        options: PlanOptions,
    }

    fn plan(line: &str) -> Plan {
        CommandLine::parse_from(format!("bench {line}").split_whitespace()).options.plan()
    }

    #[test]
    fn all_benchmarks_run_by_default_and_options_override() {
        let default_plan = plan("");
        assert_eq!(
            (&default_plan.clients[..], &default_plan.listed[..], default_plan.rounds),
            (&[1, 32][..], &[10_000, 150_000][..], 1)
        );
        assert_eq!(default_plan.pace, WatchLoad { watchers: 1_000, per_second: 100, events: 200 });
        assert!(Benchmark::value_variants().iter().all(|part| default_plan.has(*part)));
        let custom = plan("--parts watch,lists --pods 7 --watchers 10 --events-per-second 50 --seconds 0.5 --rounds 0");
        assert_eq!((&custom.listed[..], custom.rounds, custom.has(Benchmark::Creates)), (&[7][..], 1, false));
        assert_eq!(custom.pace, WatchLoad { watchers: 10, per_second: 50, events: 25 });
        assert_eq!((plan("--full").rounds, plan("--full").listed), (3, default_plan.listed));
    }
}
