//! JSONPath over JSON values, in the two dialects that Kubernetes uses.
//!
//! ```text
//! template  kubectl's dialect: `Template` for `-o jsonpath`, `Path` for custom columns, sorting and `wait`
//! crd       the API server's dialect: `JsonPath` for printer columns, selectable fields and the scale subresource
//! parse     the parser of paths in both dialects
//! evaluate  the evaluator of paths in both dialects
//! syntax    the parsed form of a path
//! error     parse and evaluation errors
//! ```
//!
//! The API server evaluates untrusted paths, so its dialect has nothing that visits a value more than once: no
//! recursive descent, no unions and no references to the root. Printer columns may use a bounded amount of the former
//! two.

// Modules in layers, lowest first: each uses only earlier groups.

mod error;
mod syntax;

mod evaluate;
mod parse;

mod crd;
mod template;

pub use crd::JsonPath;
pub use error::{IndexError, PathError};
pub use template::{Path, Template, escape_like_go, print};
