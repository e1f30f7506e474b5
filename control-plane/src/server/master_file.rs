//! `<data_dir>/master.json`: a master's persistent identity, that is its cluster, member id, name and addresses.
//!
//! It is written before the store is opened and records the progress of joining, so that a start can resume after a
//! crash at any point.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use ipnetwork::{Ipv4Network, Ipv6Network};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use xebec_model::networking::family::Cidrs;
use xebec_store::Member;

use super::error::ServerError;
use crate::pki::files;

const FILE: &str = "master.json";

/// A master's progress towards cluster membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// The first master of a new cluster. The store may not be initialized yet.
    Founding,
    /// The master has its certificates. Only the masters at these addresses know whether it is a member yet.
    Joining {
        /// `host:port` of their APIs.
        masters: Vec<String>,
    },
    Member,
    /// The store was damaged, so the others have removed this member. It rejoins without that store.
    Rebuilding {
        /// `host:port` of their APIs.
        masters: Vec<String>,
    },
    /// The master was removed from the cluster.
    Removed,
}

/// A cluster's IPv6 CIDRs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ipv6Cidrs {
    /// The pod CIDR.
    pub cluster_cidr: Ipv6Network,
    /// The Service CIDR.
    pub service_cidr: Ipv6Network,
}

impl Ipv6Cidrs {
    /// Returns the IPv6 CIDRs, if both `pod_cidrs` and `service_cidrs` have one.
    pub fn from_cidrs(pod_cidrs: &Cidrs, service_cidrs: &Cidrs) -> Option<Self> {
        Some(Self { cluster_cidr: pod_cidrs.v6?, service_cidr: service_cidrs.v6? })
    }
}

/// The content of `master.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MasterFile {
    pub cluster_id: String,
    /// The Raft member id. Ids are never reused.
    pub node_id: u64,
    pub name: String,
    pub phase: Phase,
    /// The API listen address.
    pub listen: SocketAddr,
    /// The Raft listen address.
    pub peer_listen: SocketAddr,
    /// The IP address or DNS name at which others reach this master.
    pub advertise_address: String,
    /// The IPv4 pod CIDR. `None` in an IPv6-only cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_cidr: Option<Ipv4Network>,
    /// The IPv4 Service CIDR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_cidr: Option<Ipv4Network>,
    /// The IPv6 CIDRs, if the cluster has any. Earlier releases omit the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Cidrs>,
    /// The ids of the clusters from which this one was recovered or restored.
    #[serde(default)]
    pub supersedes: Vec<String>,
}

impl MasterFile {
    /// Loads the file, or returns `None` on the first start.
    pub fn load(data_dir: &Path) -> Result<Option<Self>, ServerError> {
        let path = path(data_dir);
        if !path.exists() {
            return Ok(None);
        }
        let text = files::read(&path)?;
        let file = serde_json::from_str(&text).and_then(Self::validate_cidrs);
        file.map(Some).map_err(|source| ServerError::MasterFile { path, source })
    }

    /// Checks that pods and Services have CIDRs of the same address families, and of at least one.
    fn validate_cidrs(self) -> serde_json::Result<Self> {
        let is_complete = match (self.cluster_cidr, self.service_cidr) {
            (Some(_), Some(_)) => true,
            (None, None) => self.ipv6.is_some(),
            _ => false,
        };
        if is_complete { Ok(self) } else { Err(serde_json::Error::custom("missing `clusterCidr` or `serviceCidr`")) }
    }

    pub fn save(&self, data_dir: &Path) -> Result<(), ServerError> {
        let text = serde_json::to_string_pretty(self).expect("names, numbers and addresses serialize to JSON");
        Ok(files::write(&path(data_dir), text.as_bytes())?)
    }

    /// Returns the pod CIDRs.
    pub fn pod_cidrs(&self) -> Cidrs {
        Cidrs { v4: self.cluster_cidr, v6: self.ipv6.map(|ipv6| ipv6.cluster_cidr) }
    }

    /// Returns the Service CIDRs.
    pub fn service_cidrs(&self) -> Cidrs {
        Cidrs { v4: self.service_cidr, v6: self.ipv6.map(|ipv6| ipv6.service_cidr) }
    }

    /// Returns the advertised `host:port` of this master's API.
    pub fn api_address(&self) -> String {
        self.advertised(self.listen.port())
    }

    /// Returns the advertised `host:port` of this master's Raft listener.
    pub fn peer_address(&self) -> String {
        self.advertised(self.peer_listen.port())
    }

    pub(super) fn member(&self) -> Member {
        Member {
            id: self.node_id,
            name: self.name.clone(),
            peer_address: self.peer_address(),
            api_address: self.api_address(),
        }
    }

    fn advertised(&self, port: u16) -> String {
        xebec_proto::endpoint::Endpoint::new(self.advertise_address.clone(), port).to_string()
    }
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join(FILE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::ServerConfig;

    #[test]
    fn master_file_round_trips_and_rejects_invalid_content() {
        let dir = tempfile::tempdir().unwrap();
        let config = ServerConfig::default();
        assert_eq!(MasterFile::load(dir.path()).unwrap(), None);
        let file = MasterFile {
            cluster_id: "c".into(),
            node_id: 7,
            name: "m1".into(),
            phase: Phase::Joining { masters: vec!["m0:6443".into()] },
            listen: config.listen,
            peer_listen: config.peer_listen,
            advertise_address: "fd00::1".into(),
            cluster_cidr: config.cluster_cidr.v4,
            service_cidr: config.service_cidr.v4,
            ipv6: None,
            supersedes: vec!["old".into()],
        };
        let ranges =
            Ipv6Cidrs { cluster_cidr: "fd00:42::/56".parse().unwrap(), service_cidr: "fd00:43::/112".parse().unwrap() };
        for ipv6 in [Some(ranges), None] {
            let file = MasterFile { ipv6, ..file.clone() };
            file.save(dir.path()).unwrap();
            assert_eq!(MasterFile::load(dir.path()).unwrap(), Some(file));
        }
        assert_eq!((file.api_address(), file.peer_address()), ("[fd00::1]:6443".into(), "[fd00::1]:6444".into()));
        let ipv6_only = MasterFile { cluster_cidr: None, service_cidr: None, ipv6: Some(ranges), ..file.clone() };
        ipv6_only.save(dir.path()).unwrap();
        assert_eq!(MasterFile::load(dir.path()).unwrap().map(|file| file.pod_cidrs()), "fd00:42::/56".parse().ok());
        for incomplete in [MasterFile { ipv6: None, ..ipv6_only }, MasterFile { service_cidr: None, ..file }] {
            incomplete.save(dir.path()).unwrap();
            assert!(matches!(MasterFile::load(dir.path()), Err(ServerError::MasterFile { .. })));
        }
        std::fs::write(path(dir.path()), "{").unwrap();
        assert!(matches!(MasterFile::load(dir.path()), Err(ServerError::MasterFile { .. })));
    }
}
