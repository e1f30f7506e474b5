//! Client-side columns: label columns and custom columns.

use serde_json::{Value, json};

use super::Table;
use crate::args::Column;

const NONE: &str = "<none>";

/// Appends a column for each label to a server-side table, named after the label's last segment.
pub(crate) fn label(server_table: &mut Value, labels: &[String]) {
    for label in labels {
        let name = label.rsplit('/').next().unwrap_or(label);
        if let Some(definitions) = server_table["columnDefinitions"].as_array_mut() {
            definitions.push(json!({ "name": name, "priority": 0 }));
        }
        for row in server_table["rows"].as_array_mut().into_iter().flatten() {
            let value = row["object"]["metadata"]["labels"][label].as_str().unwrap_or_default().to_owned();
            if let Some(cells) = row["cells"].as_array_mut() {
                cells.push(Value::String(value));
            }
        }
    }
}

/// Builds the table for `-o custom-columns`.
pub(crate) fn columns(columns: &[Column], items: &[Value]) -> Table {
    let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    let mut table = Table::new(&names);
    for item in items {
        table.push(columns.iter().map(|column| cell(&column.path, item)).collect());
    }
    table
}

fn cell(path: &xebec_jsonpath::Path, item: &Value) -> String {
    let found = path.find(item).into_iter().filter(|value| !value.is_null()).map(go_notation).collect::<Vec<_>>();
    if found.is_empty() { NONE.to_owned() } else { found.join(",") }
}

/// Formats a value as kubectl does in a column: `map[a:b]` and `[a b]`.
fn go_notation(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_owned(),
        Value::Array(items) => format!("[{}]", items.iter().map(go_notation).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let pairs: Vec<String> =
                fields.iter().map(|(key, field)| format!("{key}:{}", go_notation(field))).collect();
            format!("map[{}]", pairs.join(" "))
        }
        scalar => xebec_jsonpath::print(scalar),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn custom_columns_show_none_for_missing_values() {
        let column = |name: &str, path: &str| Column { name: name.to_owned(), path: path.parse().expect(path) };
        let items = [json!({"a": "x", "list": [1, 2]}), json!({"a": "longer"})];
        let text = columns(&[column("A", ".a"), column("LIST", ".list[*]")], &items).render_with_header();
        expect![[r#"
            A        LIST
            x        1,2
            longer   <none>
        "#]]
        .assert_eq(&text);
    }

    #[test]
    fn labels_become_columns() {
        let mut server_table = json!({"columnDefinitions": [{"name": "Name"}], "rows": [
            {"cells": ["a"], "object": {"metadata": {"labels": {"example.org/tier": "front"}}}},
            {"cells": ["b"], "object": {"metadata": {}}},
        ]});
        label(&mut server_table, &["example.org/tier".to_owned()]);
        assert_eq!(server_table["columnDefinitions"][1]["name"], "tier");
        assert_eq!(
            (&server_table["rows"][0]["cells"][1], &server_table["rows"][1]["cells"][1]),
            (&json!("front"), &json!(""))
        );
    }
}
