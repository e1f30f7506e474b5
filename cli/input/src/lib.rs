//! The local inputs that both the `xebec` command and its kustomize implementation read.
//!
//! ```text
//! text         text files in any common encoding, with a size limit
//! yaml         single YAML documents, and deserializers for Go's conventions
//! executables  external programs in `PATH`
//! ```

pub mod executables;
pub mod text;
pub mod yaml;
