//! Connects for a command that may change the leader. The virtual address moves with the leader, which would break the
//! connection before the response arrives.

use std::time::Duration;

use anyhow::Result;
use xebec_proto::v1::{ClusterStatusRequest, ClusterStatusResponse};

use crate::args::Connection;
use crate::client::Session;

/// For two status requests, each of which waits a second for a dead master.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Prefers the leader's own address. A client behind a load balancer may be unable to reach that.
pub(super) async fn open(connection: &Connection) -> Result<Session> {
    let session = Session::open(connection).await?;
    let direct = tokio::time::timeout(TIMEOUT, reconnect(connection, &session)).await;
    Ok(direct.ok().flatten().unwrap_or(session))
}

async fn reconnect(connection: &Connection, session: &Session) -> Option<Session> {
    let known = status(session).await?;
    let leader = known.members.iter().find(|entry| entry.leader)?.member.as_ref()?;
    let url = format!("https://{}", leader.api_address);
    if leader.name != known.answered_by || url == session.server() {
        return None;
    }
    let mut connection = connection.clone();
    connection.given.server = Some(url);
    let direct = Session::open(&connection).await.ok()?;
    (status(&direct).await?.cluster_id == known.cluster_id).then_some(direct)
}

async fn status(session: &Session) -> Option<ClusterStatusResponse> {
    session.cluster().status(session.request(ClusterStatusRequest {})).await.ok().map(tonic::Response::into_inner)
}
