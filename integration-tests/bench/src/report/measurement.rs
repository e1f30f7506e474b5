//! Measurements that have no baseline to compare with. Each is printed when it is taken, and all are printed as a table
//! at the end.

#![allow(clippy::print_stdout, reason = "printing results is the purpose of this binary")]

use super::machine::{describe, load_average};

/// A measurement and its optional upper limit.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Measurement {
    pub(crate) label: String,
    pub(crate) number: f64,
    pub(crate) unit: &'static str,
    pub(crate) limit: Option<f64>,
    pub(crate) load_average: f64,
}

impl Measurement {
    /// Creates a measurement with the current load average.
    pub(crate) fn new(label: impl Into<String>, number: f64, unit: &'static str, limit: Option<f64>) -> Measurement {
        Measurement { label: label.into(), number, unit, limit, load_average: load_average() }
    }

    /// Whether the value is within its limit; `None` if there is no limit.
    pub(crate) fn is_met(&self) -> Option<bool> {
        self.limit.map(|limit| self.number <= limit)
    }

    fn cells(&self) -> [String; 4] {
        let format_number = |number: f64| if number < 10.0 { format!("{number:.2}") } else { format!("{number:.0}") };
        let mark = if self.is_met() == Some(true) { '✓' } else { '✗' };
        let target = self.limit.map(|limit| format!("≤ {} {mark}", format_number(limit)));
        let value = format!("{} {}", format_number(self.number), self.unit);
        [self.label.clone(), value, target.unwrap_or_default(), format!("{:.1}", self.load_average)]
    }
}

pub(crate) fn print_measurement(measurement: &Measurement) {
    let [label, value, target, load] = measurement.cells();
    println!("{label:64} {value:>12} {target:10} [load {load}]");
}

/// Prints all measurements as a Markdown table.
pub(crate) fn print(measurements: &[Measurement]) {
    println!("\n{}\n\n| | | required | load |\n| --- | --- | --- | --- |", describe());
    measurements.iter().for_each(|measurement| println!("| {} |", measurement.cells().join(" | ")));
    let targets: Vec<bool> = measurements.iter().filter_map(Measurement::is_met).collect();
    println!("\n{} of {} targets are met.", targets.iter().filter(|met| **met).count(), targets.len());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_target_is_marked() {
        let cells = |number: f64, limit: Option<f64>| {
            let measurement = Measurement { load_average: 1.0, ..Measurement::new("joining", number, "s", limit) };
            measurement.cells().join("|")
        };
        assert_eq!(cells(7.256, Some(5.0)), "joining|7.26 s|≤ 5.00 ✗|1.0");
        assert_eq!(cells(12.3, Some(30.0)), "joining|12 s|≤ 30 ✓|1.0");
        assert_eq!(cells(12.3, None), "joining|12 s||1.0");
    }
}
