//! Secret data that must not appear in logs.

use std::collections::BTreeMap;

/// A string map whose values may be secret and are omitted from `Debug` output.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RedactedMap(pub BTreeMap<String, String>);

impl RedactedMap {
    /// Converts the data of a Secret. Returns `None` unless all values are UTF-8, as CSI requires.
    pub fn of(secret: &BTreeMap<String, Vec<u8>>) -> Option<RedactedMap> {
        let text = |(key, value): (&String, &Vec<u8>)| Some((key.clone(), String::from_utf8(value.clone()).ok()?));
        secret.iter().map(text).collect::<Option<_>>().map(RedactedMap)
    }
}

impl std::fmt::Debug for RedactedMap {
    /// Prints only the keys.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_set().entries(self.0.keys()).finish()
    }
}
