//! Reduces the rounds to one row for each phase and metric. Less is better in every row.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Start,
    Rest,
    Density,
    Churn,
    /// Informers get all pods.
    Sync,
    /// Informers follow updates.
    Follow,
}

/// Memory is in bytes, and the others are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metric {
    Time,
    P99,
    Cpu,
    Memory,
}

/// The values of one round.
pub(super) type Samples = BTreeMap<(Phase, Metric), f64>;

impl Phase {
    pub(super) fn name(self) -> &'static str {
        match self {
            Phase::Start => "Start",
            Phase::Rest => "Rest",
            Phase::Density => "Pod density",
            Phase::Churn => "Churn",
            Phase::Sync => "Informer sync",
            Phase::Follow => "Informer updates",
        }
    }

    pub(super) fn label(self, metric: Metric) -> String {
        let what = match (self, metric) {
            (_, Metric::Time) => "time",
            (Phase::Density, Metric::P99) => "creation to running, p99",
            (Phase::Churn, Metric::P99) => "API call, p99",
            (_, Metric::P99) => "delay, p99",
            (_, Metric::Cpu) => "CPU time",
            (_, Metric::Memory) => "peak memory",
        };
        format!("{}, {what}", self.name())
    }
}

impl Metric {
    /// Returns the unit that suits the value, and its size.
    pub(super) fn unit(self, value: f64) -> (&'static str, f64) {
        match self {
            Metric::Memory => ("MB", 1e6),
            Metric::Time | Metric::P99 if value < 1.0 => ("ms", 1e-3),
            Metric::Time | Metric::P99 | Metric::Cpu => ("s", 1.0),
        }
    }

    pub(super) fn format(self, value: f64) -> String {
        let (unit, size) = self.unit(value);
        format!("{} {unit}", rounded(value / size))
    }
}

/// Rounds to about the precision that repeated runs have.
pub(super) fn rounded(number: f64) -> String {
    let decimals = usize::from(number < 10.0) + usize::from(number < 1.0);
    format!("{number:.decimals$}")
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Spread {
    pub(super) min: f64,
    pub(super) median: f64,
    pub(super) max: f64,
}

impl Spread {
    /// Returns `None` without values.
    pub(super) fn of(values: impl IntoIterator<Item = f64>) -> Option<Spread> {
        let mut sorted: Vec<f64> = values.into_iter().collect();
        sorted.sort_by(f64::total_cmp);
        let min = *sorted.first()?;
        let max = *sorted.last()?;
        let median = sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2]);
        Some(Spread { min, median, max })
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Row {
    pub(super) phase: Phase,
    pub(super) metric: Metric,
    pub(super) xebec: Spread,
    /// `None` if Xebec was measured alone.
    pub(super) kubernetes: Option<Spread>,
}

impl Row {
    /// Kubernetes' median divided by Xebec's. `None` also if Xebec's is too small to measure.
    pub(super) fn ratio(&self) -> Option<f64> {
        Some(self.kubernetes?.median / self.xebec.median).filter(|ratio| ratio.is_finite())
    }

    pub(super) fn is_behind(&self) -> bool {
        self.kubernetes.is_some_and(|kubernetes| self.xebec.median > kubernetes.median)
    }
}

pub(super) fn rows(xebec: &[Samples], kubernetes: &[Samples]) -> Vec<Row> {
    let row = |&(phase, metric): &(Phase, Metric)| {
        let spread =
            |rounds: &[Samples]| Spread::of(rounds.iter().filter_map(|all| all.get(&(phase, metric)).copied()));
        Some(Row { phase, metric, xebec: spread(xebec)?, kubernetes: spread(kubernetes) })
    };
    xebec.first().into_iter().flat_map(Samples::keys).filter_map(row).collect()
}

/// Returns rounds with one value each.
#[cfg(test)]
pub(super) fn rounds(phase: Phase, metric: Metric, values: &[f64]) -> Vec<Samples> {
    values.iter().map(|value| Samples::from([((phase, metric), *value)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(xebec: &[f64], kubernetes: &[f64]) -> Row {
        rows(&rounds(Phase::Rest, Metric::Cpu, xebec), &rounds(Phase::Rest, Metric::Cpu, kubernetes))[0]
    }

    #[test]
    fn median_is_the_middle_value_or_the_mean_of_the_middle_two() {
        assert_eq!(Spread::of([9.0, 1.0, 2.0]), Some(Spread { min: 1.0, median: 2.0, max: 9.0 }));
        assert_eq!(Spread::of([9.0, 1.0, 4.0, 2.0]), Some(Spread { min: 1.0, median: 3.0, max: 9.0 }));
        assert_eq!(Spread::of([]), None);
    }

    #[test]
    fn medians_decide_who_is_behind() {
        assert!(!row(&[1.0, 2.0, 90.0], &[3.0, 3.0, 3.0]).is_behind());
        assert!(row(&[1.0, 4.0, 4.0], &[3.0, 3.0, 90.0]).is_behind());
        assert!(!row(&[1.0], &[]).is_behind());
    }

    #[test]
    fn ratio_needs_two_measurable_values() {
        assert_eq!(row(&[2.0], &[5.0]).ratio(), Some(2.5));
        assert_eq!(row(&[0.0], &[5.0]).ratio(), None);
        assert_eq!(row(&[2.0], &[]).ratio(), None);
    }
}
