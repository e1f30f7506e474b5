//! Stores the node's membership on disk: its certificate and key, the masters' CA, and their addresses.
//!
//! The certificate and key are in one file, so that a renewal replaces both or neither. All files are in
//! `<data dir>/pki`, which has mode 0700; the files have mode 0600. The cluster file is written last, so a node whose
//! join was interrupted joins again.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xebec_proto::join::{ChainAndKey, JoinCredentials};

use super::LinkError;

/// The certificate chain, then the key.
const IDENTITY_FILE: &str = "node.pem";
const SERVING_CA_FILE: &str = "serving-ca.crt";
const CLUSTER_FILE: &str = "cluster.json";
/// The ID of the node's cluster. Older agents do not write this file, and never updated the ID in `cluster.json`.
const CLUSTER_ID_FILE: &str = "cluster-id";

/// Cluster information from the join response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SavedCluster {
    pub(crate) node_name: String,
    pub(crate) cluster_id: String,
    pub(crate) cluster_cidr: String,
    pub(crate) service_cidr: String,
    /// API addresses, `host:port`.
    pub(crate) masters: Vec<String>,
    /// The last `--server` addresses, which may be load balancers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) servers: Vec<String>,
    /// The `--node-taint`s with which the node registered. Older agents did not save them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) taints: Option<BTreeSet<String>>,
}

impl SavedCluster {
    /// Returns the `--server` addresses that are no master's own.
    pub(crate) fn balancers(&self) -> impl Iterator<Item = &String> {
        self.servers.iter().filter(|server| !self.masters.contains(server))
    }

    /// Returns every address at which a master may answer.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.masters.iter().chain(self.balancers()).cloned().collect()
    }
}

/// Certificate, key and CA, as PEM. Each text may contain other PEM blocks too.
pub(crate) struct Credentials {
    pub(crate) certificate: Vec<u8>,
    pub(crate) key: Vec<u8>,
    pub(crate) serving_ca: Vec<u8>,
}

/// The node's `pki` directory.
#[derive(Debug, Clone)]
pub(crate) struct Pki {
    directory: PathBuf,
}

impl Pki {
    pub(crate) fn new(data_dir: &Path) -> Pki {
        Pki { directory: data_dir.join("pki") }
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Loads the saved membership, or returns `None` if the node has not joined.
    pub(crate) fn load(&self) -> Result<Option<(SavedCluster, Credentials)>, LinkError> {
        let path = self.directory.join(CLUSTER_FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(source) if source.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(LinkError::Io { operation: "read", path, source }),
        };
        let cluster = serde_json::from_slice(&text).map_err(|source| LinkError::Io {
            operation: "understand",
            path,
            source: source.into(),
        })?;
        let identity = self.read(IDENTITY_FILE)?;
        let credentials =
            Credentials { certificate: identity.clone(), key: identity, serving_ca: self.read(SERVING_CA_FILE)? };
        Ok(Some((cluster, credentials)))
    }

    /// Saves the result of a join.
    pub(crate) fn save(&self, cluster: &SavedCluster, joined: &JoinCredentials) -> Result<(), LinkError> {
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory);
        created.map_err(|source| LinkError::Io { operation: "create", path: self.directory.clone(), source })?;
        self.save_identity(&joined.client)?;
        self.save_serving_ca(&joined.response.serving_ca)?;
        self.save_cluster_id(&cluster.cluster_id)?;
        self.save_cluster(cluster)
    }

    pub(crate) fn cluster_id_path(&self) -> PathBuf {
        self.directory.join(CLUSTER_ID_FILE)
    }

    /// Returns `None` if an older agent did the join, or if an operator has removed the file.
    pub(crate) fn load_cluster_id(&self) -> Result<Option<String>, LinkError> {
        match self.read(CLUSTER_ID_FILE) {
            Ok(id) => Ok(Some(String::from_utf8_lossy(&id).trim().to_owned()).filter(|id| !id.is_empty())),
            Err(LinkError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn save_cluster_id(&self, id: &str) -> Result<(), LinkError> {
        self.write(CLUSTER_ID_FILE, format!("{id}\n").as_bytes())
    }

    /// Saves the CA bundle that verifies the masters: one CA, or two during a CA rotation.
    pub(crate) fn save_serving_ca(&self, ca_bundle: &str) -> Result<(), LinkError> {
        self.write(SERVING_CA_FILE, ca_bundle.as_bytes())
    }

    /// Saves this node's certificate and its key.
    pub(crate) fn save_identity(&self, identity: &ChainAndKey) -> Result<(), LinkError> {
        self.write(IDENTITY_FILE, format!("{}\n{}", identity.chain.trim_end(), identity.key).as_bytes())
    }

    /// Saves the cluster information, including the masters' addresses.
    pub(crate) fn save_cluster(&self, cluster: &SavedCluster) -> Result<(), LinkError> {
        let json = serde_json::to_vec_pretty(cluster).expect("a struct of strings can be serialized");
        self.write(CLUSTER_FILE, &json)
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, LinkError> {
        let path = self.directory.join(name);
        fs::read(&path).map_err(|source| LinkError::Io { operation: "read", path, source })
    }

    /// Writes a file atomically and durably: it is complete or absent, even after a power failure.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), LinkError> {
        let path = self.directory.join(name);
        let new = self.directory.join(format!("{name}.new"));
        let written = fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&new)
            .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()))
            .and_then(|()| fs::rename(&new, &path))
            .and_then(|()| fs::File::open(&self.directory)?.sync_all());
        written.map_err(|source| LinkError::Io { operation: "write", path, source })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use xebec_proto::v1::JoinResponse;

    use super::*;

    #[test]
    fn membership_round_trips_and_its_files_are_private() {
        let dir = tempfile::tempdir().unwrap();
        let pki = Pki::new(dir.path());
        assert!(pki.load().unwrap().is_none());
        let cluster = SavedCluster {
            node_name: "n1".into(),
            cluster_id: "c".into(),
            cluster_cidr: "10.42.0.0/16".into(),
            service_cidr: "10.43.0.0/16".into(),
            masters: vec!["m1:6443".into()],
            ..SavedCluster::default()
        };
        let client = ChainAndKey { chain: "chain".into(), key: "key".into() };
        let response = JoinResponse { serving_ca: "ca".into(), ..Default::default() };
        pki.save(&cluster, &JoinCredentials { client, serving: None, peer: None, response }).unwrap();
        let (loaded, credentials) = pki.load().unwrap().unwrap();
        assert_eq!((loaded, credentials.key.as_slice()), (cluster, b"chain\nkey".as_slice()));
        for entry in fs::read_dir(pki.directory()).unwrap() {
            assert_eq!(entry.unwrap().metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
    }
}
