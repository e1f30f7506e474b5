//! Path elements and their `fieldsV1` encoding.
//!
//! | element | in `fieldsV1` | displayed as |
//! | --- | --- | --- |
//! | a field or map entry | `f:image` | `.image` |
//! | the list item with these keys | `k:{"name":"app"}` | `[name="app"]` |
//! | the set item with this value | `v:"a"` | `[="a"]` |
//! | the list item at this index | `i:0` | `[0]` |

use std::fmt;

use serde_json::{Map, Value};

/// One element of a field path. Keys and values are canonical JSON, so equal elements have equal text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Element {
    /// A struct field or map entry.
    Field(String),
    /// The list item with these keys, given as a JSON object with sorted members.
    Key(String),
    /// The set item with this JSON value.
    Value(String),
    Index(usize),
}

impl Element {
    pub fn field(name: impl Into<String>) -> Self {
        Self::Field(name.into())
    }

    pub fn key(keys: Map<String, Value>) -> Self {
        Self::Key(Value::Object(keys).to_string())
    }

    pub fn value(value: &Value) -> Self {
        Self::Value(value.to_string())
    }

    /// Returns the `fieldsV1` encoding.
    pub fn encode(&self) -> String {
        match self {
            Self::Field(name) => ["f:", name].concat(),
            Self::Key(keys) => ["k:", keys].concat(),
            Self::Value(value) => format!("v:{value}"),
            Self::Index(index) => format!("i:{index}"),
        }
    }

    /// Parses an element written by [`Element::encode`] or another API server. Returns `None` if it is invalid.
    pub fn decode(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once(':')?;
        match kind {
            "f" => Some(Self::Field(rest.to_owned())),
            "k" => serde_json::from_str(rest).ok().map(Self::key),
            "v" => serde_json::from_str(rest).ok().map(|value| Self::value(&value)),
            "i" => rest.parse().ok().map(Self::Index),
            _ => None,
        }
    }
}

impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(name) => write!(f, ".{name}"),
            Self::Key(keys) => {
                let keys: Map<String, Value> = serde_json::from_str(keys).unwrap_or_default();
                let keys: Vec<String> = keys.iter().map(|(name, value)| format!("{name}={value}")).collect();
                write!(f, "[{}]", keys.join(","))
            }
            Self::Value(value) => write!(f, "[={value}]"),
            Self::Index(index) => write!(f, "[{index}]"),
        }
    }
}

/// Formats a path for messages, such as `.spec.containers[name="app"].image`.
pub fn display(path: &[Element]) -> String {
    path.iter().map(ToString::to_string).collect()
}
