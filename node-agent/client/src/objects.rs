//! API requests that this node makes and needs a response to. The masters are tried in turn, over their sessions'
//! connections.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::transport::Channel;
use xebec_model::KindDescriptor;
use xebec_proto::dial::DialError;
use xebec_proto::v1::objects_client::ObjectsClient;
use xebec_proto::v1::{CreateRequest, GetRequest, Target};

use super::dialer::{ConnectedMasters, Master};

/// Applies separately to waiting for a session and to each request; then the next master is tried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// For a write that no master completed within the normal timeout. Longer than a master's timeout for admission
/// webhooks.
const SLOW_WRITE_TIMEOUT: Duration = Duration::from_secs(65);

/// An error from an API request.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("no master responded in time")]
    Silent,
    /// A master returned an error.
    #[error("{}", .0.message())]
    Refused(Box<tonic::Status>),
    /// The request succeeded, but the response is unusable.
    #[error("the response does not contain the requested object")]
    Answer,
    #[error("there is no session with a master")]
    NoMaster,
}

impl CallError {
    /// Whether another master may succeed. A master that has not observed a pod yet denies all access for it.
    pub(crate) fn is_retryable(&self) -> bool {
        use tonic::Code::{Cancelled, DeadlineExceeded, PermissionDenied, Unauthenticated, Unavailable, Unknown};
        match self {
            Self::Refused(status) => matches!(
                status.code(),
                Unavailable | DeadlineExceeded | Cancelled | Unknown | Unauthenticated | PermissionDenied
            ),
            Self::Dial(_) | Self::Silent => true,
            Self::Answer | Self::NoMaster => false,
        }
    }
}

/// Access to the API objects that the node is authorized for. The namespace of cluster-scoped objects is empty.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Gets an object by name.
    async fn get(&self, kind: &'static KindDescriptor, namespace: &str, name: &str) -> Result<Value, CallError>;
    /// Creates an object and returns it as stored.
    async fn create(&self, kind: &'static KindDescriptor, namespace: &str, object: &Value) -> Result<Value, CallError>;
}

/// An API request.
pub(crate) enum Call {
    Get(GetRequest),
    Create(CreateRequest),
}

/// Sends requests to the masters with which the agent has a session.
pub(crate) struct ObjectClient(pub(crate) watch::Receiver<ConnectedMasters>);

impl ObjectClient {
    pub(crate) async fn call(&self, call: &Call) -> Result<Value, CallError> {
        match (self.try_each_master(call, REQUEST_TIMEOUT).await, call) {
            (Err(CallError::Silent), Call::Create(_)) => self.try_each_master(call, SLOW_WRITE_TIMEOUT).await,
            (response, _) => response,
        }
    }

    async fn try_each_master(&self, call: &Call, limit: Duration) -> Result<Value, CallError> {
        let mut last_error = CallError::NoMaster;
        for master in timeout(REQUEST_TIMEOUT, ConnectedMasters::wait(&self.0)).await.unwrap_or_default() {
            match call_master(&master, call, limit).await {
                Err(error) if error.is_retryable() => last_error = error,
                result => return result,
            }
        }
        Err(last_error)
    }
}

#[async_trait]
impl Objects for ObjectClient {
    async fn get(&self, kind: &'static KindDescriptor, namespace: &str, name: &str) -> Result<Value, CallError> {
        let target = Some(Target { name: name.to_owned(), ..target(kind, namespace) });
        self.call(&Call::Get(GetRequest { target, ..GetRequest::default() })).await
    }

    async fn create(&self, kind: &'static KindDescriptor, namespace: &str, object: &Value) -> Result<Value, CallError> {
        let (target, json) = (Some(target(kind, namespace)), object.to_string().into());
        self.call(&Call::Create(CreateRequest { target, json, options: None })).await
    }
}

pub(crate) fn target(kind: &KindDescriptor, namespace: &str) -> Target {
    Target {
        group: kind.group.to_owned(),
        version: kind.version.to_owned(),
        resource: kind.plural.to_owned(),
        namespace: namespace.to_owned(),
        ..Target::default()
    }
}

async fn call_master(master: &Master, call: &Call, limit: Duration) -> Result<Value, CallError> {
    match call_over(master.channel.clone(), call, limit).await {
        Err(CallError::Refused(status)) if status.code() == tonic::Code::Unauthenticated => {
            call_over(master.dial().await?, call, limit).await
        }
        response => response,
    }
}

async fn call_over(channel: Channel, call: &Call, limit: Duration) -> Result<Value, CallError> {
    let mut client = ObjectsClient::new(channel);
    let response = match call {
        Call::Get(request) => timeout(limit, client.get(request.clone())).await,
        Call::Create(request) => timeout(limit, client.create(request.clone())).await,
    };
    let object = response.map_err(|_| CallError::Silent)?.map_err(|status| CallError::Refused(Box::new(status)))?;
    serde_json::from_slice(&object.into_inner().json).map_err(|_| CallError::Answer)
}
