//! Limits concurrent connections to a port of a node. At the limit, the oldest connection that has not sent a request
//! is closed, so idle connections cannot lock out other clients. If all have sent a request, the new connection waits.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::{AbortHandle, JoinSet};

/// Records whether a connection has sent a request.
#[derive(Clone, Debug, Default)]
pub struct FirstRequest(Arc<AtomicBool>);

impl FirstRequest {
    /// Marks the request as received, which protects the connection from eviction.
    pub fn mark_received(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_received(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A bounded set of connection tasks. Dropping it aborts all of them.
#[derive(Debug)]
pub struct ConnectionLimiter {
    limit: usize,
    tasks: JoinSet<()>,
    /// Connections that have not sent a request yet, oldest first.
    idle: VecDeque<(FirstRequest, AbortHandle)>,
}

impl ConnectionLimiter {
    /// Creates an empty set that holds up to `limit` connections.
    pub fn with_limit(limit: usize) -> ConnectionLimiter {
        ConnectionLimiter { limit, tasks: JoinSet::new(), idle: VecDeque::new() }
    }

    /// Spawns a task for a new connection as soon as a slot is free.
    pub async fn spawn<F>(&mut self, serve: impl FnOnce(FirstRequest) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        while self.tasks.try_join_next().is_some() {}
        self.idle.retain(|(first_request, task)| !first_request.is_received() && !task.is_finished());
        if self.tasks.len() >= self.limit {
            if let Some((_, task)) = self.idle.pop_front() {
                task.abort();
            }
            self.tasks.join_next().await;
        }
        let first_request = FirstRequest::default();
        let task = self.tasks.spawn(serve(first_request.clone()));
        self.idle.push_back((first_request, task));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Weak;
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;

    /// Adds a connection that stays open. The returned reference dies when the connection is evicted.
    async fn connect(callers: &mut ConnectionLimiter, sends_request: bool) -> Weak<()> {
        let guard = Arc::new(());
        let handle = Arc::downgrade(&guard);
        let serve = |first_request: FirstRequest| {
            if sends_request {
                first_request.mark_received();
            }
            async move {
                std::future::pending::<()>().await;
                drop(guard);
            }
        };
        callers.spawn(serve).await;
        handle
    }

    async fn wait_for_response(answered: oneshot::Receiver<()>) {
        answered.await.unwrap();
    }

    #[tokio::test]
    async fn oldest_idle_connection_is_evicted() {
        let mut callers = ConnectionLimiter::with_limit(3);
        let mut handles = Vec::new();
        for sends_request in [true, false, false, false] {
            handles.push(connect(&mut callers, sends_request).await);
        }
        let is_open: Vec<bool> = handles.iter().map(|guard| guard.strong_count() > 0).collect();
        assert_eq!(is_open, [true, false, true, true]);
    }

    #[tokio::test]
    async fn connection_with_pending_request_is_not_evicted() {
        let mut callers = ConnectionLimiter::with_limit(1);
        let (answer, answered) = oneshot::channel::<()>();
        let serve = |first_request: FirstRequest| {
            first_request.mark_received();
            wait_for_response(answered)
        };
        callers.spawn(serve).await;
        let mut next = Box::pin(connect(&mut callers, true));
        assert!(tokio::time::timeout(Duration::ZERO, &mut next).await.is_err());
        answer.send(()).unwrap();
        assert_eq!(next.await.strong_count(), 1);
    }
}
