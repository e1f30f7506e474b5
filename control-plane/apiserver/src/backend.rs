//! The part of the store that the registry uses. It is a trait so that this crate's tests can run on the pure state
//! machine.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use xebec_kv::{State, Txn, TxnOutcome};
use xebec_store::{Store, StoreError};

/// Transactions, leases and linearizable reads.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Runs a transaction. When this returns, it is durable on a majority.
    async fn txn(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError>;
    /// Like [`Self::txn`], for a transaction that leads to a deletion. It is accepted even when the disk is nearly
    /// full.
    async fn txn_freeing(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.txn(txn, deadline).await
    }
    /// Returns a lease for keys that must expire `ttl` after they are written, or slightly later. Many keys share one
    /// lease.
    async fn shared_lease(&self, ttl: Duration, deadline: Instant) -> Result<u64, StoreError>;
    /// Waits until this master has applied every previously acknowledged write, and returns the applied revision.
    async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError>;
    /// The applied state, including history.
    fn state(&self) -> Arc<State>;
}

#[async_trait]
impl Backend for Store {
    async fn txn(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        Store::txn(self, txn, deadline).await
    }

    async fn txn_freeing(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        Store::txn_freeing(self, txn, deadline).await
    }

    async fn shared_lease(&self, ttl: Duration, deadline: Instant) -> Result<u64, StoreError> {
        Store::shared_lease(self, ttl, deadline).await
    }

    async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError> {
        Store::read_barrier(self, deadline).await
    }

    fn state(&self) -> Arc<State> {
        Store::state(self)
    }
}

/// Converts a store error to a gRPC status.
pub fn store_status(error: StoreError) -> tonic::Status {
    let message = error.to_string();
    match error {
        StoreError::NotLeader { .. }
        | StoreError::NoQuorum
        | StoreError::Removed { .. }
        | StoreError::Stopped { .. } => tonic::Status::unavailable(message),
        StoreError::Timeout => tonic::Status::deadline_exceeded(message),
        StoreError::Overloaded | StoreError::NoSpace => tonic::Status::resource_exhausted(message),
        StoreError::MembershipBusy => tonic::Status::aborted(message),
        StoreError::LastMember => tonic::Status::failed_precondition(message),
        StoreError::UnknownMember { .. } => tonic::Status::not_found(message),
        StoreError::MemberConflict { .. } => tonic::Status::already_exists(message),
        StoreError::Rejected(rejection) => {
            tonic::Status::internal(format!("the store rejected the request: {rejection}"))
        }
        _ => tonic::Status::internal(message),
    }
}
