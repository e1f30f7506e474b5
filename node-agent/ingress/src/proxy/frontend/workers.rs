//! Threads that serve connections. Each has its own runtime, so a request stays on one core from client to pod and
//! back, and all ready requests advance together while the code is in the CPU caches.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The pool of worker threads; never empty.
pub(in crate::proxy) struct Workers(Vec<Worker>);

struct Worker {
    runtime: Handle,
    /// Cloned for each connection, so the reference count measures the load.
    connections: Arc<()>,
}

impl Workers {
    /// Starts the threads. Cancelling `shutdown` stops them and drops their connections.
    pub(in crate::proxy) fn start(count: NonZeroUsize, shutdown: &CancellationToken) -> io::Result<Workers> {
        (0..count.get()).map(|_| Worker::start(shutdown.clone())).collect::<io::Result<_>>().map(Workers)
    }

    /// Assigns a connection to the thread with the fewest connections.
    pub(in crate::proxy) fn serve<F: Future<Output = ()> + Send>(
        &self,
        tasks: &TaskTracker,
        tcp: TcpStream,
        serve: impl FnOnce(TcpStream) -> F + Send + 'static,
    ) {
        let Some(worker) = self.0.iter().min_by_key(|worker| Arc::strong_count(&worker.connections)) else { return };
        let (counted, tcp) = (worker.connections.clone(), tcp.into_std());
        let serving = async move {
            match tcp.and_then(TcpStream::from_std) {
                Ok(tcp) => serve(tcp).await,
                Err(error) => tracing::warn!(%error, "failed to move connection to worker thread"),
            }
            drop(counted);
        };
        tasks.spawn_on(serving, &worker.runtime);
    }
}

impl Worker {
    fn start(shutdown: CancellationToken) -> io::Result<Worker> {
        let (handle_sender, runtime) = std::sync::mpsc::sync_channel(1);
        // A runtime must not be dropped inside another, so it is created on its own thread.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(handle_sender.send(Ok(runtime.handle().clone())));
                runtime.block_on(shutdown.cancelled());
            }
            Err(error) => drop(handle_sender.send(Err(error))),
        };
        thread::Builder::new().name("proxy".to_owned()).spawn(run)?;
        Ok(Worker { runtime: runtime.recv().map_err(io::Error::other)??, connections: Arc::default() })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn connections_spread_over_the_threads_and_end_with_them() {
        let (shutdown, tasks) = (CancellationToken::new(), TaskTracker::new());
        let workers = Workers::start(NonZeroUsize::new(2).unwrap(), &shutdown).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ((sender, mut receiver), mut clients, mut threads) = (mpsc::channel(1), Vec::new(), Vec::new());
        let serve = async move |mut tcp: TcpStream| {
            sender.send(thread::current().id()).await.unwrap();
            drop(tcp.read_u8().await);
        };
        for _ in 0..4 {
            clients.push(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
            workers.serve(&tasks, listener.accept().await.unwrap().0, serve.clone());
            threads.push(receiver.recv().await.unwrap());
        }
        assert_ne!(threads[0], threads[1]);
        assert_eq!(threads[..2], threads[2..]);
        shutdown.cancel();
        for mut client in clients {
            assert!(
                timeout(Duration::from_secs(30), client.read_u8()).await.expect("connection should be closed").is_err()
            );
        }
    }
}
