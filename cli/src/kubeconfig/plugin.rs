//! Programs that log in for us: `exec` in a kubeconfig's user, by the protocol of `client.authentication.k8s.io`.
//!
//! There is no deadline: such a program may open a browser and wait for a person.

use std::io::IsTerminal;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::model::{Cluster, Plugin};
use super::user::Proof;
use crate::kuberc::KubercError;

const VERSIONS: [&str; 2] = ["client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1"];
/// Whose content is handed to the plugin as it stands.
const EXTENSION: &str = "client.authentication.k8s.io/exec";

/// Why nobody was logged in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    /// Somebody does not want it.
    #[error(transparent)]
    Forbidden(#[from] KubercError),
    /// It speaks another version, or none.
    #[error("{command}: apiVersion {version:?} is not understood; client.authentication.k8s.io/v1 is")]
    Version {
        /// The program.
        command: String,
        /// As written.
        version: String,
    },
    /// It must ask somebody, and nobody is there.
    #[error("{command} needs a terminal, and standard input is none")]
    Terminal {
        /// The program.
        command: String,
    },
    /// There is no such program, most likely.
    #[error("cannot run {command}{}", hint.as_deref().map(|hint| format!(" ({hint})")).unwrap_or_default())]
    Start {
        /// The program.
        command: String,
        /// How to install it, as the kubeconfig says.
        hint: Option<String>,
        #[source]
        source: std::io::Error,
    },
    /// It has said why by itself.
    #[error("{command} ended with {status}")]
    Ended {
        /// The program.
        command: String,
        /// How.
        status: std::process::ExitStatus,
    },
    /// It ended well, and its output is no `ExecCredential`.
    #[error("{command} did not answer with an ExecCredential")]
    Answer {
        /// The program.
        command: String,
        #[source]
        source: serde_json::Error,
    },
    /// Neither a token nor a certificate with its key.
    #[error("{command} gave neither a token nor a certificate with its key")]
    Empty {
        /// The program.
        command: String,
    },
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Answer {
    status: Option<Credential>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

/// Runs it, and takes what it says.
pub(super) fn ask(plugin: &Plugin, cluster: &Cluster) -> Result<Proof, PluginError> {
    let command = plugin.command.display().to_string();
    if !VERSIONS.contains(&plugin.api_version.as_str()) {
        return Err(PluginError::Version { command, version: plugin.api_version.clone() });
    }
    let is_terminal = std::io::stdin().is_terminal();
    let mode = plugin.interactive_mode.as_deref().unwrap_or("IfAvailable");
    if mode == "Always" && !is_terminal {
        return Err(PluginError::Terminal { command });
    }
    let output = run(plugin, cluster, is_terminal && mode != "Never")?;
    let answer: Answer =
        serde_json::from_slice(&output).map_err(|source| PluginError::Answer { command: command.clone(), source })?;
    proof(answer.status.unwrap_or_default()).ok_or(PluginError::Empty { command })
}

fn run(plugin: &Plugin, cluster: &Cluster, interactive: bool) -> Result<Vec<u8>, PluginError> {
    let command = || plugin.command.display().to_string();
    let output = Command::new(&plugin.command)
        .args(&plugin.args)
        .envs(plugin.env.iter().map(|variable| (&variable.name, &variable.value)))
        .env("KUBERNETES_EXEC_INFO", info(plugin, cluster, interactive).to_string())
        .stdin(if interactive { Stdio::inherit() } else { Stdio::null() })
        .stderr(Stdio::inherit())
        .output();
    let failed = |source| PluginError::Start { command: command(), hint: plugin.install_hint.clone(), source };
    let output = output.map_err(failed)?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(PluginError::Ended { command: command(), status: output.status }),
    }
}

fn info(plugin: &Plugin, cluster: &Cluster, interactive: bool) -> Value {
    let mut spec = json!({ "interactive": interactive });
    if plugin.provide_cluster_info {
        spec["cluster"] = about(cluster);
    }
    json!({ "kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec })
}

/// What is not known is left out.
fn about(cluster: &Cluster) -> Value {
    let authority = cluster.certificate_authority.as_deref().and_then(|path| std::fs::read(path).ok());
    let authority = cluster.certificate_authority_data.clone().or(authority.map(|bytes| STANDARD.encode(bytes)));
    let config = cluster.extensions.iter().find(|extension| extension.name == EXTENSION);
    let fields = [
        ("server", Some(json!(cluster.server))),
        ("tls-server-name", cluster.tls_server_name.as_ref().map(|name| json!(name))),
        ("certificate-authority-data", authority.map(|data| json!(data))),
        ("insecure-skip-tls-verify", cluster.insecure_skip_tls_verify.then_some(Value::Bool(true))),
        ("proxy-url", cluster.proxy_url.as_ref().map(|url| json!(url))),
        ("config", config.map(|extension| extension.extension.clone())),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

fn proof(said: Credential) -> Option<Proof> {
    let text = |text: Option<String>| text.filter(|text| !text.is_empty());
    let certificate = text(said.client_certificate_data).zip(text(said.client_key_data));
    let certificate = certificate.map(|(chain, key)| (chain.into_bytes(), key.into_bytes()));
    let token = text(said.token);
    let expires = said.expiration_timestamp.and_then(|time| time.parse().ok());
    (token.is_some() || certificate.is_some()).then(|| Proof { certificate, token, expires, ..Proof::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(script: &str, expected: Result<&str, &str>) {
        let yaml = format!(
            "{{apiVersion: client.authentication.k8s.io/v1, command: sh, args: [-c, {script:?}], env: [{{name: WHO, value: me}}], provideClusterInfo: true}}"
        );
        let cluster = Cluster { server: "https://m1".to_owned(), ..Cluster::default() };
        let answer = ask(&crate::yaml::one(&yaml).expect("a plugin"), &cluster);
        let token = answer.map(|proof| proof.token.unwrap_or_default()).map_err(|error| error.to_string());
        match (&token, expected) {
            (Ok(token), Ok(expected)) => assert_eq!(token, expected),
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{error}"),
            _ => panic!("{script}: {token:?}"),
        }
    }

    #[test]
    fn a_plugin_is_told_what_it_needs_and_gives_a_token() {
        check("echo '{\"status\": {\"token\": \"for-'$WHO'\"}}'", Ok("for-me"));
        let knows = "case $KUBERNETES_EXEC_INFO in *https://m1*) echo '{\"status\": {\"token\": \"known\"}}';; esac";
        check(knows, Ok("known"));
    }

    #[test]
    fn a_plugin_that_fails_is_named() {
        check("exit 3", Err("sh ended with exit status: 3"));
        check("echo hello", Err("sh did not answer"));
        check("echo '{\"status\": {\"clientKeyData\": \"x\"}}'", Err("neither a token"));
    }
}
