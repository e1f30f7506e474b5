//! The claims of a token: the registered claims of RFC 7519, and Kubernetes' private claims under `kubernetes.io`.

use serde::{Deserialize, Serialize};

/// The payload of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The audiences.
    pub aud: Vec<String>,
    /// The expiry time, in Unix seconds.
    pub exp: i64,
    /// The issue time.
    pub iat: i64,
    /// The issuer.
    pub iss: String,
    /// The unique ID of the token.
    pub jti: String,
    /// The account and bound objects.
    #[serde(rename = "kubernetes.io")]
    pub kubernetes: KubernetesClaims,
    /// The start of the validity period.
    pub nbf: i64,
    /// The account's user name.
    pub sub: String,
}

/// The private claims: the account and the objects that the token is bound to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubernetesClaims {
    /// The namespace of the account, the pod and the Secret.
    pub namespace: String,
    /// The bound node or, if `pod` is set, the node that the pod was on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Reference>,
    /// The bound pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<Reference>,
    /// The bound Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Reference>,
    pub serviceaccount: Reference,
}

/// A reference to an object, which must still exist with the same UID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    #[serde(default)]
    pub uid: String,
}

/// The object that a token is bound to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TokenBinding {
    /// Only the account.
    #[default]
    Account,
    /// A pod.
    Pod {
        pod: Reference,
        /// The pod's node, once it is scheduled.
        node: Option<Reference>,
    },
    /// A Secret in the account's namespace.
    Secret(Reference),
    Node(Reference),
}

/// The inputs for a new token.
#[derive(Clone, Debug)]
pub struct TokenParams {
    /// The namespace of the account.
    pub namespace: String,
    pub account: Reference,
    pub audiences: Vec<String>,
    /// The lifetime in seconds.
    pub seconds: i64,
    /// The object that the token is bound to.
    pub bound: TokenBinding,
    /// The issue time, in Unix seconds.
    pub now: i64,
    /// The unique ID of the token.
    pub id: String,
}

impl TokenParams {
    /// Builds the claims.
    pub fn claims(self) -> Claims {
        let (mut node, mut pod, mut secret) = (None, None, None);
        match self.bound {
            TokenBinding::Account => {}
            TokenBinding::Pod { pod: reference, node: pod_node } => (pod, node) = (Some(reference), pod_node),
            TokenBinding::Secret(reference) => secret = Some(reference),
            TokenBinding::Node(reference) => node = Some(reference),
        }
        Claims {
            aud: self.audiences,
            exp: self.now.saturating_add(self.seconds),
            iat: self.now,
            iss: super::ISSUER.to_owned(),
            jti: self.id,
            sub: super::user_name(&self.namespace, &self.account.name),
            kubernetes: KubernetesClaims { namespace: self.namespace, node, pod, secret, serviceaccount: self.account },
            nbf: self.now,
        }
    }
}
