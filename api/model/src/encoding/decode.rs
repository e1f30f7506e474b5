//! Decodes JSON and YAML request bodies, with limits.
//!
//! Bodies are untrusted. They are limited to [`MAX_BYTES`] and to [`MAX_DEPTH`] nesting levels;
//! duplicate fields and exponential YAML alias expansion are rejected.

use std::cell::RefCell;
use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::encoding::manifest;
use crate::encoding::yaml::{Reader, Values, yaml_values};
use crate::field::FieldPath;
use crate::status::Status;

/// Maximum body size.
pub const MAX_BYTES: usize = 3 * 1024 * 1024;
/// Maximum number of duplicate fields that are reported.
pub const MAX_DUPLICATES: usize = 100;
/// Maximum nesting depth of JSON and YAML.
pub const MAX_DEPTH: usize = 128;
/// Maximum nesting depth of typed YAML parsing, which uses about 20 KiB of stack per level in an unoptimized build, so
/// this limit leaves half of the usual 2 MiB thread stack.
pub const MAX_YAML_DEPTH: usize = 50;
/// Maximum number of nodes in a YAML body, including those that anchors and aliases copy.
const MAX_YAML_NODES: usize = 500_000;

/// Decodes a body that is either JSON or one YAML document.
pub fn json_or_yaml(bytes: &[u8]) -> Result<Value, Status> {
    decode_either(bytes, json, yaml)
}

/// Like [`json_or_yaml`], but records duplicate fields instead of rejecting them.
pub fn lenient(bytes: &[u8]) -> Result<Lenient, Status> {
    decode_either(bytes, lenient_json, lenient_yaml)
}

type Decoder<T> = fn(&[u8]) -> Result<T, Status>;

fn decode_either<T>(bytes: &[u8], json: Decoder<T>, yaml: Decoder<T>) -> Result<T, Status> {
    let first = bytes.iter().find(|b| !b.is_ascii_whitespace());
    if matches!(first, Some(b'{' | b'[')) {
        // A YAML flow mapping can look like JSON. If both fail, the JSON error is more useful.
        return json(bytes).or_else(|status| yaml(bytes).map_err(|_| status));
    }
    yaml(bytes)
}

/// A decoded value, and the duplicate fields that strict decoding would have rejected.
#[derive(Clone, Debug, PartialEq)]
pub struct Lenient {
    /// For a duplicate field, the last value wins.
    pub value: Value,
    /// Error messages for duplicate fields, up to [`MAX_DUPLICATES`]: by path for JSON, by line number for YAML.
    pub duplicates: Vec<String>,
}

/// Decodes JSON, recording duplicate fields instead of rejecting them.
pub fn lenient_json(bytes: &[u8]) -> Result<Lenient, Status> {
    check_size(bytes)?;
    let duplicates = RefCell::new(Vec::new());
    let builder = ValueBuilder { depth: 0, position: &Position::Root, duplicates: Some(&duplicates) };
    let invalid = |e: serde_json::Error| Status::bad_request(format!("invalid JSON: {e}"));
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let value = builder.deserialize(&mut reader).map_err(invalid)?;
    reader.end().map_err(invalid)?;
    Ok(Lenient { value, duplicates: duplicates.into_inner() })
}

/// Decodes JSON. Duplicate fields are an error.
pub fn json(bytes: &[u8]) -> Result<Value, Status> {
    check_size(bytes)?;
    let Unique(value) = serde_json::from_slice(bytes).map_err(|e| Status::bad_request(format!("invalid JSON: {e}")))?;
    Ok(value)
}

/// Decodes concatenated JSON objects, as `jq` prints them. Returns `None` for any other text, or one that may have more
/// than `max_nodes` nodes.
pub(super) fn json_stream(text: &str, max_nodes: usize) -> Option<Values> {
    if !text.trim_start().starts_with('{') || text.matches([',', ':', '[', '{']).count() > max_nodes {
        return None;
    }
    let duplicates = RefCell::new(Vec::new());
    let builder = ValueBuilder { depth: 0, position: &Position::Root, duplicates: Some(&duplicates) };
    let mut documents = Vec::new();
    let mut rest = text.trim_end();
    while !rest.is_empty() {
        let mut reader = serde_json::Deserializer::from_str(rest);
        documents.push(builder.deserialize(&mut reader).ok().filter(Value::is_object)?);
        rest = rest.get(reader.into_iter::<Value>().byte_offset()..)?;
    }
    Some(Values { documents, duplicates: duplicates.into_inner() })
}

/// Decodes one YAML document, recording duplicate fields instead of rejecting them.
pub fn lenient_yaml(bytes: &[u8]) -> Result<Lenient, Status> {
    let Values { documents, duplicates } = read_yaml(bytes)?;
    Ok(Lenient { value: single_document(documents)?, duplicates })
}

/// Decodes one YAML document. Duplicate fields are an error.
pub fn yaml(bytes: &[u8]) -> Result<Value, Status> {
    single_document(yaml_documents(bytes)?)
}

fn single_document(mut documents: Vec<Value>) -> Result<Value, Status> {
    match (documents.pop(), documents.is_empty()) {
        (Some(value), true) => Ok(value),
        (None, _) => Err(Status::bad_request("the body is empty")),
        (Some(_), false) => Err(Status::bad_request("the body holds more than one YAML document")),
    }
}

fn yaml_documents(bytes: &[u8]) -> Result<Vec<Value>, Status> {
    let Values { documents, duplicates } = read_yaml(bytes)?;
    duplicates.first().map_or(Ok(documents), |first| Err(invalid_yaml(format!("duplicate key: {first}"))))
}

/// Decodes YAML documents or one JSON value into objects, without checking for required fields. A List is expanded to
/// its items. Kept for callers written against 0.1.0; [`manifest::parse`] also reports missing fields.
pub fn manifests(bytes: &[u8]) -> Result<Vec<Value>, Status> {
    let documents = decode_either(bytes, |bytes| Ok(vec![json(bytes)?]), yaml_documents)?;
    Ok(documents.into_iter().flat_map(manifest::unpack).collect())
}

fn yaml_text(bytes: &[u8]) -> Result<&str, Status> {
    check_size(bytes)?;
    std::str::from_utf8(bytes).map_err(|e| Status::bad_request(format!("the body is not UTF-8: {e}")))
}

fn invalid_yaml(error: impl fmt::Display) -> Status {
    Status::bad_request(format!("invalid YAML: {error}"))
}

fn read_yaml(bytes: &[u8]) -> Result<Values, Status> {
    yaml_values(yaml_text(bytes)?, Reader::Master, MAX_YAML_NODES).map_err(invalid_yaml)
}

fn check_size(bytes: &[u8]) -> Result<(), Status> {
    if bytes.len() > MAX_BYTES { Err(Status::too_large(MAX_BYTES)) } else { Ok(()) }
}

/// A value without duplicate keys in any of its objects.
struct Unique(Value);

impl<'de> Deserialize<'de> for Unique {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ValueBuilder { depth: 0, position: &Position::Root, duplicates: None }.deserialize(deserializer).map(Unique)
    }
}

/// The current path in the document, formatted only when an error is reported.
enum Position<'a> {
    Root,
    Key(&'a Position<'a>, &'a str),
    Index(&'a Position<'a>, usize),
}

impl Position<'_> {
    fn path(&self) -> FieldPath {
        match self {
            Self::Root => FieldPath::default(),
            Self::Key(parent, key) => parent.path().child(key),
            Self::Index(parent, index) => parent.path().index(*index),
        }
    }
}

#[derive(Clone, Copy)]
struct ValueBuilder<'a> {
    depth: usize,
    position: &'a Position<'a>,
    /// Collects duplicate fields. If `None`, they are errors.
    duplicates: Option<&'a RefCell<Vec<String>>>,
}

impl<'a> ValueBuilder<'a> {
    fn deeper<E: serde::de::Error>(self) -> Result<Self, E> {
        if self.depth >= MAX_DEPTH {
            return Err(E::custom(format!("nested deeper than {MAX_DEPTH} levels")));
        }
        Ok(Self { depth: self.depth + 1, ..self })
    }

    fn at<'b>(self, position: &'b Position<'b>) -> ValueBuilder<'b>
    where
        'a: 'b,
    {
        ValueBuilder { position, ..self }
    }

    fn duplicate<E: serde::de::Error>(self, key: &str) -> Result<(), E> {
        let Some(duplicates) = self.duplicates else {
            return Err(E::custom(format!("duplicate field \"{key}\"")));
        };
        let mut duplicates = duplicates.borrow_mut();
        if duplicates.len() < MAX_DUPLICATES {
            duplicates.push(format!("duplicate field \"{}\"", Position::Key(self.position, key).path()));
        }
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for ValueBuilder<'_> {
    type Value = Value;
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueBuilder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_bool<E>(self, v: bool) -> Result<Value, E> {
        Ok(Value::Bool(v))
    }

    fn visit_i64<E>(self, v: i64) -> Result<Value, E> {
        Ok(v.into())
    }

    fn visit_u64<E>(self, v: u64) -> Result<Value, E> {
        Ok(v.into())
    }

    fn visit_f64<E: serde::de::Error>(self, v: f64) -> Result<Value, E> {
        Number::from_f64(v).map(Value::Number).ok_or_else(|| E::custom("not a finite number"))
    }

    fn visit_str<E>(self, v: &str) -> Result<Value, E> {
        Ok(v.into())
    }

    fn visit_string<E>(self, v: String) -> Result<Value, E> {
        Ok(v.into())
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let inner = self.deeper()?;
        let mut items = Vec::new();
        while let Some(item) = seq.next_element_seed(inner.at(&Position::Index(self.position, items.len())))? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let inner = self.deeper()?;
        let mut out = Map::new();
        while let Some(key) = map.next_key::<String>()? {
            if out.contains_key(&key) {
                self.duplicate::<A::Error>(&key)?;
            }
            let value = map.next_value_seed(inner.at(&Position::Key(self.position, &key)))?;
            out.insert(key, value);
        }
        Ok(Value::Object(out))
    }
}
