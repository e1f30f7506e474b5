//! Threads that serve connections. Each has a runtime of its own, so a request stays on one core from the client to the pod and back, and
//! all requests that are ready take a step together, while its code is in the caches.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// All of them; at least one.
pub(super) struct Workers(Vec<Worker>);

struct Worker {
    runtime: Handle,
    /// Each of its connections holds this too.
    connections: Arc<()>,
}

impl Workers {
    /// When all is `over` they end, and with them whatever they serve.
    pub(super) fn start(count: NonZeroUsize, over: &CancellationToken) -> io::Result<Workers> {
        (0..count.get()).map(|_| Worker::start(over.clone())).collect::<io::Result<_>>().map(Workers)
    }

    /// Gives a connection to the one that has the fewest.
    pub(super) fn serve<F: Future<Output = ()> + Send>(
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
                Err(error) => tracing::warn!(%error, "cannot serve a connection"),
            }
            drop(counted);
        };
        tasks.spawn_on(serving, &worker.runtime);
    }
}

impl Worker {
    fn start(over: CancellationToken) -> io::Result<Worker> {
        let (made, runtime) = std::sync::mpsc::sync_channel(1);
        // A runtime may not be dropped within another, so it is made where it runs.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(made.send(Ok(runtime.handle().clone())));
                runtime.block_on(over.cancelled());
            }
            Err(error) => drop(made.send(Err(error))),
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
        let (over, tasks) = (CancellationToken::new(), TaskTracker::new());
        let workers = Workers::start(NonZeroUsize::new(2).unwrap(), &over).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ((tell, mut told), mut clients, mut threads) = (mpsc::channel(1), Vec::new(), Vec::new());
        let serve = async move |mut tcp: TcpStream| {
            tell.send(thread::current().id()).await.unwrap();
            drop(tcp.read_u8().await);
        };
        for _ in 0..4 {
            clients.push(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
            workers.serve(&tasks, listener.accept().await.unwrap().0, serve.clone());
            threads.push(told.recv().await.unwrap());
        }
        assert_ne!(threads[0], threads[1]);
        assert_eq!(threads[..2], threads[2..]);
        over.cancel();
        for mut client in clients {
            assert!(timeout(Duration::from_secs(30), client.read_u8()).await.expect("it is closed").is_err());
        }
    }
}
