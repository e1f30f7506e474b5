//! Formats the rows as a Markdown table.

use super::summary::{Metric, Row, Spread, rounded};

/// The ratio that Xebec aims for in every row.
const GOAL: f64 = 10.0;

pub(super) fn render(rows: &[Row]) -> String {
    let is_comparison = rows.iter().any(|row| row.kubernetes.is_some());
    let mut table = String::from(if is_comparison {
        "| Measurement | Xebec | Kubernetes | Ratio |\n| --- | --- | --- | --- |\n"
    } else {
        "| Measurement | Xebec |\n| --- | --- |\n"
    });
    for row in rows {
        let mut cells = vec![row.phase.label(row.metric), spread(row.metric, row.xebec)];
        if let Some(kubernetes) = row.kubernetes {
            cells.extend([spread(row.metric, kubernetes), ratio(row)]);
        }
        table.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    if is_comparison {
        table.push_str(&verdict(rows));
    }
    table
}

fn spread(metric: Metric, spread: Spread) -> String {
    let (_, size) = metric.unit(spread.median);
    let median = metric.format(spread.median);
    let min = rounded(spread.min / size);
    let max = rounded(spread.max / size);
    if min == max { median } else { format!("{median} ({min} to {max})") }
}

fn ratio(row: &Row) -> String {
    let ratio = row.ratio().map(rounded).unwrap_or_default();
    if row.is_behind() { format!("**{ratio}, behind**") } else { ratio }
}

fn verdict(rows: &[Row]) -> String {
    let behind = rows.iter().filter(|row| row.is_behind()).count();
    let at_goal = rows.iter().filter_map(Row::ratio).filter(|ratio| *ratio >= GOAL).count();
    format!("\nXebec is behind in {behind} of {} rows, and at least {GOAL} times ahead in {at_goal}.\n", rows.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::summary::{Phase, rounds, rows};

    fn measured(metric: Metric, xebec: &[f64], kubernetes: &[f64]) -> Vec<Row> {
        rows(&rounds(Phase::Churn, metric, xebec), &rounds(Phase::Churn, metric, kubernetes))
    }

    #[test]
    fn comparison_has_spreads_in_the_unit_of_the_median_and_marks_rows_that_are_behind() {
        let time = measured(Metric::Time, &[0.5, 0.4, 1.2], &[6.0, 7.0, 12.0]);
        let memory = measured(Metric::Memory, &[200e6], &[150e6]);
        let expected = "| Measurement | Xebec | Kubernetes | Ratio |
| --- | --- | --- | --- |
| Churn, time | 500 ms (400 to 1200) | 7.0 s (6.0 to 12) | 14 |
| Churn, peak memory | 200 MB | 150 MB | **0.75, behind** |

Xebec is behind in 1 of 2 rows, and at least 10 times ahead in 1.
";
        assert_eq!(render(&[time, memory].concat()), expected);
    }

    #[test]
    fn xebec_alone_has_no_ratio_and_no_verdict() {
        let expected = "| Measurement | Xebec |\n| --- | --- |\n| Churn, CPU time | 0.25 s |\n";
        assert_eq!(render(&measured(Metric::Cpu, &[0.25], &[])), expected);
    }
}
