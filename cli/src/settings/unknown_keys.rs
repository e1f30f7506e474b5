//! Explains a key of a configuration file that is no setting: a typo, or a setting of k3s.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, Deserializer, Error, IgnoredAny, Visitor, value};

use crate::yaml;

/// Settings of k3s that have another name here.
const RENAMED: [(&str, &str); 6] = [
    ("node-name", "name"),
    ("node-ip", "node-address"),
    ("bind-address", "listen"),
    ("https-listen-port", "listen"),
    ("etcd-snapshot-schedule-cron", "snapshot-schedule"),
    ("etcd-snapshot-retention", "snapshot-retention"),
];
/// The Jaro similarity above which clap also proposes a name.
const SIMILAR: f64 = 0.8;

/// What is wrong with the keys of this text as settings `S`, if anything.
pub(super) fn explain<S: DeserializeOwned>(text: &str) -> Option<String> {
    let mut known = None;
    S::deserialize(FieldNames(&mut known)).err()?;
    let (known, written) = (known?, yaml::one::<BTreeMap<String, IgnoredAny>>(text).ok()?);
    let unknown = written.keys().filter(|key| !known.contains(&key.as_str()));
    let problems: Vec<String> = unknown.map(|key| problem(key, known)).collect();
    (!problems.is_empty()).then(|| format!("{}; the keys are the flags that --help lists", problems.join(", ")))
}

fn problem(key: &str, known: &[&'static str]) -> String {
    let renamed = RENAMED.iter().find(|(theirs, ours)| *theirs == key && known.contains(ours)).map(|(_, ours)| *ours);
    let scored = known.iter().map(|name| (strsim::jaro(key, name), *name)).filter(|(score, _)| *score > SIMILAR);
    match renamed.or_else(|| scored.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, name)| name)) {
        Some(name) => format!("unknown setting {key:?} (did you mean {name:?}?)"),
        None => format!("unknown setting {key:?}"),
    }
}

/// Deserializes nothing, and records the field names that a struct asks for.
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
