//! Loads the cluster address and credentials from a kubeconfig, as kubectl does.
//!
//! Lookup order: `--kubeconfig`, `$KUBECONFIG` (several files; the first to define an entry wins), the admin kubeconfig
//! of a master on this machine, `~/.kube/config`, the in-cluster service account, the kubeconfig of `xebec dev`.

pub(crate) mod admin_copy;
mod contexts;
mod disk;
mod entries;
mod file;
pub(crate) mod handout;
mod in_cluster;
mod locate;
pub(crate) mod login;
mod model;
mod overrides;
mod plugin;
mod proxy;
mod splice;
mod user;
pub(crate) mod view;

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
pub(crate) use contexts::{ContextFields, KubeconfigFiles};
pub(crate) use disk::{change, sources};
pub(crate) use entries::EntryKind;
pub(crate) use locate::{ADMIN_KUBECONFIG_PATH, locate};
use model::{Cluster, Config, Context, User};
pub(crate) use user::UserAuth;
use xebec_cli_input::text;
use xebec_cli_input::yaml;
use xebec_cli_input::yaml::YamlError;
use xebec_control_plane::pki::kubeconfig::MASTER_EXTENSION;
use xebec_proto::dial::{ProxyError, Route};
use xebec_proto::endpoint::{Endpoint, EndpointError};

use crate::args::{ConfigOverrides, Connection};

/// The admin kubeconfig of `xebec dev` in its default data directory.
const DEV_KUBECONFIG: &str = "/var/lib/xebec/dev/server/admin.kubeconfig";

/// Certificate chain and key, in PEM format.
type ChainAndKey = (Vec<u8>, Vec<u8>);

/// Everything needed to open a connection.
pub(crate) struct Credentials {
    /// Address of the API server.
    pub(crate) endpoint: Endpoint,
    /// The master that wrote the kubeconfig, if `endpoint` is the address of all masters.
    pub(crate) own_master: Option<Endpoint>,
    /// Proxy and TLS server name.
    pub(crate) route: Route,
    pub(crate) trust: ServerTrust,
    pub(crate) auth: UserAuth,
    /// The context's namespace.
    pub(crate) namespace: Option<String>,
}

/// How the server's certificate is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServerTrust {
    /// Against these CA certificates, in PEM format.
    CaBundle(Vec<u8>),
    /// Against the system's trusted CAs, because the kubeconfig has none.
    System,
    /// Not at all: `insecure-skip-tls-verify`.
    Insecure,
}

/// An error in loading or modifying a kubeconfig.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KubeconfigError {
    /// No kubeconfig was specified, and none is in the default locations.
    #[error("no kubeconfig was found (looked for {})", looked_for.join(", "))]
    NotFound { looked_for: Vec<String> },
    /// The kubeconfig, or a file that it references, is unreadable.
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is left unchanged.
    #[error("cannot write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// Another process holds the lock.
    #[error("{} is locked by another process; if no other process is modifying it, remove {}", path.display(), lock.display())]
    Locked {
        path: PathBuf,
        /// The lock file.
        lock: PathBuf,
    },
    #[error("{} is not a valid kubeconfig: {reason}", path.display())]
    Parse {
        path: PathBuf,
        /// Includes the line and column.
        reason: YamlError,
    },
    /// A referenced context, cluster or user does not exist.
    #[error("the kubeconfig has no {kind} {name:?}; available: {}", list(known))]
    Unknown {
        kind: &'static str,
        name: String,
        /// The names that do exist.
        known: Vec<String>,
    },
    /// Neither `--context` nor `current-context` is set.
    #[error("the kubeconfig has no current-context; available contexts: {}", list(known))]
    NoContext { known: Vec<String> },
    /// An invalid cluster entry.
    #[error("cluster {cluster:?} in the kubeconfig: {problem}")]
    Cluster { cluster: String, problem: &'static str },
    /// An invalid `server` URL.
    #[error("cluster {cluster:?} in the kubeconfig")]
    Server {
        cluster: String,
        #[source]
        source: EndpointError,
    },
    /// An invalid `proxy-url` or proxy environment variable.
    #[error("invalid proxy for cluster {cluster:?}")]
    Proxy {
        cluster: String,
        #[source]
        source: ProxyError,
    },
    /// An invalid or unsupported user entry.
    #[error("user {user:?} in the kubeconfig: {problem}")]
    User { user: String, problem: &'static str },
    /// An invalid combination of flags.
    #[error("{problem}")]
    Overrides { problem: &'static str },
    /// The exec credential plugin failed.
    #[error("cannot get credentials for kubeconfig user {user:?}")]
    Plugin {
        user: String,
        #[source]
        source: plugin::PluginError,
    },
    /// Inline data that is not valid base64.
    #[error("{field} in the kubeconfig is not valid base64")]
    Data {
        field: &'static str,
        #[source]
        source: base64::DecodeError,
    },
}

fn list(names: &[String]) -> String {
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// Loads the kubeconfig that `connection` selects. With `--server`, no kubeconfig is required.
pub(crate) fn load(connection: &Connection) -> Result<Credentials, KubeconfigError> {
    let config = match locate(connection.kubeconfig.as_deref()) {
        Ok(paths) => merged(&paths)?,
        Err(not_found) => match in_cluster::config() {
            Some(config) => config,
            None if connection.given.server.is_some() => Config::default(),
            None => read(Path::new(DEV_KUBECONFIG)).map_err(|_| not_found)?,
        },
    };
    resolve(&config, connection.context.as_deref(), &connection.given)
}

fn merged(paths: &[PathBuf]) -> Result<Config, KubeconfigError> {
    let mut config = Config::default();
    for path in paths {
        config.merge(read(path)?);
    }
    Ok(config)
}

fn read(path: &Path) -> Result<Config, KubeconfigError> {
    let text = text::read(path).map_err(|source| KubeconfigError::Read { path: path.to_owned(), source })?;
    let mut config: Config =
        yaml::parse_single(&text).map_err(|reason| KubeconfigError::Parse { path: path.to_owned(), reason })?;
    config.make_absolute(path.parent().unwrap_or(Path::new(".")));
    Ok(config)
}

fn resolve(config: &Config, wanted: Option<&str>, overrides: &ConfigOverrides) -> Result<Credentials, KubeconfigError> {
    let context = overrides::context(overrides, chosen(config, wanted, overrides)?);
    let clusters = || config.clusters.iter().map(|entry| entry.name.clone()).collect();
    let empty_cluster = Cluster::default();
    let cluster = config.cluster(&context.cluster).or_else(|| context.cluster.is_empty().then_some(&empty_cluster));
    let cluster = cluster.ok_or_else(|| unknown("cluster", &context.cluster, clusters()))?;
    let cluster = overrides::cluster(overrides, cluster.clone());
    let users = || config.users.iter().map(|entry| entry.name.clone()).collect();
    let anonymous = User::default();
    let user = config.user(&context.user).or_else(|| context.user.is_empty().then_some(&anonymous));
    let user = user.ok_or_else(|| unknown("user", &context.user, users()))?;
    let user = overrides::user(overrides, user.clone())?;
    let endpoint = server(&context.cluster, &cluster)?;
    Ok(Credentials {
        route: route(&context.cluster, &cluster, &endpoint)?,
        endpoint,
        own_master: own_master(&cluster),
        trust: trust(&context.cluster, &cluster)?,
        auth: user::resolve_auth(&context.user, &user, &cluster, overrides.kuberc.as_deref())?,
        namespace: context.namespace.filter(|name| !name.is_empty()),
    })
}

/// Ignores the extension if the user has changed `server`, which may now be another cluster.
fn own_master(cluster: &Cluster) -> Option<Endpoint> {
    let found = cluster
        .extensions
        .iter()
        .find(|entry| entry.name == MASTER_EXTENSION && entry.extension["server"] == cluster.server)?;
    found.extension["master"].as_str()?.parse().ok()
}

/// Returns the named or the current context. With `--server` or `--cluster`, no context is required.
fn chosen(config: &Config, wanted: Option<&str>, overrides: &ConfigOverrides) -> Result<Context, KubeconfigError> {
    let known = || config.contexts.iter().map(|entry| entry.name.clone()).collect::<Vec<_>>();
    match wanted.or(config.current_context.as_deref()).filter(|name| !name.is_empty()) {
        Some(name) => config.context(name).cloned().ok_or_else(|| unknown("context", name, known())),
        None if overrides.server.is_some() || overrides.cluster.is_some() => Ok(Context::default()),
        None => Err(KubeconfigError::NoContext { known: known() }),
    }
}

fn unknown(kind: &'static str, name: &str, known: Vec<String>) -> KubeconfigError {
    KubeconfigError::Unknown { kind, name: name.to_owned(), known }
}

fn server(name: &str, cluster: &Cluster) -> Result<Endpoint, KubeconfigError> {
    if cluster.server.is_empty() || cluster.server.starts_with("http://") {
        let problem = "server must start with https://";
        return Err(KubeconfigError::Cluster { cluster: name.to_owned(), problem });
    }
    Endpoint::from_url(&cluster.server).map_err(|source| KubeconfigError::Server { cluster: name.to_owned(), source })
}

fn route(name: &str, cluster: &Cluster, endpoint: &Endpoint) -> Result<Route, KubeconfigError> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let proxy = proxy::choose(cluster.proxy_url.as_deref(), endpoint, variable);
    let proxy = proxy.map_err(|source| KubeconfigError::Proxy { cluster: name.to_owned(), source })?;
    let server_name = cluster.tls_server_name.clone().filter(|name| !name.is_empty());
    Ok(Route { proxy, server_name, ..Route::default() })
}

fn trust(name: &str, cluster: &Cluster) -> Result<ServerTrust, KubeconfigError> {
    let data = inline("certificate-authority-data", cluster.certificate_authority_data.as_deref())?;
    match (file::inline_or_file(data, cluster.certificate_authority.as_deref())?, cluster.insecure_skip_tls_verify) {
        (Some(ca_bundle), false) => Ok(ServerTrust::CaBundle(ca_bundle)),
        (None, false) => Ok(ServerTrust::System),
        (None, true) => Ok(ServerTrust::Insecure),
        (Some(_), true) => {
            let problem = "certificate-authority and insecure-skip-tls-verify are mutually exclusive";
            Err(KubeconfigError::Cluster { cluster: name.to_owned(), problem })
        }
    }
}

/// Decodes inline base64 data, which may span several lines.
fn inline(field: &'static str, data: Option<&str>) -> Result<Option<Vec<u8>>, KubeconfigError> {
    let decode = |text: &str| {
        let text: String = text.split_ascii_whitespace().collect();
        STANDARD.decode(text).map_err(|source| KubeconfigError::Data { field, source })
    };
    data.filter(|text| !text.trim().is_empty()).map(decode).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_CLUSTERS: &str = "
apiVersion: v1
kind: Config
current-context: home
clusters:
- {name: a, cluster: {server: 'https://a:6443', certificate-authority-data: Y2E=}}
- {name: b, cluster: {server: 'https://b:6443', insecure-skip-tls-verify: true}}
users:
- {name: me, user: {client-certificate-data: Y2VydA==, client-key-data: a2V5}}
contexts:
- {name: home, context: {cluster: a, user: me, namespace: shop}}
- {name: away, context: {cluster: b, user: me}}
- {name: lost, context: {cluster: c, user: me}}
";

    fn config() -> Config {
        yaml::parse_single(TWO_CLUSTERS).unwrap()
    }

    #[test]
    fn current_context_is_used() {
        let chosen = resolve(&config(), None, &ConfigOverrides::default()).expect("home is complete");
        assert_eq!(
            (chosen.endpoint.url().as_str(), chosen.trust),
            ("https://a:6443", ServerTrust::CaBundle(b"ca".to_vec()))
        );
        assert_eq!(chosen.auth.certificate, Some((b"cert".to_vec(), b"key".to_vec())));
        assert_eq!(chosen.namespace.as_deref(), Some("shop"));
    }

    #[test]
    fn missing_entry_error_lists_the_available_names() {
        let error = |context| resolve(&config(), Some(context), &ConfigOverrides::default()).err().unwrap().to_string();
        assert_eq!(error("hmoe"), "the kubeconfig has no context \"hmoe\"; available: home, away, lost");
        assert_eq!(error("lost"), "the kubeconfig has no cluster \"c\"; available: a, b");
    }

    #[test]
    fn tls_verification_is_skipped_only_on_request() {
        let resolve_away = |overrides: &ConfigOverrides| resolve(&config(), Some("away"), overrides);
        assert_eq!(
            resolve_away(&ConfigOverrides::default()).expect("the cluster skips verification").trust,
            ServerTrust::Insecure
        );
        let verifies = ConfigOverrides { insecure_skip_tls_verify: Some(false), ..ConfigOverrides::default() };
        assert_eq!(resolve_away(&verifies).expect("the system CAs are used").trust, ServerTrust::System);
        let (skips, file) = (Some(true), Some("Cargo.toml".into()));
        let both = ConfigOverrides {
            insecure_skip_tls_verify: skips,
            certificate_authority: file,
            ..ConfigOverrides::default()
        };
        assert!(resolve_away(&both).err().unwrap().to_string().contains("mutually exclusive"));
    }

    #[test]
    fn first_file_to_define_an_entry_wins() {
        let mut merged = config();
        let mut other = config();
        other.current_context = Some("away".to_owned());
        other.clusters[0].cluster.server = "https://other".to_owned();
        merged.merge(other);
        assert_eq!(merged.current_context.as_deref(), Some("home"));
        assert_eq!(merged.cluster("a").unwrap().server, "https://a:6443");
    }

    #[test]
    fn empty_values_do_not_override_later_files() {
        let mut merged: Config =
            yaml::parse_single("{current-context: '', clusters: null, users: null, contexts: }").expect("null lists");
        merged.merge(config());
        assert_eq!(merged.current_context.as_deref(), Some("home"));
        assert_eq!(
            resolve(&merged, None, &ConfigOverrides::default()).expect("home is complete").endpoint.url(),
            "https://a:6443"
        );
    }

    #[test]
    fn accepts_nulls_and_wrapped_base64_like_kubectl() {
        let text = "
current-context: c
clusters: [{name: c, cluster: {server: 'https://api.example', tls-server-name: m1, certificate-authority-data: \"Y2\\n E=\\n\"}}]
contexts: [{name: c, context: {cluster: c, user: null, namespace: null}}]
";
        let chosen = resolve(&yaml::parse_single(text).unwrap(), None, &ConfigOverrides::default()).unwrap();
        assert_eq!(chosen.endpoint.url(), "https://api.example:443");
        assert_eq!(chosen.trust, ServerTrust::CaBundle(b"ca".to_vec()));
        assert_eq!(chosen.route.server_name.as_deref(), Some("m1"));
        assert_eq!(chosen.auth, UserAuth::default());
    }

    #[test]
    fn system_cas_are_used_without_a_certificate_authority() {
        for ca_field in ["", ", certificate-authority: ''", ", certificate-authority-data: ''"] {
            let text = format!("{{clusters: [{{name: c, cluster: {{server: 'https://api.example'{ca_field}}}}}]}}");
            let overrides = ConfigOverrides { cluster: Some("c".to_owned()), ..ConfigOverrides::default() };
            let chosen = resolve(&yaml::parse_single(&text).unwrap(), None, &overrides).unwrap();
            assert_eq!(chosen.trust, ServerTrust::System, "{text}");
        }
    }
}
