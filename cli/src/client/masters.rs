//! Which masters there are, kept from the last answer: when the one of the kubeconfig is gone, the others are asked.
//!
//! A cluster that was restored from another's backup has the same certificate authority, so that does not identify a cluster. There is
//! a file for each server of a kubeconfig, in the cache that kubectl has too, with the id of the cluster that answered there and its
//! masters. One of these is used only after it has named that id. The file holds nothing secret; if it is lost, the kubeconfig's own
//! master has to be reached once more.

use std::io::Write;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use xebec_proto::dial::Route;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::token::hex;

/// More than any cluster has.
const MOST: usize = 32;
/// Begins the line with the cluster's id. Masters of older releases do not name it.
const CLUSTER: &str = "cluster ";

/// Where they are kept. `None`: nowhere.
#[derive(Clone, Debug, Default)]
pub(super) struct Masters(Option<PathBuf>);

impl Masters {
    /// Of the cluster with this authority that is reached at `server` by `route`, in `folder` or where kubectl has its cache.
    pub(super) fn of(authority: &[u8], server: &Endpoint, route: &Route, folder: Option<&Path>) -> Masters {
        let own = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".kube/cache"));
        let folder = folder.map(Path::to_owned).or_else(own);
        let way = format!("{server} {:?} {:?}\n", route.server_name, route.proxy);
        let name = hex(&Sha256::digest([way.as_bytes(), authority].concat())[..16]);
        Masters(folder.map(|folder| folder.join("xebec").join(name)))
    }

    /// The route with the masters that are known; what is no address is passed over.
    pub(super) fn extend(&self, route: Route) -> Route {
        let text = self.read();
        let cluster_id = text.lines().find_map(|line| line.strip_prefix(CLUSTER)).map(str::to_owned);
        let addresses = text.lines().filter(|line| !line.starts_with(CLUSTER));
        Route { others: addresses.take(MOST).filter_map(|line| line.parse().ok()).collect(), cluster_id, ..route }
    }

    /// Keeps them, if they are others than before. Whoever cannot write there does without.
    pub(super) fn learn(&self, cluster_id: Option<&str>, masters: &[String]) {
        let mut now: Vec<Endpoint> = masters.iter().filter_map(|master| master.parse().ok()).collect();
        now.sort();
        let heading = cluster_id.map(|id| format!("{CLUSTER}{id}\n"));
        let text: String = heading.into_iter().chain(now.iter().map(|master| format!("{master}\n"))).collect();
        if let Some(path) = self.0.as_deref().filter(|_| !now.is_empty() && text != self.read()) {
            write(path, &text).unwrap_or_default();
        }
    }

    fn read(&self) -> String {
        self.0.as_deref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default()
    }
}

/// In one step: another command may read it now.
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(text.as_bytes())?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(authority: &[u8], server: &str, folder: &Path) -> Masters {
        Masters::of(authority, &Endpoint::new(server, 6443), &Route::default(), Some(folder))
    }

    fn known(masters: &Masters) -> Vec<Endpoint> {
        masters.extend(Route::default()).others
    }

    #[test]
    fn masters_are_remembered_for_their_cluster() {
        let folder = tempfile::tempdir().expect("a folder");
        let masters = of(b"ca", "m1", folder.path());
        assert!(known(&masters).is_empty());
        masters.learn(Some("c1"), &["m2:6443".to_owned(), "m1:6443".to_owned(), "no address".to_owned()]);
        assert_eq!(known(&masters), [Endpoint::new("m1", 6443), Endpoint::new("m2", 6443)]);
        assert_eq!(masters.extend(Route::default()).cluster_id.as_deref(), Some("c1"));
        assert!(known(&of(b"other", "m1", folder.path())).is_empty());
        assert!(known(&of(b"ca", "spare", folder.path())).is_empty(), "a restored copy has the same authority");
        masters.learn(None, &[]);
        assert_eq!(known(&masters).len(), 2, "a master that is older says nothing");
    }

    #[test]
    fn who_has_no_place_for_it_does_without() {
        let masters = of(b"ca", "m1", Path::new("/dev/null"));
        masters.learn(None, &["m1:6443".to_owned()]);
        assert!(known(&masters).is_empty());
    }
}
