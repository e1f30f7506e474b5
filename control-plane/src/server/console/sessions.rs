//! Stores the console's sign-in links and sessions.
//!
//! A token is `<owner>.<secret>`, and its record is at `/console/<stage>/<owner>/<hash of the secret>`. The record is
//! encrypted with a key derived from the secret, which only the browser has, so a snapshot reveals no credential.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;
use xebec_apiserver::authn::oidc::Tokens;
use xebec_apiserver::backend::Backend;
use xebec_kv::{Compare, Op, Operand, Relation, Txn};
use xebec_model::Status;
use xebec_proto::token::hex;
use xebec_store::StoreError;

use super::credential::Credential;

const PREFIX: &str = "/console/";
const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// A further link or session replaces the user's oldest.
const MAX_PER_USER: usize = 20;
/// These two bound what authenticated users can put into the store.
const MAX_RECORDS: usize = 4_096;
const MAX_RECORD_BYTES: usize = 16 * 1024;

struct Stage {
    name: &'static str,
    lifetime: Duration,
}

const LINK: Stage = Stage { name: "links", lifetime: Duration::from_secs(5 * 60) };
const SESSION: Stage = Stage { name: "sessions", lifetime: Duration::from_secs(12 * 60 * 60) };

#[derive(Clone, Serialize, Deserialize)]
struct Record {
    expires: Timestamp,
    /// Empty if there is a grant.
    credential: Credential,
    #[serde(skip_serializing_if = "Option::is_none")]
    grant: Option<Grant>,
}

/// The result of a sign-in at an OpenID Connect provider.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Grant {
    pub(super) issuer: String,
    pub(super) tokens: Tokens,
}

impl Grant {
    pub(super) fn can_refresh(&self) -> bool {
        self.tokens.refresh_token.is_some()
    }
}

/// A record as it was read.
#[derive(Clone)]
pub(super) struct StoredSession {
    token: Token,
    record: Record,
    revision: u64,
    lease: u64,
}

impl StoredSession {
    pub(super) fn grant(&self) -> Option<&Grant> {
        self.record.grant.as_ref()
    }

    pub(super) fn credential(self) -> Credential {
        self.record.grant.map_or(self.record.credential, |grant| Credential::bearer(&grant.tokens.id_token))
    }
}

#[derive(Clone)]
struct Token {
    owner: String,
    secret: String,
}

impl Token {
    fn parse(text: &str) -> Result<Token, Status> {
        let (owner, secret) = text.split_once('.').ok_or_else(Status::unauthorized)?;
        Ok(Token { owner: owner.to_owned(), secret: secret.to_owned() })
    }

    fn owner_prefix(&self, stage: &Stage) -> String {
        format!("{PREFIX}{}/{}/", stage.name, self.owner)
    }

    fn store_key(&self, stage: &Stage) -> Bytes {
        (self.owner_prefix(stage) + &hex(&Sha256::digest(format!("name {}", self.secret)))).into()
    }

    fn cipher(&self, nonce: [u8; NONCE_LEN]) -> (LessSafeKey, Nonce) {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &Sha256::digest(format!("key {}", self.secret)));
        (LessSafeKey::new(key.expect("SHA-256 has the key's length")), Nonce::assume_unique_for_key(nonce))
    }

    /// A record without a grant is encrypted once, so its nonce can be zero. Any other ends with a random nonce.
    fn seal(&self, record: &Record) -> Result<Bytes, Status> {
        let mut bytes = serde_json::to_vec(record).map_err(Status::internal)?;
        if bytes.len() > MAX_RECORD_BYTES {
            return Err(Status::too_large(MAX_RECORD_BYTES));
        }
        let random: Option<[u8; NONCE_LEN]> = record.grant.is_some().then(rand::random);
        let (key, nonce) = self.cipher(random.unwrap_or_default());
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes).map_err(Status::internal)?;
        bytes.extend(random.iter().flatten());
        Ok(bytes.into())
    }

    fn open(&self, sealed: &[u8]) -> Option<Record> {
        let (content, nonce) = sealed.split_last_chunk()?;
        self.decrypt(sealed, [0; NONCE_LEN]).or_else(|| self.decrypt(content, *nonce))
    }

    fn decrypt(&self, sealed: &[u8], nonce: [u8; NONCE_LEN]) -> Option<Record> {
        let (key, nonce) = self.cipher(nonce);
        serde_json::from_slice(key.open_in_place(nonce, Aad::empty(), &mut sealed.to_vec()).ok()?).ok()
    }
}

#[derive(Clone)]
pub(super) struct Sessions {
    store: Arc<dyn Backend>,
}

impl Sessions {
    pub(super) fn new(store: Arc<dyn Backend>) -> Self {
        Self { store }
    }

    pub(super) async fn create_link(
        &self,
        user: &str,
        credential: Credential,
        now: Timestamp,
    ) -> Result<String, Status> {
        let record = Record { expires: now + LINK.lifetime, credential, grant: None };
        self.create_for_user(&LINK, user, record).await
    }

    pub(super) async fn create_with_grant(&self, user: &str, grant: Grant, now: Timestamp) -> Result<String, Status> {
        let record = Record { expires: now + SESSION.lifetime, credential: Credential::default(), grant: Some(grant) };
        self.create_for_user(&SESSION, user, record).await
    }

    async fn create_for_user(&self, stage: &Stage, user: &str, record: Record) -> Result<String, Status> {
        if self.store.state().count(PREFIX.as_bytes()) >= MAX_RECORDS {
            let message =
                format!("the masters hold {MAX_RECORDS} console sessions; run `xebec console` without --remote");
            return Err(Status::too_many_requests(message, 60));
        }
        self.create(stage, hex(&Sha256::digest(user)[..8]), record, Txn::default()).await
    }

    /// Deletes the link in the transaction that creates the session, so only one of several attempts succeeds.
    pub(super) async fn redeem(&self, code: &str, now: Timestamp) -> Result<String, Status> {
        let link = Token::parse(code)?;
        let record = Record { expires: now + SESSION.lifetime, ..self.read(&LINK, &link, now).await?.record };
        let key = link.store_key(&LINK);
        let exists = Compare { key: key.clone(), relation: Relation::Greater, operand: Operand::ModRevision(0) };
        let txn = Txn { compares: vec![exists], success: vec![Op::Delete { key }], failure: Vec::new() };
        self.create(&SESSION, link.owner, record, txn).await
    }

    pub(super) async fn get(&self, token: &str, now: Timestamp) -> Result<StoredSession, Status> {
        self.read(&SESSION, &Token::parse(token)?, now).await
    }

    /// Returns false, and writes nothing, if the session has changed or ended since it was read.
    pub(super) async fn update(&self, stored: &mut StoredSession, grant: Grant) -> Result<bool, Status> {
        stored.record.grant = Some(grant);
        let key = stored.token.store_key(&SESSION);
        let unchanged = Compare::new(key.clone(), Relation::Equal, Operand::ModRevision(stored.revision));
        let put = Op::Put { key, value: stored.token.seal(&stored.record)?, lease: stored.lease };
        let txn = Txn { compares: vec![unchanged], success: vec![put], failure: Vec::new() };
        let outcome = self.store.txn(txn, Instant::now() + STORE_TIMEOUT).await.map_err(unavailable)?;
        if outcome.succeeded {
            stored.revision = outcome.revision;
        }
        Ok(outcome.succeeded)
    }

    pub(super) async fn end(&self, token: &str) -> Result<(), Status> {
        let txn = Txn { success: vec![Op::Delete { key: Token::parse(token)?.store_key(&SESSION) }], ..Txn::default() };
        self.store.txn_freeing(txn, Instant::now() + STORE_TIMEOUT).await.map(drop).map_err(unavailable)
    }

    /// Adds a new record to `txn`, runs it, and returns the record's token.
    async fn create(&self, stage: &Stage, owner: String, record: Record, mut txn: Txn) -> Result<String, Status> {
        let deadline = Instant::now() + STORE_TIMEOUT;
        let token = Token { owner, secret: hex(&rand::random::<[u8; 32]>()) };
        let value = token.seal(&record)?;
        let lease = self.store.shared_lease(stage.lifetime, deadline).await.map_err(unavailable)?;
        let mut others: Vec<_> = self.store.state().range(token.owner_prefix(stage).as_bytes(), None).collect();
        others.sort_by_key(|pair| std::cmp::Reverse(pair.mod_revision));
        let oldest = others.into_iter().skip(MAX_PER_USER - 1).take(MAX_PER_USER);
        txn.success.extend(oldest.map(|pair| Op::Delete { key: pair.key }));
        txn.success.push(Op::Put { key: token.store_key(stage), value, lease });
        let outcome = self.store.txn(txn, deadline).await.map_err(unavailable)?;
        outcome.succeeded.then(|| format!("{}.{}", token.owner, token.secret)).ok_or_else(Status::unauthorized)
    }

    async fn read(&self, stage: &Stage, token: &Token, now: Timestamp) -> Result<StoredSession, Status> {
        let key = token.store_key(stage);
        if self.store.state().get(&key).is_none() {
            // Another master may have just written it.
            self.store.read_barrier(Instant::now() + STORE_TIMEOUT).await.map_err(unavailable)?;
        }
        let pair = self.store.state().get(&key).ok_or_else(Status::unauthorized)?;
        let record = token.open(&pair.value).filter(|record| now < record.expires).ok_or_else(Status::unauthorized)?;
        Ok(StoredSession { token: token.clone(), record, revision: pair.mod_revision, lease: pair.lease })
    }
}

fn unavailable(error: StoreError) -> Status {
    Status::service_unavailable(format!("console sessions are unavailable: {error}"))
}

#[cfg(test)]
mod tests {
    use xebec_apiserver::cache::{Cache, Limits};
    use xebec_apiserver::testing::MemoryStore;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn sessions() -> Sessions {
        Sessions::new(MemoryStore::new(Cache::new(Limits::default())))
    }

    async fn link(sessions: &Sessions, user: &str) -> String {
        let request = http::Request::builder().header("authorization", "Bearer hunter2").body(()).unwrap();
        sessions.create_link(user, Credential::of(&request.into_parts().0).unwrap(), NOW).await.unwrap()
    }

    async fn sign_in(sessions: &Sessions, user: &str) -> String {
        sessions.redeem(&link(sessions, user).await, NOW).await.unwrap()
    }

    #[tokio::test]
    async fn link_works_once_and_only_for_signing_in() {
        let sessions = sessions();
        let code = link(&sessions, "jane").await;
        assert!(sessions.get(&code, NOW).await.is_err());
        assert!(sessions.redeem(&code, NOW + LINK.lifetime).await.is_err());
        let token = sessions.redeem(&code, NOW).await.unwrap();
        for used in [code.as_str(), &token, "", ".", "a/b.é"] {
            assert_eq!(sessions.redeem(used, NOW).await.unwrap_err().code, 401);
        }
    }

    #[tokio::test]
    async fn session_ends_with_its_lifetime_or_at_sign_out() {
        let sessions = sessions();
        let token = sign_in(&sessions, "jane").await;
        let mut request = axum::extract::Request::default();
        sessions.get(&token, NOW).await.unwrap().credential().add_to(&mut request);
        assert_eq!(request.headers()["authorization"], "Bearer hunter2");
        assert!(sessions.get(&token, NOW + SESSION.lifetime).await.is_err());
        sessions.end(&token).await.unwrap();
        assert!(sessions.get(&token, NOW).await.is_err());
    }

    #[tokio::test]
    async fn store_holds_neither_the_token_nor_the_credential() {
        let sessions = sessions();
        let token = Token::parse(&sign_in(&sessions, "jane").await).unwrap();
        let pair = sessions.store.state().get(&token.store_key(&SESSION)).unwrap();
        let stored = String::from_utf8_lossy(&[pair.key, pair.value].concat()).into_owned();
        assert!(!stored.contains("hunter2") && !stored.contains(&token.secret));
    }

    #[test]
    fn record_without_a_grant_keeps_the_format_of_earlier_releases() {
        let token = Token::parse("owner.secret").unwrap();
        let sealed = token.seal(&Record { expires: NOW, credential: Credential::default(), grant: None }).unwrap();
        let (key, nonce) = token.cipher([0; NONCE_LEN]);
        let expected = br#"{"expires":"1970-01-01T00:00:00Z","credential":{"certificate":null,"headers":[]}}"#;
        assert_eq!(key.open_in_place(nonce, Aad::empty(), &mut sealed.to_vec()).unwrap(), expected);
    }

    #[tokio::test]
    async fn only_one_master_updates_a_grant_and_none_revives_its_session() {
        let sessions = sessions();
        let tokens = serde_json::json!({"id_token": "a", "refresh_at": NOW, "expires": NOW});
        let grant = Grant { issuer: String::new(), tokens: serde_json::from_value(tokens).unwrap() };
        let token = sessions.create_with_grant("jane", grant.clone(), NOW).await.unwrap();
        let mut first = sessions.get(&token, NOW).await.unwrap();
        let mut second = first.clone();
        assert_ne!(first.token.seal(&first.record).unwrap(), first.token.seal(&first.record).unwrap());
        assert!(sessions.update(&mut first, grant.clone()).await.unwrap());
        assert!(!sessions.update(&mut second, grant.clone()).await.unwrap());
        assert!(sessions.update(&mut first, grant.clone()).await.unwrap());
        sessions.end(&token).await.unwrap();
        assert!(!sessions.update(&mut first, grant).await.unwrap());
    }

    #[tokio::test]
    async fn too_many_sessions_end_only_the_oldest_of_that_user() {
        let sessions = sessions();
        let other = sign_in(&sessions, "joe").await;
        let oldest = sign_in(&sessions, "jane").await;
        for _ in 0..MAX_PER_USER {
            assert!(sessions.get(&oldest, NOW).await.is_ok());
            sign_in(&sessions, "jane").await;
        }
        assert!(sessions.get(&oldest, NOW).await.is_err());
        assert!(sessions.get(&other, NOW).await.is_ok());
    }
}
