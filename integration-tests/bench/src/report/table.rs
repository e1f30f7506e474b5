//! Prints each row when it is complete, and all rows as a table at the end.

#![allow(clippy::print_stdout, reason = "printing results is the purpose of this binary")]

use std::time::Duration;

use super::machine::describe;
use super::row::{Column, Goal, Pair, Row};

/// Prints a row with one line per contestant.
pub(crate) fn print_row(row: &Row) {
    println!("{}   [load {:.1}]", row.label, row.load_average);
    row.columns.iter().for_each(|column| println!("    {:18} {}", column.name, format_cell(row, column)));
    row.pairs().for_each(|pair| println!("    {:38} {}", title(&pair), verdict(&pair)));
}

/// Prints all rows as a Markdown table.
pub(crate) fn print(rows: &[Row]) {
    println!("\n{}\n", describe());
    let Some(first) = rows.first() else { return };
    let headers: Vec<String> =
        first.columns.iter().map(|column| column.name.clone()).chain(first.pairs().map(|pair| title(&pair))).collect();
    println!("| rate, p50/p99, total CPU time per operation | {} | load |", headers.join(" | "));
    println!("| --- |{} --- |", " --- |".repeat(headers.len()));
    for row in rows {
        let values = row.columns.iter().map(|column| format_cell(row, column));
        let versus = row.pairs().map(|pair| verdict(&pair));
        let cells: Vec<String> = values.chain(versus).collect();
        println!("| {} | {} | {:.1} |", row.label, cells.join(" | "), row.load_average);
    }
    let goals: Vec<bool> = rows.iter().flat_map(target_results).collect();
    println!("\n{} of {} targets are met.", goals.iter().filter(|met| **met).count(), goals.len());
}

/// Returns the number of missed targets.
pub(crate) fn missed(rows: &[Row]) -> usize {
    rows.iter().flat_map(target_results).filter(|met| !met).count()
}

fn target_results(row: &Row) -> impl Iterator<Item = bool> {
    row.pairs().flat_map(|pair| [pair.goal.is_met(pair.ratio()), pair.is_p99_met()]).flatten()
}

fn title(pair: &Pair<'_>) -> String {
    format!("{} to {}", pair.ours.name, pair.other.name)
}

fn format_cell(row: &Row, column: &Column) -> String {
    let quantiles = column.quantiles().map(|(p50, p99)| format!("{}/{} ms", millis(p50), millis(p99)));
    let number = match column.number() {
        0.0 if quantiles.is_some() => String::new(),
        number if number < 10.0 && number.fract() > 0.0 => format!("{number:.2} {} ", row.unit),
        number => format!("{} {} ", thousands(number), row.unit),
    };
    let cpu = column.cpu().map(|cpu| format!(" {cpu:.0} µs"));
    format!("{number}{}{}", quantiles.unwrap_or_default(), cpu.unwrap_or_default())
        .replace(" /s", "/s")
        .trim()
        .to_owned()
}

fn verdict(pair: &Pair<'_>) -> String {
    let ratio = pair.ratio();
    let mark = |met: Option<bool>| met.map_or("", |met| if met { " ✓" } else { " ✗" });
    let target = match pair.goal {
        Goal::None => String::new(),
        Goal::AtLeast(min) => format!(" (≥ {min:.1}{})", mark(pair.goal.is_met(ratio))),
        Goal::AtMost(max) => format!(" (≤ {max:.1}{})", mark(pair.goal.is_met(ratio))),
    };
    let rate = if ratio.is_nan() { target } else { format!("×{ratio:.2}{target} ") };
    let p99 = pair.p99_ratio().map(|ratio| format!("p99 ×{ratio:.2}{}", mark(pair.is_p99_met())));
    let cpu = pair.cpu_ratio().map(|ratio| format!(" CPU ×{ratio:.2}"));
    format!("{rate}{}{}", p99.unwrap_or_default(), cpu.unwrap_or_default()).trim().to_owned()
}

fn thousands(number: f64) -> String {
    let digits = format!("{number:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn millis(duration: Duration) -> String {
    let millis = duration.as_secs_f64() * 1000.0;
    if millis < 10.0 { format!("{millis:.2}") } else { format!("{millis:.0}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::row::Value;

    #[test]
    fn missed_target_is_marked() {
        let value = |number: f64, p99: u64| Value {
            number,
            quantiles: Some((Duration::from_millis(1), Duration::from_millis(p99))),
            cpu: Some(number / 100.0),
        };
        let columns = vec![Column::of("ours", [value(12_345.0, 4)]), Column::of("theirs", [value(10_000.0, 8)])];
        let row = Row::new("puts".to_owned(), "/s", columns, Goal::AtLeast(1.5));
        assert_eq!(format_cell(&row, &row.columns[0]), "12,345/s 1.00/4.00 ms 123 µs");
        assert_eq!(verdict(&row.pairs().next().unwrap()), "×1.23 (≥ 1.5 ✗) p99 ×0.50 ✓ CPU ×1.23");
        assert_eq!(target_results(&row).collect::<Vec<_>>(), [false, true]);
    }

    #[test]
    fn zero_is_printed_and_meets_an_upper_limit() {
        let columns = vec![Column::of("ours", [Value::plain(0.0)]), Column::of("theirs", [Value::plain(2.0)])];
        let row = Row::new("watches ended".to_owned(), "", columns, Goal::None);
        assert_eq!(row.columns.iter().map(|column| format_cell(&row, column)).collect::<Vec<_>>(), ["0", "2"]);
        let columns = ["ours", "theirs"].map(|name| Column::of(name, [Value::plain(0.0)])).to_vec();
        let row = Row::new("skew".to_owned(), "pods", columns, Goal::AtMost(1.0));
        assert_eq!(verdict(&row.pairs().next().unwrap()), "(≤ 1.0 ✓)");
    }
}
