//! Prints aligned columns, from a server-side `meta.k8s.io/v1` Table or from rows built by the client.

use serde_json::Value;
use xebec_model::value;

use super::escape::escape_cell;

/// Spaces between columns.
const GAP: usize = 3;
/// The narrowest column, as in kubectl.
const MIN_WIDTH: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Table {
    columns: Vec<String>,
    rows: Vec<Vec<String>>,
    widths: Vec<usize>,
}

/// Which columns of a server-side table to show.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ColumnOptions {
    /// Include the low-priority columns.
    pub(crate) wide: bool,
    /// Add a leading NAMESPACE column.
    pub(crate) namespace: bool,
    /// Add a trailing LABELS column.
    pub(crate) labels: bool,
    /// Prefix each name with `kind/`.
    pub(crate) kind: bool,
}

impl Table {
    pub(crate) fn new(columns: &[&str]) -> Table {
        Table { columns: columns.iter().map(|name| (*name).to_owned()).collect(), ..Table::default() }
    }

    pub(crate) fn push(&mut self, cells: Vec<String>) {
        self.rows.push(cells.iter().map(|cell| escape_cell(cell).into_owned()).collect());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Appends the rows of a server-side table; the first table sets the headers. `prefix` is the kind, for
    /// `kind/name`.
    pub(crate) fn append(&mut self, server_table: &Value, options: ColumnOptions, prefix: &str) {
        let definitions = value::list(server_table, "/columnDefinitions");
        let visible: Vec<usize> = (0..definitions.len())
            .filter(|index| options.wide || definitions[*index]["priority"].as_i64().unwrap_or(0) == 0)
            .collect();
        if self.columns.is_empty() && !definitions.is_empty() {
            let names = visible.iter().map(|index| text(&definitions[*index]["name"]).to_uppercase());
            self.columns = surround(options, "NAMESPACE".to_owned(), names.collect(), "LABELS".to_owned());
        }
        let prefix = if options.kind { format!("{prefix}/") } else { String::new() };
        for row in value::list(server_table, "/rows") {
            let cells = row_cells(row, &visible, &prefix);
            let metadata = &row["object"]["metadata"];
            self.push(surround(options, text(&metadata["namespace"]), cells, labels(metadata)));
        }
    }

    /// Renders the header and the pending rows, and removes the rows.
    pub(crate) fn render_with_header(&mut self) -> String {
        self.render_pending(true)
    }

    /// Renders and removes the pending rows. Column widths carry over to later calls.
    pub(crate) fn render_pending(&mut self, with_header: bool) -> String {
        let mut lines = std::mem::take(&mut self.rows);
        if with_header {
            lines.insert(0, self.columns.clone());
        }
        for line in &lines {
            self.widen(line);
        }
        lines.iter().map(|line| self.render(line)).collect()
    }

    fn widen(&mut self, line: &[String]) {
        self.widths.resize(self.widths.len().max(line.len()), 0);
        for (width, cell) in self.widths.iter_mut().zip(line) {
            *width = (*width).max(cell.chars().count());
        }
    }

    fn render(&self, line: &[String]) -> String {
        let last = line.len().saturating_sub(1);
        let cells = line.iter().enumerate().map(|(index, cell)| {
            let width = if index == last { 0 } else { self.widths[index].max(MIN_WIDTH) + GAP };
            format!("{cell:width$}")
        });
        format!("{}\n", cells.collect::<String>().trim_end())
    }
}

fn row_cells(row: &Value, visible: &[usize], prefix: &str) -> Vec<String> {
    let cells = value::list(row, "/cells");
    let mut selected: Vec<_> = visible.iter().map(|index| cells.get(*index).map(text).unwrap_or_default()).collect();
    if let Some(name) = selected.first_mut() {
        name.insert_str(0, prefix);
    }
    selected
}

fn surround(options: ColumnOptions, namespace: String, cells: Vec<String>, labels: String) -> Vec<String> {
    let before = options.namespace.then_some(namespace);
    let after = options.labels.then_some(labels);
    before.into_iter().chain(cells).chain(after).collect()
}

fn labels(metadata: &Value) -> String {
    let labels =
        metadata["labels"].as_object().map(|labels| labels.iter().map(|(key, value)| format!("{key}={}", text(value))));
    labels
        .map(|labels| labels.collect::<Vec<_>>().join(","))
        .filter(|text| !text.is_empty())
        .unwrap_or_else(|| "<none>".to_owned())
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::json;

    use super::*;

    fn server_table() -> Value {
        json!({
            "columnDefinitions": [{"name": "Name", "priority": 0}, {"name": "Ready", "priority": 0}, {"name": "IP", "priority": 1}],
            "rows": [
                {"cells": ["till-1", "1/1", "10.42.0.7"], "object": {"metadata": {"namespace": "shop", "labels": {"app": "till"}}}},
                {"cells": ["evil\u{1b}[2J", "0/1", null], "object": {"metadata": {"namespace": "shop"}}},
            ]
        })
    }

    fn check(options: ColumnOptions, expected: &Expect) {
        let mut table = Table::default();
        table.append(&server_table(), options, "pod");
        expected.assert_eq(&table.render_with_header());
    }

    #[test]
    fn columns_are_aligned_and_control_characters_escaped() {
        let expected = expect![[r#"
            NAME            READY
            till-1          1/1
            evil\u{1b}[2J   0/1
        "#]];
        check(ColumnOptions::default(), &expected);
    }

    #[test]
    fn wide_table_shows_all_columns() {
        let expected = expect![[r#"
            NAMESPACE   NAME                READY   IP          LABELS
            shop        pod/till-1          1/1     10.42.0.7   app=till
            shop        pod/evil\u{1b}[2J   0/1                 <none>
        "#]];
        check(ColumnOptions { wide: true, namespace: true, labels: true, kind: true }, &expected);
    }

    #[test]
    fn later_rows_keep_the_column_widths() {
        let mut table = Table::default();
        table.append(&server_table(), ColumnOptions::default(), "pod");
        table.render_with_header();
        table.push(vec!["x".to_owned(), "1/1".to_owned()]);
        assert_eq!(table.render_pending(false), "x               1/1\n");
    }
}
