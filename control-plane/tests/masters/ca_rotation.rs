//! CA rotation: new CAs replace the old ones while masters, nodes and clients keep working.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tonic::{Code, Request};
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial;
use xebec_proto::join::{JoinError, JoinIdentity, join};
use xebec_proto::token::JoinToken;
use xebec_proto::v1::{
    AuthorityStage, ClusterStatusRequest, ListCertificatesRequest, Role, RotateAuthoritiesRequest,
    RotateAuthoritiesResponse, RotationChange, SecretsChange, SecretsEncryptionRequest, ShareAuthoritiesRequest,
};

use crate::fake_node::{FakeNode, Ports};
use crate::support::*;

const NODES: &str = "/api/v1/nodes";

async fn rotate(
    master: &Master,
    change: RotationChange,
    skipped: &[&str],
) -> Result<RotateAuthoritiesResponse, tonic::Status> {
    let skipped = skipped.iter().map(|name| (*name).to_owned()).collect();
    let request = RotateAuthoritiesRequest { change: change.into(), left_behind: skipped };
    Ok(cluster(master).await.rotate_authorities(request).await?.into_inner())
}

/// Repeats `change` until the rotation reaches `stage`, and then until no master or node is lagging.
async fn advance_to_stage(master: &Master, change: RotationChange, stage: AuthorityStage) {
    for is_complete in [false, true] {
        let reached = async || {
            let status = rotate(master, change, &[]).await.ok()?;
            (status.stage() == stage && (status.stragglers.is_empty() || !is_complete)).then_some(())
        };
        eventually(stage.as_str_name(), reached).await;
    }
}

/// Checks that an admin cannot fetch the CA keys, either directly or by impersonating a master.
async fn admin_cannot_fetch_ca_keys(master: &Master) {
    let mut impersonating = Request::new(ShareAuthoritiesRequest::default());
    for (header, value) in [("impersonate-user", "system:master:m2"), ("impersonate-group", "system:master-servers")] {
        impersonating.metadata_mut().insert(header, value.parse().unwrap());
    }
    for request in [Request::new(ShareAuthoritiesRequest::default()), impersonating] {
        let refused = cluster(master).await.share_authorities(request).await.unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    }
}

async fn ca_names(master: &Master) -> Vec<String> {
    let listed = cluster(master).await.list_certificates(ListCertificatesRequest {}).await.unwrap().into_inner();
    let ca_names = listed.certificates.into_iter().filter(|entry| entry.purpose == "authority");
    ca_names.map(|entry| entry.name).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cas_are_trusted_then_used_and_old_cas_are_then_rejected() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let commands = m1.join_commands().unwrap().clone();
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, token(&commands.server))).await.unwrap();
    ready(&m2).await;
    let node = FakeNode::join(&m1, "n1", Ports::new()).await;
    let node_exists = async || (get(&m1, &admin(&m1), "/api/v1/nodes/n1").await.0 == 200).then_some(());
    eventually("the node exists", node_exists).await;
    let old = admin(&m1);
    let mut old_connection = cluster(&m1).await;
    old_connection.status(ClusterStatusRequest {}).await.unwrap();
    admin_cannot_fetch_ca_keys(&m1).await;

    assert_eq!(rotate(&m2, RotationChange::GoOn, &[]).await.unwrap().stage(), AuthorityStage::Unspecified);
    rotate(&m2, RotationChange::Begin, &[]).await.unwrap();
    advance_to_stage(&m2, RotationChange::GoOn, AuthorityStage::Renew).await;
    assert_eq!(ca_names(&m2).await.len(), 8);
    let m3 = Master::start(joining_config(dirs[2].path(), "m3", &m2, token(&commands.server))).await.unwrap();
    ready(&m3).await;
    for master in [&m1, &m2, &m3] {
        assert_eq!(get(master, &old, NODES).await.0, 200, "a kubeconfig from before the rotation still works");
        assert_eq!(get(master, &admin(master), NODES).await.0, 200);
    }
    let refused = rotate(&m1, RotationChange::Finish, &["m2"]).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");

    advance_to_stage(&m1, RotationChange::Finish, AuthorityStage::Unspecified).await;
    assert_eq!(ca_names(&m1).await, ["client-ca-2", "front-proxy-ca-2", "peer-ca-2", "serving-ca-2"]);
    for (master, dir) in [&m1, &m2, &m3].into_iter().zip(&dirs) {
        assert!(dial(&endpoint(master), old.clone(), TIMEOUT).await.is_err());
        assert_eq!(get(master, &admin(master), NODES).await.0, 200);
        assert!(!dir.path().join("pki/serving-ca.next").exists());
    }
    let refused = old_connection.status(ClusterStatusRequest {}).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated, "{refused}");
    join_tokens_pin_the_new_ca(&m1, &commands.agent).await;

    m2.shutdown().await;
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    create_with_retry(&m2, "/api/v1/namespaces/default/configmaps", config_map("after")).await;
    drop(node);
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

async fn join_tokens_pin_the_new_ca(master: &Master, before: &str) {
    let applicant = JoinIdentity { role: Role::Agent, name: "n2".into(), addresses: Vec::new() };
    let refused = join(&endpoint(master), &token(before), &applicant, TIMEOUT).await.err().unwrap();
    assert!(matches!(refused, JoinError::WrongAuthority { .. }), "{refused}");
    let request = xebec_proto::v1::CreateTokenRequest { role: Role::Agent.into(), ..Default::default() };
    let join_token: JoinToken =
        cluster(master).await.create_token(request).await.unwrap().into_inner().token.parse().unwrap();
    let updated = JoinToken { ca_hash: join_token.ca_hash, ..token(before) };
    let refused = join(&endpoint(master), &updated, &applicant, TIMEOUT).await.err().unwrap();
    assert!(matches!(refused, JoinError::Refused { .. }), "an old secret with the new hash: {refused}");
    join(&endpoint(master), &join_token, &applicant, TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offline_node_blocks_rotation_until_it_is_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let absent = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n9"}});
    create_with_retry(&master, NODES, absent).await;
    rotate(&master, RotationChange::Begin, &[]).await.unwrap();
    let waits = async || {
        let status = rotate(&master, RotationChange::GoOn, &[]).await.ok()?;
        let names: Vec<&str> = status.stragglers.iter().map(|entry| entry.name.as_str()).collect();
        (status.stage() == AuthorityStage::Trust && names == ["node n9"]).then_some(())
    };
    eventually("only the offline node is lagging", waits).await;
    let advances = async || {
        let status = rotate(&master, RotationChange::GoOn, &["n9"]).await.ok()?;
        (status.stage() == AuthorityStage::Renew).then_some(())
    };
    eventually("the rotation skips the offline node", advances).await;
    master.shutdown().await;

    let master = Master::start(restart_config(dir.path())).await.unwrap();
    let advances = async || {
        let status = rotate(&master, RotationChange::Finish, &["n9"]).await.ok()?;
        (status.stage() == AuthorityStage::Unspecified).then_some(())
    };
    eventually("the rotation finishes after a restart", advances).await;
    master.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_key_is_rotated_while_encryption_is_disabled() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let old = crate::secrets::change(&master, SecretsChange::Enable).await;
    crate::secrets::change(&master, SecretsChange::Disable).await;
    rotate(&master, RotationChange::Begin, &[]).await.unwrap();
    advance_to_stage(&master, RotationChange::Finish, AuthorityStage::Unspecified).await;
    assert_eq!(crate::secrets::change(&master, SecretsChange::Unspecified).await, "", "encryption stays disabled");
    let new = crate::secrets::change(&master, SecretsChange::Enable).await;
    assert!(!new.is_empty() && new != old, "{new}");
    master.shutdown().await;
}

const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

async fn account_token(master: &Master) -> String {
    let path = format!("{ACCOUNTS}/till/token");
    let issued = async || {
        let (_, response) = rest(master, &admin(master), "POST", &path, Some(json!({}))).await;
        response["status"]["token"].as_str().map(str::to_owned)
    };
    eventually("a token is issued", issued).await
}

async fn secret_token(master: &Master) -> String {
    let filled = async || {
        let (_, secret) = get(master, &admin(master), &format!("{SECRETS}/till")).await;
        String::from_utf8(STANDARD.decode(secret["data"]["token"].as_str()?).ok()?).ok()
    };
    eventually("the Secret has a token", filled).await
}

/// Asserts that every master responds to every token with `code` and publishes `keys` signing keys.
async fn check_tokens(masters: &[&Master], tokens: &[&str], code: u16, keys: usize) {
    for master in masters {
        for token in tokens {
            let bearer = format!("Bearer {token}");
            let (response, _) =
                exchange(master, &anonymous(master), "GET", "/api", &[("authorization", &bearer)], None).await;
            assert_eq!(response.status.as_u16(), code);
        }
        let (_, published) = get(master, &admin(master), "/openid/v1/jwks").await;
        assert_eq!(published["keys"].as_array().unwrap().len(), keys);
    }
}

async fn secrets_key(master: &Master) -> String {
    cluster(master).await.secrets_encryption(SecretsEncryptionRequest::default()).await.unwrap().into_inner().key
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_and_secrets_keys_are_rotated_with_the_cas() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let join_token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, join_token.clone())).await.unwrap();
    ready(&m2).await;
    create_with_retry(&m1, ACCOUNTS, json!({"metadata": {"name": "till"}})).await;
    let metadata = json!({"name": "till", "annotations": {"kubernetes.io/service-account.name": "till"}});
    create_with_retry(&m1, SECRETS, json!({"type": "kubernetes.io/service-account-token", "metadata": metadata})).await;
    let (old, old_in_secret, old_key) = (account_token(&m1).await, secret_token(&m1).await, secrets_key(&m1).await);

    rotate(&m2, RotationChange::Begin, &[]).await.unwrap();
    advance_to_stage(&m2, RotationChange::GoOn, AuthorityStage::Renew).await;
    let (new, new_in_secret) = (account_token(&m2).await, secret_token(&m1).await);
    let m3 = Master::start(joining_config(dirs[2].path(), "m3", &m2, join_token)).await.unwrap();
    ready(&m3).await;
    check_tokens(&[&m1, &m2, &m3], &[&old, &old_in_secret, &new, &new_in_secret], 200, 2).await;

    advance_to_stage(&m1, RotationChange::Finish, AuthorityStage::Unspecified).await;
    m2.shutdown().await;
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    ready(&m2).await;
    check_tokens(&[&m1, &m2, &m3], &[&old, &old_in_secret], 401, 1).await;
    check_tokens(&[&m1, &m2, &m3], &[&new, &new_in_secret, &account_token(&m3).await], 200, 1).await;
    assert_eq!(secret_token(&m2).await, new_in_secret);
    assert_ne!(secrets_key(&m2).await, old_key);
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_issuer_can_be_changed_and_earlier_tokens_stay_valid() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    create_with_retry(&master, ACCOUNTS, json!({"metadata": {"name": "till"}})).await;
    let before = account_token(&master).await;
    master.shutdown().await;

    let (issuer, jwks_uri) = ("https://oidc.example", "https://oidc.example/keys");
    let mut config = restart_config(dir.path());
    config.service_account_issuers.names = vec![issuer.to_owned()];
    config.service_account_issuers.jwks_uri = Some(jwks_uri.to_owned());
    let master = Master::start(config).await.unwrap();
    ready(&master).await;
    let (_, discovery) = get(&master, &admin(&master), "/.well-known/openid-configuration").await;
    assert_eq!([&discovery["issuer"], &discovery["jwks_uri"]], [issuer, jwks_uri]);
    let after = account_token(&master).await;
    let claims = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(after.split('.').nth(1).unwrap()).unwrap();
    let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
    assert_eq!([&claims["iss"], &claims["aud"][0]], [issuer; 2]);
    check_tokens(&[&master], &[&before, &after], 200, 1).await;
    master.shutdown().await;
}
