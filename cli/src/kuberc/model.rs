//! The `kuberc` schema, for all versions that kubectl reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;
use xebec_cli_input::yaml::or_default;

const VERSIONS: [&str; 3] =
    ["kubectl.config.k8s.io/v1", "kubectl.config.k8s.io/v1alpha1", "kubectl.config.k8s.io/v1beta1"];

/// Unrecognized fields.
type UnknownFields = BTreeMap<String, Value>;

/// Validated preferences.
#[derive(Debug, Default)]
pub(super) struct Preferences {
    pub(super) defaults: Vec<Defaults>,
    pub(super) aliases: Vec<Alias>,
    pub(super) policy: PluginPolicy,
    unknown: BTreeSet<String>,
}

/// Which credential plugins may run.
#[derive(Debug, Default, PartialEq)]
pub(super) enum PluginPolicy {
    #[default]
    All,
    None,
    /// An allowlist of paths, or of names in `PATH`.
    Only(Vec<PathBuf>),
}

/// The document as written. The serde aliases are the field names of v1alpha1.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawPreferences {
    #[serde(alias = "overrides", deserialize_with = "or_default")]
    defaults: Vec<Defaults>,
    #[serde(deserialize_with = "or_default")]
    aliases: Vec<Alias>,
    credential_plugin_policy: Option<String>,
    credential_plugin_allowlist: Option<Vec<AllowlistEntry>>,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// Flag defaults for one command.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Defaults {
    /// A command path, such as `set env`.
    pub(super) command: String,
    #[serde(alias = "flags", deserialize_with = "or_default")]
    pub(super) options: Vec<FlagDefault>,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// An alias for a command with arguments.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Alias {
    pub(super) name: String,
    pub(super) command: String,
    /// Inserted before the user's arguments.
    #[serde(deserialize_with = "or_default")]
    pub(super) prepend_args: Vec<String>,
    /// Appended after the user's arguments.
    #[serde(deserialize_with = "or_default")]
    pub(super) append_args: Vec<String>,
    #[serde(alias = "flags", deserialize_with = "or_default")]
    pub(super) options: Vec<FlagDefault>,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// The value of a flag that is not on the command line.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct FlagDefault {
    /// The flag name, without dashes.
    pub(super) name: String,
    #[serde(rename = "default")]
    pub(super) value: String,
    #[serde(flatten)]
    unknown: UnknownFields,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AllowlistEntry {
    command: PathBuf,
    /// The name of `command` in Kubernetes 1.35.
    name: PathBuf,
    #[serde(flatten)]
    unknown: UnknownFields,
}

impl Preferences {
    /// Returns the names of unrecognized fields.
    pub(super) fn unknown(&self) -> impl Iterator<Item = &String> {
        self.unknown.iter()
    }
}

/// Parses the first `Preference` document of a supported version. Returns `None` if there are no documents.
pub(super) fn parse_first(documents: Vec<Value>) -> Result<Option<Preferences>, String> {
    let is_empty = documents.is_empty();
    let is_supported = |document: &Value| {
        document["kind"] == "Preference" && VERSIONS.iter().any(|known| document["apiVersion"] == *known)
    };
    let Some(mut found) = documents.into_iter().find(is_supported) else {
        let missing = format!("no Preference document with apiVersion {}", VERSIONS.join(" or "));
        return if is_empty { Ok(None) } else { Err(missing) };
    };
    if let Some(fields) = found.as_object_mut() {
        fields.retain(|name, _| !["apiVersion", "kind"].contains(&name.as_str()));
    }
    let raw: RawPreferences = serde_json::from_value(found).map_err(|error| error.to_string())?;
    raw.validate().map(Some)
}

impl RawPreferences {
    fn validate(self) -> Result<Preferences, String> {
        self.check_names()?;
        let unknown = self.all_unknown();
        let policy = policy(self.credential_plugin_policy.as_deref(), self.credential_plugin_allowlist)?;
        Ok(Preferences { defaults: self.defaults, aliases: self.aliases, policy, unknown })
    }

    fn check_names(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for Alias { name, .. } in &self.aliases {
            if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphabetic()) {
                return Err(format!("the alias {name:?} must contain only letters"));
            }
            if !names.insert(name) {
                return Err(format!("the alias {name} is defined twice"));
            }
        }
        match self.flags().find(|flag| flag.name.is_empty() || flag.name.starts_with('-')) {
            Some(wrong) => Err(format!("the option {:?} must be a name without dashes", wrong.name)),
            None => Ok(()),
        }
    }

    fn flags(&self) -> impl Iterator<Item = &FlagDefault> {
        let of_aliases = self.aliases.iter().flat_map(|alias| &alias.options);
        self.defaults.iter().flat_map(|defaults| &defaults.options).chain(of_aliases)
    }

    fn all_unknown(&self) -> BTreeSet<String> {
        let allowed = self.credential_plugin_allowlist.iter().flatten();
        let parts =
            self.defaults.iter().map(|entry| &entry.unknown).chain(self.aliases.iter().map(|entry| &entry.unknown));
        let parts = parts.chain(self.flags().map(|entry| &entry.unknown)).chain(allowed.map(|entry| &entry.unknown));
        parts.chain([&self.unknown]).flat_map(|unknown| unknown.keys().cloned()).collect()
    }
}

/// Validates the plugin policy strictly, so that a typo cannot disable the protection.
fn policy(name: Option<&str>, allowed: Option<Vec<AllowlistEntry>>) -> Result<PluginPolicy, String> {
    let policy = match name.unwrap_or_default() {
        "" | "AllowAll" => PluginPolicy::All,
        "DenyAll" => PluginPolicy::None,
        "Allowlist" => {
            let plugin =
                |entry: AllowlistEntry| if entry.command.as_os_str().is_empty() { entry.name } else { entry.command };
            let allowed: Vec<PathBuf> = allowed.into_iter().flatten().map(plugin).collect();
            return match allowed.iter().all(|name| !name.as_os_str().is_empty()) && !allowed.is_empty() {
                true => Ok(PluginPolicy::Only(allowed)),
                false => Err("credentialPluginAllowlist must list the allowed plugins".to_owned()),
            };
        }
        other => {
            return Err(format!("invalid credentialPluginPolicy {other:?}: must be AllowAll, DenyAll or Allowlist"));
        }
    };
    match allowed {
        None => Ok(policy),
        Some(_) => Err("credentialPluginAllowlist requires credentialPluginPolicy: Allowlist".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse_fields(mut fields: Value) -> Result<Preferences, String> {
        fields["apiVersion"] = json!(VERSIONS[0]);
        fields["kind"] = json!("Preference");
        parse_first(vec![fields]).map(Option::unwrap_or_default)
    }

    #[test]
    fn first_document_of_a_supported_version_is_used() {
        let old = json!({"apiVersion": VERSIONS[1], "kind": "Preference", "overrides": [{"command": "apply", "flags": [{"name": "server-side", "default": "true"}]}]});
        let other = json!({"apiVersion": "kubectl.config.k8s.io/v9", "kind": "Preference"});
        let found = parse_first(vec![other.clone(), old, json!({})]).unwrap().unwrap();
        assert_eq!(
            (found.defaults[0].command.as_str(), found.defaults[0].options[0].value.as_str()),
            ("apply", "true")
        );
        assert!(
            parse_first(vec![other]).is_err() && parse_first(Vec::new()).expect("an empty file is valid").is_none()
        );
    }

    #[test]
    fn unknown_and_invalid_fields_are_named() {
        let found = parse_fields(
            json!({"colour": 1, "aliases": [{"name": "a", "args": [], "options": [{"name": "b", "x": 1}]}]}),
        );
        assert_eq!(found.unwrap().unknown().collect::<Vec<_>>(), ["args", "colour", "x"]);
        for (wrong, named) in [
            (json!({"aliases": [{"name": "get-n"}]}), "get-n"),
            (json!({"aliases": [{"name": "a"}, {"name": "a"}]}), "twice"),
            (json!({"defaults": [{"options": [{"name": "--output"}]}]}), "without dashes"),
            (json!({"defaults": [{"options": [{"name": "watch", "default": true}]}]}), "string"),
        ] {
            let error = parse_fields(wrong).expect_err(named);
            assert!(error.contains(named), "{error}");
        }
    }

    #[test]
    fn invalid_plugin_policy_is_rejected() {
        let check = |fields: Value, expected: Option<PluginPolicy>| {
            let policy = parse_fields(fields.clone()).map(|found| found.policy).ok();
            assert_eq!(policy, expected, "{fields}");
        };
        let list = json!([{"name": "login"}]);
        check(json!({}), Some(PluginPolicy::All));
        check(json!({"credentialPluginPolicy": "DenyAll"}), Some(PluginPolicy::None));
        for list in [&list, &json!([{"command": "login"}])] {
            let only = PluginPolicy::Only(vec!["login".into()]);
            check(json!({"credentialPluginPolicy": "Allowlist", "credentialPluginAllowlist": list}), Some(only));
        }
        check(json!({"credentialPluginPolicy": "Allowlist"}), None);
        check(json!({"credentialPluginPolicy": "Allowlist", "credentialPluginAllowlist": [{}]}), None);
        check(json!({"credentialPluginAllowlist": list}), None);
        check(json!({"credentialPluginPolicy": "denyAll"}), None);
    }
}
