//! Runs CPU-heavy work without blocking other async tasks.
//!
//! CEL expressions are user code. Their cost budgets allow hundreds of milliseconds per write, during which a runtime
//! worker thread would serve no other request.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs `work` on this thread. If `may_be_slow` is set and the runtime is multi-threaded, the thread's other tasks are
/// first handed to another worker.
pub fn run_blocking<T>(may_be_slow: bool, work: impl FnOnce() -> T) -> T {
    let is_multi_thread =
        Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if may_be_slow && is_multi_thread { tokio::task::block_in_place(work) } else { work() }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    /// A runtime with one worker runs another task while the blocking work waits for that task.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_blocking_work() {
        let (sender, receiver) = mpsc::channel();
        let work = tokio::spawn(async move { run_blocking(true, || receiver.recv_timeout(Duration::from_secs(10))) });
        tokio::spawn(async move { sender.send("done").unwrap() });
        assert_eq!(work.await.unwrap(), Ok("done"));
    }

    #[tokio::test]
    async fn runs_inline_on_current_thread_runtime() {
        assert_eq!(run_blocking(true, || 1), 1);
    }
}
