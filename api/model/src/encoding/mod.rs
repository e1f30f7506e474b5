//! Decodes JSON, YAML and text files, and hashes bytes into stable names.

pub mod decode;
pub mod fnv;
pub mod manifest;
pub mod text;
pub mod yaml;
