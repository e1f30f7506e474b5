//! Builds a container's environment from Service variables, `envFrom` and `env`, resolving references, env files and
//! `$(VAR)`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVar, EnvVarSource, FileKeySelector};

use crate::container::downward_api::DownwardApiContext;
use crate::container::env_file;
use crate::container::env_file::{EnvFiles, InvalidLine};
use crate::desired::references::{ReferenceKind, References};

/// A variable cannot be resolved, so the container cannot be created yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvError {
    /// The ConfigMap or Secret does not exist.
    #[error("{kind} \"{name}\" not found", kind = .kind.as_str())]
    NoObject { kind: ReferenceKind, name: String },
    /// The ConfigMap or Secret lacks the key.
    #[error("couldn't find key {key} in {kind} {name}", kind = .kind.as_str())]
    NoKey { kind: ReferenceKind, name: String, key: String },
    /// The env file does not exist in the volume.
    #[error("file {path} not found in volume {volume}")]
    NoFile { volume: String, path: String },
    /// The env file does not define the variable.
    #[error("environment variable key \"{key}\" not found in file {path} of volume {volume}")]
    NoFileKey { volume: String, path: String, key: String },
    /// The env file has a syntax error.
    #[error("couldn't parse env file {path} of volume {volume}")]
    File {
        volume: String,
        path: String,
        #[source]
        source: InvalidLine,
    },
    #[error("no field or resource \"{0}\"")]
    NoField(String),
    #[error("the value of variable {0} is not UTF-8")]
    NotText(String),
}

/// Returns the environment in order. A later variable overrides an earlier one with the same name.
pub fn environment(
    container: &Container,
    services: &[(String, String)],
    references: &References,
    files: &EnvFiles,
    context: &DownwardApiContext<'_>,
) -> Result<Vec<(String, String)>, EnvError> {
    let mut variables = Variables::default();
    for (name, value) in services {
        variables.set(name, value.clone());
    }
    for source in container.env_from.iter().flatten() {
        for (name, value) in from_object(source, references)? {
            variables.set(&name, value);
        }
    }
    for variable in container.env.iter().flatten() {
        let from_file = variable.value_from.as_ref().and_then(|source| source.file_key_ref.as_ref());
        let value = match from_file {
            Some(selector) => in_file(&variable.name, selector, files)?,
            None => value_of(variable, container, references, context, &variables)?,
        };
        if let Some(value) = value {
            variables.set(&variable.name, value);
        }
    }
    Ok(variables.in_order)
}

#[derive(Default)]
struct Variables {
    in_order: Vec<(String, String)>,
    index: BTreeMap<String, usize>,
}

impl Variables {
    fn set(&mut self, name: &str, value: String) {
        match self.index.get(name) {
            Some(index) => self.in_order[*index].1 = value,
            None => {
                self.index.insert(name.to_owned(), self.in_order.len());
                self.in_order.push((name.to_owned(), value));
            }
        }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.index.get(name).map(|index| self.in_order[*index].1.as_str())
    }
}

fn from_object(source: &EnvFromSource, references: &References) -> Result<Vec<(String, String)>, EnvError> {
    let map = source.config_map_ref.as_ref().map(|map| (ReferenceKind::ConfigMap, &map.name, map.optional));
    let secret = source.secret_ref.as_ref().map(|secret| (ReferenceKind::Secret, &secret.name, secret.optional));
    let Some((kind, name, optional)) = map.or(secret) else { return Ok(Vec::new()) };
    let Some(values) = references.get(kind, name) else {
        return if optional == Some(true) {
            Ok(Vec::new())
        } else {
            Err(EnvError::NoObject { kind, name: name.clone() })
        };
    };
    let prefix = source.prefix.as_deref().unwrap_or_default();
    // The `binaryData` of a ConfigMap is only for volumes.
    let values = values.iter().filter(|(_, value)| kind == ReferenceKind::Secret || std::str::from_utf8(value).is_ok());
    values.map(|(key, value)| Ok((format!("{prefix}{key}"), text(key, value)?))).collect()
}

fn value_of(
    variable: &EnvVar,
    container: &Container,
    references: &References,
    context: &DownwardApiContext<'_>,
    earlier: &Variables,
) -> Result<Option<String>, EnvError> {
    let Some(source) = &variable.value_from else {
        let value = variable.value.as_deref().unwrap_or_default();
        return Ok(Some(expand(value, |name| earlier.get(name).map(str::to_owned))));
    };
    if let Some(selector) = &source.field_ref {
        let value = context.field(selector);
        return value.map(Some).ok_or_else(|| EnvError::NoField(selector.field_path.clone()));
    }
    if let Some(selector) = &source.resource_field_ref {
        let value = context.resource(selector, Some(container));
        return value.map(Some).ok_or_else(|| EnvError::NoField(selector.resource.clone()));
    }
    match key_reference(source) {
        Some(reference) => lookup(&variable.name, &reference, references),
        None => Ok(None),
    }
}

struct KeyReference<'a> {
    kind: ReferenceKind,
    name: &'a str,
    key: &'a str,
    optional: bool,
}

fn key_reference(source: &EnvVarSource) -> Option<KeyReference<'_>> {
    let map = source.config_map_key_ref.as_ref().map(|selector| KeyReference {
        kind: ReferenceKind::ConfigMap,
        name: &selector.name,
        key: &selector.key,
        optional: selector.optional == Some(true),
    });
    map.or_else(|| {
        source.secret_key_ref.as_ref().map(|selector| KeyReference {
            kind: ReferenceKind::Secret,
            name: &selector.name,
            key: &selector.key,
            optional: selector.optional == Some(true),
        })
    })
}

fn lookup(variable: &str, selector: &KeyReference<'_>, references: &References) -> Result<Option<String>, EnvError> {
    let (kind, name, key) = (selector.kind, selector.name.to_owned(), selector.key.to_owned());
    let Some(values) = references.get(kind, selector.name) else {
        return if selector.optional { Ok(None) } else { Err(EnvError::NoObject { kind, name }) };
    };
    match values.get(selector.key) {
        Some(value) => text(variable, value).map(Some),
        None if selector.optional => Ok(None),
        None => Err(EnvError::NoKey { kind, name, key }),
    }
}

fn in_file(variable: &str, selector: &FileKeySelector, files: &EnvFiles) -> Result<Option<String>, EnvError> {
    let FileKeySelector { key, optional, path, volume_name } = selector.clone();
    let file_id = (volume_name, path);
    let text = files.get(&file_id).map(|file| text(variable, file)).transpose()?;
    let (volume, path) = file_id;
    match text.map(|text| env_file::find(&text, &key)) {
        None | Some(Ok(None)) if optional == Some(true) => Ok(None),
        None => Err(EnvError::NoFile { volume, path }),
        Some(Ok(None)) => Err(EnvError::NoFileKey { volume, path, key }),
        Some(found) => found.map_err(|source| EnvError::File { volume, path, source }),
    }
}

fn text(variable: &str, value: &[u8]) -> Result<String, EnvError> {
    String::from_utf8(value.to_vec()).map_err(|_| EnvError::NotText(variable.to_owned()))
}

/// Replaces `$(NAME)` with the result of `lookup`. Unknown references are left unchanged, and `$$` is a literal dollar
/// sign.
pub fn expand(text: &str, lookup: impl Fn(&str) -> Option<String>) -> String {
    let (mut result, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(index) = rest.find('$') {
        result.push_str(&rest[..index]);
        rest = &rest[index + 1..];
        if let Some(after) = rest.strip_prefix('$') {
            result.push('$');
            rest = after;
        } else if let Some((name, after)) = rest.strip_prefix('(').and_then(|inner| inner.split_once(')')) {
            result.push_str(&lookup(name).unwrap_or_else(|| format!("$({name})")));
            rest = after;
        } else {
            result.push('$');
        }
    }
    result.push_str(rest);
    result
}

/// Like `expand`, but fails with the name of a variable that is unset or empty.
pub fn expand_fully(text: &str, lookup: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let missing = RefCell::new(None);
    let expanded = expand(text, |name| {
        let value = lookup(name).filter(|value| !value.is_empty());
        if value.is_none() {
            missing.replace(Some(name.to_owned()));
        }
        value
    });
    missing.into_inner().map_or(Ok(expanded), Err)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use k8s_openapi::api::core::v1::{ConfigMap, Pod};

    use super::*;
    use crate::network::addresses::Addresses;

    fn context(pod: &Pod) -> DownwardApiContext<'_> {
        DownwardApiContext {
            pod,
            addresses: Some(Addresses { v6: Some("fd00::5".parse().unwrap()), ..[10, 42, 0, 5].into() }),
            host: [10, 0, 0, 1].into(),
            node_name: "n1",
            node: crate::resources::NodeResources::default(),
        }
    }

    fn check(container: serde_json::Value, expect: &[(&str, &str)]) {
        let container: Container = serde_json::from_value(container).unwrap();
        let pod = Pod { metadata: Default::default(), ..Pod::default() };
        let mut references = References::default();
        let data = [("a".to_owned(), "1".to_owned()), ("b".to_owned(), "2".to_owned())].into();
        let binary_data = [("c".to_owned(), ByteString(vec![0xff]))].into();
        let map = ConfigMap { data: Some(data), binary_data: Some(binary_data), ..ConfigMap::default() };
        references.put_config_map("m", &map);
        let services = [("WEB_SERVICE_HOST".to_owned(), "10.43.0.9".to_owned())];
        let found = environment(&container, &services, &references, &EnvFiles::new(), &context(&pod)).unwrap();
        let found: Vec<_> = found.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(found, expect);
    }

    #[test]
    fn later_sources_win_and_earlier_variables_expand() {
        check(
            serde_json::json!({"name": "c", "envFrom": [{"configMapRef": {"name": "m"}, "prefix": "P_"}], "env": [
                {"name": "P_a", "value": "x$(P_b)"},
                {"name": "URL", "value": "http://$(WEB_SERVICE_HOST)/$$(A)/$(NONE)"},
                {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                {"name": "IPS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIPs"}}},
                {"name": "HOSTS", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIPs"}}},
                {"name": "K", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "b"}}},
                {"name": "O", "valueFrom": {"secretKeyRef": {"name": "s", "key": "b", "optional": true}}},
            ]}),
            &[
                ("WEB_SERVICE_HOST", "10.43.0.9"),
                ("P_a", "x2"),
                ("P_b", "2"),
                ("URL", "http://10.43.0.9/$(A)/$(NONE)"),
                ("IP", "10.42.0.5"),
                ("IPS", "10.42.0.5,fd00::5"),
                ("HOSTS", "10.0.0.1"),
                ("K", "2"),
            ],
        );
    }

    #[test]
    fn expand_fully_names_the_unset_variable() {
        let lookup = |name: &str| [("POD", "p"), ("EMPTY", "")].into_iter().find(|(key, _)| *key == name);
        let expand = |text: &str| expand_fully(text, |name| lookup(name).map(|(_, value)| value.to_owned()));
        assert_eq!(expand("a/$(POD)/$$(POD)"), Ok("a/p/$(POD)".to_owned()));
        assert_eq!(expand("a/$(PDO)"), Err("PDO".to_owned()));
        assert_eq!(expand("$(EMPTY)/$(POD)"), Err("EMPTY".to_owned()));
    }

    #[test]
    fn missing_secret_is_named_in_the_error() {
        let container: Container = serde_json::from_value(serde_json::json!({"name": "c", "env": [
            {"name": "K", "valueFrom": {"secretKeyRef": {"name": "s", "key": "b"}}}]}))
        .unwrap();
        let (references, files) = (References::default(), EnvFiles::new());
        let error = environment(&container, &[], &references, &files, &context(&Pod::default())).unwrap_err();
        assert_eq!(error.to_string(), "secret \"s\" not found");
    }

    #[test]
    fn file_key_ref_is_resolved_or_skipped_if_optional() {
        let found = |path: &str, key: &str, optional: bool| {
            let source = serde_json::json!({"volumeName": "v", "path": path, "key": key, "optional": optional});
            let variables = serde_json::json!([{"name": "A", "valueFrom": {"fileKeyRef": source}}]);
            let container = serde_json::from_value(serde_json::json!({"name": "c", "env": variables})).unwrap();
            let file = |path: &str, text: &str| (("v".to_owned(), path.to_owned()), text.as_bytes().to_vec());
            let files = EnvFiles::from([file("good", "COLOUR='red'"), file("bad", "COLOUR")]);
            let found = environment(&container, &[], &References::default(), &files, &context(&Pod::default()));
            found
                .map(|pairs| pairs.into_iter().map(|(_, value)| value).collect::<Vec<_>>())
                .map_err(|error| error.to_string())
        };
        assert_eq!(found("good", "COLOUR", false), Ok(vec!["red".to_owned()]));
        assert_eq!(found("good", "SIZE", true), Ok(Vec::new()));
        assert_eq!(found("none", "COLOUR", true), Ok(Vec::new()));
        for (path, key, optional, error) in [
            ("good", "SIZE", false, "environment variable key \"SIZE\" not found in file good of volume v"),
            ("none", "COLOUR", false, "file none not found in volume v"),
            ("bad", "COLOUR", true, "couldn't parse env file bad of volume v"),
        ] {
            assert_eq!(found(path, key, optional), Err(error.to_owned()));
        }
    }
}
