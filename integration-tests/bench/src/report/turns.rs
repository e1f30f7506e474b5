//! Runs a workload on each contender in turn, for several rounds.

use std::time::Duration;

use anyhow::{Context, Result};

use super::row::{Column, Value};

/// A system under test.
pub(crate) trait Contender {
    /// The display name.
    fn name(&self) -> &str;
    /// Returns the CPU time that all its processes have used so far.
    fn cpu(&self) -> Result<Duration>;
}

/// The contenders and the number of rounds.
pub(crate) struct Turns<C> {
    pub(crate) contenders: Vec<C>,
    pub(crate) rounds: usize,
}

/// For each contender, its name and the result of each run with the CPU time that all its processes used for that run.
pub(crate) struct Runs<T>(Vec<(String, Vec<(T, Duration)>)>);

impl<C: Contender> Turns<C> {
    /// Runs a workload on each contender in turn, reversing the order every other round. The CPU time of `prepare` is
    /// not counted.
    pub(crate) async fn run<P, T>(
        &self,
        prepare: impl AsyncFn(&C) -> Result<P>,
        run: impl AsyncFn(&C, P) -> Result<T>,
    ) -> Result<Runs<T>> {
        let mut runs: Vec<(String, Vec<(T, Duration)>)> =
            self.contenders.iter().map(|contender| (contender.name().to_owned(), Vec::new())).collect();
        for round in 0..self.rounds {
            let mut order: Vec<usize> = (0..self.contenders.len()).collect();
            if round % 2 == 1 {
                order.reverse();
            }
            for index in order {
                let contender = &self.contenders[index];
                let prepared = prepare(contender).await.with_context(|| runs[index].0.clone())?;
                let before = contender.cpu()?;
                let run = run(contender, prepared).await.with_context(|| runs[index].0.clone())?;
                runs[index].1.push((run, contender.cpu()? - before));
            }
        }
        Ok(Runs(runs))
    }
}

impl<T> Runs<T> {
    pub(crate) fn columns(&self, value: impl Fn(&T, Duration) -> Value) -> Vec<Column> {
        let values = |turns: &[(T, Duration)]| turns.iter().map(|(run, cpu)| value(run, *cpu)).collect::<Vec<_>>();
        self.0.iter().map(|(name, turns)| Column::of(name, values(turns))).collect()
    }
}
