//! Joining a cluster: which tokens are accepted and what a joined node may do.

use std::time::Duration;

use serde_json::json;
use tonic::Code;
use xebec_control_plane::server::{Master, ServerError};
use xebec_proto::join::{JoinCredentials, JoinError, JoinIdentity, join, renew};
use xebec_proto::tls::{ClientIdentity, client_config};
use xebec_proto::token::JoinToken;
use xebec_proto::v1::{CreateTokenRequest, DeleteTokenRequest, ListTokensRequest, Role};

use crate::support::*;

async fn join_as(master: &Master, token: &JoinToken, role: Role, name: &str) -> Result<JoinCredentials, JoinError> {
    let applicant = JoinIdentity { role, name: name.into(), addresses: vec!["127.0.0.1".into()] };
    join(&endpoint(master), token, &applicant, TIMEOUT).await
}

async fn assert_join_rejected(master: &Master, token: &JoinToken, role: Role, name: &str, expect: (Code, &str)) {
    let Err(JoinError::Refused { status }) = join_as(master, token, role, name).await else {
        panic!("the join was not rejected; expected {expect:?}");
    };
    assert_eq!(status.code(), expect.0, "{}", status.message());
    assert!(status.message().contains(expect.1), "{}", status.message());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_token_join_grants_only_node_permissions() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let agent = token(&master.join_commands().unwrap().agent);
    check_invalid_joins(&master, &agent).await;
    let joined = join_as(&master, &agent, Role::Agent, "n1").await.unwrap();
    assert_eq!((joined.response.serving_ca_key.as_str(), joined.serving.is_none()), ("", true));
    assert_eq!(joined.response.masters, [master.api_address()]);
    check_node_permissions(&master, &joined).await;
    let taken = (Code::AlreadyExists, "a node named n1 already");
    assert_join_rejected(&master, &agent, Role::Agent, "n1", taken).await;
    join_attempts_are_rate_limited(&master, &agent).await;
    master.shutdown().await;
}

async fn check_invalid_joins(master: &Master, agent: &JoinToken) {
    let wrong = JoinToken { secret: "wrong".into(), ..agent.clone() };
    assert_join_rejected(master, &wrong, Role::Agent, "n1", (Code::Unauthenticated, "secret is wrong")).await;
    let unknown = JoinToken { id: "unknown".into(), ..agent.clone() };
    assert_join_rejected(master, &unknown, Role::Agent, "n1", (Code::Unauthenticated, "does not exist")).await;
    assert_join_rejected(master, agent, Role::Server, "m2", (Code::Unauthenticated, "is for role agent")).await;
    assert_join_rejected(master, agent, Role::Agent, "N 1", (Code::InvalidArgument, "cannot be the name")).await;
    let foreign = JoinToken { ca_hash: [7; 32], ..agent.clone() };
    let refused = join_as(master, &foreign, Role::Agent, "n1").await.err().unwrap();
    assert!(matches!(refused, JoinError::WrongAuthority { .. }), "{refused}");
    let mut cluster = cluster(master).await;
    let short_lived = CreateTokenRequest { role: Role::Agent.into(), ttl_seconds: 1, description: String::new() };
    let short_lived: JoinToken = cluster.create_token(short_lived).await.unwrap().into_inner().token.parse().unwrap();
    let deleted = CreateTokenRequest { role: Role::Agent.into(), ttl_seconds: 60, description: String::new() };
    let deleted: JoinToken = cluster.create_token(deleted).await.unwrap().into_inner().token.parse().unwrap();
    cluster.delete_token(DeleteTokenRequest { id: deleted.id.clone() }).await.unwrap();
    assert_join_rejected(master, &deleted, Role::Agent, "n1", (Code::Unauthenticated, "does not exist")).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_join_rejected(master, &short_lived, Role::Agent, "n1", (Code::Unauthenticated, "has expired")).await;
}

async fn check_node_permissions(master: &Master, joined: &JoinCredentials) {
    let identity = ClientIdentity::from_pem(joined.client.chain.as_bytes(), joined.client.key.as_bytes()).unwrap();
    let tls = client_config(joined.response.serving_ca.as_bytes(), Some(identity)).unwrap();
    let node =
        |name: &str, labels| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}});
    let create = async |body| rest(master, &tls, "POST", "/api/v1/nodes", Some(body)).await.0;
    assert_eq!(create(node("n2", json!({}))).await, 403);
    assert_eq!(create(node("n1", json!({"node-role.kubernetes.io/control-plane": ""}))).await, 403);
    assert_eq!(create(node("n1", json!({}))).await, 201);
    assert_eq!(get(master, &tls, "/api/v1/nodes/n1").await.0, 200);
    for path in ["/api/v1/nodes", "/api/v1/secrets", "/api/v1/namespaces/default/pods", "/api/v1/nodes/n2"] {
        assert_eq!(get(master, &tls, path).await.0, 403, "{path}");
    }
    node_can_renew_only_its_own_certificate(master, &tls).await;
    let channel = xebec_proto::dial::dial(&endpoint(master), tls, TIMEOUT).await.unwrap();
    let mut cluster = xebec_proto::v1::cluster_client::ClusterClient::new(channel);
    let refused = cluster.create_token(CreateTokenRequest::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
}

async fn node_can_renew_only_its_own_certificate(master: &Master, tls: &std::sync::Arc<rustls::ClientConfig>) {
    let renewed = renew(&endpoint(master), tls.clone(), "n1", TIMEOUT).await.unwrap();
    assert!(ClientIdentity::from_pem(renewed.chain.as_bytes(), renewed.key.as_bytes()).is_ok());
    for caller in [tls.clone(), admin(master)] {
        let Err(JoinError::Refused { status }) = renew(&endpoint(master), caller, "n2", TIMEOUT).await else {
            panic!("a certificate was issued for another node");
        };
        assert_eq!(status.code(), Code::PermissionDenied);
    }
}

async fn join_attempts_are_rate_limited(master: &Master, agent: &JoinToken) {
    let wrong = JoinToken { secret: "guess".into(), ..agent.clone() };
    let limited = async || match join_as(master, &wrong, Role::Agent, "n9").await {
        Err(JoinError::Refused { status }) => (status.code() == Code::ResourceExhausted).then_some(()),
        _ => None,
    };
    eventually("join attempts are rate limited", limited).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn master_cannot_join_with_an_agent_token() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let agent = token(&master.join_commands().unwrap().agent);
    let refused = Master::start(joining_config(other.path(), "m2", &master, agent)).await.err().unwrap();
    assert!(matches!(refused, ServerError::Join(JoinError::Refused { .. })), "{refused:?}");
    assert!(!other.path().join("master.json").exists());
    assert!(!other.path().join("pki").exists());
    master.shutdown().await;
}

fn as_provisioner<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("impersonate-user", "provisioner".parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_for_agent_tokens_grants_nothing_on_server_tokens() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let mut cluster = cluster(&master).await;
    let refused = cluster.list_tokens(as_provisioner(ListTokensRequest {})).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    let (rbac, metadata) = ("rbac.authorization.k8s.io", json!({"name": "invite-workers"}));
    let rule = json!({"apiGroups": ["cluster.xebec.dev"], "resources": ["tokens"], "resourceNames": ["agent"],
        "verbs": ["create", "list", "delete"]});
    create_with_retry(
        &master,
        &format!("/apis/{rbac}/v1/clusterroles"),
        json!({"metadata": metadata, "rules": [rule]}),
    )
    .await;
    let binding = json!({"metadata": metadata, "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "invite-workers"},
        "subjects": [{"apiGroup": rbac, "kind": "User", "name": "provisioner"}]});
    create_with_retry(&master, &format!("/apis/{rbac}/v1/clusterrolebindings"), binding).await;

    let create = |role: Role| as_provisioner(CreateTokenRequest { role: role.into(), ..Default::default() });
    let created =
        eventually("the binding takes effect", async || cluster.create_token(create(Role::Agent)).await.ok()).await;
    let agent_token: JoinToken = created.into_inner().token.parse().unwrap();
    assert_eq!(cluster.create_token(create(Role::Server)).await.unwrap_err().code(), Code::PermissionDenied);
    let listed = cluster.list_tokens(as_provisioner(ListTokensRequest {})).await.unwrap().into_inner().tokens;
    assert_eq!(listed.iter().map(|token| token.role()).collect::<Vec<_>>(), [Role::Agent; 2]);
    let delete = |id: String| as_provisioner(DeleteTokenRequest { id });
    let server_token_id = token(&master.join_commands().unwrap().server).id;
    assert_eq!(cluster.delete_token(delete(server_token_id)).await.unwrap_err().code(), Code::PermissionDenied);
    cluster.delete_token(delete(agent_token.id)).await.unwrap();
    master.shutdown().await;
}
