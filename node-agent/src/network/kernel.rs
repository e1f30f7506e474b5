//! Asks the parts of the kernel for which `netlink.rs` has no words: connection tracking, and WireGuard by generic netlink.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

use super::wire::{Message, messages};

/// The kernel answers at once or not at all.
const ANSWER: i64 = 1;
/// A table of a million entries is read in less.
const DEADLINE: Duration = Duration::from_secs(5);
/// The kernel's messages have at most a few pages.
const BUFFER: usize = 64 << 10;

/// Runs a query on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    query: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(query).await.map_err(io::Error::other).flatten()
}

/// A socket in the network namespace of the thread that opened it. All calls block.
pub(super) struct Kernel(OwnedFd);

impl Kernel {
    pub(super) fn open(protocol: SockProtocol) -> io::Result<Kernel> {
        let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(ANSWER))?;
        Ok(Kernel(socket))
    }

    /// Sends a request, and takes the entries of the answer until its end.
    pub(super) fn ask(&self, request: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<()> {
        send(self.0.as_raw_fd(), request, MsgFlags::empty())?;
        let end = Instant::now() + DEADLINE;
        let mut buffer = vec![0; BUFFER];
        loop {
            let length = recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
            for message in messages(&buffer[..length]) {
                match message {
                    Message::Entry(entry) => take(entry),
                    Message::End(0) => return Ok(()),
                    Message::End(errno) => return Err(io::Error::from_raw_os_error(errno)),
                }
            }
            if Instant::now() > end {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }
}
