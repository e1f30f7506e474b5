//! The CLI's API client: one connection to a master, authenticated as the kubeconfig's user.

mod aggregated;
mod authenticated;
mod credential_headers;
mod history;
mod http;
mod identity;
mod kinds;
mod link;
pub(crate) mod local_master;
mod masters;
mod notices;
mod objects;
mod retry;
mod traced;
mod volumes;

use std::time::{Duration, Instant};

pub(crate) use aggregated::{AggregatedKind, explain_unknown_kind};
use anyhow::{Result, ensure};
pub(crate) use authenticated::CredentialedChannel;
pub(crate) use http::ResponseBody;
pub(crate) use kinds::{Kinds, Selected, UnknownKind, api_version_of};
pub(crate) use link::Link;
use masters::MasterCache;
use notices::Notices;
pub(crate) use notices::warnings;
pub(crate) use objects::{Applier, CREATE_FIELD_MANAGER, FIELD_MANAGER, ListQuery, has_code, is_transient};
pub(crate) use retry::{conflict_pauses, is_connection_error};
use serde_json::Value;
pub(crate) use traced::RequestTrace;
use xebec_control_plane::server::console::ConsoleCaller;
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::objects_client::ObjectsClient;
use xebec_proto::v1::read_at_request::Moment;
use xebec_proto::v1::users_client::UsersClient;
use xebec_proto::v1::{Kind, Target};

use crate::args::{Connection, WriteFlags};

/// Timeout for connecting to a master.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const IN_PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
/// Size limit of one gRPC message. Lists are streamed as several messages.
const MAX_MESSAGE_SIZE: usize = 64 * 1024 * 1024;
/// Default number of objects per list request; longer lists are paginated.
const DEFAULT_PAGE_SIZE: u32 = 500;

/// A connection, with the default namespace and the request timeout.
#[derive(Clone)]
pub(crate) struct Session {
    channel: CredentialedChannel,
    server: String,
    namespace: String,
    timeout: Duration,
    stale: bool,
    moment: Option<Moment>,
    page_size: u32,
    writing: WriteFlags,
    masters: MasterCache,
    notices: Notices,
}

impl Session {
    /// Connects to the master in `connection`, or to another master of the cluster if that one is unreachable.
    pub(crate) async fn open(connection: &Connection) -> Result<Session> {
        let link = Link::of(connection)?;
        let timeout = CONNECT_TIMEOUT.min(connection.request_timeout.0);
        let namespace = connection.namespace.clone().filter(|name| !name.is_empty()).or_else(|| link.namespace.clone());
        let (server, masters) = (link.endpoint.url(), link.masters.clone());
        let session = Session {
            channel: CredentialedChannel::open(link, timeout).await?,
            server,
            namespace: namespace.unwrap_or_else(|| "default".to_owned()),
            timeout: connection.request_timeout.0,
            stale: false,
            moment: None,
            page_size: DEFAULT_PAGE_SIZE,
            writing: WriteFlags::default(),
            masters,
            notices: Notices::default(),
        };
        if connection.given.match_server_version {
            ensure_same_version(&session.fetch("/version").await?, &xebec_model::release())?;
        }
        Ok(session)
    }

    /// Returns a session with the master in this process, for the user of its console.
    pub(crate) fn in_process(caller: ConsoleCaller) -> Session {
        Session {
            channel: CredentialedChannel::in_process(caller),
            server: String::new(),
            namespace: "default".to_owned(),
            timeout: IN_PROCESS_TIMEOUT,
            stale: false,
            moment: None,
            page_size: DEFAULT_PAGE_SIZE,
            writing: WriteFlags::default(),
            masters: MasterCache::default(),
            notices: Notices::silent(),
        }
    }

    /// Sets the field manager and validation mode for writes.
    pub(crate) fn writing(self, writing: &WriteFlags) -> Session {
        Session { writing: writing.clone(), ..self }
    }

    /// Sets the number of objects per list request; 0 disables pagination.
    pub(crate) fn with_page_size(self, page_size: u32) -> Session {
        Session { page_size, ..self }
    }

    /// Sets whether reads may be served from the responding master's local state, which needs no quorum.
    pub(crate) fn stale(self, stale: bool) -> Session {
        Session { stale, ..self }
    }

    /// Returns a session on the same connection with another default namespace.
    pub(crate) fn in_namespace(&self, namespace: &str) -> Session {
        Session { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// Returns the `resourceVersion` parameter for the required read consistency.
    fn resource_version(&self) -> String {
        if self.stale { "0".to_owned() } else { String::new() }
    }

    /// Returns the API server URL, such as `https://m1:6443`.
    pub(crate) fn server(&self) -> &str {
        &self.server
    }

    /// Returns the name in the server's certificate, if the kubeconfig sets one.
    pub(crate) fn server_name(&self) -> Option<&str> {
        self.channel.link()?.route.server_name.as_deref()
    }

    /// Returns the default namespace.
    pub(crate) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns a client for the object API.
    pub(crate) fn objects(&self) -> ObjectsClient<CredentialedChannel> {
        let client = ObjectsClient::new(self.channel.clone());
        client.max_decoding_message_size(MAX_MESSAGE_SIZE).max_encoding_message_size(MAX_MESSAGE_SIZE)
    }

    /// Returns a client for the cluster API.
    pub(crate) fn cluster(&self) -> ClusterClient<CredentialedChannel> {
        ClusterClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    /// Returns a client for the users API.
    pub(crate) fn users(&self) -> UsersClient<CredentialedChannel> {
        UsersClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    /// Wraps `message` in a request with the session's timeout.
    pub(crate) fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(self.timeout);
        request
    }

    /// Prints the response's warnings, and returns its message.
    pub(crate) fn heed<A>(&self, response: tonic::Response<A>) -> A {
        self.notices.print_warnings(response.metadata());
        response.into_inner()
    }

    /// Sends `message` with `call`. Retries within the timeout, as long as the failed request certainly had no effect.
    pub(crate) async fn call_with_retry<M, A, F>(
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
            let error = match call(self.objects(), request).await {
                Ok(response) => return Ok(self.heed(response)),
                Err(error) => error,
            };
            let spent = start.elapsed();
            let pause = retry::pause(&error, spent, spent.saturating_sub(before), self.timeout);
            let Some(pause) = pause else { return Err(error.into()) };
            if spent > retry::NOTIFY_AFTER {
                self.notices.print_retry_reason(error.message());
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Addresses an object of `kind` in `namespace`, or in the default namespace. Cluster-scoped kinds get no
    /// namespace.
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

/// Fails if the master's version differs from the client's.
fn ensure_same_version(master: &Value, client: &Value) -> Result<()> {
    let [master, client] = [&master["gitVersion"], &client["gitVersion"]];
    ensure!(master == client, "--match-server-version: server version {master} differs from client version {client}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn version_mismatch_error_names_both_versions() {
        let [first, second] = ["v1", "v2"].map(|version| json!({"gitVersion": version}));
        assert!(ensure_same_version(&first, &first).is_ok());
        let error = ensure_same_version(&first, &second).expect_err("the versions differ").to_string();
        assert!(error.contains("v1") && error.contains("v2"), "{error}");
    }
}
