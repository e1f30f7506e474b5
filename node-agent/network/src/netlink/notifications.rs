//! A netlink socket on which the kernel reports changes to this network namespace, by any process.

use std::io;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, setsockopt, socket, sockopt,
};
use tokio::io::Interest;
use tokio::net::UnixDatagram;

use super::wire::frames;

/// Bytes that the kernel queues before it drops notifications. Only what is queued uses memory.
const QUEUE_BYTES: usize = 16 << 20;
/// Notifications are at most a few pages long.
const MAX_DATAGRAM_SIZE: usize = 32 << 10;
/// More than the queue holds, so only a sender that never pauses reaches this limit.
const MAX_DATAGRAMS_PER_DRAIN: usize = 100_000;

pub(crate) struct Subscription {
    /// tokio has no type for netlink sockets. This one is only used to wait for readiness.
    socket: UnixDatagram,
    buffer: Vec<u8>,
}

impl Subscription {
    /// Subscribes to these multicast groups, numbered from 1 to 32.
    pub(crate) fn open(protocol: SockProtocol, groups: &[u32]) -> io::Result<Subscription> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
        // In a user namespace the host's limit cannot be exceeded.
        setsockopt(&socket, sockopt::RcvBufForce, &QUEUE_BYTES)
            .or_else(|_| setsockopt(&socket, sockopt::RcvBuf, &QUEUE_BYTES))?;
        let mask = groups.iter().fold(0, |mask, group| mask | (1 << (group - 1)));
        bind(socket.as_raw_fd(), &NetlinkAddr::new(0, mask))?;
        Ok(Subscription { socket: UnixDatagram::from_std(socket.into())?, buffer: vec![0; MAX_DATAGRAM_SIZE] })
    }

    /// Waits for notifications; must be followed by [`Subscription::drain`]. Never returns if there is no subscription.
    pub(crate) async fn wait(subscription: Option<&Subscription>) {
        if let Some(subscription) = subscription
            && subscription.socket.readable().await.is_ok()
        {
            // Clears tokio's readiness, so that the next call waits for a new notification.
            let drained = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
            return drop(subscription.socket.try_io(Interest::READABLE, drained));
        }
        std::future::pending().await
    }

    /// Passes the type and the body of each queued notification to `on_notification`. Returns false if some were lost.
    pub(crate) fn drain(&mut self, mut on_notification: impl FnMut(u16, &[u8])) -> bool {
        let mut is_complete = true;
        for _ in 0..MAX_DATAGRAMS_PER_DRAIN {
            match recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::empty()) {
                Ok(length) => frames(&self.buffer[..length]).for_each(|(kind, body)| on_notification(kind, body)),
                Err(Errno::EAGAIN) => return is_complete,
                Err(Errno::ENOBUFS) => is_complete = false,
                Err(_) => return false,
            }
        }
        false
    }
}
