//! Orders table cells as a reader expects: `9` before `10`, `512Mi` before `1Gi`, `90s` before `5m`.

use xebec_kinds::columns::Column;
use xebec_model::quantity::Quantity;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SortKey {
    /// A cell's leading number, and the rest of it.
    Number(i64, Vec<u8>),
    Text(Vec<u8>),
}

/// Whether the column's cells are the time since some moment.
pub(super) fn is_age(column: &Column) -> bool {
    column.data_type == "date" || matches!(column.name, "Age" | "First Seen" | "Last Seen" | "Last Schedule")
}

impl SortKey {
    pub(super) fn text(cell: &str) -> SortKey {
        SortKey::Text(natural(cell))
    }

    /// `computed_at` is the Unix time to which an age refers.
    pub(super) fn of_cell(column: &Column, cell: &str, computed_at: i64) -> SortKey {
        let (word, rest) = cell.split_once(' ').unwrap_or((cell, ""));
        let number = if is_age(column) {
            seconds(word).map(|seconds| seconds - computed_at)
        } else if column.name == "Duration" {
            seconds(word)
        } else if word.starts_with(|first: char| first.is_ascii_digit() || first == '-') {
            Quantity::parse(word).ok().map(|quantity| quantity.milli_value())
        } else {
            None
        };
        number.map_or_else(|| SortKey::text(cell), |number| SortKey::Number(number, natural(rest)))
    }
}

/// Prefixes each run of digits with its length, so that shorter numbers come first.
fn natural(text: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(text.len() + 8);
    for run in text.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit()) {
        if run[0].is_ascii_digit() {
            key.extend([b'0', u8::try_from(run.len()).unwrap_or(u8::MAX)]);
        }
        key.extend_from_slice(run);
    }
    key.make_ascii_lowercase();
    key
}

/// Reads a duration such as `2d3h`.
fn seconds(text: &str) -> Option<i64> {
    const UNITS: [(char, i64); 5] = [('y', 365 * 86_400), ('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];
    let mut rest = text;
    let mut total = 0;
    for (unit, length) in UNITS {
        if let Some((number, after)) = rest.split_once(unit) {
            total += i64::from(number.parse::<u16>().ok()?) * length;
            rest = after;
        }
    }
    (rest.is_empty() && !text.is_empty()).then_some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_sort_by_their_meaning() {
        for (column, ascending) in [
            (Column::NAME, &["-1", "2 (5m ago)", "9", "10", "512Mi", "1Gi", "<none>"][..]),
            (Column::NAME, &["10.0.0.9", "10.0.0.10", "alpha", "Beta", "web-2", "web-10", "é"]),
            (Column::AGE, &["9s", "90s", "2m30s", "170m", "3h", "2d3h", "2y1d", "99999999999999999999y", "<unknown>"]),
        ] {
            let keys: Vec<_> = ascending.iter().map(|cell| SortKey::of_cell(&column, cell, 0)).collect();
            assert!(keys.is_sorted_by(|left, right| left < right), "{keys:?}");
        }
    }

    #[test]
    fn ages_that_were_computed_at_different_times_compare() {
        assert!(SortKey::of_cell(&Column::AGE, "50s", 1_100) < SortKey::of_cell(&Column::AGE, "5s", 1_000));
    }
}
