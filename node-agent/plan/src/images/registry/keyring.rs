//! Registry credentials, in the formats that `docker login` and `kubectl create secret docker-registry` write.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::Deserialize;

use crate::wildcard::matches;

/// The Secret keys that hold credentials, in the current and the legacy format.
const CONFIG_JSON: &str = ".dockerconfigjson";
const CONFIG: &str = ".dockercfg";

/// A registry credential. Empty fields are unset.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub struct Credential {
    #[serde(rename = "username")]
    pub user: String,
    pub password: String,
    /// A token that the token service exchanges for an access token; replaces the password.
    #[serde(rename = "identitytoken")]
    pub identity_token: String,
    /// A bearer token that is sent directly to the registry; replaces all other fields.
    #[serde(rename = "registrytoken")]
    pub registry_token: String,
    /// The UID of the Secret that it came from.
    #[serde(skip)]
    pub secret_uid: String,
}

impl fmt::Debug for Credential {
    /// Prints only the user name.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Credential({})", self.user)
    }
}

/// The error for unreadable credentials. It never includes their contents, which are secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyringError {
    #[error("missing key .dockerconfigjson")]
    NoConfig,
    /// The data is not in Docker's format.
    #[error(
        "the credentials are not in the JSON format of `docker login`: {{\"auths\": {{\"REGISTRY\": \
         {{\"auth\": …}}}}}}"
    )]
    Json,
}

#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    auths: BTreeMap<String, AuthConfig>,
}

#[derive(Deserialize)]
struct AuthConfig {
    #[serde(default)]
    auth: String,
    #[serde(flatten)]
    credential: Credential,
}

/// A set of credentials, by registry or repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Keyring(BTreeMap<String, Vec<Credential>>);

impl Keyring {
    /// Adds the credentials of the Secret with this UID.
    pub fn add_secret(&mut self, uid: &str, data: &BTreeMap<String, Vec<u8>>) -> Result<(), KeyringError> {
        let entries = match (data.get(CONFIG_JSON), data.get(CONFIG)) {
            (Some(json), _) => auths(json)?,
            (None, Some(json)) => serde_json::from_slice(json).map_err(|_| KeyringError::Json)?,
            (None, None) => return Err(KeyringError::NoConfig),
        };
        self.add_entries(entries, uid)
    }

    /// Adds the credentials in a `config.json`.
    pub fn add_config(&mut self, json: &[u8]) -> Result<(), KeyringError> {
        self.add_entries(auths(json)?, "")
    }

    /// Adds a credential for the registry or repository that `key` names.
    pub fn add(&mut self, key: &str, credential: Credential) {
        if credential != Credential::default() {
            self.0.entry(canonical(key)).or_default().push(credential);
        }
    }

    /// Appends all credentials of another keyring.
    pub fn join(&mut self, other: Keyring) {
        for (key, credentials) in other.0 {
            self.0.entry(key).or_default().extend(credentials);
        }
    }

    fn add_entries(&mut self, entries: BTreeMap<String, AuthConfig>, secret_uid: &str) -> Result<(), KeyringError> {
        for (key, entry) in entries {
            let credential = if entry.auth.is_empty() { entry.credential } else { decoded(entry)? };
            if credential != Credential::default() {
                self.add(&key, Credential { secret_uid: secret_uid.to_owned(), ..credential });
            }
        }
        Ok(())
    }

    /// Returns a copy without the Secret UIDs.
    #[must_use]
    pub fn without_secret_uids(&self) -> Keyring {
        let mut keyring = self.clone();
        keyring.0.values_mut().flatten().for_each(|credential| credential.secret_uid.clear());
        keyring
    }

    pub fn all(&self) -> impl Iterator<Item = &Credential> {
        self.0.values().flatten()
    }

    /// Returns the credentials for a repository, most specific first.
    pub fn find(&self, registry: &str, repository: &str) -> Vec<Credential> {
        let target = format!("{}/{repository}", canonical(registry));
        let matching = self.0.iter().rev().filter(|(key, _)| applies_to(key, &target));
        matching.flat_map(|(_, credentials)| credentials.iter().cloned()).collect()
    }
}

fn auths(json: &[u8]) -> Result<BTreeMap<String, AuthConfig>, KeyringError> {
    let config: Config = serde_json::from_slice(json).map_err(|_| KeyringError::Json)?;
    Ok(config.auths)
}

/// Decodes `auth`, which is `user:password` in base64 and takes precedence over the separate fields.
fn decoded(entry: AuthConfig) -> Result<Credential, KeyringError> {
    let bytes = STANDARD_NO_PAD.decode(entry.auth.trim().trim_end_matches('=')).map_err(|_| KeyringError::Json)?;
    let text = String::from_utf8(bytes).map_err(|_| KeyringError::Json)?;
    let (user, password) = text.split_once(':').ok_or(KeyringError::Json)?;
    let (user, password) = (user.to_owned(), password.trim_end_matches('\0').to_owned());
    Ok(Credential { user, password, ..entry.credential })
}

/// Normalizes a key by removing the scheme and the API version. Docker's `https://index.docker.io/v1/` becomes
/// `docker.io`.
fn canonical(key: &str) -> String {
    let bare = key.trim_start_matches("https://").trim_start_matches("http://").trim_end_matches('/');
    let bare = bare.strip_suffix("/v1").or_else(|| bare.strip_suffix("/v2")).unwrap_or(bare);
    let (host, path) = bare.find('/').map_or((bare, ""), |slash| bare.split_at(slash));
    let host = host.to_ascii_lowercase();
    let host = match host.as_str() {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        other => other.strip_suffix(":443").unwrap_or(other),
    };
    format!("{host}{path}")
}

/// Whether a key applies to a repository. Host and port must match, with `*` as a wildcard within a label, and the
/// key's path must be a prefix of whole segments.
fn applies_to(key: &str, target: &str) -> bool {
    let (key_host, key_path) = key.split_once('/').unwrap_or((key, ""));
    let (host, path) = target.split_once('/').unwrap_or((target, ""));
    let below =
        path.strip_prefix(key_path).is_some_and(|rest| rest.is_empty() || key_path.is_empty() || rest.starts_with('/'));
    below && host_matches(key_host, host)
}

/// Whether a host matches a pattern.
pub(super) fn host_matches(pattern: &str, host: &str) -> bool {
    let (pattern, pattern_port) = pattern.split_once(':').unwrap_or((pattern, ""));
    let (host, port) = host.split_once(':').unwrap_or((host, ""));
    let same_length = pattern.split('.').count() == host.split('.').count();
    let mut labels = pattern.split('.').zip(host.split('.'));
    pattern_port == port && same_length && labels.all(|(pattern, label)| matches(pattern, label))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn users(keyring: &Keyring, registry: &str, repository: &str) -> Vec<String> {
        keyring.find(registry, repository).into_iter().map(|credential| credential.user).collect()
    }

    #[test]
    fn credentials_apply_only_to_their_registry() {
        let auths = json!({"auths": {
            "https://index.docker.io/v1/": {"username": "hub", "password": "p"},
            "r.example.com": {"auth": "YW55OnA6cQ=="},
            "r.example.com/team": {"username": "team", "password": "p"},
            "*.example.org:5000": {"username": "star", "password": "p"},
            "empty.example.com": {},
        }});
        let mut keyring = Keyring::default();
        keyring.add_config(auths.to_string().as_bytes()).unwrap();
        assert_eq!(users(&keyring, "docker.io", "library/nginx"), ["hub"]);
        assert_eq!(users(&keyring, "r.example.com", "team/app"), ["team", "any"]);
        assert_eq!(users(&keyring, "r.example.com", "teams/app"), ["any"]);
        assert_eq!(users(&keyring, "r.example.com:5000", "team/app"), [""; 0]);
        assert_eq!(users(&keyring, "a.example.org:5000", "x"), ["star"]);
        assert_eq!(users(&keyring, "a.b.example.org:5000", "x"), [""; 0]);
        assert_eq!(users(&keyring, "empty.example.com", "x"), [""; 0]);
        assert_eq!(keyring.find("r.example.com", "x")[0].password, "p:q");
        assert!(!format!("{keyring:?}").contains("p:q"));
    }

    #[test]
    fn both_secret_formats_are_parsed() {
        let entry = json!({"r.example.com": {"username": "u", "password": "p", "email": "u@example.com"}});
        let secret = |key: &str, text: String| BTreeMap::from([(key.to_owned(), text.into_bytes())]);
        let read = |data: &BTreeMap<String, Vec<u8>>| {
            let mut keyring = Keyring::default();
            keyring.add_secret("1", data).map(|()| users(&keyring, "r.example.com", "x"))
        };
        assert_eq!(read(&secret(".dockercfg", entry.to_string())), Ok(vec!["u".to_owned()]));
        assert_eq!(read(&secret(".dockerconfigjson", json!({"auths": entry}).to_string())), Ok(vec!["u".to_owned()]));
        assert_eq!(read(&secret("password", "x".into())), Err(KeyringError::NoConfig));

        let mut keyrings = [Keyring::default(), Keyring::default()];
        for (uid, keyring) in ["1", "2"].into_iter().zip(&mut keyrings) {
            keyring.add_secret(uid, &secret(".dockercfg", entry.to_string())).unwrap();
            assert_eq!(keyring.find("r.example.com", "x")[0].secret_uid, uid);
        }
        assert_ne!(keyrings[0], keyrings[1]);
        assert_eq!(keyrings[0].without_secret_uids(), keyrings[1].without_secret_uids());
        assert_eq!(read(&secret(".dockerconfigjson", "x".into())), Err(KeyringError::Json));
        let broken = json!({"auths": {"r": {"auth": "%"}}});
        assert_eq!(read(&secret(".dockerconfigjson", broken.to_string())), Err(KeyringError::Json));
    }
}
