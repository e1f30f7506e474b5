//! Requests to the API as this node, for what has to be answered: one master after the other is asked, over the connection of the session
//! with it.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::transport::Channel;
use xebec_api::Kind;
use xebec_proto::dial::DialError;
use xebec_proto::v1::objects_client::ObjectsClient;
use xebec_proto::v1::{CreateRequest, GetRequest, Target};

use super::dialer::{Connected, Master};

/// Waiting for a session takes no longer than this, nor does asking a master; then the next one is tried.
const PATIENCE: Duration = Duration::from_secs(3);
/// For a write that no master has answered that fast. Longer than a master waits for admission webhooks.
const SLOW_WRITE_TIMEOUT: Duration = Duration::from_secs(65);

/// Why there is no answer, or no good one.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// No connection.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// No answer in time.
    #[error("no master answered in time")]
    Silent,
    /// A master said no.
    #[error("{}", .0.message())]
    Refused(Box<tonic::Status>),
    /// A master said yes, and did not send it.
    #[error("the answer does not hold what was asked for")]
    Answer,
    /// There is nobody to ask.
    #[error("there is no session with a master")]
    NoMaster,
}

impl CallError {
    /// Whether another master may answer. One that has not heard of a pod yet permits nothing for it.
    pub(super) fn is_no_answer(&self) -> bool {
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

/// The objects of the API, as far as the node may have them. The namespace of those that have none is empty.
#[async_trait]
pub trait Objects: Send + Sync {
    /// One by its name.
    async fn get(&self, kind: &'static Kind, namespace: &str, name: &str) -> Result<Value, CallError>;
    /// Makes one, and gives it as it is stored.
    async fn create(&self, kind: &'static Kind, namespace: &str, object: &Value) -> Result<Value, CallError>;
}

/// What a master is asked.
pub(super) enum Call {
    Get(GetRequest),
    Create(CreateRequest),
}

/// Asks the masters with which there is a session.
pub(super) struct ObjectClient(pub(super) watch::Receiver<Connected>);

impl ObjectClient {
    pub(super) async fn call(&self, call: &Call) -> Result<Value, CallError> {
        match (self.ask_each(call, PATIENCE).await, call) {
            (Err(CallError::Silent), Call::Create(_)) => self.ask_each(call, SLOW_WRITE_TIMEOUT).await,
            (answer, _) => answer,
        }
    }

    async fn ask_each(&self, call: &Call, limit: Duration) -> Result<Value, CallError> {
        let mut refusal = CallError::NoMaster;
        for master in timeout(PATIENCE, Connected::wait(&self.0)).await.unwrap_or_default() {
            match ask(&master, call, limit).await {
                Err(error) if error.is_no_answer() => refusal = error,
                decided => return decided,
            }
        }
        Err(refusal)
    }
}

#[async_trait]
impl Objects for ObjectClient {
    async fn get(&self, kind: &'static Kind, namespace: &str, name: &str) -> Result<Value, CallError> {
        let target = Some(Target { name: name.to_owned(), ..target(kind, namespace) });
        self.call(&Call::Get(GetRequest { target, ..GetRequest::default() })).await
    }

    async fn create(&self, kind: &'static Kind, namespace: &str, object: &Value) -> Result<Value, CallError> {
        let (target, json) = (Some(target(kind, namespace)), object.to_string().into());
        self.call(&Call::Create(CreateRequest { target, json, options: None })).await
    }
}

pub(super) fn target(kind: &Kind, namespace: &str) -> Target {
    Target {
        group: kind.group.to_owned(),
        version: kind.version.to_owned(),
        resource: kind.plural.to_owned(),
        namespace: namespace.to_owned(),
        ..Target::default()
    }
}

async fn ask(master: &Master, call: &Call, limit: Duration) -> Result<Value, CallError> {
    match ask_over(master.channel.clone(), call, limit).await {
        Err(CallError::Refused(status)) if status.code() == tonic::Code::Unauthenticated => {
            ask_over(master.dial().await?, call, limit).await
        }
        answer => answer,
    }
}

async fn ask_over(channel: Channel, call: &Call, limit: Duration) -> Result<Value, CallError> {
    let mut client = ObjectsClient::new(channel);
    let answer = match call {
        Call::Get(request) => timeout(limit, client.get(request.clone())).await,
        Call::Create(request) => timeout(limit, client.create(request.clone())).await,
    };
    let object = answer.map_err(|_| CallError::Silent)?.map_err(|status| CallError::Refused(Box::new(status)))?;
    serde_json::from_slice(&object.into_inner().json).map_err(|_| CallError::Answer)
}
