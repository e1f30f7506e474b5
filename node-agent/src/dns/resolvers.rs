//! Where the node itself resolves names.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use xebec_node_plan::dns::{LISTEN, LISTEN_V6};
use xebec_node_plan::hosts::{is_for_node_only, name_servers, search_domains};

const OWN: &str = "/etc/resolv.conf";
/// Where systemd-resolved names the servers that it asks; the other file names itself.
const BEHIND_RESOLVED: &str = "/run/systemd/resolve/resolv.conf";
const PORT: u16 = 53;
/// A node that moves to another network asks the new servers after this.
const REVIEW: Duration = Duration::from_secs(5);

/// The node's `resolv.conf`, with servers that pods can reach where there are any: the file that was given, or the system's.
pub fn resolv_conf(given: Option<&Path>) -> String {
    if let Some(path) = given {
        return std::fs::read_to_string(path).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "cannot read where names are resolved");
            String::new()
        });
    }
    of_system(Path::new(OWN), Path::new(BEHIND_RESOLVED))
}

fn of_system(own: &Path, behind_resolved: &Path) -> String {
    let own = std::fs::read_to_string(own).unwrap_or_default();
    let behind = is_for_node_only(&own).then(|| std::fs::read_to_string(behind_resolved).ok()).flatten();
    behind.unwrap_or(own)
}

/// The servers that are asked for names outside the cluster.
pub struct Resolvers {
    source: Source,
    /// As they were at that moment.
    known: Mutex<(Instant, Configuration)>,
}

#[derive(Clone)]
struct Configuration {
    servers: Arc<[SocketAddr]>,
    search: Arc<[String]>,
}

enum Source {
    /// This `resolv.conf`, or the system's.
    File(Option<PathBuf>),
    Fixed,
}

impl Resolvers {
    /// Those that [`resolv_conf`] names, also when it changes.
    pub fn of_node(given: Option<PathBuf>) -> Resolvers {
        let configuration = read(given.as_deref());
        Resolvers { source: Source::File(given), known: Mutex::new((Instant::now(), configuration)) }
    }

    /// These and no others.
    pub fn fixed(servers: &[SocketAddr]) -> Resolvers {
        let configuration = Configuration { servers: servers.into(), search: Arc::new([]) };
        Resolvers { source: Source::Fixed, known: Mutex::new((Instant::now(), configuration)) }
    }

    pub(super) fn servers(&self) -> Arc<[SocketAddr]> {
        self.current().servers
    }

    /// The node's search list, which follows the cluster's domains in that of pods.
    pub(super) fn search_domains(&self) -> Arc<[String]> {
        self.current().search
    }

    fn current(&self) -> Configuration {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match &self.source {
            Source::File(given) if known.0.elapsed() > REVIEW => *known = (Instant::now(), read(given.as_deref())),
            _ => {}
        }
        known.1.clone()
    }
}

/// Without ourselves: questions would go round.
fn read(given: Option<&Path>) -> Configuration {
    let text = resolv_conf(given);
    let servers = name_servers(&text).into_iter();
    let others = servers.filter(|server| ![LISTEN.address, LISTEN_V6.address].contains(server));
    let servers = others.map(|server| SocketAddr::new(server, PORT)).collect();
    Configuration { servers, search: search_domains(&text).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_behind_systemd_resolved_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let [own, behind] = ["own", "behind"].map(|name| directory.path().join(name));
        let found = |file: &Path, server: &str| {
            std::fs::write(file, format!("nameserver {server}\n")).unwrap();
            name_servers(&of_system(&own, &behind))[0].to_string()
        };
        assert_eq!(found(&own, "127.0.0.53"), "127.0.0.53", "nothing is behind it");
        assert_eq!(found(&behind, "192.0.2.1"), "192.0.2.1");
        assert_eq!(found(&own, "192.0.2.2"), "192.0.2.2");
    }

    #[test]
    fn servers_are_those_of_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "search corp\nnameserver 192.0.2.1\nnameserver 169.254.1.53\nnameserver fd78:6562:6563::53\nnameserver ::1\n")
            .unwrap();
        let resolvers = Resolvers::of_node(Some(file.path().to_owned()));
        let expected: [SocketAddr; 2] = ["192.0.2.1:53".parse().unwrap(), "[::1]:53".parse().unwrap()];
        assert_eq!(*resolvers.servers(), expected);
        assert_eq!(resolv_conf(Some(Path::new("/nowhere/resolv.conf"))), "");
    }
}
