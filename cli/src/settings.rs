//! Where a daemon's settings come from, decided once for all of them.

mod unknown_keys;

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use xebec_api::family::Cidrs;
use xebec_proto::token::{JoinToken, TokenError};

use crate::text;
use crate::yaml::{self, YamlError};

/// Why settings cannot be had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    /// The `--config` file, or a token file.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// It is not YAML, or holds a setting that does not exist or has another type.
    #[error("{} is not a valid configuration file: {reason}", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// With line and column.
        reason: YamlError,
    },
    /// A value that no setting of this name takes.
    #[error("--{flag}: {value:?} is not {expected}")]
    Value {
        /// The flag, without dashes.
        flag: &'static str,
        /// What was given.
        value: String,
        /// What would have been right.
        expected: &'static str,
    },
    /// The message never repeats the value: a token that is nearly right holds most of a secret.
    #[error("--token: {reason}; `xebec token create --role {role}` on a master prints one")]
    Token {
        /// What is wrong with it.
        reason: TokenError,
        /// `server` or `agent`.
        role: &'static str,
    },
    /// A setting without which there is no going on.
    #[error("--{flag} is needed: {why}")]
    Missing {
        /// The flag, without dashes.
        flag: &'static str,
        /// What it is for.
        why: &'static str,
    },
    /// The settings do not survive being laid over each other.
    #[error("cannot combine settings")]
    Combine(#[source] serde_json::Error),
}

/// The effective settings. For each one, the first of these that says anything counts:
///
/// 1. the flag on the command line,
/// 2. the environment variable `XEBEC_<FLAG>` (clap has put it into `given` where the flag was absent),
/// 3. the file that `--config` or `XEBEC_CONFIG` names, in YAML with the flags' names as keys,
/// 4. the default, which the daemon supplies where this function leaves `None`.
///
/// Lists are not joined: a list given at a higher level replaces the one below. A key in the file that is no setting is an
/// error, not a surprise later.
pub(crate) fn resolve<S: Serialize + DeserializeOwned + Default>(
    given: &S,
    file: Option<&Path>,
) -> Result<S, SettingsError> {
    let mut layered = match file {
        None => Map::new(),
        Some(path) => said(&read::<S>(path)?)?,
    };
    layered.extend(said(given)?);
    serde_json::from_value(Value::Object(layered)).map_err(SettingsError::Combine)
}

/// What a configuration file holds.
pub(crate) fn read<S: DeserializeOwned + Default>(path: &Path) -> Result<S, SettingsError> {
    let text = read_text(path)?;
    yaml::one(&text).map_err(|error| {
        let reason = unknown_keys::explain::<S>(&text).map_or(error, YamlError::new);
        SettingsError::Parse { path: path.to_owned(), reason }
    })
}

fn read_text(path: &Path) -> Result<String, SettingsError> {
    text::read(path).map_err(|source| SettingsError::Read { path: path.to_owned(), source })
}

/// Only what was said: no nulls.
pub(crate) fn said<S: Serialize>(settings: &S) -> Result<Map<String, Value>, SettingsError> {
    match serde_json::to_value(settings).map_err(SettingsError::Combine)? {
        Value::Object(all) => Ok(all.into_iter().filter(|(_, value)| !value.is_null()).collect()),
        _ => Ok(Map::new()),
    }
}

/// A token given directly, or in a file.
pub(crate) fn token(direct: Option<&str>, file: Option<&Path>) -> Result<Option<String>, SettingsError> {
    match (direct, file) {
        (Some(token), _) => Ok(Some(token.trim().to_owned())),
        (None, Some(path)) => Ok(Some(read_text(path)?.trim().to_owned())),
        (None, None) => Ok(None),
    }
}

/// Parses the token with which a machine joins in this role.
pub(crate) fn join_token(text: &str, role: &'static str) -> Result<JoinToken, SettingsError> {
    text.parse().map_err(|reason| SettingsError::Token { reason, role })
}

/// Parses a setting, or says which flag was wrong and what it takes.
pub(crate) fn parse<T: std::str::FromStr>(
    flag: &'static str,
    value: &str,
    expected: &'static str,
) -> Result<T, SettingsError> {
    value.parse().map_err(|_| SettingsError::Value { flag, value: value.to_owned(), expected })
}

/// The ranges of addresses that a setting names, or the `default`.
pub(crate) fn cidrs(flag: &'static str, given: Option<&str>, default: Cidrs) -> Result<Cidrs, SettingsError> {
    let expected = "a network of IPv4 or of IPv6, such as 10.42.0.0/16 or fd00:42::/56, or one of each, IPv4 first, \
                    such as 10.42.0.0/16,fd00:42::/56";
    given.map_or(Ok(default), |text| parse(flag, text, expected))
}

#[cfg(test)]
mod tests {
    use xebec_control_plane::server::ServerConfig;

    use super::*;
    use crate::args::ServerArguments;

    fn file(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), text).expect("it is ours to write");
        file
    }

    #[test]
    fn what_was_typed_wins_over_the_file_and_the_file_over_nothing() {
        let file = file("name: from-file\ndata-dir: /srv/x\nnode-monitor-grace: 9s\n");
        let given = ServerArguments { name: Some("typed".to_owned()), ..ServerArguments::default() };
        let resolved = resolve(&given, Some(file.path())).expect("both are good");
        assert_eq!(resolved.name.as_deref(), Some("typed"));
        assert_eq!(resolved.data_dir.as_deref(), Some(Path::new("/srv/x")));
        assert_eq!(resolved.node_monitor_grace.map(|span| span.to_string()).as_deref(), Some("9s"));
        assert_eq!(resolved.listen, None);
    }

    #[test]
    fn a_list_replaces_the_one_below() {
        let file = file("tls-san: [a, b]\n");
        let given = ServerArguments { tls_san: vec!["c".to_owned()], ..ServerArguments::default() };
        assert_eq!(resolve(&given, Some(file.path())).expect("good").tls_san, ["c"]);
        assert_eq!(resolve(&ServerArguments::default(), Some(file.path())).expect("good").tls_san, ["a", "b"]);
    }

    #[test]
    fn lists_may_be_empty_or_of_one() {
        let file = file("\u{feff}tls-san:\nname: m1\n");
        assert!(resolve(&ServerArguments::default(), Some(file.path())).expect("good").tls_san.is_empty());
        std::fs::write(file.path(), "tls-san: masters.example\n").expect("it is ours to write");
        assert_eq!(resolve(&ServerArguments::default(), Some(file.path())).expect("good").tls_san, ["masters.example"]);
    }

    #[test]
    fn ranges_that_cannot_be_are_refused_with_what_can() {
        let default = ServerConfig::default().cluster_cidr;
        let read = |given| cidrs("cluster-cidr", given, default).map_err(|error| error.to_string());
        assert_eq!(read(None), Ok(default));
        assert!(read(Some("10.42.0.0/16,fd00:42::/56")).is_ok_and(|cidrs| cidrs.v6.is_some()));
        assert!(read(Some("fd00:42::/56")).is_ok_and(|cidrs| cidrs.v4.is_none()));
        let refused = read(Some("fd00:42::/56,10.42.0.0/16")).expect_err("IPv6 first");
        assert!(refused.starts_with(r#"--cluster-cidr: "fd00:42::/56,10.42.0.0/16" is not a network"#), "{refused}");
        assert!(refused.contains("IPv4 first"), "{refused}");
    }

    #[test]
    fn typos_and_settings_of_k3s_get_a_proposal() {
        let file = file("tls-sans: [a]\nnode-name: m1\ndisable: [traefik]\n");
        let error = resolve(&ServerArguments::default(), Some(file.path())).expect_err("no such settings").to_string();
        let expected = r#"unknown setting "disable", unknown setting "node-name" (did you mean "name"?), unknown setting "tls-sans" (did you mean "tls-san"?); the keys are the flags that --help lists"#;
        assert!(error.ends_with(expected), "{error}");
    }

    #[test]
    fn a_setting_that_does_not_exist_is_named() {
        let file = file("nmae: x\n");
        let error = resolve(&ServerArguments::default(), Some(file.path())).expect_err("no such setting");
        assert!(error.to_string().contains("nmae"), "{error}");
    }
}
