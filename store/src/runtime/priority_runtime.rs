//! High-priority threads for latency-sensitive work: in the store, the Raft engine, its heartbeats and votes, and the
//! peer listener.
//!
//! Client requests, including those forwarded by followers, and the changes they cause run on the runtime on which the
//! store was opened. Heartbeats therefore never wait for them, however many there are and however long they block a
//! thread. Where permitted, these threads also get priority over other processes: they need little CPU, but need it
//! promptly.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::BoxFuture;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

use super::Workers;

/// One thread may be blocked reading a file for a lagging peer.
const THREADS: usize = 2;
/// Subtracted from the nice value; gives about nine times the normal CPU share under contention.
const PRIORITY_BOOST: i32 = 10;

/// A runtime for latency-sensitive tasks. Dropping it cancels its tasks.
pub struct PriorityRuntime {
    handle: Handle,
    /// `None` in a simulation, which is single-threaded.
    runtime: Option<Runtime>,
}

impl Workers {
    /// Returns the runtime for latency-sensitive Raft tasks.
    pub(crate) fn priority_runtime(self) -> io::Result<PriorityRuntime> {
        if self == Workers::Tasks {
            return Ok(PriorityRuntime { handle: Handle::current(), runtime: None });
        }
        PriorityRuntime::start("xebec-raft", THREADS)
    }
}

impl PriorityRuntime {
    /// Starts a runtime with `threads` worker threads called `name`.
    pub fn start(name: &str, threads: usize) -> io::Result<PriorityRuntime> {
        let (default_nice, started) = (getpriority_process(None).unwrap_or_default(), Arc::new(AtomicUsize::new(0)));
        // Threads for blocking work start after the workers. They inherit the raised priority of the thread that spawns
        // them, so reset it.
        let on_thread_start = move || {
            if started.fetch_add(1, Ordering::Relaxed) < threads {
                raise_thread_priority()
            } else {
                set_thread_nice(default_nice)
            }
        };
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(threads).thread_name(name).on_thread_start(on_thread_start).enable_all();
        let runtime = runtime.build()?;
        Ok(PriorityRuntime { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub fn spawn<T: Send + 'static>(&self, task: BoxFuture<'static, T>) -> JoinHandle<T> {
        self.handle.spawn(task)
    }

    /// Runs `work` on the current thread; tasks that it spawns run on this runtime.
    pub(crate) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.handle.enter();
        work()
    }
}

impl Drop for PriorityRuntime {
    fn drop(&mut self) {
        // This may be dropped inside an async task, which must not block.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// Raises the priority of the current thread only.
pub(super) fn raise_thread_priority() {
    set_thread_nice(getpriority_process(None).unwrap_or_default() - PRIORITY_BOOST);
}

/// Sets the nice value of the current thread only. Failure, such as a lack of permission, is only logged.
pub(super) fn set_thread_nice(nice: i32) {
    if let Err(error) = setpriority_process(None, nice) {
        tracing::debug!(%error, nice, "failed to set thread priority");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn dedicated_workers_get_raised_priority_but_blocking_threads_do_not() {
        let default_nice = getpriority_process(None).unwrap();
        let runtime = Workers::Threads.priority_runtime().unwrap();
        let nice = || getpriority_process(None).unwrap();
        let thread_info = async move { (std::thread::current().name().map(str::to_owned), nice()) };
        let (name, worker) = runtime.spawn(Box::pin(thread_info)).await.unwrap();
        assert_eq!(name.as_deref(), Some("xebec-raft"));
        assert!(
            [default_nice - PRIORITY_BOOST, default_nice].contains(&worker),
            "nice value {worker}: expected a raised priority, or the default if raising is not permitted"
        );
        let blocking = async move { tokio::task::spawn_blocking(nice).await.unwrap() };
        assert_eq!(runtime.spawn(Box::pin(blocking)).await.unwrap(), default_nice);
    }
}
