//! Renews a certificate on demand through its holder: this master, another master or a node.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use tonic::Status;
use xebec_apiserver::blocking::run_blocking;
use xebec_proto::causes::chain;
use xebec_proto::v1::{Certificate, RenewCertificateRequest};

use super::super::peers::forwarded;
use super::super::service::LEADER_CONNECT_TIMEOUT;
use super::{Certificates, NODE_PURPOSE};

/// The time that another master gets to sign and store a certificate.
const MASTER_RENEW_TIMEOUT: Duration = Duration::from_secs(10);
/// A node tries the masters in turn, with 10 s to connect and 10 s to respond for each. This allows for one failed
/// master.
const NODE_RENEW_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Certificates {
    /// Makes the holder of the named certificate renew it. `may_forward` allows forwarding to another master.
    pub(in crate::cluster) async fn renew(&self, name: &str, may_forward: bool) -> Result<Certificate, Status> {
        let not_found =
            || Status::not_found(format!("certificate {name:?} not found; `xebec certificate list` shows all"));
        let Some((holder, purpose)) = name.split_once('/') else {
            let is_ca = self.own.cas().iter().any(|ca| ca.name == name);
            return Err(if is_ca { cannot_renew_ca(name) } else { not_found() });
        };
        if purpose == NODE_PURPOSE && self.node_certificate(holder).is_some() {
            self.renew_node(holder).await?;
            return self.node_certificate(holder).ok_or_else(not_found);
        }
        if holder == self.own.master() {
            let renewed = run_blocking(true, || self.own.renew(purpose, Timestamp::now()));
            return renewed.map_err(|error| Status::internal(chain(&error)))?.ok_or_else(not_found);
        }
        let masters = if may_forward { self.members() } else { Vec::new() };
        let master = masters.iter().find(|master| master.name == holder).ok_or_else(not_found)?;
        let mut cluster = self.masters.cluster(&master.api_address, LEADER_CONNECT_TIMEOUT).await?;
        let request = forwarded(RenewCertificateRequest { name: name.to_owned() }, MASTER_RENEW_TIMEOUT);
        cluster.renew_certificate(request).await?.into_inner().certificate.ok_or_else(not_found)
    }

    /// Asks a node to renew and waits until it reports a new certificate. The node generates its own key and gets it
    /// signed by any master.
    async fn renew_node(&self, name: &str) -> Result<(), Status> {
        let Some(before) = self.nodes.certificate(name) else {
            return Err(Status::failed_precondition(format!(
                "node {name} is not running, or its agent is older than this master and must be upgraded first"
            )));
        };
        if !self.nodes.renew_certificate(name) {
            return Err(Status::unavailable(format!("node {name} is not connected")));
        }
        let deadline = Instant::now() + NODE_RENEW_TIMEOUT;
        while Instant::now() < deadline {
            if self.nodes.certificate(name).is_some_and(|held| held.sha256 != before.sha256) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        let seconds = NODE_RENEW_TIMEOUT.as_secs();
        Err(Status::deadline_exceeded(format!("node {name} has no new certificate after {seconds} s; check its log")))
    }
}

fn cannot_renew_ca(authority: &str) -> Status {
    Status::failed_precondition(format!(
        "{authority} is a certificate authority: `xebec certificate rotate-authority` replaces all of them"
    ))
}
