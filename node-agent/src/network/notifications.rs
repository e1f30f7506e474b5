//! A netlink socket on which the kernel reports changes of this network namespace, whoever makes them.

use std::io;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, setsockopt, socket, sockopt,
};
use tokio::io::Interest;
use tokio::net::UnixDatagram;

use super::wire::frames;

/// How much the kernel queues before it drops notifications: enough for a block list of 100,000 addresses in one transaction. Only what
/// is queued takes memory.
const QUEUE: usize = 16 << 20;
/// Notifications have at most a few pages.
const DATAGRAM: usize = 32 << 10;
/// More than the queue holds, so only a sender that never pauses reaches it.
const MOST_DATAGRAMS: usize = 100_000;

/// See the module's documentation.
pub(super) struct Subscription {
    /// tokio has no type for netlink sockets. This one only serves to wait for it.
    socket: UnixDatagram,
    buffer: Vec<u8>,
}

impl Subscription {
    /// Subscribes to these multicast groups, numbered from 1 to 32.
    pub(super) fn open(protocol: SockProtocol, groups: &[u32]) -> io::Result<Subscription> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
        // Within a user namespace the machine's limit cannot be exceeded.
        setsockopt(&socket, sockopt::RcvBufForce, &QUEUE).or_else(|_| setsockopt(&socket, sockopt::RcvBuf, &QUEUE))?;
        let mask = groups.iter().fold(0, |mask, group| mask | (1 << (group - 1)));
        bind(socket.as_raw_fd(), &NetlinkAddr::new(0, mask))?;
        Ok(Subscription { socket: UnixDatagram::from_std(socket.into())?, buffer: vec![0; DATAGRAM] })
    }

    /// Waits for notifications; [`Subscription::drain`] must follow. Never ends without a subscription.
    pub(super) async fn wait(subscription: Option<&Subscription>) {
        if let Some(subscription) = subscription
            && subscription.socket.readable().await.is_ok()
        {
            // This tells tokio to wait for the next notification.
            let drained = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
            return drop(subscription.socket.try_io(Interest::READABLE, drained));
        }
        std::future::pending().await
    }

    /// Passes the type and the body of each queued notification to `take`. Returns false if some were lost.
    pub(super) fn drain(&mut self, mut take: impl FnMut(u16, &[u8])) -> bool {
        let mut is_complete = true;
        for _ in 0..MOST_DATAGRAMS {
            match recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::empty()) {
                Ok(length) => frames(&self.buffer[..length]).for_each(|(kind, body)| take(kind, body)),
                Err(Errno::EAGAIN) => return is_complete,
                Err(Errno::ENOBUFS) => is_complete = false,
                Err(_) => return false,
            }
        }
        false
    }
}
