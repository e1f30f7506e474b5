//! Resolves a daemon's settings from flags, the environment and the config file.

pub(crate) mod host;
mod unknown_keys;

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
pub(crate) use unknown_keys::K3S_NAMES;
use xebec_cli_input::text;
use xebec_cli_input::yaml;
use xebec_cli_input::yaml::YamlError;
use xebec_control_plane::bootstrap::init_token::InitToken;
use xebec_model::networking::family::Cidrs;
use xebec_proto::token::{JoinToken, TokenError};

/// An error in reading or validating settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    /// The `--config` file or a token file is unreadable.
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is not YAML, or has an unknown or mistyped setting.
    #[error("{} is not a valid configuration file: {reason}", path.display())]
    Parse {
        path: PathBuf,
        /// Includes the line and column.
        reason: YamlError,
    },
    /// An invalid value.
    #[error("--{flag}: {value:?} is not {expected}")]
    Value {
        /// The flag name, without dashes.
        flag: &'static str,
        value: String,
        /// Describes a valid value.
        expected: &'static str,
    },
    /// The message never includes the value: an almost valid token contains most of a secret.
    #[error("--token: {reason}; create one with `xebec token create --role {role}` on a master")]
    Token {
        reason: TokenError,
        /// `server` or `agent`.
        role: &'static str,
    },
    #[error("--token: the init token is for the one master with --cluster-init; this machine needs the {role} token")]
    InitToken { role: &'static str },
    /// A required setting is missing.
    #[error("--{flag} is needed: {reason}")]
    Missing {
        /// The flag name, without dashes.
        flag: &'static str,
        /// Why the setting is required.
        reason: &'static str,
    },
    /// The merged settings do not deserialize.
    #[error("cannot combine settings")]
    Combine(#[source] serde_json::Error),
}

/// Returns the effective settings. For each setting, the first of these sources that sets it wins:
///
/// 1. the flag on the command line,
/// 2. the environment variable `XEBEC_<FLAG>` (clap has already put it into `flags` if the flag was absent),
/// 3. the YAML file named by `--config` or `XEBEC_CONFIG`, with the flag names as keys,
/// 4. the default, which the daemon applies where this function leaves `None`.
///
/// Lists are not concatenated: a list from a higher source replaces the lower one. An unknown key in the file is an
/// error.
pub(crate) fn resolve<S: Serialize + DeserializeOwned + Default>(
    flags: &S,
    file: Option<&Path>,
) -> Result<S, SettingsError> {
    let mut layered = match file {
        None => Map::new(),
        Some(path) => explicit_values(&read::<S>(path)?)?,
    };
    layered.extend(explicit_values(flags)?);
    serde_json::from_value(Value::Object(layered)).map_err(SettingsError::Combine)
}

/// Reads a config file.
pub(crate) fn read<S: DeserializeOwned + Default>(path: &Path) -> Result<S, SettingsError> {
    let text = read_text(path)?;
    yaml::parse_single(&text).map_err(|error| {
        let reason = unknown_keys::explain::<S>(&text).map_or(error, YamlError::new);
        SettingsError::Parse { path: path.to_owned(), reason }
    })
}

fn read_text(path: &Path) -> Result<String, SettingsError> {
    text::read(path).map_err(|source| SettingsError::Read { path: path.to_owned(), source })
}

/// Returns the settings that are set, as a map without nulls.
pub(crate) fn explicit_values<S: Serialize>(settings: &S) -> Result<Map<String, Value>, SettingsError> {
    match serde_json::to_value(settings).map_err(SettingsError::Combine)? {
        Value::Object(fields) => Ok(fields.into_iter().filter(|(_, value)| !value.is_null()).collect()),
        _ => Ok(Map::new()),
    }
}

/// Returns the token given directly, or else the content of the token file.
pub(crate) fn token(direct: Option<&str>, file: Option<&Path>) -> Result<Option<String>, SettingsError> {
    match (direct, file) {
        (Some(token), _) => Ok(Some(token.trim().to_owned())),
        (None, Some(path)) => Ok(Some(read_text(path)?.trim().to_owned())),
        (None, None) => Ok(None),
    }
}

/// Parses the join token for this role.
pub(crate) fn join_token(text: &str, role: &'static str) -> Result<JoinToken, SettingsError> {
    if text.starts_with(InitToken::PREFIX) {
        return Err(SettingsError::InitToken { role });
    }
    text.parse().map_err(|reason| SettingsError::Token { reason, role })
}

/// Parses a setting. The error names the flag and the expected form.
pub(crate) fn parse<T: std::str::FromStr>(
    flag: &'static str,
    value: &str,
    expected: &'static str,
) -> Result<T, SettingsError> {
    value.parse().map_err(|_| SettingsError::Value { flag, value: value.to_owned(), expected })
}

/// Parses a CIDR setting, or returns `default`.
pub(crate) fn cidrs(flag: &'static str, value: Option<&str>, default: Cidrs) -> Result<Cidrs, SettingsError> {
    let expected = "a valid CIDR: use IPv4 (10.42.0.0/16), IPv6 (fd00:42::/56), or both with IPv4 first \
         (10.42.0.0/16,fd00:42::/56)";
    value.map_or(Ok(default), |text| parse(flag, text, expected))
}

#[cfg(test)]
mod tests {
    use xebec_control_plane::server::ServerConfig;

    use super::*;
    use crate::args::ServerArguments;

    fn file(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), text).expect("the file is written");
        file
    }

    #[test]
    fn flags_override_the_config_file() {
        let file = file("name: from-file\ndata-dir: /srv/x\nnode-monitor-grace: 9s\n");
        let flags = ServerArguments { name: Some("typed".to_owned()), ..ServerArguments::default() };
        let resolved = resolve(&flags, Some(file.path())).expect("valid settings");
        assert_eq!(resolved.name.as_deref(), Some("typed"));
        assert_eq!(resolved.data_dir.as_deref(), Some(Path::new("/srv/x")));
        assert_eq!(resolved.node_monitor_grace.map(|span| span.to_string()).as_deref(), Some("9s"));
        assert_eq!(resolved.listen, None);
    }

    #[test]
    fn list_from_flags_replaces_the_list_in_the_file() {
        let file = file("tls-san: [a, b]\n");
        let flags = ServerArguments { tls_san: vec!["c".to_owned()], ..ServerArguments::default() };
        assert_eq!(resolve(&flags, Some(file.path())).unwrap().tls_san, ["c"]);
        assert_eq!(resolve(&ServerArguments::default(), Some(file.path())).unwrap().tls_san, ["a", "b"]);
    }

    #[test]
    fn list_setting_accepts_null_and_a_single_value() {
        let file = file("\u{feff}tls-san:\nname: m1\n");
        assert!(resolve(&ServerArguments::default(), Some(file.path())).unwrap().tls_san.is_empty());
        std::fs::write(file.path(), "tls-san: masters.example\n").expect("the file is written");
        assert_eq!(resolve(&ServerArguments::default(), Some(file.path())).unwrap().tls_san, ["masters.example"]);
    }

    #[test]
    fn invalid_cidr_error_shows_the_valid_forms() {
        let default = ServerConfig::default().cluster_cidr;
        let read = |value| cidrs("cluster-cidr", value, default).map_err(|error| error.to_string());
        assert_eq!(read(None), Ok(default));
        assert!(read(Some("10.42.0.0/16,fd00:42::/56")).is_ok_and(|cidrs| cidrs.v6.is_some()));
        assert!(read(Some("fd00:42::/56")).is_ok_and(|cidrs| cidrs.v4.is_none()));
        let error = read(Some("fd00:42::/56,10.42.0.0/16")).expect_err("IPv6 first");
        assert!(error.starts_with(r#"--cluster-cidr: "fd00:42::/56,10.42.0.0/16" is not a valid CIDR"#), "{error}");
        assert!(error.contains("IPv4 first"), "{error}");
    }

    #[test]
    fn typos_and_k3s_settings_get_a_suggestion() {
        let file = file("tls-sans: [a]\nnode-name: m1\ndisable: [traefik]\n");
        let error = resolve(&ServerArguments::default(), Some(file.path())).expect_err("no such settings").to_string();
        let expected = r#"unknown setting "disable", unknown setting "node-name" (did you mean "name"?), unknown setting "tls-sans" (did you mean "tls-san"?); the keys are the flags that --help lists"#;
        assert!(error.ends_with(expected), "{error}");
    }

    #[test]
    fn unknown_setting_is_named_in_the_error() {
        let file = file("nmae: x\n");
        let error = resolve(&ServerArguments::default(), Some(file.path())).expect_err("no such setting");
        assert!(error.to_string().contains("nmae"), "{error}");
    }
}
