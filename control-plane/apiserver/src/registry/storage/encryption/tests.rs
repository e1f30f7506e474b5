//! Tests of Secret encryption at rest, and of rewriting Secrets when the policy changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::json;
use xebec_kv::{Body, Op, State, Txn};
use xebec_model::{Object, Reason};
use xebec_store::ApplyObserver;

use crate::encryption::{EncryptionPolicy, Key, key_id_of, seal};
use crate::registry::storage::txn::{CommitOutcome, WriteTxn};
use crate::registry::{Backend, Freshness, ListOptions, Scope, Stored, keys};
use crate::testing::{Fixture, cx, kind, target};

const PASSWORD: &str = "dGlsbC1hbmQtbWFzdA==";

fn state(f: &Fixture) -> Arc<State> {
    Backend::state(f.store.as_ref())
}

/// Switches the policy to this key, which is added to the keyring, or to plaintext.
fn set_policy(f: &Fixture, key: Option<&Key>) {
    if let Some(key) = key {
        f.cache.keys().add(key.clone());
    }
    let (_, revision) = EncryptionPolicy::read(&state(f)).unwrap();
    let policy = EncryptionPolicy { encrypts: key.is_some(), key: key.map(Key::id) };
    f.store.apply(Body::Txn(policy.replace(revision)));
}

/// Writes directly to the store, as another master would.
fn put(f: &Fixture, key: Bytes, value: Bytes) {
    f.store.apply(Body::Txn(Txn { success: vec![Op::Put { key, value, lease: 0 }], ..Txn::default() }));
}

async fn secret(f: &Fixture, name: &str) -> Stored {
    f.create(&target("secrets", Some("default"), name), json!({"data": {"password": PASSWORD}})).await.unwrap()
}

/// Returns the raw stored value of a Secret.
fn stored(f: &Fixture, name: &str) -> Bytes {
    state(f).get(&keys::object(kind("secrets"), Some("default"), name)).unwrap().value
}

fn cached(f: &Fixture, name: &str) -> Stored {
    f.cache.get(kind("secrets"), Some("default"), name).unwrap()
}

#[tokio::test]
async fn secrets_are_encrypted_in_the_store_and_decrypted_for_readers() {
    let f = Fixture::new().await;
    let key = Key::new([1; 32]);
    set_policy(&f, Some(&key));
    let created = secret(&f, "till").await;
    assert_eq!(key_id_of(&stored(&f, "till")), Some(key.id()));
    assert!(!stored(&f, "till").windows(PASSWORD.len()).any(|part| part == PASSWORD.as_bytes()));
    assert_eq!(cached(&f, "till").to_json(), created.to_json());
    f.cache.restored(&state(&f));
    assert_eq!(cached(&f, "till").to_json(), created.to_json());
    f.config_map("open", PASSWORD).await.unwrap();
    let open = state(&f).get(&keys::object(kind("configmaps"), Some("default"), "open")).unwrap();
    assert_eq!(key_id_of(&open.value), None, "only Secrets are encrypted");
}

#[tokio::test]
async fn secrets_are_rewritten_on_policy_change_and_stay_readable() {
    let f = Fixture::new().await;
    let before = secret(&f, "till").await;
    let open = f.config_map("open", "x").await.unwrap();
    let seen = f.cache.revision();
    for key in [Some(Key::new([1; 32])), Some(Key::new([2; 32])), None] {
        set_policy(&f, key.as_ref());
        f.registry.rewrite_outdated_secrets().await.unwrap();
        assert_eq!(key_id_of(&stored(&f, "till")), key.as_ref().map(Key::id));
        assert_eq!(cached(&f, "till").object.bytes(), before.object.bytes());
        let options = ListOptions { freshness: Freshness::Exact(f.cache.revision() - 1), ..ListOptions::default() };
        let past = f.registry.list(&cx(), &Scope::all(kind("secrets")), &options).await.unwrap();
        assert_eq!(past.items[0].object.bytes(), before.object.bytes());
    }
    assert_eq!(f.cache.get(kind("configmaps"), Some("default"), "open").unwrap().revision, open.revision);
    assert!(cached(&f, "till").revision > seen);
    let settled = f.cache.revision();
    f.registry.rewrite_outdated_secrets().await.unwrap();
    assert_eq!(f.cache.revision(), settled, "there is nothing left to do");
}

/// A lagging master may not know yet that Secrets are encrypted.
#[tokio::test]
async fn write_prepared_under_an_earlier_policy_fails() {
    let f = Fixture::new().await;
    let metadata = json!({"name": "late", "namespace": "default", "uid": "u"});
    let object = Object::from_value(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})).unwrap();
    let storage_key = keys::object(kind("secrets"), Some("default"), "late");
    let prepared =
        f.registry.components.storage.encryption.encrypted(WriteTxn::create(&storage_key, &object, 0)).unwrap();
    set_policy(&f, Some(&Key::new([1; 32])));
    assert_eq!(
        f.registry.components.storage.commit(&cx(), prepared).await,
        Ok(CommitOutcome::ConditionFailed { exists: false })
    );
    let again = f.registry.components.storage.commit(&cx(), WriteTxn::create(&storage_key, &object, 0)).await;
    assert!(matches!(again, Ok(CommitOutcome::Committed(_))), "{again:?}");
}

#[tokio::test]
async fn undecodable_secret_is_left_alone_and_does_not_block_others() {
    let f = Fixture::new().await;
    secret(&f, "good").await;
    let (old, new) = (Key::new([1; 32]), Key::new([2; 32]));
    set_policy(&f, Some(&old));
    f.registry.rewrite_outdated_secrets().await.unwrap();
    put(&f, keys::object(kind("secrets"), Some("default"), "moved"), stored(&f, "good"));
    assert!(
        f.cache.get(kind("secrets"), Some("default"), "moved").is_none(),
        "it was encrypted for a different storage key"
    );
    set_policy(&f, Some(&new));
    assert!(f.registry.rewrite_outdated_secrets().await.is_err());
    let keys = ["good", "moved"].map(|name| key_id_of(&stored(&f, name)));
    assert_eq!(keys, [Some(new.id()), Some(old.id())]);
}

/// Keys may be rotated while a master is joining.
#[tokio::test]
async fn missing_key_gives_503_instead_of_404_until_the_key_arrives() {
    let f = Fixture::new().await;
    let (key, till) = (Key::new([1; 32]), target("secrets", Some("default"), "till"));
    let mut reader = f.cache.subscribe(kind("secrets"), None, None).unwrap();
    let metadata = json!({"name": "till", "namespace": "default", "uid": "u"});
    let object = Object::from_value(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})).unwrap();
    let storage_key = keys::object(kind("secrets"), Some("default"), "till");
    put(&f, storage_key.clone(), seal(&key, &storage_key, object.bytes(), &[0; 32]));
    let error = f.registry.get(&cx(), &till).await.unwrap_err();
    assert_eq!(error.reason, Reason::ServiceUnavailable);
    assert_eq!(f.cache.keys().missing(), BTreeSet::from([key.id()]));

    f.cache.keys().add(key);
    let earlier = state(&f);
    f.config_map("later", "x").await.unwrap();
    assert!(!f.cache.reread_secrets(&earlier) && f.cache.reread_secrets(&state(&f)));
    assert_eq!(f.registry.get(&cx(), &till).await.unwrap().object, object);
    assert!(reader.next().await.is_err(), "the watch must be restarted");
}
