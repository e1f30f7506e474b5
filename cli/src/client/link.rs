//! What every connection to the cluster is made of, whatever is spoken on it.

use anyhow::Result;
use xebec_proto::dial::Route;
use xebec_proto::endpoint::Endpoint;

use super::identity::Identity;
use super::masters::Masters;
use crate::args::Connection;
use crate::kubeconfig::{self, Credentials, Trust};

/// Whom to dial, as whom.
pub(crate) struct Link {
    /// The master of the kubeconfig.
    pub(crate) endpoint: Endpoint,
    /// The way to it, and the other masters.
    pub(crate) route: Route,
    /// Whom we believe, and who we are.
    pub(crate) identity: Identity,
    /// How much is told of requests.
    pub(crate) verbosity: u8,
    /// The context's namespace.
    pub(super) namespace: Option<String>,
    pub(super) masters: Masters,
}

impl Link {
    /// As `connection` says.
    pub(crate) fn of(connection: &Connection) -> Result<Link> {
        let Credentials { endpoint, route, trust, proof, namespace } = kubeconfig::load(connection)?;
        // Who names a master means that one. Without an authority of its own, nobody can tell to which cluster others belong.
        let is_fixed = connection.is_fixed || connection.given.server.is_some();
        let cache_dir = connection.given.cache_dir.as_deref();
        let masters = match &trust {
            Trust::Authorities(own) if !is_fixed => Masters::of(own, &endpoint, &route, cache_dir),
            _ => Masters::default(),
        };
        let (route, identity) = (masters.extend(route), Identity::new(trust, proof)?);
        Ok(Link { endpoint, route, identity, verbosity: connection.given.v, namespace, masters })
    }
}
