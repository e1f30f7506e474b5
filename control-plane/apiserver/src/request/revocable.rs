//! Access that can end while a request is being served.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

/// In the extensions of a request whose credential can be revoked. Whatever outlives the response headers must hold it,
/// and stop when it ends: the credential is watched only for as long as a clone exists.
#[derive(Clone, Default)]
pub struct RevocableAccess(Arc<CancellationToken>);

impl RevocableAccess {
    /// Completes when the access ends.
    pub async fn ended(self) {
        self.0.cancelled().await;
    }

    /// Runs `work`, and drops it if there is an `access` and it ends first.
    pub async fn limit<T>(access: Option<Self>, work: impl Future<Output = T>) -> Option<T> {
        match access {
            Some(access) => access.0.run_until_cancelled(work).await,
            None => Some(work.await),
        }
    }

    pub(crate) fn end(&self) {
        self.0.cancel();
    }

    pub(crate) fn has_other_holders(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}
