//! Parses containerd's `certs.d/REGISTRY/hosts.toml`, which lists the servers for one registry.
//!
//! ```toml
//! server = "https://registry-1.docker.io"
//! [host."https://mirror.example.com:5000"]
//!   capabilities = ["pull", "resolve"]
//!   ca = "mirror.pem"
//! ```
//!
//! Without that file, certificates in the directory are used as Docker does: `*.crt` are CAs, and `*.cert` with `*.key`
//! are the node's client certificates.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use xebec_model::cel::parse_duration;

use super::config::{ConfigError, ConfigTable};
use super::endpoint::{Endpoint, TlsSettings};
use super::origin::ServerOrigin;

/// The fields allowed for every server.
const FIELDS: [&str; 8] =
    ["capabilities", "ca", "client", "skip_verify", "override_path", "header", "dial_timeout", "dial_addr"];
/// The fallback directory for registries that have none.
const DEFAULT_DIR: &str = "_default";

/// Returns the directories that may hold a registry's file, in order of precedence.
pub fn config_dirs(registry: &str) -> Vec<String> {
    let with_port = registry.rsplit_once(':').map(|(host, port)| format!("{host}_{port}_"));
    with_port.into_iter().chain([registry.to_owned(), DEFAULT_DIR.to_owned()]).collect()
}

/// Parses the file and returns the servers in the order in which they are tried. Relative paths are resolved against
/// the file's directory.
pub fn endpoints(file: &str, text: &str, registry: &str) -> Result<Vec<Endpoint>, ConfigError> {
    let value: Value = toml::from_str(text).map_err(|error| {
        let line = text[..error.span().map_or(0, |span| span.start)].matches('\n').count() + 1;
        ConfigError { file: file.to_owned(), problem: format!("line {line}: {}", error.message()) }
    })?;
    let known: Vec<&str> = FIELDS.into_iter().chain(["server", "host"]).collect();
    let root = ConfigTable::root(file, &value, &known)?;
    let reader = Reader { dir: Path::new(file).parent().unwrap_or(Path::new("/")), registry };
    let mut hosts = root.tables("host", &FIELDS)?;
    // The parsed table is unordered, but servers must be tried in file order.
    hosts.sort_by_key(|(url, _)| position(text, url));
    let mut endpoints = Vec::new();
    for (url, table) in &hosts {
        endpoints.extend(reader.endpoint(url, table, "")?);
    }
    let default_url = Endpoint::of_registry(registry).map(|upstream| upstream.origin.to_string()).unwrap_or_default();
    let server = root.text("server")?;
    let upstream = reader.endpoint(server.unwrap_or(&default_url), &root, "server")?;
    let upstream = upstream
        .map(|upstream| Endpoint { is_configured: server.is_some() || is_registry_specific(reader.dir), ..upstream });
    let is_listed = |upstream: &Endpoint| endpoints.iter().any(|endpoint| endpoint.origin == upstream.origin);
    let upstream = upstream.filter(|upstream| !is_listed(upstream));
    endpoints.extend(upstream);
    Ok(endpoints)
}

/// Returns the registry's own endpoint with the certificates among the files `names` in its directory, or `None` if
/// there are none.
pub fn with_certificates(dir: &Path, names: &BTreeSet<String>, registry: &str) -> Option<Endpoint> {
    let ca_files = names.iter().filter(|name| name.ends_with(".crt")).map(|name| dir.join(name));
    let client = |name: &String| {
        let key = format!("{}.key", name.strip_suffix(".cert")?);
        let key = if names.contains(&key) { &key } else { name };
        Some((dir.join(name), dir.join(key)))
    };
    let clients = names.iter().filter_map(client).collect();
    let tls = TlsSettings { authorities: ca_files.collect(), clients, skip_verify: false };
    let registry_endpoint =
        Endpoint::of_registry(&format!("https://{registry}")).filter(|_| tls != TlsSettings::default())?;
    Some(Endpoint { tls, is_configured: is_registry_specific(dir), ..registry_endpoint })
}

/// Whether the directory is for a specific registry. With `_default`, the registry is chosen by the pod's author.
fn is_registry_specific(dir: &Path) -> bool {
    !dir.ends_with(DEFAULT_DIR)
}

fn position(text: &str, url: &str) -> usize {
    let quoted = ['"', '\''].map(|quote| text.find(&format!("host.{quote}{url}{quote}")));
    quoted.into_iter().flatten().min().unwrap_or(usize::MAX)
}

struct Reader<'a> {
    dir: &'a Path,
    registry: &'a str,
}

impl Reader<'_> {
    /// Returns a server's endpoint, or `None` if it lacks the `pull` capability.
    fn endpoint(&self, url: &str, table: &ConfigTable<'_>, key: &str) -> Result<Option<Endpoint>, ConfigError> {
        let invalid =
            || table.error(key, &format!("must be a URL like https://mirror.example.com:5000, not \"{url}\""));
        let (origin, path) = ServerOrigin::parse(url).ok_or_else(invalid)?;
        let is_full_path = table.flag("override_path")? || path.ends_with("/v2");
        let path = if is_full_path { path } else { format!("{path}/v2") };
        let capabilities: Vec<String> = table.texts("capabilities")?.iter().map(|word| word.to_lowercase()).collect();
        let has_capability =
            |word: &str| capabilities.is_empty() || capabilities.iter().any(|capability| capability == word);
        if let Some(other) =
            capabilities.iter().find(|word| !["pull", "resolve", "push", "referrers"].contains(&word.as_str()))
        {
            return Err(table.error("capabilities", &format!("must be pull, resolve or push, not \"{other}\"")));
        }
        let is_upstream = Endpoint::of_registry(self.registry)
            .is_some_and(|is_upstream| is_upstream.origin.authority() == origin.authority());
        let endpoint = Endpoint {
            resolves: has_capability("resolve"),
            mirrors: (!is_upstream).then(|| self.registry.to_owned()),
            is_configured: true,
            tls: self.tls(table)?,
            headers: table.pairs("header")?,
            dial_timeout: dial_timeout(table)?,
            socket: socket(table)?,
            ..Endpoint::new(origin, path)
        };
        Ok(has_capability("pull").then_some(endpoint))
    }

    fn tls(&self, table: &ConfigTable<'_>) -> Result<TlsSettings, ConfigError> {
        let ca_files = table.texts("ca")?.iter().map(|path| self.dir.join(path)).collect();
        Ok(TlsSettings {
            authorities: ca_files,
            clients: self.clients(table)?,
            skip_verify: table.flag("skip_verify")?,
        })
    }

    /// Reads `client`: one file with certificate and key, or a list of such files and of pairs.
    fn clients(&self, table: &ConfigTable<'_>) -> Result<Vec<(PathBuf, PathBuf)>, ConfigError> {
        if let Ok(Some(file)) = table.text("client") {
            return Ok(vec![(self.dir.join(file), self.dir.join(file))]);
        }
        let invalid = || table.error("client", "must be files, or pairs: [[\"client.cert\", \"client.key\"]]");
        table.list("client")?.iter().map(|entry| self.client(entry).ok_or_else(invalid)).collect()
    }

    fn client(&self, entry: &Value) -> Option<(PathBuf, PathBuf)> {
        let (certificate, key) = match (entry, entry.as_array().map(Vec::as_slice)) {
            (Value::String(file), _) => (file.as_str(), ""),
            (_, Some([certificate, key])) => (certificate.as_str()?, key.as_str()?),
            _ => return None,
        };
        let key = if key.is_empty() { certificate } else { key };
        Some((self.dir.join(certificate), self.dir.join(key)))
    }
}

/// Zero or unset means the default.
fn dial_timeout(table: &ConfigTable<'_>) -> Result<Option<Duration>, ConfigError> {
    let Some(text) = table.text("dial_timeout")?.filter(|text| !text.is_empty()) else { return Ok(None) };
    let time = parse_duration(text).and_then(|time| Duration::try_from(time).ok());
    let time =
        time.ok_or_else(|| table.error("dial_timeout", &format!("must be a duration like 5s, not \"{text}\"")))?;
    Ok(Some(time).filter(|time| !time.is_zero()))
}

fn socket(table: &ConfigTable<'_>) -> Result<Option<PathBuf>, ConfigError> {
    let Some(text) = table.text("dial_addr")?.filter(|text| !text.is_empty()) else { return Ok(None) };
    let path = text.strip_prefix("unix://").map(Path::new).filter(|path| path.is_absolute());
    let invalid = || table.error("dial_addr", &format!("must be a socket like unix:///run/cache.sock, not \"{text}\""));
    path.map(|path| Some(path.to_owned())).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "/etc/xebec/certs.d/docker.io/hosts.toml";

    #[test]
    fn servers_are_tried_in_file_order() {
        let text = r#"
            server = "https://hub.example.com"
            [host."https://z.example.com"]
              ca = ["/ca.pem", "own.pem"]
              client = [["c.pem", "k.pem"]]
              [host."https://z.example.com".header]
                x-from = "node"
            [host."https://a.example.com/v2/hub"]
              override_path = true
              capabilities = ["pull"]
            [host."https://push.example.com"]
              capabilities = ["push"]
        "#;
        let found = endpoints(FILE, text, "docker.io").unwrap();
        let urls: Vec<String> = found.iter().map(|endpoint| endpoint.url("library/nginx", "blobs/x")).collect();
        let expect = [
            "https://z.example.com/v2/library/nginx/blobs/x?ns=docker.io",
            "https://a.example.com/v2/hub/library/nginx/blobs/x?ns=docker.io",
            "https://hub.example.com/v2/library/nginx/blobs/x?ns=docker.io",
        ];
        assert_eq!(urls, expect);
        let dir = Path::new("/etc/xebec/certs.d/docker.io");
        assert_eq!(found[0].tls.authorities, [Path::new("/ca.pem").to_owned(), dir.join("own.pem")]);
        assert_eq!(found[0].tls.clients, [(dir.join("c.pem"), dir.join("k.pem"))]);
        assert_eq!(found[0].headers, [("x-from".to_owned(), "node".to_owned())]);
        assert_eq!(found.iter().map(|endpoint| endpoint.resolves).collect::<Vec<_>>(), [true, false, true]);
    }

    #[test]
    fn upstream_registry_is_tried_after_its_mirrors() {
        let found = endpoints(FILE, "", "docker.io").unwrap();
        assert_eq!(found[0].url("a/b", "tags/list"), "https://registry-1.docker.io/v2/a/b/tags/list");
        assert_eq!(config_dirs("r.example.com:5000"), ["r.example.com_5000_", "r.example.com:5000", "_default"]);
    }

    #[test]
    fn client_certificates_dial_timeout_and_socket_are_parsed() {
        let text = r#"
            [host."https://cache.example.com"]
              client = ["one.pem", ["two.cert", "two.key"], ["three.pem", ""]]
              dial_timeout = "1m500ms"
              dial_addr = "unix:///run/cache.sock"
        "#;
        let found = endpoints(FILE, text, "docker.io").unwrap();
        let dir = Path::new("/etc/xebec/certs.d/docker.io");
        let pair = |certificate: &str, key: &str| (dir.join(certificate), dir.join(key));
        let clients = [pair("one.pem", "one.pem"), pair("two.cert", "two.key"), pair("three.pem", "three.pem")];
        assert_eq!(found[0].tls.clients, clients);
        assert_eq!(found[0].dial_timeout, Some(Duration::from_millis(60_500)));
        assert_eq!(found[0].socket.as_deref(), Some(Path::new("/run/cache.sock")));
        assert_eq!((found[1].dial_timeout, &found[1].socket), (None, &None));
    }

    #[test]
    fn certificates_are_used_without_hosts_toml() {
        let dir = Path::new("/certs.d/r.example.com:5000");
        let found = |names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            with_certificates(dir, &names, "r.example.com:5000")
        };
        let endpoint = found(&["a.crt", "b.cert", "b.key", "c.cert", "notes"]).unwrap();
        assert_eq!(endpoint.url("a/b", "tags/list"), "https://r.example.com:5000/v2/a/b/tags/list");
        let clients = [(dir.join("b.cert"), dir.join("b.key")), (dir.join("c.cert"), dir.join("c.cert"))];
        assert_eq!(endpoint.tls.authorities, [dir.join("a.crt")]);
        assert_eq!(endpoint.tls.clients, clients);
        assert_eq!(found(&["b.key", "notes"]), None);
    }

    #[test]
    fn only_servers_named_by_the_administrator_count_as_configured() {
        let configured = |dir: &str, text: &str| {
            let found = endpoints(&format!("/certs.d/{dir}/hosts.toml"), text, "10.0.0.1").unwrap();
            found.iter().map(|endpoint| endpoint.is_configured).collect::<Vec<_>>()
        };
        let mirror = "[host.\"https://mirror.example.com\"]\n";
        assert_eq!(configured("10.0.0.1", mirror), [true, true]);
        assert_eq!(configured("_default", mirror), [true, false]);
        assert_eq!(configured("_default", "server = \"https://mirror.example.com\""), [true]);
        let names = BTreeSet::from(["a.crt".to_owned()]);
        let default_endpoint = with_certificates(Path::new("/certs.d/_default"), &names, "10.0.0.1").unwrap();
        assert!(!default_endpoint.is_configured);
    }

    #[test]
    fn errors_name_the_file_field_and_expected_value() {
        let check = |text: &str, expect: &str| {
            let error = endpoints(FILE, text, "docker.io").unwrap_err();
            assert_eq!(error.to_string(), format!("{FILE}: {expect}"));
        };
        check(
            "[host.\"https://a\"]\nskip_verfy = true",
            "host.\"https://a\".skip_verfy is not a known field; valid fields are capabilities, ca, client, \
             skip_verify, override_path, header, dial_timeout, dial_addr",
        );
        check("server = \"no url\"", "server must be a URL like https://mirror.example.com:5000, not \"no url\"");
        check(
            "[host.\"https://a\"]\ncapabilities = [\"fly\"]",
            "host.\"https://a\".capabilities must be pull, resolve or push, not \"fly\"",
        );
        check("dial_timeout = \"soon\"", "dial_timeout must be a duration like 5s, not \"soon\"");
        check(
            "[host.\"https://a\"]\ndial_addr = \"unix://@cache\"",
            "host.\"https://a\".dial_addr must be a socket like unix:///run/cache.sock, not \"unix://@cache\"",
        );
        check("client = [[\"a\"]]", "client must be files, or pairs: [[\"client.cert\", \"client.key\"]]");
        let broken = endpoints(FILE, "server = \"a\"\nca = [", "docker.io").unwrap_err().to_string();
        assert!(broken.starts_with(&format!("{FILE}: line 2: ")), "{broken}");
    }
}
