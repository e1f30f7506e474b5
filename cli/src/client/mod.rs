//! One connection to a master, as the kubeconfig's user, and what verbs ask of it.

mod again;
mod aggregated;
mod authenticated;
mod credential_headers;
mod http;
mod identity;
mod kinds;
mod link;
mod masters;
mod notices;
mod objects;
mod traced;

pub(crate) use again::is_lost;
pub(crate) use aggregated::{AggregatedKind, look_further};
pub(crate) use authenticated::CredentialedChannel;
pub(crate) use http::Answer;
pub(crate) use kinds::{Kinds, Selected, UnknownKind, api_version_of};
pub(crate) use link::Link;
pub(crate) use notices::warnings;
pub(crate) use objects::{Applier, CREATOR, FIELD_MANAGER, Listed, is, is_unanswered};
pub(crate) use traced::RequestTrace;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use masters::Masters;
use notices::Notices;
use serde_json::Value;
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::objects_client::ObjectsClient;
use xebec_proto::v1::{Kind, Target};

use crate::args::{Connection, Writing};

/// To find out whether anybody answers.
pub(crate) const CONNECT: Duration = Duration::from_secs(5);
/// Of one message; listings come in many.
const LARGEST_MESSAGE: usize = 64 * 1024 * 1024;
/// Objects a request, unless somebody wants it otherwise; a listing longer than this comes in several.
const PAGE: u32 = 500;

/// A connection, a namespace, a deadline for each request.
#[derive(Clone)]
pub(crate) struct Session {
    channel: CredentialedChannel,
    server: String,
    namespace: String,
    timeout: Duration,
    stale: bool,
    page: u32,
    writing: Writing,
    masters: Masters,
    notices: Notices,
}

impl Session {
    /// Connects as `connection` says; where its master does not answer, to another of the cluster.
    pub(crate) async fn open(connection: &Connection) -> Result<Session> {
        let link = Link::of(connection)?;
        let timeout = CONNECT.min(connection.request_timeout.0);
        let namespace = connection.namespace.clone().filter(|name| !name.is_empty()).or_else(|| link.namespace.clone());
        let (server, masters) = (link.endpoint.url(), link.masters.clone());
        let session = Session {
            channel: CredentialedChannel::open(link, timeout).await?,
            server,
            namespace: namespace.unwrap_or_else(|| "default".to_owned()),
            timeout: connection.request_timeout.0,
            stale: false,
            page: PAGE,
            writing: Writing::default(),
            masters,
            notices: Notices::default(),
        };
        if connection.given.match_server_version {
            same_version(&session.fetch("/version").await?, &xebec_api::release())?;
        }
        Ok(session)
    }

    /// The same for writes in another name, or with another check.
    pub(crate) fn writing(self, writing: &Writing) -> Session {
        Session { writing: writing.clone(), ..self }
    }

    /// The same for listings in so many objects a request; 0: in one.
    pub(crate) fn paging(self, page: u32) -> Session {
        Session { page, ..self }
    }

    /// Content, if so, with what the master has that answers: reads then need no majority of the masters.
    pub(crate) fn stale(self, stale: bool) -> Session {
        Session { stale, ..self }
    }

    /// The same connection, in another namespace.
    pub(crate) fn within(&self, namespace: &str) -> Session {
        Session { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// How fresh reads must be, as the API says it.
    fn resource_version(&self) -> String {
        if self.stale { "0".to_owned() } else { String::new() }
    }

    /// Where the API is: `https://m1:6443`.
    pub(crate) fn server(&self) -> &str {
        &self.server
    }

    /// The namespace of whatever names none.
    pub(crate) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The object API.
    pub(crate) fn objects(&self) -> ObjectsClient<CredentialedChannel> {
        let client = ObjectsClient::new(self.channel.clone());
        client.max_decoding_message_size(LARGEST_MESSAGE).max_encoding_message_size(LARGEST_MESSAGE)
    }

    /// The cluster API.
    pub(crate) fn cluster(&self) -> ClusterClient<CredentialedChannel> {
        ClusterClient::new(self.channel.clone()).max_decoding_message_size(LARGEST_MESSAGE)
    }

    /// A request that must be answered in time.
    pub(crate) fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(self.timeout);
        request
    }

    /// The answer to `message`, which `call` sends; again, as long as it is certain that nothing was done.
    pub(crate) async fn ask<M, A, F>(
        &self,
        message: M,
        call: impl Fn(ObjectsClient<CredentialedChannel>, tonic::Request<M>) -> F,
    ) -> Result<A>
    where
        M: Clone,
        F: Future<Output = Result<tonic::Response<A>, tonic::Status>>,
    {
        let start = Instant::now();
        loop {
            let (mut request, before) = (self.request(message.clone()), start.elapsed());
            request.set_timeout(self.timeout.saturating_sub(before));
            let refused = match call(self.objects(), request).await {
                Ok(answer) => {
                    self.notices.tell(answer.metadata());
                    return Ok(answer.into_inner());
                }
                Err(refused) => refused,
            };
            let spent = start.elapsed();
            let pause = again::pause(&refused, spent, spent.saturating_sub(before), self.timeout);
            let Some(pause) = pause else { return Err(refused.into()) };
            if spent > again::ELECTION {
                self.notices.tell_of_waiting(refused.message());
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// `kind` in `namespace`, or in ours; cluster-scoped kinds are in none.
    pub(crate) fn target(&self, kind: &Kind, namespace: Option<&str>, name: &str) -> Target {
        let namespace = if kind.namespaced { namespace.unwrap_or(&self.namespace) } else { "" };
        Target {
            group: kind.group.clone(),
            version: kind.version.clone(),
            resource: kind.plural.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource: String::new(),
        }
    }
}

/// Refuses a master that is of another release.
fn same_version(master: &Value, own: &Value) -> Result<()> {
    let [master, own] = [&master["gitVersion"], &own["gitVersion"]];
    ensure!(master == own, "--match-server-version: the master has version {master}, and this program {own}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_master_of_another_version_is_refused_with_both() {
        let [one, other] = ["v1", "v2"].map(|version| json!({"gitVersion": version}));
        assert!(same_version(&one, &one).is_ok());
        let refused = same_version(&one, &other).expect_err("they differ").to_string();
        assert!(refused.contains("v1") && refused.contains("v2"), "{refused}");
    }
}
