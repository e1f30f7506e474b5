//! Identifies the agent behind a session, and keeps a second machine with the same certificate from taking over its node.
//!
//! A new session normally replaces the old one. If it comes from another process, and the old one still sends, two
//! agents run. The machine that joined then wins over a copy; among equals, the first one stays.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::{Request, Status};
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::request::RemoteAddress;
use xebec_proto::session::{COPY_KEY, INSTANCE_KEY};

use super::hub::HubState;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Caller {
    pub(super) user: Arc<User>,
    pub(super) certificate: Option<Arc<ClientCertificate>>,
    /// Agents of earlier releases send none.
    instance: Option<String>,
    is_copy: bool,
    address: String,
}

impl Caller {
    pub(super) fn of<T>(user: Arc<User>, request: &Request<T>) -> Caller {
        let address = request.extensions().get::<RemoteAddress>();
        Caller {
            user,
            certificate: request.extensions().get().cloned(),
            instance: request.metadata().get(INSTANCE_KEY).and_then(|id| id.to_str().ok()).map(str::to_owned),
            is_copy: request.metadata().contains_key(COPY_KEY),
            address: address.map_or_else(|| "an unknown address".to_owned(), |address| address.ip().to_string()),
        }
    }

    fn yields_to(&self, other: &Caller) -> bool {
        self.instance.is_some() && self.instance != other.instance && (self.is_copy || !other.is_copy)
    }

    /// Fails if the node has a live session that this caller must not replace.
    pub(super) async fn check_unique(&self, shared: &HubState, node: &str) -> Result<(), Status> {
        let started = Instant::now();
        let mut has_sent = false;
        while let Some(other) = shared.sessions.caller(node).filter(|other| self.yields_to(other)) {
            // Checked one round later, because the message may have been the last of a process that exits.
            if has_sent {
                let message = format!(
                    "node {node} already runs at {}, and the agent at {} has a copy of its data directory; start the \
                     copy with another --node-name and a join token",
                    other.address, self.address
                );
                shared.warnings.about_node(node, "DuplicateNode", &message);
                return Err(Status::already_exists(message));
            }
            let now = Instant::now();
            let silence = shared.liveness.heartbeat_age(node, now).unwrap_or(Duration::MAX);
            if silence >= shared.config.heartbeat_interval.late_timeout() {
                break;
            }
            has_sent = silence < now - started;
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
