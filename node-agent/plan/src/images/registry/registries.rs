//! Parses k3s's `registries.yaml`: registry mirrors, and credentials and certificates by server.
//!
//! ```yaml
//! mirrors:
//!   docker.io:
//!     endpoint: ["https://mirror.example.com:5000"]
//!     rewrite: {"^library/(.*)": "hub/$1"}
//! configs:
//!   "mirror.example.com:5000":
//!     auth: {username: node, password: secret}
//!     tls: {ca_file: /etc/ssl/mirror.pem}
//! ```

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value;
use xebec_model::status::Status;

use super::config::{ConfigError, ConfigTable};
use super::endpoint::{DOCKER_HUB, Endpoint, Rewrite, TlsSettings};
use super::keyring::{Credential, Keyring};
use super::origin::ServerOrigin;

/// Matches every registry or server that has no entry of its own.
const ANY: &str = "*";

/// The contents of `registries.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registries {
    mirrors: BTreeMap<String, Vec<Endpoint>>,
    servers: BTreeMap<String, ServerConfig>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ServerConfig {
    credential: Option<Credential>,
    tls: Option<TlsSettings>,
}

impl Registries {
    /// Parses the file.
    pub fn read(file: &str, text: &str) -> Result<Registries, ConfigError> {
        let is_empty = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
        if text.lines().all(is_empty) {
            return Ok(Registries::default());
        }
        let broken = |status: Status| ConfigError { file: file.to_owned(), problem: status.message };
        let value: Value = xebec_model::encoding::decode::yaml(text.as_bytes()).map_err(broken)?;
        let root = ConfigTable::root(file, &value, &["mirrors", "configs"])?;
        let mut registries = Registries::default();
        for (registry, table) in root.tables("mirrors", &["endpoint", "rewrite"])? {
            registries.mirrors.insert(registry.to_owned(), mirrors(&table)?);
        }
        for (name, table) in root.tables("configs", &["auth", "tls"])? {
            let bare = name.trim_start_matches("https://").trim_start_matches("http://").trim_end_matches('/');
            registries.servers.insert(bare.to_owned(), server(name, &table)?);
        }
        Ok(registries)
    }

    /// Returns the servers for a registry in the order in which they are tried. With `fallback`, the registry itself is
    /// tried after its mirrors.
    pub fn endpoints(&self, registry: &str, fallback: bool) -> Vec<Endpoint> {
        let mirrors = self.mirrors.get(registry).or_else(|| self.mirrors.get(ANY));
        let upstream = self.upstream(registry);
        let is_upstream =
            |endpoint: &Endpoint| upstream.as_ref().is_some_and(|upstream| upstream.origin == endpoint.origin);
        let mut endpoints: Vec<Endpoint> = mirrors.into_iter().flatten().cloned().collect();
        for endpoint in endpoints.iter_mut().filter(|endpoint| !is_upstream(endpoint)) {
            endpoint.mirrors = Some(registry.to_owned());
        }
        let tries_upstream = !endpoints.iter().any(is_upstream) && (fallback || mirrors.is_none());
        endpoints.extend(upstream.filter(|_| tries_upstream));
        endpoints.into_iter().map(|endpoint| self.with_server_config(endpoint, registry)).collect()
    }

    /// Returns the registry's own endpoint. TLS settings for a loopback registry imply HTTPS.
    fn upstream(&self, registry: &str) -> Option<Endpoint> {
        let is_secure = self.servers.get(registry).is_some_and(|server| server.tls.is_some());
        Endpoint::of_registry(&if is_secure { format!("https://{registry}") } else { registry.to_owned() })
    }

    /// Applies the server's entry in `configs`.
    fn with_server_config(&self, endpoint: Endpoint, registry: &str) -> Endpoint {
        let authority = endpoint.origin.authority();
        let with_port = format!("{}:{}", endpoint.origin.host, endpoint.origin.port);
        let server_name = if endpoint.mirrors.is_none() { registry } else { authority.as_str() };
        let hub_alias = if server_name == DOCKER_HUB { "index.docker.io" } else { server_name };
        let names = [authority.as_str(), with_port.as_str(), server_name, hub_alias, ANY];
        let found = names.iter().find_map(|name| self.servers.get_key_value(*name));
        let Some((name, server)) = found else { return endpoint };
        Endpoint {
            credential: server.credential.clone(),
            tls: server.tls.clone().unwrap_or_default(),
            is_configured: endpoint.is_configured || name != ANY,
            ..endpoint
        }
    }
}

fn mirrors(table: &ConfigTable<'_>) -> Result<Vec<Endpoint>, ConfigError> {
    let mut rewrites = Vec::new();
    for (pattern, replacement) in table.pairs("rewrite")? {
        if let Err(error) = Regex::new(&pattern) {
            return Err(table.error("rewrite", &format!("has an invalid regular expression: {error}")));
        }
        rewrites.push(Rewrite { pattern, replacement });
    }
    let mut endpoints = Vec::new();
    for url in table.texts("endpoint")? {
        let invalid =
            || table.error("endpoint", &format!("must have URLs like https://mirror.example.com:5000, not \"{url}\""));
        let (origin, path) = ServerOrigin::parse(&url).ok_or_else(invalid)?;
        let path = if path.is_empty() { "/v2".to_owned() } else { path };
        endpoints.push(Endpoint { is_configured: true, rewrites: rewrites.clone(), ..Endpoint::new(origin, path) });
    }
    Ok(endpoints)
}

fn server(name: &str, table: &ConfigTable<'_>) -> Result<ServerConfig, ConfigError> {
    let auth = table.table("auth", &["username", "password", "auth", "identity_token"])?;
    let tls = table.table("tls", &["ca_file", "cert_file", "key_file", "insecure_skip_verify"])?;
    if name == ANY && auth.is_some() {
        return Err(table.error("auth", "would be sent to every registry: specify the registry that it is for"));
    }
    Ok(ServerConfig {
        credential: auth.map(|auth| credential(&auth)).transpose()?,
        tls: tls.map(|tls| certificates(&tls)).transpose()?,
    })
}

fn credential(auth: &ConfigTable<'_>) -> Result<Credential, ConfigError> {
    let text = |key: &str| -> Result<String, ConfigError> { Ok(auth.text(key)?.unwrap_or_default().to_owned()) };
    let encoded = text("auth")?;
    if !encoded.is_empty() {
        // `auth` is in Docker's format.
        let mut keyring = Keyring::default();
        let config = serde_json::json!({"auths": {"server": {"auth": encoded}}}).to_string();
        let invalid = || auth.error("auth", "must be USER:PASSWORD in base64");
        keyring.add_config(config.as_bytes()).map_err(|_| invalid())?;
        return keyring.find("server", "").pop().ok_or_else(invalid);
    }
    Ok(Credential {
        user: text("username")?,
        password: text("password")?,
        identity_token: text("identity_token")?,
        ..Credential::default()
    })
}

fn certificates(tls: &ConfigTable<'_>) -> Result<TlsSettings, ConfigError> {
    let clients = match (tls.text("cert_file")?, tls.text("key_file")?) {
        (Some(certificate), Some(key)) => vec![(certificate.into(), key.into())],
        (None, None) => Vec::new(),
        (Some(_), None) => return Err(tls.error("key_file", "is missing: cert_file needs it")),
        (None, Some(_)) => return Err(tls.error("cert_file", "is missing: key_file needs it")),
    };
    let ca_files = tls.text("ca_file")?.into_iter().map(Into::into).collect();
    Ok(TlsSettings { authorities: ca_files, clients, skip_verify: tls.flag("insecure_skip_verify")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(text: &str, registry: &str, fallback: bool) -> Vec<String> {
        let registries = Registries::read("registries.yaml", text).unwrap();
        let endpoints = registries.endpoints(registry, fallback);
        let url = |endpoint: &Endpoint| endpoint.url(&endpoint.repository("library/nginx"), "manifests/1");
        endpoints.iter().map(url).collect()
    }

    #[test]
    fn unconfigured_registry_is_contacted_directly() {
        assert_eq!(urls("", "docker.io", true), ["https://registry-1.docker.io/v2/library/nginx/manifests/1"]);
        assert_eq!(urls("# mirrors:\n", "docker.io", true), urls("", "docker.io", true));
        assert_eq!(
            urls("mirrors:\n", "r.example.com:5000", true),
            ["https://r.example.com:5000/v2/library/nginx/manifests/1"]
        );
        assert_eq!(urls("", "localhost:5000", true), ["http://localhost:5000/v2/library/nginx/manifests/1"]);
        let secure = "configs: {'localhost:5000': {tls: {ca_file: /ca.pem}}}";
        assert_eq!(urls(secure, "localhost:5000", true), ["https://localhost:5000/v2/library/nginx/manifests/1"]);
    }

    #[test]
    fn mirrors_come_first_and_can_rewrite_repositories() {
        let text = "mirrors:\n  docker.io:\n    endpoint: [m.example.com, 'http://h.example.com/v2/hub']\n    rewrite: {'^library/(.*)': 'official/$1'}\n  '*': {endpoint: 'https://any.example.com'}\n";
        let mirrors = [
            "https://m.example.com/v2/official/nginx/manifests/1?ns=docker.io",
            "http://h.example.com/v2/hub/official/nginx/manifests/1?ns=docker.io",
        ];
        assert_eq!(urls(text, "docker.io", false), mirrors);
        let upstream = "https://registry-1.docker.io/v2/library/nginx/manifests/1";
        assert_eq!(urls(text, "docker.io", true), [mirrors[0], mirrors[1], upstream]);
        assert_eq!(urls(text, "quay.io", false), ["https://any.example.com/v2/library/nginx/manifests/1?ns=quay.io"]);
        assert_eq!(urls("mirrors: {'*': {}}", "quay.io", false), [""; 0], "no server is tried");
    }

    #[test]
    fn credentials_and_certificates_belong_to_a_server() {
        let text = "mirrors:\n  docker.io: {endpoint: ['https://m.example.com']}\nconfigs:\n  m.example.com:\n    auth: {auth: 'dTpw'}\n    tls: {ca_file: /ca.pem, insecure_skip_verify: true}\n";
        let registries = Registries::read("f", text).unwrap();
        let endpoints = registries.endpoints("docker.io", true);
        let mirror = endpoints[0].credential.clone().unwrap();
        assert_eq!((mirror.user.as_str(), mirror.password.as_str()), ("u", "p"));
        assert_eq!(
            endpoints[0].tls,
            TlsSettings { authorities: vec!["/ca.pem".into()], clients: Vec::new(), skip_verify: true }
        );
        assert_eq!((&endpoints[1].credential, &endpoints[1].tls), (&None, &TlsSettings::default()));
    }

    #[test]
    fn errors_name_the_file_field_and_expected_value() {
        let check = |text: &str, expect: &str| {
            let error = Registries::read("/etc/xebec/registries.yaml", text).unwrap_err();
            assert_eq!(error.to_string(), format!("/etc/xebec/registries.yaml: {expect}"));
        };
        check("mirror: {}", "mirror is not a known field; valid fields are mirrors, configs");
        check(
            "mirrors: {docker.io: {endpoint: ['ftp://x']}}",
            "mirrors.\"docker.io\".endpoint must have URLs like https://mirror.example.com:5000, not \"ftp://x\"",
        );
        check("configs: {a: {tls: {cert_file: c}}}", "configs.a.tls.key_file is missing: cert_file needs it");
        check("configs: {a: {auth: {auth: '%'}}}", "configs.a.auth.auth must be USER:PASSWORD in base64");
        check(
            "configs: {a: {tls: {insecure_skip_verify: yes please}}}",
            "configs.a.tls.insecure_skip_verify must be true or false",
        );
        check(
            "configs: {'*': {auth: {username: u}}}",
            "configs.\"*\".auth would be sent to every registry: specify the registry that it is for",
        );
        check("[]", "the file must be a mapping with the fields mirrors, configs");
    }
}
