//! Connection parameters shared by every protocol that the CLI uses to reach the cluster.

use anyhow::Result;
use xebec_proto::dial::Route;
use xebec_proto::endpoint::Endpoint;

use super::identity::Identity;
use super::masters::MasterCache;
use crate::args::Connection;
use crate::kubeconfig::{self, Credentials, ServerTrust};

/// The address to dial and the credentials to use.
pub(crate) struct Link {
    /// The server in the kubeconfig.
    pub(crate) endpoint: Endpoint,
    /// How to reach the server, and the other masters to fail over to.
    pub(crate) route: Route,
    /// Trusted CAs and client credentials.
    pub(crate) identity: Identity,
    /// The `-v` level for request logging.
    pub(crate) verbosity: u8,
    /// The context's namespace.
    pub(super) namespace: Option<String>,
    pub(super) masters: MasterCache,
}

impl Link {
    /// Loads the kubeconfig that `connection` selects.
    pub(crate) fn of(connection: &Connection) -> Result<Link> {
        let Credentials { endpoint, own_master, route, trust, auth: proof, namespace } = kubeconfig::load(connection)?;
        let endpoint = own_master.clone().filter(|_| connection.is_fixed).unwrap_or(endpoint);
        // No failover if the user named a server explicitly, or without a cluster CA, which is needed to verify that
        // other masters belong to the same cluster.
        let skips_failover = connection.is_fixed || connection.given.server.is_some();
        let cache_dir = connection.given.cache_dir.as_deref();
        let masters = match &trust {
            ServerTrust::CaBundle(ca) if !skips_failover => MasterCache::for_cluster(ca, &endpoint, &route, cache_dir),
            _ => MasterCache::default(),
        };
        let (mut route, identity) = (masters.extend(route), Identity::new(trust, proof)?);
        if let Some(master) = own_master.filter(|_| !skips_failover) {
            route.others.retain(|other| *other != master);
            route.others.insert(0, master);
        }
        Ok(Link { endpoint, route, identity, verbosity: connection.given.v, namespace, masters })
    }
}
