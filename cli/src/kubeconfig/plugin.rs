//! Runs exec credential plugins (`exec` in a kubeconfig user) with the `client.authentication.k8s.io` protocol.
//!
//! There is no timeout: a plugin may open a browser and wait for the user.

use std::io::IsTerminal;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::model::{Cluster, ExecConfig};
use super::user::UserAuth;
use crate::kuberc::KubercError;

const VERSIONS: [&str; 2] = ["client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1"];
/// The cluster extension whose content is passed to the plugin unchanged.
const EXEC_EXTENSION: &str = "client.authentication.k8s.io/exec";

/// A failure to get credentials from a plugin.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    /// The kuberc policy does not allow the plugin.
    #[error(transparent)]
    Forbidden(#[from] KubercError),
    /// The `apiVersion` is missing or unsupported.
    #[error("{command}: unsupported apiVersion {version:?}; use client.authentication.k8s.io/v1")]
    Version { command: String, version: String },
    /// The plugin is interactive, but there is no terminal.
    #[error("{command} requires an interactive terminal, but standard input is not a terminal")]
    Terminal { command: String },
    /// Usually, the plugin is not installed.
    #[error("cannot run {command}{}", hint.as_deref().map(|hint| format!(" ({hint})")).unwrap_or_default())]
    Start {
        command: String,
        /// The `installHint` from the kubeconfig.
        hint: Option<String>,
        #[source]
        source: std::io::Error,
    },
    /// The plugin failed, and has printed its own error.
    #[error("{command} failed with {status}")]
    Failed { command: String, status: std::process::ExitStatus },
    /// The plugin succeeded, but its output is not an `ExecCredential`.
    #[error("{command} did not return an ExecCredential")]
    InvalidOutput {
        command: String,
        #[source]
        source: serde_json::Error,
    },
    #[error("{command} returned neither a token nor a certificate and key")]
    Empty { command: String },
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ExecCredential {
    status: Option<ExecCredentialStatus>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ExecCredentialStatus {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

/// Runs the plugin and returns its credentials.
pub(super) fn get_credentials(plugin: &ExecConfig, cluster: &Cluster) -> Result<UserAuth, PluginError> {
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
    let response: ExecCredential = serde_json::from_slice(&output)
        .map_err(|source| PluginError::InvalidOutput { command: command.clone(), source })?;
    proof(response.status.unwrap_or_default()).ok_or(PluginError::Empty { command })
}

fn run(plugin: &ExecConfig, cluster: &Cluster, interactive: bool) -> Result<Vec<u8>, PluginError> {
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
        false => Err(PluginError::Failed { command: command(), status: output.status }),
    }
}

fn info(plugin: &ExecConfig, cluster: &Cluster, interactive: bool) -> Value {
    let mut spec = json!({ "interactive": interactive });
    if plugin.provide_cluster_info {
        spec["cluster"] = cluster_info(cluster);
    }
    json!({ "kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec })
}

/// Returns the cluster information for the plugin, omitting unset fields.
pub(super) fn cluster_info(cluster: &Cluster) -> Value {
    let ca = cluster.certificate_authority.as_deref().and_then(|path| std::fs::read(path).ok());
    let ca = cluster.certificate_authority_data.clone().or(ca.map(|bytes| STANDARD.encode(bytes)));
    let config = cluster.extensions.iter().find(|extension| extension.name == EXEC_EXTENSION);
    let fields = [
        ("server", Some(json!(cluster.server))),
        ("tls-server-name", cluster.tls_server_name.as_ref().map(|name| json!(name))),
        ("certificate-authority-data", ca.map(|data| json!(data))),
        ("insecure-skip-tls-verify", cluster.insecure_skip_tls_verify.then_some(Value::Bool(true))),
        ("proxy-url", cluster.proxy_url.as_ref().map(|url| json!(url))),
        ("config", config.map(|extension| extension.extension.clone())),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

fn proof(status: ExecCredentialStatus) -> Option<UserAuth> {
    let text = |text: Option<String>| text.filter(|text| !text.is_empty());
    let certificate = text(status.client_certificate_data).zip(text(status.client_key_data));
    let certificate = certificate.map(|(chain, key)| (chain.into_bytes(), key.into_bytes()));
    let token = text(status.token);
    let expires = status.expiration_timestamp.and_then(|time| time.parse().ok());
    (token.is_some() || certificate.is_some()).then(|| UserAuth { certificate, token, expires, ..UserAuth::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(script: &str, expected: Result<&str, &str>) {
        let yaml = format!(
            "{{apiVersion: client.authentication.k8s.io/v1, command: sh, args: [-c, {script:?}], env: [{{name: WHO, value: me}}], provideClusterInfo: true}}"
        );
        let cluster = Cluster { server: "https://m1".to_owned(), ..Cluster::default() };
        let response = get_credentials(&xebec_cli_input::yaml::parse_single(&yaml).unwrap(), &cluster);
        let token = response.map(|proof| proof.token.unwrap_or_default()).map_err(|error| error.to_string());
        match (&token, expected) {
            (Ok(token), Ok(expected)) => assert_eq!(token, expected),
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{error}"),
            _ => panic!("{script}: {token:?}"),
        }
    }

    #[test]
    fn plugin_receives_env_and_cluster_info_and_returns_a_token() {
        check("echo '{\"status\": {\"token\": \"for-'$WHO'\"}}'", Ok("for-me"));
        let reads_exec_info =
            "case $KUBERNETES_EXEC_INFO in *https://m1*) echo '{\"status\": {\"token\": \"known\"}}';; esac";
        check(reads_exec_info, Ok("known"));
    }

    #[test]
    fn plugin_errors_name_the_command() {
        check("exit 3", Err("sh failed with exit status: 3"));
        check("echo hello", Err("sh did not return"));
        check("echo '{\"status\": {\"clientKeyData\": \"x\"}}'", Err("neither a token"));
    }
}
