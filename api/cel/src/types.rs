//! Static types and size bounds used by the checker.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The type of an expression.
#[derive(Clone, Debug)]
pub enum Type {
    /// Known only at runtime.
    Dyn,
    Null,
    Bool,
    /// 64-bit signed integer.
    Int,
    /// 64-bit unsigned integer.
    Uint,
    /// 64-bit IEEE 754 floating-point number.
    Double,
    /// Sizes and indexes count code points.
    String,
    Bytes,
    Duration,
    Timestamp,
    /// The type of type values.
    Type,
    List(Arc<Type>),
    Map(Arc<Type>, Arc<Type>),
    Optional(Arc<Type>),
    Object(Arc<ObjectType>),
    /// A type defined by the host.
    Opaque(Arc<str>),
    /// A type parameter in a signature, identified by its letter.
    Parameter(u8),
}

/// An object type with named fields.
#[derive(Debug, Default)]
pub struct ObjectType {
    /// The name used in error messages.
    pub name: String,
    /// Fields, keyed by the name that expressions use.
    pub fields: BTreeMap<String, Field>,
}

#[derive(Clone, Debug)]
pub struct Field {
    /// The field's type.
    pub of: Type,
    /// Upper bound on the size of the field's value.
    pub size: Size,
}

/// Upper bounds on the size of a value, where known.
#[derive(Clone, Debug, Default)]
pub struct Size {
    /// Maximum number of string bytes, list elements or map entries.
    pub most: Option<u64>,
    /// Size bound of each list element or map value.
    pub items: Option<Arc<Size>>,
}

impl Size {
    /// Returns a bound on the element count only; elements may have any size.
    pub(crate) fn with_max_len(max: Option<u64>) -> Self {
        Self { most: max, items: None }
    }

    /// Returns the size bound of an element.
    pub(crate) fn item(&self) -> Self {
        self.items.as_deref().cloned().unwrap_or_default()
    }
}

impl Field {
    /// Creates a field with no size bound.
    pub fn new(ty: Type) -> Self {
        Self { of: ty, size: Size::default() }
    }
}

impl Type {
    pub fn list(element: Type) -> Self {
        Self::List(Arc::new(element))
    }

    /// Returns the nesting depth of the type. An object counts as one level, because expressions cannot add to its
    /// fields.
    pub(crate) fn depth(&self) -> usize {
        1 + match self {
            Self::List(inner) | Self::Optional(inner) => inner.depth(),
            Self::Map(key, value) => key.depth().max(value.depth()),
            _ => 0,
        }
    }

    /// Returns a map type with string keys.
    pub fn map(to: Type) -> Self {
        Self::Map(Arc::new(Self::String), Arc::new(to))
    }

    pub fn optional(inner: Type) -> Self {
        Self::Optional(Arc::new(inner))
    }

    pub fn object(name: &str, fields: impl IntoIterator<Item = (&'static str, Type)>) -> Self {
        let fields = fields.into_iter().map(|(name, ty)| (name.to_owned(), Field::new(ty))).collect();
        Self::Object(Arc::new(ObjectType { name: name.to_owned(), fields }))
    }

    /// Whether the two types are compatible: equal where both are known, with `dyn` matching anything.
    pub fn is_compatible(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Dyn | Self::Parameter(_), _) | (_, Self::Dyn | Self::Parameter(_)) => true,
            (Self::Null, other) | (other, Self::Null) => other.may_be_null(),
            (Self::List(a), Self::List(b)) | (Self::Optional(a), Self::Optional(b)) => a.is_compatible(b),
            (Self::Map(k, v), Self::Map(l, w)) => k.is_compatible(l) && v.is_compatible(w),
            (Self::Object(a), Self::Object(b)) => Arc::ptr_eq(a, b) || a.name == b.name,
            (Self::Opaque(a), Self::Opaque(b)) => a == b,
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }

    fn may_be_null(&self) -> bool {
        matches!(self, Self::Null | Self::Object(_) | Self::Opaque(_) | Self::Duration | Self::Timestamp)
    }

    /// Returns the most specific type that covers both types.
    pub fn join(self, other: &Self) -> Self {
        match (&self, other) {
            (Self::Null, _) => other.clone(),
            (_, Self::Null) => self,
            _ if self.is_same(other) => self,
            (Self::List(a), Self::List(b)) => Self::list((**a).clone().join(b)),
            (Self::Map(k, v), Self::Map(l, w)) => {
                Self::Map(Arc::new((**k).clone().join(l)), Arc::new((**v).clone().join(w)))
            }
            (Self::Optional(a), Self::Optional(b)) => Self::optional((**a).clone().join(b)),
            _ => Self::Dyn,
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::List(a), Self::List(b)) | (Self::Optional(a), Self::Optional(b)) => a.is_same(b),
            (Self::Map(k, v), Self::Map(l, w)) => k.is_same(l) && v.is_same(w),
            (Self::Object(a), Self::Object(b)) => Arc::ptr_eq(a, b) || a.name == b.name,
            (Self::Opaque(a), Self::Opaque(b)) => a == b,
            (Self::Parameter(a), Self::Parameter(b)) => a == b,
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = match self {
            Self::Dyn => "dyn",
            Self::Null => "null",
            Self::Bool => "bool",
            Self::Int => "int",
            Self::Uint => "uint",
            Self::Double => "double",
            Self::String => "string",
            Self::Bytes => "bytes",
            Self::Duration => "google.protobuf.Duration",
            Self::Timestamp => "google.protobuf.Timestamp",
            Self::Type => "type",
            Self::List(inner) => return write!(f, "list({inner})"),
            Self::Map(key, value) => return write!(f, "map({key}, {value})"),
            Self::Optional(inner) => return write!(f, "optional_type({inner})"),
            Self::Object(object) => &object.name,
            Self::Opaque(name) => name,
            Self::Parameter(letter) => return write!(f, "{}", char::from(*letter)),
        };
        f.write_str(word)
    }
}
