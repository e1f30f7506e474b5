//! Runs each scheduler with each pod shape and reports the results.

use std::path::Path;

use anyhow::{Context, Result};

use super::shape::Shape;
use super::stage::Scheduler;
use super::turn::{RunResult, run_once};
use super::{Binaries, Plan};
use crate::report::machine::load_average;
use crate::report::row::{Column, Goal, Row, Value};
use crate::report::table;

/// Runs the plan. Prints each result as it arrives, and a table at the end. Returns the number of pods that Xebec left
/// unscheduled.
pub async fn compare(plan: &Plan, binaries: &Binaries, dir: &Path) -> Result<usize> {
    let other = binaries.kube_scheduler.as_deref().map(Scheduler::Kubernetes);
    let schedulers: Vec<Scheduler<'_>> = [Scheduler::Xebec].into_iter().chain(other).collect();
    let (mut rows, mut unscheduled) = (Vec::new(), 0);
    for shape in plan.shapes() {
        let mut all_results = Vec::new();
        for scheduler in &schedulers {
            let turns = turns(plan, binaries, *scheduler, *shape, dir).await;
            let turns = turns.with_context(|| format!("{} with {} pods", scheduler.name(), shape.name()))?;
            all_results.push((scheduler.name(), turns));
        }
        unscheduled += all_results[0].1.iter().map(|result| result.unscheduled).sum::<usize>();
        let shape_rows = result_rows(*shape, &all_results);
        shape_rows.iter().for_each(table::print_row);
        rows.extend(shape_rows);
    }
    table::print(&rows);
    Ok(unscheduled)
}

async fn turns(
    plan: &Plan,
    binaries: &Binaries,
    scheduler: Scheduler<'_>,
    shape: Shape,
    dir: &Path,
) -> Result<Vec<RunResult>> {
    let mut turns = Vec::new();
    for _ in 0..plan.rounds.max(1) {
        turns.push(run_once(plan, binaries, scheduler, shape, dir).await?);
    }
    Ok(turns)
}

/// Returns rows for the throughput, the number of scheduled pods and the skew.
fn result_rows(shape: Shape, all_results: &[(&str, Vec<RunResult>)]) -> [Row; 3] {
    let row = |label: &str, unit: &'static str, goal: Goal, value: fn(&RunResult) -> Value| {
        let columns = all_results.iter().map(|(name, turns)| Column::of(name, turns.iter().map(value))).collect();
        Row { load_average: load_average(), ..Row::new(format!("{label}, {}", shape.name()), unit, columns, goal) }
    };
    [
        row("pods created and bound", "/s", Goal::AtLeast(3.0), |result| Value::of(&result.figures, result.cpu)),
        row("pods scheduled", "", Goal::AtLeast(1.0), |result| Value::plain(result.figures.count as f64)),
        row("skew", "pods", Goal::AtMost(1.0), |result| Value::plain(result.skew as f64)),
    ]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::load::RunStats;

    #[test]
    fn targets_are_triple_rate_equal_pod_count_and_no_more_skew() {
        let run_result = |millis: u64, skew: usize| RunResult {
            figures: RunStats::new(vec![5; 6], Duration::from_millis(millis)),
            unscheduled: 0,
            skew,
            cpu: Duration::ZERO,
        };
        let met = |xebec: RunResult, baseline: RunResult| {
            let rows = result_rows(Shape::Basic, &[("xebec", vec![xebec]), ("kube-scheduler", vec![baseline])]);
            rows.map(|row| row.pairs().next().and_then(|pair| pair.goal.is_met(pair.ratio())))
        };
        assert_eq!(met(run_result(100, 0), run_result(400, 0)), [Some(true); 3]);
        assert_eq!(met(run_result(100, 2), run_result(200, 1)), [Some(false), Some(true), Some(false)]);
    }
}
