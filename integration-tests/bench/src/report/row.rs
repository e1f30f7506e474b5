//! One row of the comparison: the results of a workload, their ratios and the target.

use std::time::Duration;

use crate::load::RunStats;

/// The result of one run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Value {
    pub(crate) number: f64,
    pub(crate) quantiles: Option<(Duration, Duration)>,
    /// CPU time per operation, summed over all members, in microseconds. Unlike the other values it barely depends on
    /// background load.
    pub(crate) cpu: Option<f64>,
}

/// The results of all runs of one contestant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The result of each run.
    pub(crate) turns: Vec<Value>,
}

/// The target for Xebec, as a ratio to the other contestants.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Goal {
    None,
    /// Also requires that the 99th percentile is no worse.
    AtLeast(f64),
    AtMost(f64),
}

/// A workload and every contestant's results for it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) label: String,
    pub(crate) unit: &'static str,
    /// Xebec's columns come first.
    pub(crate) columns: Vec<Column>,
    /// Number of Xebec columns. The target applies to the first.
    pub(crate) xebec_columns: usize,
    pub(crate) goal: Goal,
    pub(crate) load_average: f64,
}

impl Goal {
    /// The target depends on the cluster size: on a single node, a write by a single client is little more than a disk
    /// sync.
    pub(crate) fn puts(nodes: usize, clients: usize) -> Goal {
        Goal::AtLeast(match (nodes, clients) {
            (1, 1) => 1.0,
            (1, _) => 1.3,
            (_, 1) => 1.2,
            _ => 1.5,
        })
    }

    pub(crate) fn gets(serializable: bool, clients: usize) -> Goal {
        match (serializable, clients) {
            (_, ..32) => Goal::None,
            (false, _) => Goal::AtLeast(1.7),
            (true, _) => Goal::AtLeast(2.5),
        }
    }

    pub(crate) fn memory(keys: usize) -> Goal {
        if keys > 100_000 { Goal::None } else { Goal::AtMost(0.7) }
    }

    /// Whether `ratio` meets the target; `None` if there is no target.
    pub(crate) fn is_met(self, ratio: f64) -> Option<bool> {
        match self {
            Goal::None => None,
            Goal::AtLeast(min) => Some(ratio >= min),
            // Zero against zero gives NaN, which meets the target.
            Goal::AtMost(max) => Some(ratio <= max || ratio.is_nan()),
        }
    }
}

impl Value {
    pub(crate) fn plain(number: f64) -> Value {
        Value { number, ..Value::default() }
    }

    /// Builds a value from the figures of a run and the CPU time that all members used for it.
    pub(crate) fn of(figures: &RunStats, cpu: Duration) -> Value {
        let quantiles = (figures.p99 > Duration::ZERO).then_some((figures.p50, figures.p99));
        let cpu = (figures.done > 0).then(|| cpu.as_secs_f64() * 1e6 / figures.done as f64);
        Value { number: figures.rate, quantiles, cpu }
    }
}

impl Column {
    pub(crate) fn of(name: &str, turns: impl IntoIterator<Item = Value>) -> Column {
        Column { name: name.to_owned(), turns: turns.into_iter().collect() }
    }

    pub(crate) fn number(&self) -> f64 {
        median(self.turns.iter().map(|run| run.number))
    }

    pub(crate) fn cpu(&self) -> Option<f64> {
        let cpu: Option<Vec<f64>> = self.turns.iter().map(|run| run.cpu).collect();
        cpu.map(|cpu| median(cpu.into_iter()))
    }

    /// Returns p50 and p99, each as the median over all runs.
    pub(crate) fn quantiles(&self) -> Option<(Duration, Duration)> {
        let quantiles: Option<Vec<(Duration, Duration)>> = self.turns.iter().map(|run| run.quantiles).collect();
        let quantiles = quantiles.filter(|quantiles| !quantiles.is_empty())?;
        let seconds = |pick: fn(&(Duration, Duration)) -> Duration| {
            Duration::from_secs_f64(median(quantiles.iter().map(|pair| pick(pair).as_secs_f64())))
        };
        Some((seconds(|pair| pair.0), seconds(|pair| pair.1)))
    }
}

impl Row {
    pub(crate) fn new(label: String, unit: &'static str, columns: Vec<Column>, goal: Goal) -> Row {
        Row { label, unit, columns, xebec_columns: 1, goal, load_average: 0.0 }
    }

    /// Pairs each Xebec column with each other column.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = Pair<'_>> {
        let (ours, others) = self.columns.split_at(self.xebec_columns.min(self.columns.len()));
        let goals = std::iter::once(self.goal).chain(std::iter::repeat(Goal::None));
        let ours = ours.iter().zip(goals);
        ours.flat_map(|(ours, goal)| others.iter().map(move |other| Pair { ours, other, goal }))
    }
}

/// A Xebec column, the column it is compared with, and the target.
#[derive(Clone, Copy)]
pub(crate) struct Pair<'a> {
    pub(crate) ours: &'a Column,
    pub(crate) other: &'a Column,
    pub(crate) goal: Goal,
}

impl Pair<'_> {
    /// Returns the median of the per-round ratios.
    pub(crate) fn ratio(&self) -> f64 {
        let turns = self.ours.turns.iter().zip(&self.other.turns);
        median(turns.map(|(ours, other)| ours.number / other.number))
    }

    /// Returns the ratio of the median CPU times.
    pub(crate) fn cpu_ratio(&self) -> Option<f64> {
        Some(self.ours.cpu()? / self.other.cpu()?)
    }

    /// Returns the ratio of the median 99th percentiles.
    pub(crate) fn p99_ratio(&self) -> Option<f64> {
        let (ours, other) = (self.ours.quantiles()?, self.other.quantiles()?);
        Some(ours.1.as_secs_f64() / other.1.as_secs_f64())
    }

    /// Whether the 99th percentile is no worse; `None` if the target does not require that.
    pub(crate) fn is_p99_met(&self) -> Option<bool> {
        let ratio = self.p99_ratio().filter(|_| matches!(self.goal, Goal::AtLeast(_)))?;
        Some(ratio <= 1.0)
    }
}

fn median(numbers: impl Iterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.collect();
    numbers.sort_by(f64::total_cmp);
    match numbers.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => numbers[count / 2],
        count => f64::midpoint(numbers[count / 2 - 1], numbers[count / 2]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_is_the_median_of_per_round_ratios() {
        let column = |name: &str, numbers: [f64; 3]| Column::of(name, numbers.map(Value::plain));
        let columns = vec![column("ours", [10.0, 30.0, 20.0]), column("theirs", [10.0, 10.0, 10.0])];
        let row = Row::new("puts".to_owned(), "/s", columns, Goal::puts(3, 32));
        assert_eq!(row.pairs().next().unwrap().ratio(), 2.0);
        assert_eq!((row.goal.is_met(2.0), row.goal.is_met(1.4)), (Some(true), Some(false)));
        assert_eq!(Goal::memory(100_000).is_met(0.8), Some(false));
        assert_eq!(Goal::gets(true, 1).is_met(0.1), None);
    }
}
