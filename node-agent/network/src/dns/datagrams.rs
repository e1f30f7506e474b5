//! Receives UDP queries and sends replies in batches, on dedicated threads. A socket registered with the async runtime
//! would wake an idle runtime thread for every datagram received or sent, which costs a fifth of the time.

use std::convert::Infallible;
use std::io::{self, PipeReader};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::thread::{self, available_parallelism};

use futures::future::BoxFuture;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::task::TaskTracker;
use xebec_proto::datagrams::{self, ReceiveBatch};

/// A query is a single datagram of 512 bytes, or slightly more.
const MAX_REQUEST_SIZE: usize = 4096;

/// The reply to a query, either ready or pending. `None` means that no reply is sent.
pub(super) enum UdpReply {
    /// The reply is ready.
    Now(Option<Vec<u8>>),
    /// The reply is pending until the future completes.
    Later(BoxFuture<'static, Option<Vec<u8>>>),
}

/// Serves queries until the socket fails or the future is dropped. The socket must be non-blocking. Each thread gets
/// its own handler from `new_handler`. Afterwards, `in_flight` becomes empty once all queries that were read have been
/// answered.
pub(super) async fn serve<A>(
    socket: UdpSocket,
    in_flight: &TaskTracker,
    new_handler: impl Fn() -> A,
) -> io::Result<Infallible>
where
    A: FnMut(IpAddr, &[u8]) -> UdpReply + Send + 'static,
{
    let (socket, (shutdown, _shutdown_writer), (exit_sender, mut first_error)) =
        (Arc::new(socket), io::pipe()?, mpsc::channel(1));
    for _ in 0..thread_count(available_parallelism().map_or(1, usize::from)) {
        let (socket, shutdown, answer, exit_sender) =
            (socket.clone(), shutdown.try_clone()?, new_handler(), ExitReporter(exit_sender.clone()));
        let (runtime, running) = (Handle::current(), in_flight.token());
        thread::Builder::new().name("dns".to_owned()).spawn(move || {
            let _runtime_guard = runtime.enter();
            if let Err(error) = serve_until_shutdown(&socket, &shutdown, running.task_tracker(), answer) {
                exit_sender.report(error);
            }
        })?;
    }
    Err(first_error.recv().await.unwrap_or_else(|| io::ErrorKind::BrokenPipe.into()))
}

/// Reports why a thread exited, even on a panic. Only the first error is delivered.
struct ExitReporter(mpsc::Sender<io::Error>);

impl ExitReporter {
    fn report(&self, error: io::Error) {
        drop(self.0.try_send(error));
    }
}

impl Drop for ExitReporter {
    fn drop(&mut self) {
        self.report(io::Error::other("a DNS server thread exited"));
    }
}

/// Serves queries until the write end of the pipe is closed.
fn serve_until_shutdown(
    socket: &Arc<UdpSocket>,
    shutdown: &PipeReader,
    in_flight: &TaskTracker,
    mut answer: impl FnMut(IpAddr, &[u8]) -> UdpReply,
) -> io::Result<()> {
    let (mut inbox, mut ready) = (ReceiveBatch::new(MAX_REQUEST_SIZE), Vec::new());
    while wait_for_query(socket, shutdown)? {
        match inbox.receive(socket) {
            // Another thread read the datagram first.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            received => received?,
        }
        for (client, request) in inbox.iter() {
            match answer(client.ip(), request) {
                UdpReply::Now(reply) => ready.extend(reply.map(|reply| (client, reply))),
                UdpReply::Later(reply) => drop(in_flight.spawn(send_later(socket.clone(), client, reply))),
            }
        }
        send(socket, &ready);
        ready.clear();
    }
    Ok(())
}

/// Waits for a query or for shutdown. Returns `false` on shutdown.
fn wait_for_query(socket: &UdpSocket, shutdown: &PipeReader) -> io::Result<bool> {
    let mut poll_fds = [shutdown.as_fd(), socket.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
    match poll(&mut poll_fds, PollTimeout::NONE) {
        Ok(_) | Err(nix::Error::EINTR) => Ok(poll_fds[0].any() == Some(false)),
        Err(error) => Err(error.into()),
    }
}

/// Returns the number of server threads. It is capped so that pods that flood the server leave at least half of the
/// CPUs to the rest of the node, and because each query wakes all waiting threads.
fn thread_count(processors: usize) -> usize {
    (processors / 2).clamp(1, 4)
}

async fn send_later(socket: Arc<UdpSocket>, client: SocketAddr, reply: impl Future<Output = Option<Vec<u8>>>) {
    if let Some(reply) = reply.await {
        send(&socket, &[(client, reply)]);
    }
}

/// Sends the replies. One that does not fit in the kernel's buffer is dropped, like any datagram, and does not block
/// the others.
fn send(socket: &UdpSocket, mut replies: &[(SocketAddr, Vec<u8>)]) {
    while let Some((client, _)) = replies.first() {
        let sent = datagrams::send(socket, replies);
        let sent = sent.inspect_err(|error| tracing::debug!(%client, %error, "failed to send DNS response"));
        replies = replies.get(sent.unwrap_or_default().max(1)..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::watch;
    use tokio::time::timeout;
    use xebec_test_support::wait;

    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(30);

    #[test]
    fn thread_count_is_half_the_cpus_up_to_four() {
        assert_eq!([1, 2, 4, 8, 64].map(thread_count), [1, 1, 2, 4, 4]);
    }

    #[tokio::test]
    async fn slow_query_does_not_block_others_and_shutdown_frees_the_port() {
        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let (open, opened) = watch::channel(false);
        let answer = move |_, request: &[u8]| match request {
            b"slow" => UdpReply::Later(Box::pin(delayed_reply(opened.clone()))),
            other => UdpReply::Now(Some(other.to_vec())),
        };
        let serving = tokio::spawn(async move {
            serve(socket.into_std().unwrap(), &TaskTracker::new(), move || answer.clone()).await
        });
        let (client, mut reply) = (tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap(), [0; 4]);
        for request in [b"slow", b"fast"] {
            client.send_to(request, address).await.unwrap();
        }
        for expected in [b"fast", b"late"] {
            timeout(TEST_TIMEOUT, client.recv(&mut reply)).await.unwrap().unwrap();
            assert_eq!(&reply, expected);
            open.send_replace(true);
        }
        serving.abort();
        assert!(
            wait::becomes_true_async(TEST_TIMEOUT, || UdpSocket::bind(address).is_ok()).await,
            "the threads exit and release the port"
        );
    }

    async fn delayed_reply(mut opened: watch::Receiver<bool>) -> Option<Vec<u8>> {
        opened.wait_for(|is_open| *is_open).await.ok().map(|_| b"late".to_vec())
    }
}
