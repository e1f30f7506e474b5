//! kubectl's JSONPath templates: text with paths in braces, such as `{range .items[*]}{.metadata.name}{"\n"}{end}`.
//!
//! As in kubectl, a missing field prints nothing.

use serde_json::Value;

use crate::error::{IndexError, PathError};
use crate::evaluate;
use crate::parse::{self, Dialect, closing, quoted};
use crate::syntax::PathSegment;

/// A parsed template.
#[derive(Clone, Debug, PartialEq)]
pub struct Template(Vec<Node>);

/// A single path, as used for custom columns and sorting. The braces and the leading dot are optional.
#[derive(Clone, Debug, PartialEq)]
pub struct Path(Vec<PathSegment>);

#[derive(Clone, Debug, PartialEq)]
enum Node {
    Text(String),
    Value(Path),
    Range(Path, Vec<Node>),
}

impl std::str::FromStr for Template {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Template, PathError> {
        parse_nodes(text).map(Template)
    }
}

impl std::str::FromStr for Path {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Path, PathError> {
        let inner = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or(text);
        Path::parse(inner.trim())
    }
}

impl Template {
    /// Renders the template for `object`.
    pub fn render(&self, object: &Value) -> String {
        let mut text = String::new();
        write(&mut text, &self.0, object, object);
        text
    }

    /// Like `render`, but a missing field is an error.
    pub fn render_strict(&self, object: &Value) -> Result<String, PathError> {
        check(&self.0, object, object)?;
        Ok(self.render(object))
    }

    /// Fails if an array index is out of bounds, so that a script does not continue with an empty value.
    pub fn check_indexes(&self, object: &Value) -> Result<(), IndexError> {
        check_indexes(&self.0, object, object)
    }

    /// Returns the values of each path as an array; literal text becomes a one-element array.
    pub fn lists(&self, object: &Value) -> Vec<Value> {
        let mut found = Vec::new();
        list(&mut found, &self.0, object, object);
        found
    }
}

impl Path {
    fn parse(text: &str) -> Result<Path, PathError> {
        parse::path(text, Dialect::Kubectl).map(Path)
    }

    /// Returns all values that the path matches.
    pub fn find<'a>(&self, object: &'a Value) -> Vec<&'a Value> {
        evaluate::follow(&self.0, object, object)
    }

    /// Returns the name of the first missing field.
    fn missing(&self, root: &Value, current: &Value) -> Option<&str> {
        self.0.iter().enumerate().find_map(|(index, step)| match step {
            PathSegment::Field(name) if evaluate::follow(&self.0[..=index], root, current).is_empty() => {
                (!evaluate::follow(&self.0[..index], root, current).is_empty()).then_some(name.as_str())
            }
            _ => None,
        })
    }
}

/// Parses a template into literal text and the expressions in braces.
fn parse_nodes(text: &str) -> Result<Vec<Node>, PathError> {
    let mut open: Vec<(Path, Vec<Node>)> = Vec::new();
    let mut nodes = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        if !before.is_empty() {
            nodes.push(Node::Text(before.to_owned()));
        }
        let end = closing(after, '}')?;
        let inner = after[..end].trim();
        rest = &after[end + 1..];
        if let Some(range_path) = inner.strip_prefix("range").filter(|path| path.starts_with([' ', '.', '[', '$', '@']))
        {
            open.push((Path::parse(range_path.trim())?, std::mem::take(&mut nodes)));
        } else if inner == "end" {
            let (range_path, outer) = open.pop().ok_or(PathError::Range)?;
            let body = std::mem::replace(&mut nodes, outer);
            nodes.push(Node::Range(range_path, body));
        } else if inner.starts_with(['"', '\'']) {
            nodes.push(Node::Text(quoted(inner)?));
        } else {
            nodes.push(Node::Value(Path::parse(inner)?));
        }
    }
    if !rest.is_empty() {
        nodes.push(Node::Text(rest.to_owned()));
    }
    // kubectl accepts a missing `{end}`, and then renders the end of the body once more, outside the range.
    while let Some((range_path, outer)) = open.pop() {
        let body = std::mem::replace(&mut nodes, outer);
        let tail = body.rsplit(|node| matches!(node, Node::Range(..))).next().unwrap_or_default().to_vec();
        nodes.push(Node::Range(range_path, body));
        nodes.extend(tail);
    }
    Ok(nodes)
}

fn check_indexes(nodes: &[Node], root: &Value, current: &Value) -> Result<(), IndexError> {
    for node in nodes {
        let (Node::Value(path) | Node::Range(path, _)) = node else { continue };
        let found = evaluate::follow_checked(&path.0, root, current)?;
        if let Node::Range(_, body) = node {
            found.into_iter().try_for_each(|item| check_indexes(body, root, item))?;
        }
    }
    Ok(())
}

fn write(text: &mut String, nodes: &[Node], root: &Value, current: &Value) {
    for node in nodes {
        match node {
            Node::Text(words) => text.push_str(words),
            Node::Value(path) => {
                let found = evaluate::follow(&path.0, root, current).into_iter().map(print).collect::<Vec<_>>();
                text.push_str(&found.join(" "));
            }
            Node::Range(path, body) => {
                evaluate::follow(&path.0, root, current).into_iter().for_each(|item| write(text, body, root, item));
            }
        }
    }
}

fn check(nodes: &[Node], root: &Value, current: &Value) -> Result<(), PathError> {
    for node in nodes {
        let (Node::Value(path) | Node::Range(path, _)) = node else { continue };
        if let Some(name) = path.missing(root, current) {
            return Err(PathError::Missing(name.to_owned()));
        }
        if let Node::Range(_, body) = node {
            evaluate::follow(&path.0, root, current).into_iter().try_for_each(|item| check(body, root, item))?;
        }
    }
    Ok(())
}

fn list(found: &mut Vec<Value>, nodes: &[Node], root: &Value, current: &Value) {
    for node in nodes {
        match node {
            Node::Text(words) => found.push(Value::from(vec![words.as_str()])),
            Node::Value(path) => found.push(evaluate::follow(&path.0, root, current).into_iter().cloned().collect()),
            Node::Range(path, body) => {
                evaluate::follow(&path.0, root, current).into_iter().for_each(|item| list(found, body, root, item));
            }
        }
    }
}

/// Formats strings without quotes, and other values as JSON.
pub fn print(value: &Value) -> String {
    value.as_str().map_or_else(|| escape_like_go(&value.to_string()), str::to_owned)
}

/// Escapes the characters in JSON text that Go, and so kubectl, escapes for HTML.
pub fn escape_like_go(json: &str) -> String {
    let escape = |text: String, letter: char| text.replace(letter, &format!("\\u{:04x}", u32::from(letter)));
    ['<', '>', '&', '\u{2028}', '\u{2029}'].into_iter().fold(json.to_owned(), escape)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pods() -> Value {
        let pod = |name: &str, ready: &str, restarts: u32| {
            json!({
                "metadata": {"name": name, "labels": {"app.kubernetes.io/name": name}},
                "status": {"restarts": restarts, "conditions": [{"type": "Scheduled", "status": "True"}, {"type": "Ready", "status": ready}]},
            })
        };
        json!({"kind": "List", "items": [pod("a", "True", 0), pod("b", "False", 7)]})
    }

    fn check(template: &str, expected: &str) {
        let parsed: Template = template.parse().expect(template);
        assert_eq!(parsed.render(&pods()), expected, "{template}");
    }

    #[test]
    fn paths_print_the_matching_values() {
        check("{.kind}", "List");
        check("kind: {$.kind}!", "kind: List!");
        check("{.items[*].metadata.name}", "a b");
        check("{.items[0].metadata.name}{.items[-1].metadata.name}", "ab");
        check("{.items[0:1].metadata.name}", "a");
        check("{.items[0,1]['metadata'].name}", "a b");
        check("{..name}", "a b");
        check("{.items[1].status.restarts}", "7");
        check("{.items[0].metadata.labels}", "{\"app.kubernetes.io/name\":\"a\"}");
        check("{.items[0].metadata.labels.app\\.kubernetes\\.io/name}", "a");
        check("{.items[0].metadata.labels['app.kubernetes.io/name']}", "a");
        check("{.nothing.here}{.items[9]}", "");
    }

    #[test]
    fn range_repeats_its_body() {
        check(r#"{range .items[*]}{.metadata.name}{"\t"}{.status.restarts}{"\n"}{end}"#, "a\t0\nb\t7\n");
        check(
            "{range .items[*]}{range .status.conditions[*]}{.type},{end};{end}",
            "Scheduled,Ready,;Scheduled,Ready,;",
        );
    }

    #[test]
    fn filters_select_items() {
        check(r#"{.items[?(@.metadata.name=="b")].status.restarts}"#, "7");
        check(r#"{.items[*].status.conditions[?(@.type=="Ready")].status}"#, "True False");
        check("{.items[?(@.status.restarts > 3)].metadata.name}", "b");
        check("{.items[?(@.status.restarts!=7)].metadata.name}", "a");
        check("{.items[?(@.spec)].metadata.name}", "");
    }

    #[test]
    fn strict_rendering_fails_on_missing_fields() {
        let render = |text: &str| text.parse::<Template>().expect(text).render_strict(&pods());
        assert_eq!(render("{.items[0].nope.x}"), Err(PathError::Missing("nope".to_owned())));
        assert_eq!(render("{range .items[*]}{.nope}{end}"), Err(PathError::Missing("nope".to_owned())));
        assert_eq!(render("{.kind}{.items[9]}").as_deref(), Ok("List"));
    }

    #[test]
    fn values_can_be_returned_as_arrays() {
        let template: Template = "{.items[*].metadata.name} {.kind}".parse().unwrap();
        assert_eq!(template.lists(&pods()), [json!(["a", "b"]), json!([" "]), json!(["List"])]);
    }

    #[test]
    fn invalid_templates_are_rejected() {
        for text in ["{.a", "{.a[0}", "{end}", "{.a b}", "{.a[?(@.b==)]}", "{'a}"] {
            assert!(text.parse::<Template>().is_err(), "{text}");
        }
    }

    #[test]
    fn bare_path_parses_without_braces() {
        for text in ["{.kind}", ".kind", "kind", "{kind}"] {
            let path: Path = text.parse().expect(text);
            assert_eq!(path.find(&pods()), [&json!("List")], "{text}");
        }
    }
}
