//! Selects which benchmarks to run, and for how long.

use std::time::Duration;

use clap::{Args, ValueEnum};

/// One benchmark of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Benchmark {
    /// Durable writes
    Puts,
    /// Linearizable and serializable reads of single keys
    Gets,
    /// Reads of 10,000 keys at once
    Ranges,
    /// Event delivery to 1,000 watchers
    Watch,
    /// Memory with 100,000 keys of 1 KB
    Memory,
    /// Time from restarting a killed node to its first response
    Restart,
    /// CPU time while idle
    Idle,
}

/// Command-line options. The defaults take about three minutes.
#[derive(Args, Clone, Debug)]
pub struct PlanOptions {
    /// Run the full, longer suite (about fifteen minutes)
    #[arg(long)]
    pub full: bool,
    /// Run only these benchmarks
    #[arg(long, value_delimiter = ',')]
    pub parts: Vec<Benchmark>,
    /// Cluster sizes
    #[arg(long, value_delimiter = ',')]
    pub nodes: Vec<usize>,
    /// Numbers of clients
    #[arg(long, value_delimiter = ',')]
    pub clients: Vec<usize>,
    /// Sizes of the written values, in bytes
    #[arg(long, value_delimiter = ',')]
    pub sizes: Vec<usize>,
    /// Duration of each run in seconds, excluding warm-up
    #[arg(long)]
    pub seconds: Option<f64>,
    /// Number of runs per contestant
    #[arg(long)]
    pub rounds: Option<usize>,
}

/// The options with their defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The benchmarks to run.
    pub parts: Vec<Benchmark>,
    /// Cluster sizes.
    pub nodes: Vec<usize>,
    /// Numbers of clients.
    pub clients: Vec<usize>,
    /// Sizes of the written values, in bytes.
    pub sizes: Vec<usize>,
    /// Duration of each run, excluding warm-up.
    pub measured: Duration,
    /// Number of runs per contestant.
    pub rounds: usize,
    /// Whether to also run with a million keys.
    pub million: bool,
}

impl PlanOptions {
    pub fn plan(&self) -> Plan {
        let chosen = |chosen: &[usize], default: &[usize]| {
            if chosen.is_empty() { default.to_vec() } else { chosen.to_vec() }
        };
        let seconds = self.seconds.unwrap_or(if self.full { 2.0 } else { 1.0 });
        Plan {
            parts: if self.parts.is_empty() { Benchmark::value_variants().to_vec() } else { self.parts.clone() },
            nodes: chosen(&self.nodes, &[1, 3]),
            clients: chosen(&self.clients, if self.full { &[1, 32, 256, 1000] } else { &[1, 32, 256] }),
            sizes: chosen(&self.sizes, if self.full { &[256, 1024] } else { &[256] }),
            measured: Duration::try_from_secs_f64(seconds).unwrap_or(Duration::from_secs(1)),
            rounds: self.rounds.unwrap_or(if self.full { 3 } else { 2 }).max(1),
            million: self.full,
        }
    }
}

impl Plan {
    /// Whether a benchmark runs at this cluster size. Writes run at every size, the other side-by-side benchmarks only
    /// at the largest.
    pub(super) fn has(&self, part: Benchmark, size: usize) -> bool {
        let runs_alone = matches!(part, Benchmark::Memory | Benchmark::Restart);
        let largest = self.nodes.iter().max() == Some(&size);
        self.parts.contains(&part) && (part == Benchmark::Puts || runs_alone || largest)
    }

    /// Returns the key counts for the memory and restart benchmarks.
    pub(super) fn restart_keys(&self) -> Vec<usize> {
        let (memory, restart) = (self.parts.contains(&Benchmark::Memory), self.parts.contains(&Benchmark::Restart));
        let base = (memory || restart).then_some(100_000);
        base.into_iter().chain((restart && self.million).then_some(1_000_000)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_options_get_defaults() {
        let options = PlanOptions {
            full: false,
            parts: vec![Benchmark::Gets],
            nodes: Vec::new(),
            clients: vec![7],
            sizes: Vec::new(),
            seconds: None,
            rounds: Some(0),
        };
        let plan = options.plan();
        assert_eq!((&plan.nodes[..], &plan.clients[..], plan.rounds), (&[1, 3][..], &[7][..], 1));
        assert!(plan.has(Benchmark::Gets, 3) && !plan.has(Benchmark::Gets, 1) && !plan.has(Benchmark::Puts, 3));
        assert!(plan.restart_keys().is_empty());
    }
}
