//! The values that templates compute with.

use std::borrow::Cow;

use serde_json::Value;

/// A value borrowed from the input object or the template, or produced by a function.
pub(crate) type Data<'a> = Cow<'a, Value>;
