//! Builds JSON values from YAML events, with limits on nesting and on the expansion of aliases.

use std::collections::BTreeMap;

use granit_parser::{Event, Marker, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

use super::input::LenientInput;
use super::{Values, scalar};
use crate::encoding::decode::{MAX_DEPTH, MAX_DUPLICATES};

/// Maximum number of nodes that anchors and aliases may copy.
const MAX_COPIED_NODES: usize = 1_000_000;
/// Maximum length of all strings that anchors and aliases copy.
const MAX_COPIED_BYTES: usize = 64 << 20;

/// Why and where parsing stopped.
pub(super) struct Failure {
    pub(super) problem: String,
    pub(super) at: Marker,
}

/// Parses all documents that are not empty.
pub(super) fn parse(text: &str, max_nodes: usize) -> Result<Values, Failure> {
    let options = granit_parser::options! { emit_comments: false };
    let mut builder = Builder {
        parser: Parser::with_options(LenientInput(StrInput::new(text)), options),
        at: Marker::new(0, 1, 0),
        anchors: BTreeMap::new(),
        duplicates: Vec::new(),
        max_nodes,
        nodes: 0,
        copied_nodes: 0,
        copied_bytes: 0,
    };
    let documents = builder.documents().map_err(|problem| Failure { problem, at: builder.at })?;
    Ok(Values { documents, duplicates: builder.duplicates })
}

struct Builder<'a> {
    parser: Parser<'a, LenientInput<'a>>,
    /// The position of the last event.
    at: Marker,
    anchors: BTreeMap<usize, Value>,
    duplicates: Vec<String>,
    max_nodes: usize,
    nodes: usize,
    copied_nodes: usize,
    copied_bytes: usize,
}

impl<'a> Builder<'a> {
    fn documents(&mut self) -> Result<Vec<Value>, String> {
        let mut documents = Vec::new();
        loop {
            match self.next()? {
                Event::StreamEnd => return Ok(documents),
                event if event.is_node() => {
                    documents.extend(Some(self.node(&event, 0)?).filter(|root| !root.is_null()))
                }
                _ => self.anchors.clear(),
            }
        }
    }

    fn next(&mut self) -> Result<Event<'a>, String> {
        let (event, span) = self.parser.next_event().ok_or("unexpected end of input")?.map_err(|error| {
            self.at = *error.marker();
            error.info()
        })?;
        self.at = span.start;
        if event.is_node() {
            self.count_node()?;
        }
        Ok(event)
    }

    fn count_node(&mut self) -> Result<(), String> {
        self.nodes += 1;
        if self.nodes > self.max_nodes { Err(format!("more than {} nodes", self.max_nodes)) } else { Ok(()) }
    }

    fn node(&mut self, event: &Event<'_>, depth: usize) -> Result<Value, String> {
        let value = match event {
            Event::Scalar(text, style, ..) => scalar::resolve(text, *style, event.tag())?,
            Event::SequenceStart(..) => self.sequence(deeper(depth)?)?,
            Event::MappingStart(..) => self.mapping(deeper(depth)?)?,
            Event::Alias(id) => self.anchors.get(id).cloned().ok_or("an anchor contains its own alias")?,
            _ => return Err("expected a value".to_owned()),
        };
        if event.is_alias() || event.anchor_id().is_some() {
            self.count_copy(&value, depth)?;
        }
        if let Some(id) = event.anchor_id() {
            self.anchors.insert(id, value.clone());
        }
        Ok(value)
    }

    fn count_copy(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        self.count_node()?;
        self.copied_nodes += 1;
        self.copied_bytes += value.as_str().map_or(0, str::len);
        if self.copied_nodes > MAX_COPIED_NODES || self.copied_bytes > MAX_COPIED_BYTES {
            return Err(format!(
                "aliases expand to more than {MAX_COPIED_NODES} nodes or {} MiB",
                MAX_COPIED_BYTES >> 20
            ));
        }
        for item in value.as_array().into_iter().flatten() {
            self.count_copy(item, deeper(depth)?)?;
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            self.copied_nodes += 1;
            self.copied_bytes += key.len();
            self.count_copy(field, deeper(depth)?)?;
        }
        Ok(())
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, String> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(Value::Array(items)),
                event => items.push(self.node(&event, depth)?),
            }
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        let mut fields = Map::new();
        let mut merged = Map::new();
        loop {
            let event = self.next()?;
            if matches!(event, Event::MappingEnd) {
                merged.append(&mut fields);
                return Ok(Value::Object(merged));
            }
            let key = self.key(&event, depth)?;
            if fields.contains_key(&key) && self.duplicates.len() < MAX_DUPLICATES {
                self.duplicates.push(format!("line {}: key {key:?} already set in map", self.at.line()));
            }
            let value = self.next().and_then(|value| self.node(&value, depth))?;
            if event.scalar() == Some(("<<", ScalarStyle::Plain)) {
                merge(&mut merged, value)?;
            } else {
                fields.insert(key, value);
            }
        }
    }

    /// Returns a key as it is written, so that `on` does not become `true`.
    fn key(&mut self, event: &Event<'_>, depth: usize) -> Result<String, String> {
        if let (Some((text, _)), None) = (event.scalar(), event.anchor_id()) {
            return Ok(text.to_owned());
        }
        match self.node(event, depth)? {
            Value::String(text) => Ok(text),
            Value::Array(_) | Value::Object(_) => {
                Err("a key must be a string; quote a value that starts with {{, or render the template first"
                    .to_owned())
            }
            other => Ok(event.scalar().map_or_else(|| other.to_string(), |(text, _)| text.to_owned())),
        }
    }
}

fn deeper(depth: usize) -> Result<usize, String> {
    if depth < MAX_DEPTH { Ok(depth + 1) } else { Err(format!("nested deeper than {MAX_DEPTH} levels")) }
}

/// Adds the value of a `<<` key. In a list, earlier mappings take precedence.
fn merge(merged: &mut Map<String, Value>, value: Value) -> Result<(), String> {
    match value {
        Value::Object(fields) => merged.extend(fields),
        Value::Array(items) => return items.into_iter().rev().try_for_each(|item| merge(merged, item)),
        Value::Null => {}
        _ => return Err("<< needs a mapping or a list of mappings".to_owned()),
    }
    Ok(())
}
