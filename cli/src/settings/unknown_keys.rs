//! Explains unknown keys in a config file: typos and k3s settings.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, Deserializer, Error, IgnoredAny, Visitor, value};
use xebec_cli_input::yaml;

/// k3s settings and their Xebec names.
pub(crate) const K3S_NAMES: [(&str, &str); 6] = [
    ("node-name", "name"),
    ("node-ip", "node-address"),
    ("bind-address", "listen"),
    ("https-listen-port", "listen"),
    ("etcd-snapshot-schedule-cron", "snapshot-schedule"),
    ("etcd-snapshot-retention", "snapshot-retention"),
];
/// The Jaro similarity above which clap also suggests a name.
const MIN_SIMILARITY: f64 = 0.8;

/// Describes the keys in `text` that are not fields of `S`, if there are any.
pub(super) fn explain<S: DeserializeOwned>(text: &str) -> Option<String> {
    let mut known = None;
    S::deserialize(FieldNames(&mut known)).err()?;
    let (known, written) = (known?, yaml::parse_single::<BTreeMap<String, IgnoredAny>>(text).ok()?);
    let unknown = written.keys().filter(|key| !known.contains(&key.as_str()));
    let problems: Vec<String> = unknown.map(|key| problem(key, known)).collect();
    (!problems.is_empty()).then(|| format!("{}; the keys are the flags that --help lists", problems.join(", ")))
}

fn problem(key: &str, known: &[&'static str]) -> String {
    let renamed = K3S_NAMES
        .iter()
        .find(|(k3s_name, xebec_name)| *k3s_name == key && known.contains(xebec_name))
        .map(|(_, xebec_name)| *xebec_name);
    let scored = known.iter().map(|name| (strsim::jaro(key, name), *name)).filter(|(score, _)| *score > MIN_SIMILARITY);
    match renamed.or_else(|| scored.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, name)| name)) {
        Some(name) => format!("unknown setting {key:?} (did you mean {name:?}?)"),
        None => format!("unknown setting {key:?}"),
    }
}

/// A deserializer that only records the field names of the target struct.
struct FieldNames<'a>(&'a mut Option<&'static [&'static str]>);

impl<'de> Deserializer<'de> for FieldNames<'_> {
    type Error = value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, value::Error> {
        Err(value::Error::custom("only field names are read"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, value::Error> {
        *self.0 = Some(fields);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq tuple
        tuple_struct map enum identifier ignored_any
    }
}
