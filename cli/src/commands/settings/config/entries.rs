//! Implements `xebec config set-cluster` and `set-credentials`.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_cli_input::text;

use super::{change, print_line};
use crate::args::{SetClusterArguments, SetCredentialsArguments};
use crate::kubeconfig::EntryKind;

/// Default `apiVersion` of an exec plugin.
const DEFAULT_EXEC_API_VERSION: &str = "client.authentication.k8s.io/v1";

/// Fields to set; a null value removes the field.
type FieldUpdates = Vec<(&'static str, Value)>;

pub(super) fn set_cluster(flag: Option<&Path>, arguments: &SetClusterArguments) -> Result<()> {
    let texts = [
        ("server", &arguments.server),
        ("tls-server-name", &arguments.tls_server_name),
        ("proxy-url", &arguments.proxy_url),
    ];
    let mut fields: FieldUpdates =
        texts.into_iter().filter_map(|(field, text)| Some((field, value_or_null(text.as_deref()?)))).collect();
    ensure!(
        !arguments.embed_certs || arguments.certificate_authority.is_some(),
        "--embed-certs requires --certificate-authority=FILE"
    );
    let names = ("certificate-authority", "certificate-authority-data");
    fields.extend(file(names, arguments.certificate_authority.as_deref(), arguments.embed_certs)?);
    fields.extend(verification(arguments)?);
    put(flag, EntryKind::Cluster, &arguments.name, fields)
}

/// Sets either a CA or `insecure-skip-tls-verify`, and clears the other.
fn verification(arguments: &SetClusterArguments) -> Result<FieldUpdates> {
    const SKIP_VERIFY_FIELD: &str = "insecure-skip-tls-verify";
    let has_ca = arguments.certificate_authority.is_some();
    match arguments.insecure_skip_tls_verify {
        Some(true) if has_ca => {
            bail!("--certificate-authority and --insecure-skip-tls-verify are mutually exclusive")
        }
        Some(true) => Ok(vec![
            (SKIP_VERIFY_FIELD, json!(true)),
            ("certificate-authority", Value::Null),
            ("certificate-authority-data", Value::Null),
        ]),
        Some(false) => Ok(vec![(SKIP_VERIFY_FIELD, Value::Null)]),
        None => Ok(has_ca.then_some((SKIP_VERIFY_FIELD, Value::Null)).into_iter().collect()),
    }
}

pub(super) fn set_user(flag: Option<&Path>, arguments: &SetCredentialsArguments) -> Result<()> {
    let mut fields = login(arguments)?;
    let files = [
        (("client-certificate", "client-certificate-data"), &arguments.client_certificate),
        (("client-key", "client-key-data"), &arguments.client_key),
    ];
    ensure!(
        !arguments.embed_certs || files.iter().any(|(_, path)| path.is_some()),
        "--embed-certs requires --client-certificate=FILE or --client-key=FILE"
    );
    for (names, path) in files {
        fields.extend(file(names, path.as_deref(), arguments.embed_certs)?);
    }
    if let Some(command) = &arguments.exec_command {
        fields.push(("exec", plugin(command, arguments)?));
    }
    let pairs = arguments.auth_provider_arg.iter().map(|word| pair(word)).collect::<Result<Vec<_>>>()?;
    put_with(flag, EntryKind::User, &arguments.name, |user| {
        let provider = provider(&user["auth-provider"], arguments.auth_provider.as_deref(), &pairs)?;
        Ok(fields.into_iter().chain(provider.map(|provider| ("auth-provider", provider))).collect())
    })
}

/// Sets either a token or basic authentication, and clears the other, because a token would take precedence.
fn login(arguments: &SetCredentialsArguments) -> Result<FieldUpdates> {
    let resolve = |text: &str, label| if text == "-" { line(label) } else { Ok(text.to_owned()) };
    if let Some(token) = &arguments.token {
        let others = ["tokenFile", "username", "password"].map(|field| (field, Value::Null));
        return Ok([("token", value_or_null(&resolve(token, "token")?))].into_iter().chain(others).collect());
    }
    let mut fields = FieldUpdates::new();
    if let Some(name) = &arguments.username {
        fields.push(("username", value_or_null(name)));
    }
    if let Some(password) = &arguments.password {
        fields.push(("password", value_or_null(&resolve(password, "password")?)));
    }
    if fields.iter().any(|(_, value)| !value.is_null()) {
        fields.extend([("token", Value::Null), ("tokenFile", Value::Null)]);
    }
    Ok(fields)
}

/// Parses `KEY=VALUE`, or `KEY-` to remove a key.
fn pair(word: &str) -> Result<(&str, Option<&str>)> {
    let pair = word.split_once('=').map(|(key, value)| (key, Some(value)));
    let pair = pair.or_else(|| Some((word.strip_suffix('-')?, None))).filter(|(key, _)| !key.is_empty());
    // Do not echo the value: it may be the rest of a secret that contains a comma.
    pair.context("--auth-provider-arg must be a comma-separated list of KEY=VALUE or KEY-")
}

/// Returns the updated auth provider, or `None` if nothing changes. The existing config is kept unless the provider's
/// name changes.
fn provider(known: &Value, name: Option<&str>, pairs: &[(&str, Option<&str>)]) -> Result<Option<Value>> {
    if name.is_none() && pairs.is_empty() {
        return Ok(None);
    }
    ensure!(
        name.is_some() || known.is_object(),
        "--auth-provider-arg requires --auth-provider, because the user has no auth provider yet"
    );
    let is_other = name.is_some_and(|name| known["name"] != name);
    let mut provider = if is_other { json!({ "name": name }) } else { known.clone() };
    let mut config = provider["config"].as_object().cloned().unwrap_or_default();
    for (key, value) in pairs {
        match value {
            Some(value) => drop(config.insert((*key).to_owned(), json!(value))),
            None => drop(config.remove(*key)),
        }
    }
    provider["config"] = Value::Object(config);
    Ok(Some(provider))
}

fn put(flag: Option<&Path>, entry_kind: EntryKind, name: &str, fields: FieldUpdates) -> Result<()> {
    put_with(flag, entry_kind, name, |_| Ok(fields))
}

/// Like `put`, for fields that depend on the entry's current content.
fn put_with(
    flag: Option<&Path>,
    entry_kind: EntryKind,
    name: &str,
    fields: impl FnOnce(&Value) -> Result<FieldUpdates>,
) -> Result<()> {
    ensure!(!name.is_empty(), "a {} needs a name", entry_kind.content());
    change(flag, |sources| {
        let fields = fields(sources.entry(entry_kind, name).unwrap_or(&Value::Null))?;
        Ok(sources.put(entry_kind, name, &fields))
    })?;
    let label = if entry_kind == EntryKind::Cluster { "Cluster" } else { "User" };
    print_line(&format!("{label} {name:?} set."))
}

/// An empty value removes the field.
fn value_or_null(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { json!(text) }
}

/// Sets either the path or the embedded content of a file, and clears the other, because embedded content would take
/// precedence.
fn file(
    (by_name, by_content): (&'static str, &'static str),
    path: Option<&Path>,
    embeds: bool,
) -> Result<FieldUpdates> {
    let Some(path) = path else { return Ok(FieldUpdates::new()) };
    if embeds {
        let content = text::read_pem(path).with_context(|| format!("read {}", path.display()))?;
        return Ok(vec![(by_content, json!(STANDARD.encode(content))), (by_name, Value::Null)]);
    }
    // A relative path would be resolved against the kubeconfig's directory.
    let path = std::path::absolute(path).with_context(|| format!("find {}", path.display()))?;
    Ok(vec![(by_name, json!(path.display().to_string())), (by_content, Value::Null)])
}

/// Reads a secret from standard input, because arguments are visible to all users in the process list.
fn line(label: &str) -> Result<String> {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).with_context(|| format!("read the {label} from standard input"))?;
    ensure!(!line.trim().is_empty(), "no {label} on standard input");
    Ok(line.trim().to_owned())
}

fn plugin(command: &str, arguments: &SetCredentialsArguments) -> Result<Value> {
    let variable = |pair: &String| {
        let (name, value) = pair.split_once('=').with_context(|| format!("--exec-env: {pair:?} is not KEY=VALUE"))?;
        Ok(json!({ "name": name, "value": value }))
    };
    let variables = arguments.exec_env.iter().map(variable).collect::<Result<Vec<_>>>()?;
    let mut plugin = json!({
        "apiVersion": arguments.exec_api_version.as_deref().unwrap_or(DEFAULT_EXEC_API_VERSION),
        "command": command,
        "interactiveMode": arguments.exec_interactive_mode.as_deref().unwrap_or("IfAvailable"),
        "provideClusterInfo": arguments.exec_provide_cluster_info,
    });
    if !arguments.exec_arg.is_empty() {
        plugin["args"] = json!(arguments.exec_arg);
    }
    if !variables.is_empty() {
        plugin["env"] = Value::Array(variables);
    }
    Ok(plugin)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, ConfigCommand, OperatorCommand};
    use crate::kubeconfig;

    fn run(dir: &Path, line: &str) -> Result<()> {
        let path = dir.join("config");
        let arguments = Arguments::try_parse_from(line.split(' '))?;
        match arguments.command {
            Command::Operator(OperatorCommand::Config(ConfigCommand::SetCluster(arguments))) => {
                set_cluster(Some(&path), &arguments)
            }
            Command::Operator(OperatorCommand::Config(ConfigCommand::SetCredentials(arguments))) => {
                set_user(Some(&path), &arguments)
            }
            _ => panic!("{line} should parse as set-cluster or set-credentials"),
        }
    }

    #[test]
    fn cluster_and_user_are_created_from_flags() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("ca.crt");
        std::fs::write(&file, "PEM").unwrap();
        let file = file.display();
        run(dir.path(), &format!("xebec config set-cluster home --server=https://m1 --certificate-authority={file}"))
            .unwrap();
        run(dir.path(), &format!("xebec config set-cluster home --certificate-authority={file} --embed-certs"))
            .unwrap();
        run(dir.path(), "xebec config set-credentials jane --token=abc").unwrap();
        run(dir.path(), "xebec config set-credentials sso --exec-command=login --exec-arg=-v --exec-env=A=b").unwrap();
        assert!(run(dir.path(), "xebec config set-cluster home --embed-certs").is_err());
        run(dir.path(), "xebec config set-cluster lab --server=https://m2 --insecure-skip-tls-verify").unwrap();
        let both = format!("xebec config set-cluster lab --certificate-authority={file} --insecure-skip-tls-verify");
        assert!(run(dir.path(), &both).is_err());
        let sources = kubeconfig::sources(Some(&dir.path().join("config"))).expect("the kubeconfig is readable");
        let lab = json!({"server": "https://m2", "insecure-skip-tls-verify": true});
        assert_eq!(sources.entry(EntryKind::Cluster, "lab"), Some(&lab));
        let cluster = json!({"server": "https://m1", "certificate-authority-data": "UEVN"});
        assert_eq!(sources.entry(EntryKind::Cluster, "home"), Some(&cluster));
        assert_eq!(sources.entry(EntryKind::User, "jane"), Some(&json!({"token": "abc"})));
        let exec = &sources.entry(EntryKind::User, "sso").unwrap()["exec"];
        assert_eq!((&exec["args"], &exec["env"][0]["name"]), (&json!(["-v"]), &json!("A")));
    }

    #[test]
    fn token_and_password_replace_each_other() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let check = |flags: &str, expected: Value| {
            run(dir.path(), &format!("xebec config set-credentials jane {flags}")).expect(flags);
            let sources = kubeconfig::sources(Some(&dir.path().join("config"))).expect("the kubeconfig is readable");
            assert_eq!(sources.entry(EntryKind::User, "jane"), Some(&expected), "{flags}");
        };
        check("--token=abc", json!({"token": "abc"}));
        check("--username=jane --password=x", json!({"username": "jane", "password": "x"}));
        check("--password=y", json!({"username": "jane", "password": "y"}));
        check("--token=abc", json!({"token": "abc"}));
        assert!(run(dir.path(), "xebec config set-credentials jane --token=abc --username=jane").is_err());
    }

    #[test]
    fn auth_provider_config_is_kept_until_the_provider_changes() {
        let check = |known: Value, name, pairs: &[&str], expected: Value| {
            let pairs = pairs.iter().map(|word| pair(word)).collect::<Result<Vec<_>>>().unwrap();
            assert_eq!(provider(&known, name, &pairs).unwrap().unwrap_or_default(), expected);
        };
        let oidc = || json!({"name": "oidc", "config": {"client-id": "a", "id-token": "b"}});
        check(oidc(), None, &[], Value::Null);
        check(oidc(), None, &["client-id=c=d", "id-token-"], json!({"name": "oidc", "config": {"client-id": "c=d"}}));
        check(oidc(), Some("oidc"), &[], oidc());
        check(oidc(), Some("gcp"), &["a=b"], json!({"name": "gcp", "config": {"a": "b"}}));
        assert!(provider(&Value::Null, None, &[("a", None)]).is_err(), "arguments without a provider are rejected");
        assert!(pair("a").is_err() && pair("=b").is_err());
    }
}
