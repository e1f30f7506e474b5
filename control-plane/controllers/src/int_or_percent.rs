//! Resolves fields that hold either a number of pods or a percentage.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// How a fractional pod count is rounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rounding {
    Up,
    Down,
}

/// Returns the number, or the percentage of `total`. An invalid value, which validation rejects, counts as 0.
pub(crate) fn scaled_value(value: &IntOrString, total: i64, rounding: Rounding) -> i64 {
    match value {
        IntOrString::Int(number) => i64::from(*number).max(0),
        IntOrString::String(text) => {
            percent(text.trim_end_matches('%').parse::<u16>().map_or(0, i64::from), total, rounding)
        }
    }
}

/// Returns a percentage of `total`.
pub(crate) fn percent(percent: i64, total: i64, rounding: Rounding) -> i64 {
    let round_up = if rounding == Rounding::Up { 99 } else { 0 };
    (total * percent + round_up) / 100
}
