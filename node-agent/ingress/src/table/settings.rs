//! The proxy's settings in ConfigMap `xebec-network`. Keys are named as in ingress-nginx.

use std::collections::BTreeMap;

use http::HeaderValue;
use xebec_model::settings::network_settings::{HSTS, HSTS_MAX_AGE, HSTS_PRELOAD, HSTS_SUBDOMAINS, NAME, NAMESPACE};

use super::Problem;
use super::route::{Owner, OwnerKind};
use super::state::Name;
use super::trusted_proxies::TrustedProxies;
use super::values::{ValueError, boolean};

/// One year, in seconds.
const DEFAULT_HSTS_MAX_AGE: u32 = 31_536_000;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    /// The proxies that are trusted to report the client address.
    pub(crate) trusted_proxies: TrustedProxies,
    /// The `Strict-Transport-Security` header for hosts of Ingresses, if enabled.
    pub(crate) hsts: Option<HeaderValue>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings::read("", &BTreeMap::new()).0
    }
}

impl Settings {
    /// Parses the data of the ConfigMap with this UID.
    pub(super) fn read(uid: &str, data: &BTreeMap<String, String>) -> (Settings, Vec<Problem>) {
        let mut reader = SettingsReader { uid, data, problems: Vec::new() };
        let settings = Settings { trusted_proxies: TrustedProxies::read(&mut reader), hsts: hsts(&mut reader) };
        (settings, reader.problems)
    }
}

fn hsts(reader: &mut SettingsReader<'_>) -> Option<HeaderValue> {
    let seconds = |value: &str| value.parse::<u32>().map_err(|_| ValueError::Expected("a number of seconds"));
    let max_age = reader.value(HSTS_MAX_AGE, seconds).unwrap_or(DEFAULT_HSTS_MAX_AGE);
    let mut value = format!("max-age={max_age}");
    if reader.value(HSTS_SUBDOMAINS, boolean).unwrap_or(true) {
        value.push_str("; includeSubDomains");
    }
    if reader.value(HSTS_PRELOAD, boolean).unwrap_or_default() {
        value.push_str("; preload");
    }
    // Off by default, because browsers remember it for a year.
    let is_enabled = reader.value(HSTS, boolean).unwrap_or_default();
    HeaderValue::try_from(value).ok().filter(|_| is_enabled)
}

/// Reads values from the ConfigMap and collects problems.
pub(super) struct SettingsReader<'a> {
    uid: &'a str,
    data: &'a BTreeMap<String, String>,
    problems: Vec<Problem>,
}

impl SettingsReader<'_> {
    pub(super) fn has(&self, key: &str) -> bool {
        self.data.contains_key(key)
    }

    /// Parses the value of a key. An invalid value is reported and yields `None`.
    pub(super) fn value<T>(&mut self, key: &str, read: impl FnOnce(&str) -> Result<T, ValueError>) -> Option<T> {
        let expected = match read(self.data.get(key)?.trim()) {
            Ok(value) => return Some(value),
            Err(ValueError::Expected(expected)) => expected,
            Err(ValueError::Unknown) => "omitted",
        };
        self.problems.push(Problem {
            owner: Owner { kind: OwnerKind::Settings, name: Name::new(NAMESPACE, NAME) },
            uid: self.uid.to_owned(),
            reason: "BadSetting",
            message: format!("{key} must be {expected}: the proxy ignores it"),
        });
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hsts_header_follows_the_settings() {
        let check = |pairs: &[(&str, &str)], expected: Option<&str>| {
            let data = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            let (settings, problems) = Settings::read("", &data);
            assert_eq!((settings.hsts.as_ref().map(|hsts| hsts.to_str().unwrap()), problems), (expected, vec![]));
        };
        check(&[], None);
        check(&[(HSTS, "true")], Some("max-age=31536000; includeSubDomains"));
        let others = [(HSTS, "true"), (HSTS_MAX_AGE, "60"), (HSTS_SUBDOMAINS, "false"), (HSTS_PRELOAD, "true")];
        check(&others, Some("max-age=60; preload"));
    }
}
