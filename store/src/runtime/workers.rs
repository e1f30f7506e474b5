//! Runs work that blocks on disk I/O.

use std::future::{Future, pending};
use std::io;
use std::panic::{AssertUnwindSafe, resume_unwind};

use futures::FutureExt;
use futures::executor::block_on;
use tokio::sync::oneshot;

use super::priority_runtime::{raise_thread_priority, set_thread_nice};

/// Nice value for background work that no client waits for.
const BACKGROUND_NICE: i32 = 10;

/// How blocking disk work is executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Workers {
    /// On threads, which may block on the disk.
    #[default]
    Threads,
    /// As async tasks, for disks that never block: a simulation is single-threaded and models disk latency on its own
    /// clock.
    Tasks,
}

/// The panic payload used when a disk fails fatally ([`crate::Disk::give_up`]) without exiting the process. The task
/// then hangs forever, as if the whole member had stopped.
pub struct DiskFailed;

impl Workers {
    /// Starts a dedicated job on the critical path of Raft votes and client writes. As a thread, it gets raised
    /// priority.
    pub(crate) fn start(self, name: &str, job: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        match self {
            Workers::Threads => {
                let job = || {
                    raise_thread_priority();
                    block_on(job);
                };
                std::thread::Builder::new().name(name.to_owned()).spawn(job).map(drop)
            }
            Workers::Tasks => {
                tokio::spawn(hang_on_disk_failure(job));
                Ok(())
            }
        }
    }

    /// Runs work that may block and waits for the result. An error means that the work panicked.
    pub(crate) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        match self {
            Workers::Threads => tokio::task::spawn_blocking(work).await.map_err(io::Error::other),
            Workers::Tasks => Ok(hang_on_disk_failure(async { work() }).await),
        }
    }

    /// Runs long background work that no client waits for at low CPU priority. Threads that it starts inherit that
    /// priority.
    pub(crate) async fn run_low_priority<T: Send + 'static>(
        self,
        name: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        if self == Workers::Tasks {
            return self.run(work).await;
        }
        let (done, result) = oneshot::channel();
        let job = move || {
            set_thread_nice(BACKGROUND_NICE);
            drop(done.send(work()));
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(job)?;
        result.await.map_err(|_| io::Error::other("the background thread panicked"))
    }
}

async fn hang_on_disk_failure<T>(job: impl Future<Output = T>) -> T {
    match AssertUnwindSafe(job).catch_unwind().await {
        Ok(done) => done,
        Err(panic) if panic.is::<DiskFailed>() => pending().await,
        Err(panic) => resume_unwind(panic),
    }
}
