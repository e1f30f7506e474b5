//! Asks the masters for tokens of pods' ServiceAccounts, as this node: a TokenRequest bound to the pod, like anybody's, so that the
//! masters' own rules say which tokens a node may have.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_api::kinds::SERVICE_ACCOUNT;
use xebec_proto::v1::{CreateRequest, Target};

use super::objects::{Call, CallError, ObjectClient, target};

/// A token that a pod needs.
#[derive(Clone, Copy, Debug)]
pub struct TokenAsked<'a> {
    /// Of the pod and its account.
    pub namespace: &'a str,
    /// The account.
    pub account: &'a str,
    /// The pod that the token is bound to.
    pub pod: &'a str,
    /// Its uid.
    pub uid: &'a str,
    /// For whom; empty: for the API.
    pub audience: &'a str,
    /// For how long.
    pub seconds: i64,
}

/// A token, and how long it lives from now on.
#[derive(Clone)]
pub struct GrantedToken {
    /// The token.
    pub token: String,
    /// Its life.
    pub life: Duration,
}

/// Why there is no token.
pub type TokenError = CallError;

/// Gives tokens to pods.
#[async_trait]
pub trait TokenIssuer: Send + Sync {
    /// A token, for this pod alone.
    async fn token(&self, asked: &TokenAsked<'_>) -> Result<GrantedToken, TokenError>;
}

#[async_trait]
impl TokenIssuer for ObjectClient {
    async fn token(&self, asked: &TokenAsked<'_>) -> Result<GrantedToken, TokenError> {
        granted(&self.call(&Call::Create(request(asked))).await?).ok_or(TokenError::Answer)
    }
}

fn request(asked: &TokenAsked<'_>) -> CreateRequest {
    let audiences: Vec<&str> = Some(asked.audience).into_iter().filter(|audience| !audience.is_empty()).collect();
    let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": asked.pod, "uid": asked.uid});
    let spec = json!({"audiences": audiences, "expirationSeconds": asked.seconds, "boundObjectRef": bound});
    let account = target(&SERVICE_ACCOUNT, asked.namespace);
    let target = Target { name: asked.account.to_owned(), subresource: "token".to_owned(), ..account };
    let json = json!({"spec": spec}).to_string().into();
    CreateRequest { target: Some(target), json, options: None }
}

/// The life is what was granted, not how far the expiry is from this node's clock.
fn granted(answer: &Value) -> Option<GrantedToken> {
    let token = answer.pointer("/status/token")?.as_str()?.to_owned();
    let at = |pointer: &str| answer.pointer(pointer)?.as_str()?.parse::<Timestamp>().ok();
    let life = at("/status/expirationTimestamp")?.duration_since(at("/metadata/creationTimestamp")?);
    Some(GrantedToken { token, life: Duration::try_from(life).ok()? })
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::super::dialer::Connected;
    use super::super::double;
    use super::*;

    #[test]
    fn the_life_does_not_depend_on_the_nodes_clock() {
        let answer = json!({"metadata": {"creationTimestamp": "2030-01-01T00:00:00Z"},
            "status": {"token": "a.b.c", "expirationTimestamp": "2030-01-01T01:00:00Z"}});
        let token = granted(&answer).unwrap();
        assert_eq!((token.token.as_str(), token.life), ("a.b.c", Duration::from_secs(3600)));
        assert!(granted(&json!({"status": {"token": "a.b.c"}})).is_none());
    }

    const ASKED: TokenAsked<'_> =
        TokenAsked { namespace: "shop", account: "till", pod: "p", uid: "u", audience: "", seconds: 3607 };

    #[tokio::test]
    async fn the_next_master_is_asked_over_its_session_if_one_does_not_answer() {
        let (connected, masters) = watch::channel(Connected::default());
        let client = ObjectClient(masters);
        let refusal = async || match client.token(&ASKED).await {
            Err(TokenError::Refused(status)) => status.code(),
            _ => panic!("neither master gives tokens"),
        };
        let gone = double::over(tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy());
        connected.send_modify(|masters| masters.put("m1:6443", &gone));
        assert_eq!(refusal().await, tonic::Code::Unavailable);
        let other = double::session("n1").await;
        connected.send_modify(|masters| masters.put("m2:6443", &other));
        assert_eq!(refusal().await, tonic::Code::Unimplemented, "it was asked, and has no such service");
        drop(connected);
        drop((gone, other));
        assert!(matches!(client.token(&ASKED).await, Err(TokenError::NoMaster)));
    }

    #[test]
    fn a_master_that_does_not_know_the_pod_yet_has_not_decided() {
        let refused = |status| TokenError::Refused(Box::new(status)).is_no_answer();
        assert!(refused(tonic::Status::permission_denied("the node has no such pod")));
        assert!(!refused(tonic::Status::not_found("no such service account")));
    }

    #[test]
    fn a_request_is_bound_to_the_pod() {
        let request = request(&ASKED);
        let body: Value = serde_json::from_slice(&request.json).unwrap();
        let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"});
        assert_eq!(body["spec"], json!({"audiences": [], "expirationSeconds": 3607, "boundObjectRef": bound}));
        assert_eq!(request.target.unwrap().subresource, "token");
    }
}
