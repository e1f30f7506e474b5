//! KYAML: flow-style YAML with every string quoted, so that neither whitespace nor a word such as `no` can change its
//! meaning.

use std::fmt::Write;

use serde_json::Value;

/// Keys that must be quoted, because other parsers read them as non-strings.
const AMBIGUOUS_KEYS: [&str; 11] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null", "nan", "inf"];

/// Renders one YAML document.
pub(super) fn document(value: &Value) -> String {
    let mut text = "---\n".to_owned();
    write(&mut text, value, 0);
    text.push('\n');
    text
}

fn write(text: &mut String, value: &Value, depth: usize) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            text.push_str("{\n");
            for (name, value) in fields {
                let _infallible = write!(text, "{}{}: ", indent(depth + 1), key(name));
                write(text, value, depth + 1);
                text.push_str(",\n");
            }
            text.push_str(&indent(depth));
            text.push('}');
        }
        Value::Array(items) if !items.is_empty() => list(text, items, depth),
        single => text.push_str(&single.to_string()),
    }
}

/// Objects and lists are cuddled (`}, {`); scalars get one line each.
fn list(text: &mut String, items: &[Value], depth: usize) {
    let is_cuddled = items.iter().all(|item| item.is_object() || item.is_array());
    text.push('[');
    for (index, item) in items.iter().enumerate() {
        match is_cuddled {
            true if index > 0 => text.push_str(", "),
            true => {}
            false => {
                text.push('\n');
                text.push_str(&indent(depth + 1));
            }
        }
        write(text, item, if is_cuddled { depth } else { depth + 1 });
        if !is_cuddled {
            text.push(',');
        }
    }
    if !is_cuddled {
        text.push('\n');
        text.push_str(&indent(depth));
    }
    text.push(']');
}

fn indent(depth: usize) -> String {
    "  ".repeat(depth)
}

fn key(name: &str) -> String {
    let is_plain = name.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_')
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./".contains(letter));
    if is_plain && !AMBIGUOUS_KEYS.contains(&name.to_lowercase().as_str()) {
        name.to_owned()
    } else {
        Value::from(name).to_string()
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn output_matches_kubectl() {
        let object = json!({
            "kind": "Thing", "list": ["a", 1, null], "nested": [[1], []], "empty": {},
            "things": [{"name": "p"}, {}], "labels": {"a.b/c": "x\ny", "on": "no", "12": "z"},
        });
        expect![[r#"
            ---
            {
              empty: {},
              kind: "Thing",
              labels: {
                "12": "z",
                a.b/c: "x\ny",
                "on": "no",
              },
              list: [
                "a",
                1,
                null,
              ],
              nested: [[
                1,
              ], []],
              things: [{
                name: "p",
              }, {}],
            }
        "#]]
        .assert_eq(&document(&object));
        assert_eq!(xebec_cli_input::yaml::parse_single::<Value>(&document(&object)).unwrap(), object);
    }
}
