//! Runtime values. Large values are reference-counted, so cloning is cheap.

mod compare;
mod entries;
mod items;
mod json;
mod time;

use std::any::Any;
use std::fmt;
use std::sync::Arc;

pub use compare::Key;
pub use entries::Map;
pub use items::{ItemIdentity, Items};
use jiff::{SignedDuration, Timestamp};
pub(crate) use time::{duration_text, timestamp_text};

/// A CEL value.
#[derive(Clone, Debug)]
pub enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    String(Arc<str>),
    Bytes(Arc<[u8]>),
    List(Items),
    /// A map or an object.
    Map(Arc<Map>),
    Duration(SignedDuration),
    Timestamp(Timestamp),
    /// A type, by name.
    Type(Arc<str>),
    Optional(Option<Arc<Value>>),
    /// A value of a host-defined type.
    Opaque(Arc<dyn Opaque>),
}

/// A host-defined value, such as a quantity or an authorizer.
pub trait Opaque: Any + fmt::Debug + Send + Sync {
    /// Returns the type name used in signatures.
    fn type_name(&self) -> &'static str;

    /// Whether this value equals another of the same type.
    fn is_equal(&self, other: &dyn Opaque) -> bool;
}

impl Value {
    pub fn text(text: impl Into<Arc<str>>) -> Self {
        Self::String(text.into())
    }

    pub fn list(items: impl IntoIterator<Item = Value>) -> Self {
        Self::List(items.into_iter().collect())
    }

    /// Creates a map with string keys.
    pub fn map<K: Into<Arc<str>>>(entries: impl IntoIterator<Item = (K, Value)>) -> Self {
        Self::Map(Arc::new(entries.into_iter().map(|(key, value)| (Key::String(key.into()), value)).collect()))
    }

    pub fn opaque(value: impl Opaque) -> Self {
        Self::Opaque(Arc::new(value))
    }

    pub fn some(value: Value) -> Self {
        Self::Optional(Some(Arc::new(value)))
    }

    /// Downcasts to the host type `T`.
    pub fn as_opaque<T: Opaque>(&self) -> Option<&T> {
        let Self::Opaque(value) = self else { return None };
        let any: &dyn Any = value.as_ref();
        any.downcast_ref()
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(flag) = self { Some(*flag) } else { None }
    }

    pub fn type_name(&self) -> &str {
        match self {
            Self::Null => "null_type",
            Self::Bool(_) => "bool",
            Self::Int(_) => "int",
            Self::Uint(_) => "uint",
            Self::Double(_) => "double",
            Self::String(_) => "string",
            Self::Bytes(_) => "bytes",
            Self::List(_) => "list",
            Self::Map(_) => "map",
            Self::Duration(_) => "google.protobuf.Duration",
            Self::Timestamp(_) => "google.protobuf.Timestamp",
            Self::Type(_) => "type",
            Self::Optional(_) => "optional_type",
            Self::Opaque(value) => value.type_name(),
        }
    }

    /// Whether this is the zero value of its type: `0`, `""`, `[]`, `null` and so on.
    pub fn is_zero(&self) -> bool {
        match self {
            Self::Null => true,
            Self::Bool(flag) => !flag,
            Self::Int(number) => *number == 0,
            Self::Uint(number) => *number == 0,
            Self::Double(number) => *number == 0.0,
            Self::String(text) => text.is_empty(),
            Self::Bytes(bytes) => bytes.is_empty(),
            Self::List(items) => items.is_empty(),
            Self::Map(entries) => entries.is_empty(),
            Self::Duration(span) => span.is_zero(),
            Self::Timestamp(at) => *at == Timestamp::UNIX_EPOCH,
            Self::Optional(value) => value.is_none(),
            Self::Type(_) | Self::Opaque(_) => false,
        }
    }
}
