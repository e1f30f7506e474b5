//! Reads configuration files field by field, so that an error names the file, the field and the expected value.

use std::sync::LazyLock;

use serde_json::{Map, Value};

/// An error in a configuration file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {problem}")]
pub struct ConfigError {
    pub file: String,
    /// The field and the expected value.
    pub problem: String,
}

/// A mapping in a configuration file.
#[derive(Clone, Debug)]
pub struct ConfigTable<'a> {
    file: &'a str,
    path: String,
    fields: &'a Map<String, Value>,
}

static EMPTY: LazyLock<Map<String, Value>> = LazyLock::new(Map::new);

impl<'a> ConfigTable<'a> {
    /// Returns the top-level mapping, which may have only the `known` fields.
    pub fn root(file: &'a str, value: &'a Value, known: &[&str]) -> Result<ConfigTable<'a>, ConfigError> {
        ConfigTable { file, path: String::new(), fields: &EMPTY }.inner(String::new(), value, known)
    }

    /// Returns the mapping at `path`. Null is an empty mapping.
    fn inner(&self, path: String, value: &'a Value, known: &[&str]) -> Result<ConfigTable<'a>, ConfigError> {
        let fields = match value {
            Value::Object(fields) => fields,
            _ => &*EMPTY,
        };
        let table = ConfigTable { file: self.file, path, fields };
        if !matches!(value, Value::Object(_) | Value::Null) {
            return Err(table.error("", &format!("must be a mapping with the fields {}", known.join(", "))));
        }
        match fields.keys().find(|key| !known.contains(&key.as_str())) {
            Some(key) => Err(table.error(key, &format!("is not a known field; valid fields are {}", known.join(", ")))),
            None => Ok(table),
        }
    }

    /// Returns an error for a field, or for the mapping itself if `key` is empty.
    pub fn error(&self, key: &str, problem: &str) -> ConfigError {
        let path = if key.is_empty() { self.path.clone() } else { self.path_of(key) };
        let path = if path.is_empty() { "the file".to_owned() } else { path };
        ConfigError { file: self.file.to_owned(), problem: format!("{path} {problem}") }
    }

    fn path_of(&self, key: &str) -> String {
        let key = if key.contains(['.', ' ', ':', '*']) { format!("\"{key}\"") } else { key.to_owned() };
        if self.path.is_empty() { key } else { format!("{}.{key}", self.path) }
    }

    fn get(&self, key: &str) -> Option<&'a Value> {
        self.fields.get(key).filter(|value| !value.is_null())
    }

    /// Whether the field is set.
    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Reads a string field.
    pub fn text(&self, key: &str) -> Result<Option<&'a str>, ConfigError> {
        let Some(value) = self.get(key) else { return Ok(None) };
        value.as_str().map(Some).ok_or_else(|| self.error(key, "must be a string"))
    }

    /// Reads a boolean field, which defaults to false.
    pub fn flag(&self, key: &str) -> Result<bool, ConfigError> {
        let Some(value) = self.get(key) else { return Ok(false) };
        value.as_bool().ok_or_else(|| self.error(key, "must be true or false"))
    }

    /// Reads a list field.
    pub fn list(&self, key: &str) -> Result<&'a [Value], ConfigError> {
        let Some(value) = self.get(key) else { return Ok(&[]) };
        value.as_array().map(Vec::as_slice).ok_or_else(|| self.error(key, "must be a list"))
    }

    /// Reads a field that is a string or a list of strings.
    pub fn texts(&self, key: &str) -> Result<Vec<String>, ConfigError> {
        if let Some(Value::String(single)) = self.get(key) {
            return Ok(vec![single.clone()]);
        }
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let values: Option<Vec<String>> = self.list(key)?.iter().map(text).collect();
        values.ok_or_else(|| self.error(key, "must be a list of strings"))
    }

    /// Reads a list of mappings, each with only the `known` fields.
    pub fn entries(&self, key: &str, known: &[&str]) -> Result<Vec<ConfigTable<'a>>, ConfigError> {
        let path = self.path_of(key);
        let entry = |(number, value): (usize, &'a Value)| self.inner(format!("{path}[{number}]"), value, known);
        self.list(key)?.iter().enumerate().map(entry).collect()
    }

    /// Reads a nested mapping with only the `known` fields.
    pub fn table(&self, key: &str, known: &[&str]) -> Result<Option<ConfigTable<'a>>, ConfigError> {
        self.get(key).map(|value| self.inner(self.path_of(key), value, known)).transpose()
    }

    /// Reads a mapping from arbitrary names to mappings with only the `known` fields.
    pub fn tables(&self, key: &str, known: &[&str]) -> Result<Vec<(&'a str, ConfigTable<'a>)>, ConfigError> {
        let Some(value) = self.get(key) else { return Ok(Vec::new()) };
        let Value::Object(fields) = value else { return Err(self.error(key, "must be a mapping")) };
        let outer = ConfigTable { file: self.file, path: self.path_of(key), fields };
        let inner = |(name, value): (&'a String, &'a Value)| {
            outer.inner(outer.path_of(name), value, known).map(|table| (name.as_str(), table))
        };
        fields.iter().map(inner).collect()
    }

    /// Reads a mapping from arbitrary names to strings. A list yields several pairs with the same name.
    pub fn pairs(&self, key: &str) -> Result<Vec<(String, String)>, ConfigError> {
        let Some(value) = self.get(key) else { return Ok(Vec::new()) };
        let Value::Object(fields) = value else { return Err(self.error(key, "must be a mapping")) };
        let outer = ConfigTable { file: self.file, path: self.path_of(key), fields };
        let mut pairs = Vec::new();
        for name in fields.keys() {
            pairs.extend(outer.texts(name)?.into_iter().map(|text| (name.clone(), text)));
        }
        Ok(pairs)
    }
}
