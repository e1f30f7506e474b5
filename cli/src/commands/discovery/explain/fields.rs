//! Renders an OpenAPI schema in the layout of `kubectl explain`.

use std::fmt::Write;

use serde_json::Value;

use crate::print;

/// Line width, including indentation.
const WIDTH: usize = 80;
/// Maximum number of enum values shown in a field list.
const MAX_INLINE_ENUM_VALUES: usize = 4;

/// The schemas of a document, by name.
pub(super) struct Schemas<'a>(pub(super) &'a Value);

/// How deeply fields are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// Only this type's fields, with descriptions.
    Direct,
    /// All nested fields, with names and types only.
    Recursive,
}

/// The referenced types on the current path, to detect recursion.
type Trail<'a> = Vec<&'a str>;

impl<'a> Schemas<'a> {
    /// Returns the schema of a kind.
    pub(super) fn of_kind(&self, group: &str, version: &str, kind: &str) -> Option<&'a Value> {
        let matches = |entry: &Value| entry["group"] == group && entry["version"] == version && entry["kind"] == kind;
        let kinds = |schema: &&Value| schema["x-kubernetes-group-version-kind"].as_array().cloned().unwrap_or_default();
        self.0.as_object()?.values().find(|schema| kinds(schema).iter().any(matches))
    }

    /// Returns the schema at a field path, descending into lists and maps.
    pub(super) fn find(&self, schema: &'a Value, path: &[&str]) -> Option<&'a Value> {
        self.find_on(schema, path, &Trail::new())
    }

    fn find_on(&self, schema: &'a Value, path: &[&str], trail: &Trail<'a>) -> Option<&'a Value> {
        let Some((first, rest)) = path.split_first() else { return Some(schema) };
        let trail = extend_trail(schema, trail)?;
        let resolved = self.resolve(schema);
        match resolved["properties"].get(first) {
            Some(field) => self.find_on(field, rest, &Trail::new()),
            None => parts(resolved).find_map(|part| self.find_on(part, path, &trail)),
        }
    }

    /// Resolves a `$ref`; any other schema is returned unchanged.
    fn resolve(&self, schema: &'a Value) -> &'a Value {
        reference(schema).and_then(|name| self.0.get(name)).unwrap_or(schema)
    }

    /// Renders the descriptions of a schema and its parts, followed by its fields.
    pub(super) fn explain(&self, schema: &'a Value, depth: Depth) -> String {
        let mut description = String::new();
        self.describe(schema, &mut description);
        let description = if description.is_empty() { "<empty>" } else { &description };
        let mut fields = String::new();
        self.list(schema, 1, depth, &Trail::new(), &mut fields);
        let head = if fields.is_empty() { "" } else { "FIELDS:\n" };
        format!("DESCRIPTION:\n{}\n{head}{fields}\n", wrapped(description, 4))
    }

    fn describe(&self, schema: &'a Value, description: &mut String) {
        let schema = self.resolve(schema);
        if let Some(text) = schema["description"].as_str().filter(|text| !text.is_empty()) {
            description.push_str(text);
            description.push('\n');
        }
        parts(schema).for_each(|part| self.describe(part, description));
    }

    fn list(&self, schema: &'a Value, level: usize, depth: Depth, trail: &Trail<'a>, out: &mut String) {
        // A recursive type is expanded only once.
        let Some(trail) = extend_trail(schema, trail) else { return };
        let schema = self.resolve(schema);
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let is_required =
                schema["required"].as_array().is_some_and(|names| names.iter().any(|entry| entry == name));
            let required = if is_required { " -required-" } else { "" };
            let (indent, name) = (level * 2, print::escape(name));
            let head =
                format!("{:indent$}{name}\t<{}>{required}{}\n", "", self.name_of(field), enum_summary(field, indent));
            out.push_str(&head);
            match depth {
                Depth::Recursive => self.list(field, level + 1, depth, &trail, out),
                Depth::Direct => {
                    let description = field["description"].as_str().filter(|text| !text.is_empty());
                    let description = wrapped(description.unwrap_or("<no description>"), indent + 2);
                    write!(out, "{description}\n\n").expect("writing to a string cannot fail");
                }
            }
        }
        parts(schema).for_each(|part| self.list(part, level, depth, &trail, out));
    }

    /// Returns a type name such as `[]Container`, `map[string]string` or `integer`.
    pub(super) fn name_of(&self, schema: &'a Value) -> String {
        let all_of = schema["allOf"].as_array().map(Vec::as_slice).unwrap_or_default();
        if let Some(items) = schema.get("items") {
            return format!("[]{}", self.name_of(items));
        }
        if let Some(values) = schema.get("additionalProperties").filter(|values| values.is_object()) {
            return format!("map[string]{}", self.name_of(values));
        }
        if let ([only], None) = (all_of, schema.get("properties")) {
            return self.name_of(only);
        }
        let named = reference(schema).map(|name| name.rsplit('.').next().unwrap_or(name));
        match (self.resolve(schema)["type"].as_str(), named) {
            (None | Some("object"), name) => print::escape(name.unwrap_or("Object")).into_owned(),
            (Some(plain), _) => print::escape(plain).into_owned(),
        }
    }
}

/// Extends the trail with the schema's referenced type; `None` if the type is already on it.
fn extend_trail<'a>(schema: &'a Value, trail: &Trail<'a>) -> Option<Trail<'a>> {
    let name = reference(schema);
    let is_known = name.is_some_and(|name| trail.contains(&name));
    (!is_known).then(|| trail.iter().copied().chain(name).collect())
}

fn reference(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/components/schemas/")
}

/// Returns the subschemas: `allOf` members, list items and map values.
fn parts(schema: &Value) -> impl Iterator<Item = &Value> {
    let all_of = schema["allOf"].as_array().into_iter().flatten();
    let values = schema.get("additionalProperties").filter(|values| values.is_object());
    all_of.chain(schema.get("items")).chain(values)
}

/// Formats all enum values of a field, one per line.
pub(super) fn values(field: &Value) -> String {
    let values = field["enum"].as_array().map(Vec::as_slice).unwrap_or_default();
    let head = if values.is_empty() { "" } else { "ENUM:" };
    format!("{head}{}", values.iter().map(|value| format!("\n    {}", text(value))).collect::<String>())
}

/// Formats the first few enum values on one line.
fn enum_summary(field: &Value, indent: usize) -> String {
    let Some(values) = field["enum"].as_array().filter(|values| !values.is_empty()) else { return String::new() };
    let listed = values.iter().take(MAX_INLINE_ENUM_VALUES).map(text).collect::<Vec<_>>().join(", ");
    let more = if values.len() > MAX_INLINE_ENUM_VALUES { ", ...." } else { "" };
    format!("\n{:indent$}enum: {listed}{more}", "")
}

fn text(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if text.is_empty() { "\"\"".to_owned() } else { print::escape(&text).into_owned() }
}

/// Wraps and indents text; an overlong word gets its own line.
fn wrapped(paragraphs: &str, indent: usize) -> String {
    let paragraphs = paragraphs.replace('\t', "    ");
    let mut lines: Vec<String> = Vec::new();
    for paragraph in print::escape(&paragraphs).split('\n') {
        let mut line = String::new();
        for (index, word) in paragraph.split(' ').enumerate() {
            let is_full = line.chars().count() + 1 + word.chars().count() > WIDTH - indent;
            if is_full && !line.trim().is_empty() {
                lines.push(std::mem::take(&mut line));
            } else if index > 0 {
                line.push(' ');
            }
            line.push_str(word);
        }
        lines.push(line);
    }
    let indented = lines.iter().map(|line| format!("{:indent$}{line}", "").trim_end().to_owned());
    indented.collect::<Vec<_>>().join("\n")
}
