//! Secret encryption at rest: all masters share the keys, so losing one master does not lose a key.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::time::Instant;
use tonic::Code;
use xebec_apiserver::encryption::{EncryptionPolicy, Key};
use xebec_control_plane::server::{Master, RestoreOptions, ServerConfig, ServerError, disaster};
use xebec_proto::v1::{
    AddMemberRequest, SecretsChange, SecretsEncryptionRequest, SecretsEncryptionResponse, ShareSecretsKeysRequest,
};

use crate::operations::{free_address, save_snapshot};
use crate::support::*;

const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const PASSWORD: &str = "three masts and a lateen sail";
const PLAIN_TEXT: &str = "anybody may read this";

fn secret(name: &str) -> Value {
    let data = json!({"password": STANDARD.encode(PASSWORD)});
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data})
}

async fn can_read(master: &Master, name: &str) {
    let path = format!("{SECRETS}/{name}");
    let read = async || {
        let (code, found) = get(master, &admin(master), &path).await;
        (code == 200 && found["data"] == secret(name)["data"]).then_some(())
    };
    eventually("the Secret is readable", read).await;
}

async fn request_change(master: &Master, change: SecretsChange) -> Result<SecretsEncryptionResponse, tonic::Status> {
    let request = SecretsEncryptionRequest { change: change.into() };
    cluster(master).await.secrets_encryption(request).await.map(tonic::Response::into_inner)
}

/// Applies an encryption change and waits until all Secrets are rewritten. Returns the key ID, or an empty string if
/// there is no key.
pub(crate) async fn change(master: &Master, change: SecretsChange) -> String {
    request_change(master, change).await.unwrap();
    let settled = async || {
        let status = request_change(master, SecretsChange::Unspecified).await.ok()?;
        (status.outdated == 0).then_some(status.key)
    };
    eventually("all Secrets are rewritten", settled).await
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Returns the files under `directory` that contain `text`.
fn files_containing(directory: &Path, text: &str) -> Vec<PathBuf> {
    let holds = |path: &PathBuf| String::from_utf8_lossy(&std::fs::read(path).unwrap()).contains(text);
    files(directory).into_iter().filter(holds).collect()
}

fn key_file(data_dir: &Path, id: &str) -> PathBuf {
    data_dir.join(format!("pki/secrets-{id}.key"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_encrypts_secrets_with_a_key_recoverable_from_its_cas() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    let (policy, revision) = EncryptionPolicy::read(&m1.store().state()).unwrap();
    assert_eq!((policy.encrypts, revision), (true, 2), "the encryption policy is the first write");
    create_with_retry(&m1, SECRETS, secret("till")).await;
    let open =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "open"}, "data": {"k": PLAIN_TEXT}});
    create_with_retry(&m1, "/api/v1/namespaces/default/configmaps", open).await;
    let file = dir.path().join("backup.snap");
    save_snapshot(&m1, &file).await;
    m1.shutdown().await;
    assert!(files_containing(dir.path(), PLAIN_TEXT).contains(&file), "the search finds unencrypted data");
    for text in [PASSWORD, &STANDARD.encode(PASSWORD)] {
        assert_eq!(files_containing(dir.path(), text), Vec::<PathBuf>::new(), "{text}");
    }
    std::fs::remove_file(key_file(dir.path(), &policy.key.unwrap().to_string())).unwrap();
    let m1 = Master::start(restart_config(dir.path())).await.unwrap();
    can_read(&m1, "till").await;
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_and_restore_fail_when_the_key_is_lost() {
    let (dir, other_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    create_with_retry(&m1, SECRETS, secret("till")).await;
    let key = key_file(dir.path(), &change(&m1, SecretsChange::RotateKeys).await);
    let file = dir.path().join("backup.snap");
    save_snapshot(&m1, &file).await;
    m1.shutdown().await;

    let name = key.file_name().unwrap().to_str().unwrap().to_owned();
    let key_backup = other_dir.path().join(&name);
    std::fs::rename(&key, &key_backup).unwrap();
    let assert_error_names_key = |refused: Option<ServerError>| {
        let refused = refused.expect("the operation fails");
        assert!(matches!(refused, ServerError::SecretsKeys { .. }) && refused.to_string().contains(&name), "{refused}");
    };
    assert_error_names_key(Master::start(restart_config(dir.path())).await.err());
    let options = RestoreOptions {
        data_dir: other_dir.path().join("data"),
        pki: Some(dir.path().join("pki")),
        config: ServerConfig { listen: free_address(), peer_listen: free_address(), ..config(dir.path(), "m9") },
    };
    assert_error_names_key(disaster::restore(&file, &options).await.err());
    assert!(!options.data_dir.exists(), "the failed restore created nothing");
    std::fs::copy(&key_backup, &key).unwrap();
    disaster::restore(&file, &options).await.unwrap();
    for data_dir in [dir.path(), &options.data_dir] {
        let master = Master::start(restart_config(data_dir)).await.unwrap();
        can_read(&master, "till").await;
        master.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotated_key_reaches_all_masters_including_new_ones() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, token.clone())).await.unwrap();
    create_with_retry(&m2, SECRETS, secret("till")).await;
    let old = request_change(&m1, SecretsChange::Unspecified).await.unwrap().key;
    let new = change(&m2, SecretsChange::RotateKeys).await;
    assert!(!new.is_empty() && new != old);
    let m3 = Master::start(joining_config(dirs[2].path(), "m3", &m2, token)).await.unwrap();
    for (dir, master) in dirs.iter().zip([&m1, &m2, &m3]) {
        can_read(master, "till").await;
        assert!(key_file(dir.path(), &new).exists());
    }
    admins_and_older_masters_are_rejected(&m2).await;

    m3.shutdown().await;
    let refused = request_change(&m1, SecretsChange::RotateKeys).await.unwrap_err();
    assert!(refused.message().starts_with("m3 cannot be reached"), "{refused}");
    assert_eq!(request_change(&m1, SecretsChange::Enable).await.unwrap().key, new, "encryption is already enabled");
    std::fs::remove_file(key_file(dirs[2].path(), &new)).unwrap();
    let m3 = Master::start(restart_config(dirs[2].path())).await.unwrap();
    assert!(key_file(dirs[2].path(), &new).exists(), "the key is fetched again from the other masters");
    assert_eq!(change(&m1, SecretsChange::Disable).await, "");
    can_read(&m3, "till").await;
    assert_eq!(change(&m3, SecretsChange::Enable).await, new, "the key is reused, so its backups stay valid");
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

async fn admins_and_older_masters_are_rejected(master: &Master) {
    let mut cluster = cluster(master).await;
    let refused = cluster.share_secrets_keys(ShareSecretsKeysRequest::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "only masters may fetch the keys");
    let address = "127.0.0.1:1".to_owned();
    let older_member = AddMemberRequest {
        id: 7,
        name: "m7".to_owned(),
        peer_address: address.clone(),
        api_address: address,
        reads_encrypted_secrets: false,
        replaces_authorities: false,
    };
    let refused = cluster.add_member(older_member).await.unwrap_err();
    assert!(refused.message().starts_with("m7 runs an older release"), "{refused}");
}

/// Simulates a new leader that adds m2 while the key is being changed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_master_fetches_a_missing_key() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, token)).await.unwrap();
    create_with_retry(&m2, SECRETS, secret("till")).await;
    m1.shutdown().await;
    let key = Key::new([7; 32]);
    let id = key.id().to_string();
    std::fs::write(key_file(dirs[0].path(), &id), key.reveal()).unwrap();
    let m1 = Master::start(restart_config(dirs[0].path())).await.unwrap();
    tokio::join!(ready(&m1), ready(&m2));
    let (_, revision) = EncryptionPolicy::read(&m2.store().state()).unwrap();
    let policy = EncryptionPolicy { encrypts: true, key: Some(key.id()) };
    let changed = m2.store().txn(policy.replace(revision), Instant::now() + TIMEOUT).await.unwrap();
    assert!(changed.succeeded);
    assert_eq!(change(&m1, SecretsChange::Enable).await, id);
    can_read(&m2, "till").await;
    assert!(key_file(dirs[1].path(), &id).exists());
    tokio::join!(m1.shutdown(), m2.shutdown());
}
