//! Prepares a kubeconfig for `config view`: merge, minify, redact and flatten.

use std::io;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::KubeconfigError;
use super::contexts::{ContextError, KubeconfigFiles};

/// The lists of a kubeconfig, each with the key of an entry's content.
const LISTS: [(&str, &str); 3] = [("clusters", "cluster"), ("contexts", "context"), ("users", "user")];
/// Long base64 fields that are omitted from the output.
const OMITTED: [&str; 3] = ["certificate-authority-data", "client-certificate-data", "client-key-data"];
const SECRET: [&str; 2] = ["password", "token"];
/// Fields that reference a file, each with its inline equivalent.
const FILES: [(&str, &str); 3] = [
    ("certificate-authority", "certificate-authority-data"),
    ("client-certificate", "client-certificate-data"),
    ("client-key", "client-key-data"),
];

/// Merges all files into one kubeconfig; the first to define an entry wins. Lists are sorted by name.
pub(crate) fn merged(sources: &KubeconfigFiles) -> Value {
    let mut merged = Map::from_iter([("apiVersion".to_owned(), json!("v1")), ("kind".to_owned(), json!("Config"))]);
    for source in &sources.0 {
        for (key, value) in &source.config {
            let is_list = LISTS.iter().any(|(list, _)| list == key);
            match merged.get_mut(key) {
                Some(known) if is_list => add(known, value),
                _ if is_list => {
                    let mut list = json!([]);
                    add(&mut list, value);
                    merged.insert(key.clone(), list);
                }
                Some(known) if known.is_null() || *known == "" => *known = value.clone(),
                Some(_) => {}
                None => drop(merged.insert(key.clone(), value.clone())),
            }
        }
    }
    for (list, _) in LISTS {
        let entries = merged.entry(list).or_insert_with(|| json!([])).as_array_mut().into_iter().flatten();
        let mut sorted: Vec<Value> = entries.map(Value::take).collect();
        sorted.sort_by(|left, right| left["name"].as_str().cmp(&right["name"].as_str()));
        merged.insert(list.to_owned(), Value::Array(sorted));
    }
    merged.entry("current-context").or_insert_with(|| json!(""));
    Value::Object(merged)
}

fn add(known: &mut Value, more: &Value) {
    let Some(known) = known.as_array_mut() else { return };
    for entry in more.as_array().into_iter().flatten() {
        if !known.iter().any(|other| other["name"] == entry["name"]) {
            known.push(entry.clone());
        }
    }
}

/// Keeps only one context with its cluster and user, and makes it the current context.
pub(crate) fn minify(config: &mut Value, context: Option<&str>) -> Result<(), ContextError> {
    let current = context.or(config["current-context"].as_str()).unwrap_or_default().to_owned();
    if current.is_empty() {
        return Err(ContextError::MinifyWithoutCurrent);
    }
    let chosen = find(config, "contexts", &current).ok_or_else(|| missing("context", &current))?;
    let named = |kind: &str| chosen["context"][kind].as_str().unwrap_or_default().to_owned();
    for (list, kind, name) in
        [("clusters", "cluster", named("cluster")), ("users", "user", named("user")), ("contexts", "context", current)]
    {
        let entry = find(config, list, &name);
        if entry.is_none() && !name.is_empty() {
            return Err(missing(kind, &name));
        }
        config[list] = entry.into_iter().collect();
        if kind == "context" {
            config["current-context"] = json!(name);
        }
    }
    Ok(())
}

fn find(config: &Value, list: &str, name: &str) -> Option<Value> {
    config[list].as_array()?.iter().find(|entry| entry["name"] == name).cloned()
}

fn missing(kind: &'static str, name: &str) -> ContextError {
    ContextError::Missing { kind, name: name.to_owned() }
}

/// Iterates over the content of every entry.
fn parts(config: &mut Map<String, Value>) -> impl Iterator<Item = &mut Map<String, Value>> {
    let lists = config.iter_mut().filter_map(|(key, list)| {
        let (_, content) = LISTS.iter().find(|(list, _)| list == key)?;
        Some((*content, list.as_array_mut()?))
    });
    lists.flat_map(|(content, list)| {
        list.iter_mut().filter_map(move |entry| entry.get_mut(content).and_then(Value::as_object_mut))
    })
}

/// Replaces secrets and long base64 data with placeholders.
pub(crate) fn redact(config: &mut Value) {
    for part in config.as_object_mut().into_iter().flat_map(parts) {
        for (key, value) in part.iter_mut() {
            match key.as_str() {
                key if OMITTED.contains(&key) => replace(value, "DATA+OMITTED"),
                key if SECRET.contains(&key) => replace(value, "REDACTED"),
                "auth-provider" => {
                    let config = value.get_mut("config").and_then(Value::as_object_mut).into_iter().flatten();
                    config.filter(|(key, _)| is_secret(key)).for_each(|(_, value)| replace(value, "REDACTED"));
                }
                "exec" => {
                    let env = value.get_mut("env").and_then(Value::as_array_mut).into_iter().flatten();
                    let env = env.filter(|variable| variable["name"].as_str().is_some_and(is_secret));
                    env.filter_map(|variable| variable.get_mut("value")).for_each(|value| replace(value, "REDACTED"));
                }
                _ => {}
            }
        }
    }
}

fn replace(value: &mut Value, replacement: &str) {
    if !value.is_null() && *value != "" {
        *value = json!(replacement);
    }
}

/// Guesses from the name, such as `id-token` or `AWS_SECRET_ACCESS_KEY`.
fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    ["token", "secret", "password", "key"].iter().any(|word| name.contains(word))
}

/// Resolves file paths against the directory of their kubeconfig.
pub(crate) fn make_absolute(sources: &mut KubeconfigFiles) {
    for source in &mut sources.0 {
        let dir = source.path.parent().unwrap_or(Path::new(""));
        for part in parts(&mut source.config) {
            FILES.iter().for_each(|(file, _)| resolve_path(part, file, dir));
        }
    }
}

fn resolve_path(part: &mut Map<String, Value>, file: &str, dir: &Path) {
    if let Some(Value::String(name)) = part.get_mut(file).filter(|name| **name != "") {
        *name = dir.join(&*name).display().to_string();
    }
}

/// Replaces file references with the files' content.
pub(crate) fn flatten(config: &mut Value, read: impl Fn(&Path) -> io::Result<Vec<u8>>) -> Result<(), KubeconfigError> {
    config.as_object_mut().into_iter().flat_map(parts).try_for_each(|part| inline_files(part, &read))
}

/// Existing inline data takes precedence over a file.
fn inline_files(
    part: &mut Map<String, Value>,
    read: impl Fn(&Path) -> io::Result<Vec<u8>>,
) -> Result<(), KubeconfigError> {
    for (file, data) in FILES {
        let path = part.remove(file).and_then(|name| name.as_str().map(PathBuf::from)).unwrap_or_default();
        let has_inline_data = part.get(data).is_some_and(|data| !data.is_null() && *data != "");
        if !path.as_os_str().is_empty() && !has_inline_data {
            let content = read(&path).map_err(|source| KubeconfigError::Read { path, source })?;
            part.insert(data.to_owned(), json!(STANDARD.encode(content)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::contexts::KubeconfigFile;
    use super::*;

    fn sources(configs: [Value; 2]) -> KubeconfigFiles {
        let source = |config: Value| KubeconfigFile {
            path: "/etc/xebec/config".into(),
            config: config.as_object().cloned().unwrap(),
        };
        KubeconfigFiles(configs.map(source).into())
    }

    fn two_files() -> KubeconfigFiles {
        sources([
            json!({"current-context": "", "clusters": null, "users": [{"name": "me", "user": {"token": "abc"}}], "more": 1}),
            json!({
                "current-context": "home",
                "clusters": [{"name": "b", "cluster": {}}, {"name": "a", "cluster": {"certificate-authority": "ca.crt"}}],
                "users": [{"name": "me", "user": {"token": "other"}}, {"name": "you", "user": {}}],
                "contexts": [{"name": "home", "context": {"cluster": "a", "user": "me"}}],
            }),
        ])
    }

    #[test]
    fn files_are_merged_into_one_kubeconfig() {
        let merged = merged(&two_files());
        let names = |list: &str| -> Vec<&str> {
            merged[list].as_array().expect(list).iter().filter_map(|entry| entry["name"].as_str()).collect()
        };
        assert_eq!(
            (names("clusters"), names("users"), names("contexts")),
            (vec!["a", "b"], vec!["me", "you"], vec!["home"])
        );
        assert_eq!(
            (&merged["current-context"], &merged["more"], &merged["kind"]),
            (&json!("home"), &json!(1), &json!("Config"))
        );
        assert_eq!(merged["users"][0]["user"]["token"], "abc");
    }

    #[test]
    fn minify_keeps_the_cluster_and_user_of_the_context() {
        let mut config = merged(&two_files());
        minify(&mut config, None).expect("home is complete");
        assert_eq!((config["clusters"].as_array().map(Vec::len), &config["users"][0]["name"]), (Some(1), &json!("me")));
        let error =
            minify(&mut merged(&two_files()), Some("nope")).expect_err("the context does not exist").to_string();
        assert_eq!(error, "cannot locate context nope");
    }

    #[test]
    fn secrets_are_redacted() {
        let user = json!({
            "client-certificate-data": "Y2VydA==", "client-key-data": "a2V5", "client-key": "k.pem", "token": "abc",
            "password": "", "username": "u", "tokenFile": "/t",
            "auth-provider": {"name": "oidc", "config": {"id-token": "abc", "client-id": "x"}},
            "exec": {"env": [{"name": "AWS_SECRET_ACCESS_KEY", "value": "abc"}, {"name": "AWS_PROFILE", "value": "x"}]},
        });
        let mut config = json!({"users": [{"name": "me", "user": user}], "clusters": [{"cluster": {"certificate-authority-data": "Y2E="}}]});
        redact(&mut config);
        let expected = json!({
            "client-certificate-data": "DATA+OMITTED", "client-key-data": "DATA+OMITTED", "client-key": "k.pem",
            "token": "REDACTED", "password": "", "username": "u", "tokenFile": "/t",
            "auth-provider": {"name": "oidc", "config": {"id-token": "REDACTED", "client-id": "x"}},
            "exec": {"env": [{"name": "AWS_SECRET_ACCESS_KEY", "value": "REDACTED"}, {"name": "AWS_PROFILE", "value": "x"}]},
        });
        assert_eq!(config["users"][0]["user"], expected);
        assert_eq!(config["clusters"][0]["cluster"]["certificate-authority-data"], "DATA+OMITTED");
    }

    #[test]
    fn flatten_inlines_files() {
        let mut sources = two_files();
        make_absolute(&mut sources);
        let read = |path: &Path| {
            assert_eq!(path, Path::new("/etc/xebec/ca.crt"));
            Ok(b"ca".to_vec())
        };
        let mut config = merged(&sources);
        flatten(&mut config, read).expect("the file exists");
        assert_eq!(config["clusters"][0]["cluster"], json!({"certificate-authority-data": "Y2E="}));
        let missing = |_: &Path| Err(io::ErrorKind::NotFound.into());
        let error = flatten(&mut merged(&sources), missing).expect_err("the file does not exist");
        assert!(error.to_string().contains("/etc/xebec/ca.crt"), "{error}");
    }

    #[test]
    fn flatten_after_minify_reads_no_unused_files() {
        let other = json!({"clusters": [{"name": "c", "cluster": {"certificate-authority": "gone.crt"}}]});
        let home = json!({
            "current-context": "home",
            "clusters": [{"name": "a", "cluster": {}}],
            "contexts": [{"name": "home", "context": {"cluster": "a"}}],
        });
        let mut config = merged(&sources([home, other]));
        minify(&mut config, None).expect("home is complete");
        flatten(&mut config, |path| panic!("{} is not needed", path.display())).expect("there is nothing to read");
    }
}
