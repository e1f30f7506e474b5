//! Requests ServiceAccount tokens for pods, as this node. Each is an ordinary TokenRequest bound to the pod, so the
//! masters' authorization rules decide which tokens a node may get.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::kinds::SERVICE_ACCOUNT;
use xebec_proto::v1::{CreateRequest, Target};

use super::objects::{Call, CallError, ObjectClient, target};

/// The parameters of a token that a pod needs.
#[derive(Clone, Copy, Debug)]
pub struct PodTokenRequest<'a> {
    /// The namespace of the pod and its ServiceAccount.
    pub namespace: &'a str,
    /// The ServiceAccount's name.
    pub account: &'a str,
    /// The pod that the token is bound to.
    pub pod: &'a str,
    /// The pod's UID.
    pub uid: &'a str,
    /// The token's audience; empty means the API server.
    pub audience: &'a str,
    /// The requested lifetime.
    pub seconds: i64,
}

/// An issued token and its remaining lifetime.
#[derive(Clone)]
pub struct GrantedToken {
    pub token: String,
    /// The token's lifetime.
    pub life: Duration,
}

/// An error requesting a token.
pub type TokenError = CallError;

/// Issues ServiceAccount tokens for pods.
#[async_trait]
pub trait TokenIssuer: Send + Sync {
    /// Requests a token that is bound to the pod.
    async fn token(&self, token_request: &PodTokenRequest<'_>) -> Result<GrantedToken, TokenError>;
}

#[async_trait]
impl TokenIssuer for ObjectClient {
    async fn token(&self, token_request: &PodTokenRequest<'_>) -> Result<GrantedToken, TokenError> {
        parse_granted(&self.call(&Call::Create(request(token_request))).await?).ok_or(TokenError::Answer)
    }
}

fn request(token_request: &PodTokenRequest<'_>) -> CreateRequest {
    let audiences: Vec<&str> =
        Some(token_request.audience).into_iter().filter(|audience| !audience.is_empty()).collect();
    let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": token_request.pod, "uid": token_request.uid});
    let spec = json!({"audiences": audiences, "expirationSeconds": token_request.seconds, "boundObjectRef": bound});
    let account = target(&SERVICE_ACCOUNT, token_request.namespace);
    let target = Target { name: token_request.account.to_owned(), subresource: "token".to_owned(), ..account };
    let json = json!({"spec": spec}).to_string().into();
    CreateRequest { target: Some(target), json, options: None }
}

/// Parses the response. The lifetime is the granted one, not the time from this node's clock to the expiry.
fn parse_granted(response: &Value) -> Option<GrantedToken> {
    let token = response.pointer("/status/token")?.as_str()?.to_owned();
    let timestamp_at = |pointer: &str| response.pointer(pointer)?.as_str()?.parse::<Timestamp>().ok();
    let lifetime =
        timestamp_at("/status/expirationTimestamp")?.duration_since(timestamp_at("/metadata/creationTimestamp")?);
    Some(GrantedToken { token, life: Duration::try_from(lifetime).ok()? })
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::super::dialer::ConnectedMasters;
    use super::super::fake;
    use super::*;

    #[test]
    fn token_lifetime_does_not_depend_on_the_node_clock() {
        let response = json!({"metadata": {"creationTimestamp": "2030-01-01T00:00:00Z"},
            "status": {"token": "a.b.c", "expirationTimestamp": "2030-01-01T01:00:00Z"}});
        let token = parse_granted(&response).unwrap();
        assert_eq!((token.token.as_str(), token.life), ("a.b.c", Duration::from_secs(3600)));
        assert!(parse_granted(&json!({"status": {"token": "a.b.c"}})).is_none());
    }

    const TOKEN_REQUEST: PodTokenRequest<'_> =
        PodTokenRequest { namespace: "shop", account: "till", pod: "p", uid: "u", audience: "", seconds: 3607 };

    #[tokio::test]
    async fn next_master_is_tried_if_one_is_unavailable() {
        let (connected, masters) = watch::channel(ConnectedMasters::default());
        let client = ObjectClient(masters);
        let error_code = async || match client.token(&TOKEN_REQUEST).await {
            Err(TokenError::Refused(status)) => status.code(),
            _ => panic!("neither master gives tokens"),
        };
        let unreachable =
            fake::session_over(tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy());
        connected.send_modify(|masters| masters.put("m1:6443", &unreachable));
        assert_eq!(error_code().await, tonic::Code::Unavailable);
        let other = fake::session("n1").await;
        connected.send_modify(|masters| masters.put("m2:6443", &other));
        assert_eq!(
            error_code().await,
            tonic::Code::Unimplemented,
            "the second master was reached, and lacks the service"
        );
        drop(connected);
        drop((unreachable, other));
        assert!(matches!(client.token(&TOKEN_REQUEST).await, Err(TokenError::NoMaster)));
    }

    #[test]
    fn permission_denied_is_retried_on_another_master() {
        let is_retryable = |status| TokenError::Refused(Box::new(status)).is_retryable();
        assert!(is_retryable(tonic::Status::permission_denied("the node has no such pod")));
        assert!(!is_retryable(tonic::Status::not_found("no such service account")));
    }

    #[test]
    fn a_request_is_bound_to_the_pod() {
        let request = request(&TOKEN_REQUEST);
        let body: Value = serde_json::from_slice(&request.json).unwrap();
        let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"});
        assert_eq!(body["spec"], json!({"audiences": [], "expirationSeconds": 3607, "boundObjectRef": bound}));
        assert_eq!(request.target.unwrap().subresource, "token");
    }
}
