//! Creates, lists, deletes and verifies the join tokens in the store.

use std::sync::Arc;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;
use xebec_kv::{Compare, Op, OpResponse, Txn};
use xebec_proto::token::JoinToken;
use xebec_store::{Store, StoreError};

use super::record::{JoinTokenError, Seed, TokenRecord, TokenRole};
use crate::pki::Pki;

/// The key prefix of tokens. No API serves it, and the watch cache ignores it.
pub const PREFIX: &str = "/bootstrap/tokens/";
/// Enough for any operator, but stops a runaway loop that creates tokens.
const MAX_TOKENS: usize = 1000;

/// An error from an operation on join tokens.
#[derive(Debug, thiserror::Error)]
pub enum TokensError {
    /// The presented token is invalid.
    #[error(transparent)]
    Refused(#[from] JoinTokenError),
    /// `MAX_TOKENS` unexpired tokens already exist.
    #[error("the limit of {MAX_TOKENS} join tokens is reached: delete some with `xebec token delete`")]
    TooMany,
    #[error("failed to {operation} join tokens in the store")]
    Store {
        /// `read` or `write`.
        operation: &'static str,
        #[source]
        source: StoreError,
    },
    /// A stored token cannot be decoded.
    #[error("failed to decode stored join token {id}")]
    Record {
        id: String,
        #[source]
        source: serde_json::Error,
    },
}

/// The cluster's join tokens.
#[derive(Clone)]
pub struct Tokens {
    store: Store,
    pki: Arc<Pki>,
}

impl Tokens {
    /// Stores tokens in `store`. New tokens carry the hash of the serving CA in `pki`.
    pub fn new(store: Store, pki: Arc<Pki>) -> Self {
        Self { store, pki }
    }

    /// Creates a token and deletes expired ones. This is the only time that the secret is returned.
    pub async fn create(
        &self,
        role: TokenRole,
        description: &str,
        ttl: SignedDuration,
        deadline: Instant,
    ) -> Result<JoinToken, TokensError> {
        self.create_as("", role, description, ttl, deadline).await
    }

    pub(crate) async fn create_as(
        &self,
        user: &str,
        role: TokenRole,
        description: &str,
        ttl: SignedDuration,
        deadline: Instant,
    ) -> Result<JoinToken, TokensError> {
        let now = Timestamp::now();
        let seed = Seed { id: rand::random(), secret: rand::random(), salt: rand::random() };
        let (mut record, secret) = TokenRecord::create(role, description, ttl, now, &seed);
        user.clone_into(&mut record.created_by);
        let (expired, valid): (Vec<_>, Vec<_>) = self.all()?.into_iter().partition(|token| token.is_expired(now));
        if valid.len() >= MAX_TOKENS {
            return Err(TokensError::TooMany);
        }
        let removals = expired.iter().take(MAX_TOKENS).map(|token| Op::Delete { key: key(&token.id) });
        let txn = Txn {
            compares: vec![Compare::absent(key(&record.id))],
            success: removals.chain([put(&record)]).collect(),
            failure: Vec::new(),
        };
        self.store.txn(txn, deadline).await.map_err(write_error)?;
        Ok(JoinToken { ca_hash: self.pki.cas().serving.hash(), id: record.id, secret })
    }

    /// Lists all tokens by ID, including expired ones.
    pub async fn list(&self, deadline: Instant) -> Result<Vec<TokenRecord>, TokensError> {
        self.store.read_barrier(deadline).await.map_err(read_error)?;
        self.all()
    }

    /// Deletes a token and returns whether it existed.
    pub async fn delete(&self, id: &str, deadline: Instant) -> Result<bool, TokensError> {
        let txn = Txn { compares: Vec::new(), success: vec![Op::Delete { key: key(id) }], failure: Vec::new() };
        let outcome = self.store.txn(txn, deadline).await.map_err(write_error)?;
        Ok(outcome.responses.iter().any(|response| matches!(response, OpResponse::Deleted { count: 1 })))
    }

    /// Deletes all tokens.
    pub async fn delete_all(&self, deadline: Instant) -> Result<(), TokensError> {
        for tokens in self.list(deadline).await?.chunks(MAX_TOKENS) {
            let success = tokens.iter().map(|token| Op::Delete { key: key(&token.id) }).collect();
            self.store
                .txn(Txn { compares: Vec::new(), success, failure: Vec::new() }, deadline)
                .await
                .map_err(write_error)?;
        }
        Ok(())
    }

    /// Verifies a token with a linearizable read, so that a token deleted on any master is rejected.
    pub async fn check(&self, id: &str, secret: &str, role: TokenRole, deadline: Instant) -> Result<(), TokensError> {
        self.store.read_barrier(deadline).await.map_err(read_error)?;
        let found = self.store.state().get(&key(id)).ok_or(JoinTokenError::Unknown)?;
        Ok(parse(&found.value, id)?.check(secret, role, Timestamp::now())?)
    }

    pub(crate) fn all(&self) -> Result<Vec<TokenRecord>, TokensError> {
        let state = self.store.state();
        state
            .range(PREFIX.as_bytes(), None)
            .map(|found| parse(&found.value, &String::from_utf8_lossy(&found.key[PREFIX.len()..])))
            .collect()
    }
}

pub(super) fn put(record: &TokenRecord) -> Op {
    let value = serde_json::to_vec(record).expect("strings and timestamps always serialize to JSON");
    Op::Put { key: key(&record.id), value: value.into(), lease: 0 }
}

fn key(id: &str) -> Bytes {
    format!("{PREFIX}{id}").into()
}

fn parse(value: &[u8], id: &str) -> Result<TokenRecord, TokensError> {
    serde_json::from_slice(value).map_err(|source| TokensError::Record { id: id.to_owned(), source })
}

fn read_error(source: StoreError) -> TokensError {
    TokensError::Store { operation: "read", source }
}

fn write_error(source: StoreError) -> TokensError {
    TokensError::Store { operation: "write", source }
}
