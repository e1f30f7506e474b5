//! Lists the cluster's certificates with their expiry, and renews them on request.
//!
//! A master knows its own certificates, the CAs and the node certificates. It queries the other masters for theirs.
//! Each certificate is renewed by its holder, so that no private key leaves its machine.

mod metrics;
mod node;
mod renew;

use std::sync::Arc;

use futures::future::join_all;
use xebec_apiserver::authn::credentials::name_record;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::NODE;
use xebec_proto::v1::{Certificate, ListCertificatesRequest, ListCertificatesResponse, Member, Role};
use xebec_proto::validity::ExpiryStatus;
use xebec_store::Store;

use super::peers::{MasterClient, QUERY_TIMEOUT, forwarded};
use super::service::wire_member;
use crate::agent_sessions::NodeHub;
pub use crate::compat::deprecated_cluster_certificates_aliases::*;
use crate::pki::OwnCertificates;
use crate::pki::rotation::CaRotation;

/// The purpose of node certificates, as in `n1/node`.
pub const NODE_PURPOSE: &str = "node";

/// Lists and renews certificates on one master.
pub struct Certificates {
    /// This master's certificates and the CAs.
    pub own: Arc<OwnCertificates>,
    /// Holds the records of the nodes' keys.
    pub store: Store,
    /// Holds the Node objects.
    pub cache: Arc<Cache>,
    /// Provides the certificates that nodes report.
    pub nodes: NodeHub,
    /// Queries other masters.
    pub masters: MasterClient,
}

impl Certificates {
    /// Lists all certificates of the cluster by name. Masters that do not respond within a second are reported as such.
    pub async fn all(&self) -> ListCertificatesResponse {
        let masters = self.members();
        let others: Vec<&Member> = masters.iter().filter(|master| master.name != self.own.master()).collect();
        let results = join_all(others.iter().map(|master| self.master_certificates(master))).await;
        let authority_stage = CaRotation::stage_of(&self.store.state()).into();
        let mut response = ListCertificatesResponse {
            certificates: self.known_locally(),
            silent_masters: Vec::new(),
            authority_stage,
        };
        for (master, result) in others.into_iter().zip(results) {
            match result {
                Some(certificates) => response.certificates.extend(certificates),
                None => response.silent_masters.push(master.name.clone()),
            }
        }
        response.certificates.sort_by(|a, b| a.name.cmp(&b.name));
        response
    }

    fn members(&self) -> Vec<Member> {
        self.store.status().members.iter().map(wire_member).collect()
    }

    /// The certificates known locally: this master's, the CAs and those of nodes.
    fn known_locally(&self) -> Vec<Certificate> {
        let nodes = self.cache.list(&NODE, None);
        let nodes = nodes.iter().filter_map(|stored| self.node_certificate(&stored.object.meta().name));
        self.own.cas().into_iter().chain(self.own.list()).chain(nodes).collect()
    }

    fn node_certificate(&self, node: &str) -> Option<Certificate> {
        let record = name_record(&self.store.state(), Role::Agent, node).map(|(record, _)| record);
        let held = self.nodes.certificate(node);
        let issuer = self.own.client_ca_name(held.and_then(|held| held.authority));
        node::certificate(node, &issuer, held, record)
    }

    async fn master_certificates(&self, master: &Member) -> Option<Vec<Certificate>> {
        let result = self.masters.query(&master.api_address, |mut cluster| async move {
            cluster.list_certificates(forwarded(ListCertificatesRequest {}, QUERY_TIMEOUT)).await
        });
        result.await.map(|result| result.certificates)
    }
}

/// Returns the certificates that have expired or will soon, earliest first.
pub fn expiring(certificates: Vec<Certificate>, now: i64) -> Vec<Certificate> {
    let is_expiring =
        |cert: &Certificate| matches!(cert.expiry_status(now), Some(ExpiryStatus::Ending | ExpiryStatus::Expired));
    let mut expiring: Vec<Certificate> = certificates.into_iter().filter(is_expiring).collect();
    expiring.sort_by(|a, b| (a.valid_until, &a.name).cmp(&(b.valid_until, &b.name)));
    expiring
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiring_lists_certificates_within_thirty_days() {
        const DAY: i64 = 24 * 60 * 60;
        let cert =
            |name: &str, day| Certificate { name: name.into(), valid_until: day * DAY, ..Certificate::default() };
        let all = || {
            vec![cert("m1/peer", 131), cert("n2/node", 110), cert("n1/node", 110), cert("n3/node", 99), cert("?", 0)]
        };
        let names = |day| expiring(all(), day * DAY).into_iter().map(|cert| cert.name).collect::<Vec<_>>();
        assert_eq!(names(100), ["n3/node", "n1/node", "n2/node"]);
        assert_eq!(names(60), [""; 0]);
    }
}
