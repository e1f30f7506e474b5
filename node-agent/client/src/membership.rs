//! Joins a cluster, and restores the membership after a restart.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::{Ipv4Network, Ipv6Network};
use rustls::ClientConfig;
use xebec_model::networking::family::Family;
use xebec_node_plan::node::master_selection::backoff;
use xebec_node_plan::node::master_selection::identity::ClusterIdentity;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::join::{JoinClient, JoinCredentials, JoinError, JoinIdentity};
use xebec_proto::tls::{ClientIdentity, client_config};
use xebec_proto::token::JoinToken;
use xebec_proto::v1::{JoinResponse, Role};

use super::LinkError;
use super::machine::Machine;
use super::pki::{Credentials, Pki, SavedCluster};

/// Applies separately to connecting and to the request; then the next master is tried.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How the agent finds its cluster.
#[derive(Debug, Clone)]
pub struct LinkConfig {
    /// This node's name, unique in the cluster.
    pub node_name: String,
    /// Certificates are stored under this directory.
    pub data_dir: PathBuf,
    /// Addresses of masters. Not needed once the node has joined.
    pub servers: Vec<String>,
    /// The join token. Not needed once the node has joined.
    pub token: Option<String>,
}

/// Cluster information that was received on joining.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    pub cluster_id: String,
    /// The IPv4 pod CIDR, if the cluster has one.
    pub cluster_cidr: Option<Ipv4Network>,
    /// The IPv4 Service CIDR, if the cluster has one.
    pub service_cidr: Option<Ipv4Network>,
}

impl Cluster {
    /// Returns the primary IP family of nodes and pods.
    pub fn primary_family(&self) -> Family {
        if self.cluster_cidr.is_some() { Family::V4 } else { Family::V6 }
    }
}

/// A node's membership in its cluster.
pub struct Membership {
    pub cluster: Cluster,
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) pki: Pki,
    pub(crate) saved: SavedCluster,
    pub(crate) identity: ClusterIdentity,
    /// Addresses of masters, both saved and configured.
    pub(crate) masters: Vec<String>,
}

impl Membership {
    /// Loads the saved membership, or joins the cluster. Retries while the cluster is unreachable; a rejection is an
    /// error.
    pub async fn establish(config: &LinkConfig) -> Result<Membership, LinkError> {
        let pki = Pki::new(&config.data_dir);
        let servers = read_servers(&config.servers)?;
        let (mut saved, credentials) = match pki.load()? {
            Some(member) => member,
            None => join_and_save(config, &servers, &pki).await?,
        };
        let tls = read_credentials(&credentials)
            .map_err(|source| LinkError::Certificates { path: pki.directory().to_owned(), source })?;
        let configured: Vec<String> = servers.iter().map(Endpoint::to_string).collect();
        if !configured.is_empty() && configured != saved.servers {
            saved.servers = configured;
            save_or_warn(&pki, &saved);
        }
        let masters = saved.addresses();
        let confirmed = pki.load_cluster_id()?;
        let identity = ClusterIdentity::new(confirmed.as_deref().unwrap_or(&saved.cluster_id), confirmed.is_some());
        Ok(Membership { cluster: read_cluster(&saved)?, tls, pki, saved, identity, masters })
    }

    /// Returns this node's name, as in its certificate.
    pub fn node_name(&self) -> &str {
        &self.saved.node_name
    }

    /// Warns if these are not the taints with which the node registered. Afterwards only administrators change them.
    pub fn compare_taints(&mut self, taints: &[String]) {
        let given: BTreeSet<String> = taints.iter().cloned().collect();
        match &self.saved.taints {
            Some(registered) if *registered == given => {}
            Some(registered) => tracing::warn!(
                ?given,
                ?registered,
                "--node-taint applies only when a node registers; use `xebec taint`"
            ),
            None => {
                self.saved.taints = Some(given);
                save_or_warn(&self.pki, &self.saved);
            }
        }
    }
}

/// A full disk must not keep the agent from starting and freeing space.
fn save_or_warn(pki: &Pki, saved: &SavedCluster) {
    if let Err(error) = pki.save_cluster(saved) {
        tracing::warn!(error = &error as &dyn std::error::Error, "failed to save the node's settings");
    }
}

pub(crate) fn read_servers(servers: &[String]) -> Result<Vec<Endpoint>, LinkError> {
    servers.iter().map(|server| server.parse().map_err(LinkError::Server)).collect()
}

pub(crate) fn read_credentials(credentials: &Credentials) -> Result<Arc<ClientConfig>, xebec_proto::tls::TlsError> {
    let identity = ClientIdentity::from_pem(&credentials.certificate, &credentials.key)?;
    client_config(&credentials.serving_ca, Some(identity))
}

/// These ranges are empty in an IPv6-only cluster. The IPv6 ranges are received at the start of each session.
fn read_cluster(saved: &SavedCluster) -> Result<Cluster, LinkError> {
    let network = |setting: &'static str, value: &String| match value.as_str() {
        "" => Ok(None),
        text => text
            .parse::<Ipv4Network>()
            .map(Some)
            .map_err(|_| LinkError::Cluster { what: setting, value: value.clone() }),
    };
    Ok(Cluster {
        cluster_id: saved.cluster_id.clone(),
        cluster_cidr: network("pod network", &saved.cluster_cidr)?,
        service_cidr: network("service network", &saved.service_cidr)?,
    })
}

/// Rejects a cluster that has no CIDR in either IP family.
fn check_addresses(response: &JoinResponse) -> Result<(), LinkError> {
    let cidr_pairs = [
        ("pod network", &response.cluster_cidr, &response.cluster_cidr_v6),
        ("service network", &response.service_cidr, &response.service_cidr_v6),
    ];
    let lacks_cidr = |(_, v4, v6): &(&str, &String, &String)| v4.is_empty() && v6.parse::<Ipv6Network>().is_err();
    match cidr_pairs.into_iter().find(lacks_cidr) {
        Some((setting, _, value)) => Err(LinkError::Cluster { what: setting, value: value.clone() }),
        None => Ok(()),
    }
}

pub(crate) async fn join_and_save(
    config: &LinkConfig,
    servers: &[Endpoint],
    pki: &Pki,
) -> Result<(SavedCluster, Credentials), LinkError> {
    let Some(token) = config.token.as_deref().filter(|_| !servers.is_empty()) else {
        return Err(LinkError::NotInvited);
    };
    let token: JoinToken = token.parse()?;
    let join_identity = JoinIdentity { role: Role::Agent, name: config.node_name.clone(), addresses: Vec::new() };
    let joined = join_any_server(servers, &token, &join_identity).await?;
    let saved = SavedCluster {
        node_name: config.node_name.clone(),
        cluster_id: joined.response.cluster_id.clone(),
        cluster_cidr: joined.response.cluster_cidr.clone(),
        service_cidr: joined.response.service_cidr.clone(),
        masters: joined.response.masters.clone(),
        servers: servers.iter().map(Endpoint::to_string).collect(),
        taints: None,
    };
    read_cluster(&saved)?;
    check_addresses(&joined.response)?;
    pki.save(&saved, &joined)?;
    Machine::load(pki).record_join()?;
    tracing::info!(node = saved.node_name, cluster = saved.cluster_id, "this node has joined the cluster");
    let credentials = Credentials {
        certificate: joined.client.chain.into_bytes(),
        key: joined.client.key.into_bytes(),
        serving_ca: joined.response.serving_ca.into_bytes(),
    };
    Ok((saved, credentials))
}

/// Tries the servers in rounds until one accepts or rejects the node.
async fn join_any_server(
    servers: &[Endpoint],
    token: &JoinToken,
    join_identity: &JoinIdentity,
) -> Result<JoinCredentials, LinkError> {
    let joiner = JoinClient::new(token, join_identity).map_err(|error| LinkError::Join(Box::new(error)))?;
    let mut rounds = 0;
    loop {
        for server in servers {
            match joiner.join(server, JOIN_TIMEOUT).await {
                Ok(joined) => return Ok(joined),
                Err(error) if error.is_transient() => log_join_failure(server, &error),
                Err(error) => return Err(LinkError::Join(Box::new(error))),
            }
        }
        rounds += 1;
        tokio::time::sleep(Duration::from_millis(backoff(rounds, rand::random()))).await;
    }
}

fn log_join_failure(server: &Endpoint, error: &JoinError) {
    tracing::warn!(%server, error = error as &dyn std::error::Error, "cannot join yet; check --server, and that the master runs and its port is open");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_needs_cidrs_in_at_least_one_ip_family() {
        let check = |v4: &str, v6: &str, expect: Result<Family, ()>| {
            let response = JoinResponse {
                cluster_cidr: v4.into(),
                service_cidr: v4.into(),
                cluster_cidr_v6: v6.into(),
                service_cidr_v6: v6.into(),
                ..JoinResponse::default()
            };
            let saved = SavedCluster {
                node_name: "n1".into(),
                cluster_id: "c".into(),
                cluster_cidr: v4.into(),
                service_cidr: v4.into(),
                masters: Vec::new(),
                ..SavedCluster::default()
            };
            let read = check_addresses(&response).and_then(|()| read_cluster(&saved));
            assert_eq!(read.map(|cluster| cluster.primary_family()).map_err(drop), expect, "{v4} {v6}");
        };
        check("10.42.0.0/16", "", Ok(Family::V4));
        check("10.42.0.0/16", "fd00:42::/56", Ok(Family::V4));
        check("", "fd00:42::/56", Ok(Family::V6));
        check("", "", Err(()));
        check("ten", "fd00:42::/56", Err(()));
    }
}
