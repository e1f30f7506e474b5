//! A server that images are pulled from: the registry itself, or a mirror of it.

use std::path::PathBuf;
use std::time::Duration;

use regex::Regex;

use super::keyring::Credential;
use super::origin::ServerOrigin;

/// The default registry.
pub const DOCKER_HUB: &str = "docker.io";

/// A server for a registry's content, and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The server's scheme, host and port.
    pub origin: ServerOrigin,
    /// The path prefix of all requests, usually `/v2`.
    pub path: String,
    /// Whether it may resolve tags. A mirror may be limited to serving content by digest.
    pub resolves: bool,
    /// The mirrored registry, sent as the `ns` parameter; `None` if this is the registry itself.
    pub mirrors: Option<String>,
    /// Whether the node's administrator configured it. Any other endpoint is chosen by the pod's author.
    pub is_configured: bool,
    /// Repository name rewrites for this server.
    pub rewrites: Vec<Rewrite>,
    /// Trusted CAs and client certificates.
    pub tls: TlsSettings,
    /// Headers added to every request.
    pub headers: Vec<(String, String)>,
    /// The node's own credential for this server.
    pub credential: Option<Credential>,
    /// The connect timeout, if one is configured.
    pub dial_timeout: Option<Duration>,
    /// A Unix socket to connect to instead of the server's address.
    pub socket: Option<PathBuf>,
}

/// The TLS settings for a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// CA files that are trusted in addition to the system's.
    pub authorities: Vec<PathBuf>,
    /// Client certificate and key files, which may be the same file. The server's request determines which is used.
    pub clients: Vec<(PathBuf, PathBuf)>,
    /// Skip verification of the server's certificate.
    pub skip_verify: bool,
}

/// A rule that renames repositories on a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rewrite {
    /// A regular expression for the repository name.
    pub pattern: String,
    /// The replacement for the match; `$1` is the first group.
    pub replacement: String,
}

impl Endpoint {
    /// Returns the default endpoint of a registry: HTTPS, or plain HTTP on loopback. The name may include a scheme.
    pub fn of_registry(registry: &str) -> Option<Endpoint> {
        let is_hub = registry.trim_start_matches("https://") == DOCKER_HUB;
        let (origin, _) = ServerOrigin::parse(if is_hub { "registry-1.docker.io" } else { registry })?;
        Some(Endpoint::new(origin, "/v2".to_owned()))
    }

    /// Creates an endpoint with default settings.
    pub fn new(origin: ServerOrigin, path: String) -> Endpoint {
        Endpoint {
            origin,
            path,
            resolves: true,
            mirrors: None,
            is_configured: false,
            rewrites: Vec::new(),
            tls: TlsSettings::default(),
            headers: Vec::new(),
            credential: None,
            dial_timeout: None,
            socket: None,
        }
    }

    /// Returns the repository's name on this server. The first matching rewrite applies.
    pub fn repository(&self, name: &str) -> String {
        let found = self.rewrites.iter().find_map(|rewrite| {
            let pattern = Regex::new(&rewrite.pattern).ok()?;
            pattern.is_match(name).then(|| pattern.replace_all(name, &rewrite.replacement).into_owned())
        });
        found.unwrap_or_else(|| name.to_owned())
    }

    /// Returns a URL under a repository, given its name on this server and a suffix such as `manifests/latest`.
    pub fn url(&self, repository: &str, rest: &str) -> String {
        let query = self.mirrors.as_ref().map(|registry| format!("?ns={registry}")).unwrap_or_default();
        format!("{}{}/{repository}/{rest}{query}", self.origin, self.path)
    }
}
