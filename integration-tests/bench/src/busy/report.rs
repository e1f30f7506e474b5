//! Prints each row as it completes, and all rows as a table at the end.

#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]

use std::time::Duration;

use super::Plan;
use super::row::{Row, StoreResult};
use crate::report::machine::describe;

pub(super) fn print_row(plan: &Plan, row: &Row) {
    let cells = headers(plan).into_iter().zip(cells(row));
    cells.for_each(|(header, cell)| println!("{header:46} {cell}"));
    println!();
}

/// Prints all rows as a Markdown table.
pub(super) fn print(plan: &Plan, rows: &[Row]) {
    println!("{}\n", describe());
    let headers = headers(plan);
    println!("| {} |\n|{}", headers.join(" | "), " --- |".repeat(headers.len()));
    rows.iter().for_each(|row| println!("| {} |", cells(row).join(" | ")));
    let targets: Vec<bool> = rows.iter().flat_map(Row::targets).collect();
    println!("\n{} of {} targets are met.", targets.iter().filter(|met| **met).count(), targets.len());
}

fn headers(plan: &Plan) -> [String; 8] {
    [
        "busy processes per core".to_owned(),
        "leader changes".to_owned(),
        "etcd's".to_owned(),
        "longest gap in writes".to_owned(),
        "etcd's".to_owned(),
        format!("rollout of {} pods", plan.pods),
        "nodes falsely NotReady".to_owned(),
        "load".to_owned(),
    ]
}

fn cells(row: &Row) -> [String; 8] {
    let etcd = |show: fn(StoreResult) -> String| row.etcd.map_or("-".to_owned(), show);
    let target = row.etcd.zip(row.is_steady()).map(|(etcd, met)| format!(" (≤ {} {})", etcd.leader_changes, mark(met)));
    let rollout = row.rollout.map_or("did not finish".to_owned(), seconds);
    [
        row.processes.to_string(),
        format!("{}{}", row.xebec.leader_changes, target.unwrap_or_default()),
        etcd(|etcd| etcd.leader_changes.to_string()),
        seconds(row.xebec.gap),
        etcd(|etcd| seconds(etcd.gap)),
        format!("{rollout} {}", mark(row.rollout.is_some())),
        format!("{} {}", row.not_ready, mark(row.not_ready == 0)),
        format!("{:.1}", row.load_average),
    ]
}

fn mark(met: bool) -> char {
    if met { '✓' } else { '✗' }
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_targets_are_marked() {
        let store =
            |changes: u64, millis: u64| StoreResult { leader_changes: changes, gap: Duration::from_millis(millis) };
        let (xebec, etcd) = (store(2, 1300), Some(store(0, 300)));
        let row = Row { processes: 8, xebec, etcd, rollout: None, not_ready: 0, load_average: 17.5 };
        let expected = ["8", "2 (≤ 0 ✗)", "0", "1.3 s", "0.3 s", "did not finish ✗", "0 ✓", "17.5"];
        assert_eq!(cells(&row), expected);
        let without_etcd = Row { etcd: None, rollout: Some(Duration::from_secs(9)), ..row };
        assert_eq!(cells(&without_etcd)[1..6], ["2", "-", "1.3 s", "-", "9.0 s ✓"]);
    }
}
