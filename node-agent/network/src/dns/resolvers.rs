//! The node's upstream resolvers, read from `resolv.conf`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use xebec_node_plan::network::dns::{LISTEN, LISTEN_V6};
use xebec_node_plan::sandbox::hosts::{has_only_loopback_servers, name_servers, search_domains};

const SYSTEM_RESOLV_CONF: &str = "/etc/resolv.conf";
/// Lists the upstream servers of systemd-resolved; `/etc/resolv.conf` then only lists its local stub.
const SYSTEMD_RESOLV_CONF: &str = "/run/systemd/resolve/resolv.conf";
const PORT: u16 = 53;
/// How often the file is read again, so that a node that moves to another network uses the new servers.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the contents of the configured `resolv.conf`, or else of the system's, preferring one whose servers pods can
/// reach.
pub fn resolv_conf(configured: Option<&Path>) -> String {
    if let Some(path) = configured {
        return std::fs::read_to_string(path).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "failed to read resolv.conf");
            String::new()
        });
    }
    system_resolv_conf(Path::new(SYSTEM_RESOLV_CONF), Path::new(SYSTEMD_RESOLV_CONF))
}

fn system_resolv_conf(system: &Path, systemd: &Path) -> String {
    let system = std::fs::read_to_string(system).unwrap_or_default();
    let upstream = has_only_loopback_servers(&system).then(|| std::fs::read_to_string(systemd).ok()).flatten();
    upstream.unwrap_or(system)
}

/// The upstream servers for names outside the cluster.
pub struct Resolvers {
    source: ResolverSource,
    /// The configuration and the time at which it was read.
    cached: Mutex<(Instant, ResolverConfig)>,
}

#[derive(Clone)]
struct ResolverConfig {
    servers: Arc<[SocketAddr]>,
    search: Arc<[String]>,
}

enum ResolverSource {
    /// The given `resolv.conf`, or the system's.
    File(Option<PathBuf>),
    Fixed,
}

impl Resolvers {
    /// Uses the servers in [`resolv_conf`], and follows changes to the file.
    pub fn from_resolv_conf(configured: Option<PathBuf>) -> Resolvers {
        let configuration = read(configured.as_deref());
        Resolvers { source: ResolverSource::File(configured), cached: Mutex::new((Instant::now(), configuration)) }
    }

    /// Uses exactly these servers.
    pub fn fixed(servers: &[SocketAddr]) -> Resolvers {
        let configuration = ResolverConfig { servers: servers.into(), search: Arc::new([]) };
        Resolvers { source: ResolverSource::Fixed, cached: Mutex::new((Instant::now(), configuration)) }
    }

    pub(super) fn servers(&self) -> Arc<[SocketAddr]> {
        self.current().servers
    }

    /// Returns the node's search list. In a pod's search list it comes after the cluster domains.
    pub(super) fn search_domains(&self) -> Arc<[String]> {
        self.current().search
    }

    fn current(&self) -> ResolverConfig {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        match &self.source {
            ResolverSource::File(configured) if cached.0.elapsed() > RELOAD_INTERVAL => {
                *cached = (Instant::now(), read(configured.as_deref()))
            }
            _ => {}
        }
        cached.1.clone()
    }
}

/// Reads the configuration. Omits this server's own addresses, because queries would loop.
fn read(configured: Option<&Path>) -> ResolverConfig {
    let text = resolv_conf(configured);
    let servers = name_servers(&text).into_iter();
    let others = servers.filter(|server| ![LISTEN.address, LISTEN_V6.address].contains(server));
    let servers = others.map(|server| SocketAddr::new(server, PORT)).collect();
    ResolverConfig { servers, search: search_domains(&text).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_behind_systemd_resolved_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let [system, upstream] = ["own", "behind"].map(|name| directory.path().join(name));
        let found = |file: &Path, server: &str| {
            std::fs::write(file, format!("nameserver {server}\n")).unwrap();
            name_servers(&system_resolv_conf(&system, &upstream))[0].to_string()
        };
        assert_eq!(
            found(&system, "127.0.0.53"),
            "127.0.0.53",
            "falls back to the stub if systemd-resolved's file is missing"
        );
        assert_eq!(found(&upstream, "192.0.2.1"), "192.0.2.1");
        assert_eq!(found(&system, "192.0.2.2"), "192.0.2.2");
    }

    #[test]
    fn servers_are_read_from_the_file_without_own_addresses() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "search corp\nnameserver 192.0.2.1\nnameserver 169.254.1.53\nnameserver fd78:6562:6563::53\nnameserver ::1\n")
            .unwrap();
        let resolvers = Resolvers::from_resolv_conf(Some(file.path().to_owned()));
        let expected: [SocketAddr; 2] = ["192.0.2.1:53".parse().unwrap(), "[::1]:53".parse().unwrap()];
        assert_eq!(*resolvers.servers(), expected);
        assert_eq!(resolv_conf(Some(Path::new("/nowhere/resolv.conf"))), "");
    }
}
