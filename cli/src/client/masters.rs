//! Caches the cluster's list of masters, so that the CLI can fail over when the server in the kubeconfig is down.
//!
//! A cluster restored from another's backup has the same CA, so the CA does not identify a cluster. Each kubeconfig
//! server therefore has its own file in kubectl's cache directory, holding the cluster ID that it reported and the
//! cluster's masters. A cached master is used only after it has reported the same ID. The file holds no secrets; if it
//! is lost, the kubeconfig's server must be reached once to rebuild it.

use std::io::Write;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use xebec_proto::dial::Route;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::token::hex;

/// More than any cluster has.
const MAX_MASTERS: usize = 32;
/// Prefix of the line with the cluster ID. Masters of older releases do not report an ID.
const CLUSTER_ID_PREFIX: &str = "cluster ";

/// Path of the cache file; `None` disables the cache.
#[derive(Clone, Debug, Default)]
pub(super) struct MasterCache(Option<PathBuf>);

impl MasterCache {
    /// Returns the cache for the cluster with this CA that is reached at `server` via `route`. The file is in `dir`, or
    /// by default in kubectl's cache directory.
    pub(super) fn for_cluster(ca: &[u8], server: &Endpoint, route: &Route, dir: Option<&Path>) -> MasterCache {
        let default_dir = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".kube/cache"));
        let dir = dir.map(Path::to_owned).or_else(default_dir);
        let key = format!("{server} {:?} {:?}\n", route.server_name, route.proxy);
        let name = hex(&Sha256::digest([key.as_bytes(), ca].concat())[..16]);
        MasterCache(dir.map(|dir| dir.join("xebec").join(name)))
    }

    /// Adds the cached masters to `route`, skipping lines that are not valid addresses.
    pub(super) fn extend(&self, route: Route) -> Route {
        let text = self.read();
        let cluster_id = text.lines().find_map(|line| line.strip_prefix(CLUSTER_ID_PREFIX)).map(str::to_owned);
        let addresses = text.lines().filter(|line| !line.starts_with(CLUSTER_ID_PREFIX));
        Route {
            others: addresses.take(MAX_MASTERS).filter_map(|line| line.parse().ok()).collect(),
            cluster_id,
            ..route
        }
    }

    /// Saves the masters if they have changed. Write errors are ignored: the cache is optional.
    pub(super) fn update(&self, cluster_id: Option<&str>, masters: &[String]) {
        let mut endpoints: Vec<Endpoint> = masters.iter().filter_map(|master| master.parse().ok()).collect();
        endpoints.sort();
        let heading = cluster_id.map(|id| format!("{CLUSTER_ID_PREFIX}{id}\n"));
        let text: String = heading.into_iter().chain(endpoints.iter().map(|master| format!("{master}\n"))).collect();
        if let Some(path) = self.0.as_deref().filter(|_| !endpoints.is_empty() && text != self.read()) {
            write(path, &text).unwrap_or_default();
        }
    }

    fn read(&self) -> String {
        self.0.as_deref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default()
    }
}

/// Writes atomically, because another command may be reading the file.
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(dir)?;
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    file.write_all(text.as_bytes())?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache_for(ca: &[u8], server: &str, dir: &Path) -> MasterCache {
        MasterCache::for_cluster(ca, &Endpoint::new(server, 6443), &Route::default(), Some(dir))
    }

    fn cached(masters: &MasterCache) -> Vec<Endpoint> {
        masters.extend(Route::default()).others
    }

    #[test]
    fn masters_are_cached_per_cluster() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let masters = cache_for(b"ca", "m1", dir.path());
        assert!(cached(&masters).is_empty());
        masters.update(Some("c1"), &["m2:6443".to_owned(), "m1:6443".to_owned(), "no address".to_owned()]);
        assert_eq!(cached(&masters), [Endpoint::new("m1", 6443), Endpoint::new("m2", 6443)]);
        assert_eq!(masters.extend(Route::default()).cluster_id.as_deref(), Some("c1"));
        assert!(cached(&cache_for(b"other", "m1", dir.path())).is_empty());
        assert!(
            cached(&cache_for(b"ca", "spare", dir.path())).is_empty(),
            "a cluster restored from a backup has the same CA"
        );
        masters.update(None, &[]);
        assert_eq!(cached(&masters).len(), 2, "the empty list from an older master must not clear the cache");
    }

    #[test]
    fn unwritable_cache_is_ignored() {
        let masters = cache_for(b"ca", "m1", Path::new("/dev/null"));
        masters.update(None, &["m1:6443".to_owned()]);
        assert!(cached(&masters).is_empty());
    }
}
