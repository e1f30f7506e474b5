//! Builds the response to a join request whose token is valid: certificates for the joiner's name and, for a master,
//! the CAs with their keys.
//!
//! Pure except for signing. The cluster's members and the current time are passed in.

use std::sync::Arc;

use jiff::Timestamp;
use xebec_model::networking::family::{Cidrs, Family};
use xebec_proto::join;
use xebec_proto::v1::{JoinRequest, JoinResponse, Role};

use super::record::TokenRole;
pub use crate::compat::deprecated_bootstrap_admit_aliases::*;
use crate::pki::request::{self, RequestError};
use crate::pki::{Ca, CaSet, Leaf, Pki, PkiError, Purpose};

/// The maximum number of addresses in a server's certificates.
const MAX_ADDRESSES: usize = 64;

/// The cluster's settings and current members, as needed to handle a join request.
#[derive(Clone, Debug)]
pub struct JoinClusterInfo {
    pub cluster_id: String,
    /// The pod address ranges.
    pub cluster_cidr: Cidrs,
    /// The Service address ranges.
    pub service_cidr: Cidrs,
    /// `host:port` of every master's API.
    pub masters: Vec<String>,
    /// The names that every master's serving certificate includes.
    pub shared_names: Vec<String>,
    /// The clusters that this one supersedes.
    pub supersedes: Vec<String>,
    /// Whether a node or master with the requested name already exists.
    pub name_taken: bool,
}

/// The reason why a join request with a valid token was rejected.
#[derive(Debug, thiserror::Error)]
pub enum AdmitError {
    /// The name is not a valid Node name.
    #[error("{name:?} cannot be the name of a {}: it must be a DNS name of lower-case letters, digits, `-` and `.`", role_noun(*role))]
    Name { name: String, role: TokenRole },
    /// The name is already in use.
    #[error(
        "the cluster has a {} named {name} already: choose another name, or remove the existing one first; a \
         machine that has joined before restarts from its data directory, without a token",
        role_noun(*role)
    )]
    Taken { name: String, role: TokenRole },
    /// A server gave no addresses, or too many.
    #[error("a server must join with 1 to {MAX_ADDRESSES} addresses")]
    Addresses,
    /// A certificate signing request is invalid.
    #[error("invalid signing request for the {purpose} certificate: {source}")]
    Request {
        /// `client`, `serving` or `peer`.
        purpose: &'static str,
        source: RequestError,
    },
    /// Signing failed, or an address is not valid in a certificate.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

/// Issues certificates to joining machines.
#[derive(Clone)]
pub struct Admitter {
    pki: Arc<Pki>,
}

impl Admitter {
    /// Signs with the CAs in `pki`.
    pub fn new(pki: Arc<Pki>) -> Self {
        Self { pki }
    }

    /// Validates a join request for `role` and signs its certificates.
    pub fn admit(
        &self,
        role: TokenRole,
        request: &JoinRequest,
        cluster_info: &JoinClusterInfo,
        now: Timestamp,
    ) -> Result<JoinResponse, AdmitError> {
        check_name(role, request, cluster_info)?;
        self.respond(&Signer { role, request, now, min_expiry: now }, cluster_info)
    }

    /// Renews a node's certificate. The new one expires no earlier than the current one (`until`). Otherwise a master
    /// whose clock is behind could leave the node with a certificate that has expired once the clock is corrected.
    pub fn renew(
        &self,
        request: &JoinRequest,
        cluster_info: &JoinClusterInfo,
        now: Timestamp,
        until: Timestamp,
    ) -> Result<JoinResponse, AdmitError> {
        self.respond(&Signer { role: TokenRole::Agent, request, now, min_expiry: until }, cluster_info)
    }

    fn respond(&self, signer: &Signer<'_>, cluster_info: &JoinClusterInfo) -> Result<JoinResponse, AdmitError> {
        let cas = self.pki.cas();
        let client = signer.sign(&cas.client, Purpose::Client, &signer.request.client_csr, Vec::new())?;
        let mut response = JoinResponse {
            cluster_id: cluster_info.cluster_id.clone(),
            client_certificate: client,
            serving_ca: cas.serving.bundle(),
            masters: cluster_info.masters.clone(),
            cluster_cidr: cluster_info.cluster_cidr.text(Family::V4),
            service_cidr: cluster_info.service_cidr.text(Family::V4),
            cluster_cidr_v6: cluster_info.cluster_cidr.text(Family::V6),
            service_cidr_v6: cluster_info.service_cidr.text(Family::V6),
            ..JoinResponse::default()
        };
        if signer.role == TokenRole::Server {
            Self::add_server(signer, cluster_info, &cas, &mut response)?;
        }
        Ok(response)
    }

    fn add_server(
        signer: &Signer<'_>,
        cluster_info: &JoinClusterInfo,
        cas: &CaSet,
        response: &mut JoinResponse,
    ) -> Result<(), AdmitError> {
        let addresses_of_server = &signer.request.addresses;
        if addresses_of_server.is_empty() || addresses_of_server.len() > MAX_ADDRESSES {
            return Err(AdmitError::Addresses);
        }
        let names = addresses_of_server.iter().chain(&cluster_info.shared_names).cloned().collect();
        response.serving_certificate =
            signer.sign(&cas.serving, Purpose::Serving, &signer.request.serving_csr, names)?;
        response.peer_certificate =
            signer.sign(&cas.peer, Purpose::Peer, &signer.request.peer_csr, addresses_of_server.clone())?;
        response.client_ca = cas.client.bundle();
        response.peer_ca = cas.peer.bundle();
        response.serving_ca_key = cas.serving.key_pem();
        response.client_ca_key = cas.client.key_pem();
        response.peer_ca_key = cas.peer.key_pem();
        response.front_proxy_ca = cas.front_proxy.bundle();
        response.front_proxy_ca_key = cas.front_proxy.key_pem();
        response.supersedes.clone_from(&cluster_info.supersedes);
        response.service_account_key = cas.token_keys.to_pem();
        Ok(())
    }
}

struct Signer<'a> {
    role: TokenRole,
    request: &'a JoinRequest,
    now: Timestamp,
    /// The earliest allowed expiry of the certificates.
    min_expiry: Timestamp,
}

impl Signer<'_> {
    fn sign(&self, ca: &Ca, purpose: Purpose, csr: &[u8], addresses: Vec<String>) -> Result<String, AdmitError> {
        let (user, group) = identity(self.role, &self.request.name);
        let key = request::public_key(csr, &user, group)
            .map_err(|source| AdmitError::Request { purpose: purpose_name(purpose), source })?;
        let leaf = Leaf { common_name: user, organization: Some(group.to_owned()), addresses, member: None, purpose };
        Ok(ca.sign_until(&leaf, &key, self.now, self.min_expiry)?)
    }
}

fn identity(role: TokenRole, name: &str) -> (String, &'static str) {
    let role: Role = role.to_wire();
    (join::user_name(role, name), join::group(role))
}

fn check_name(role: TokenRole, request: &JoinRequest, cluster_info: &JoinClusterInfo) -> Result<(), AdmitError> {
    let name = request.name.clone();
    if xebec_model::names::dns_subdomain(&name).is_err() {
        return Err(AdmitError::Name { name, role });
    }
    if cluster_info.name_taken { Err(AdmitError::Taken { name, role }) } else { Ok(()) }
}

fn role_noun(role: TokenRole) -> &'static str {
    match role {
        TokenRole::Server => "master",
        TokenRole::Agent => "node",
    }
}

fn purpose_name(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Client => "client",
        Purpose::Serving => "serving",
        Purpose::Peer => "peer",
        Purpose::FrontProxy => "front proxy",
    }
}

#[cfg(test)]
mod tests;
