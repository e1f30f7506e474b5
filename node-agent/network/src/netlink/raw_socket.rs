//! A raw netlink socket for the kernel subsystems that rtnetlink does not cover: connection tracking, and WireGuard
//! over generic netlink.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};
use xebec_proto::task;

use super::wire::{Message, messages};

/// In seconds. The kernel responds at once or not at all.
const RECEIVE_TIMEOUT_SECONDS: i64 = 1;
/// Enough to read a table of a million entries.
const DEADLINE: Duration = Duration::from_secs(5);
/// The kernel's messages are at most a few pages long.
const BUFFER_SIZE: usize = 64 << 10;

/// Runs a query on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    query: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    task::spawn_blocking(query).await.map_err(io::Error::other).flatten()
}

/// A socket in the network namespace of the thread that opened it. All calls block.
pub(crate) struct RawNetlinkSocket(OwnedFd);

impl RawNetlinkSocket {
    pub(crate) fn open(protocol: SockProtocol) -> io::Result<RawNetlinkSocket> {
        let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(RECEIVE_TIMEOUT_SECONDS))?;
        Ok(RawNetlinkSocket(socket))
    }

    /// Sends a request, and passes each entry of the response to `on_entry`.
    pub(crate) fn query(&self, request: &[u8], on_entry: impl FnMut(&[u8])) -> io::Result<()> {
        self.query_within(DEADLINE, request, on_entry)
    }

    pub(crate) fn query_within(
        &self,
        timeout: Duration,
        request: &[u8],
        mut on_entry: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        send(self.0.as_raw_fd(), request, MsgFlags::empty())?;
        let deadline = Instant::now() + timeout;
        let mut buffer = vec![0; BUFFER_SIZE];
        loop {
            let length = recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
            for message in messages(&buffer[..length]) {
                match message {
                    Message::Entry(entry) => on_entry(entry),
                    Message::End(0) => return Ok(()),
                    Message::End(errno) => return Err(io::Error::from_raw_os_error(errno)),
                }
            }
            if Instant::now() > deadline {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }
}
