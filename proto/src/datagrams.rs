//! Many datagrams by one system call. Where they are small, the call and the waking of the other end cost more than all else.
//!
//! Nothing here is generic: it would be compiled with the agent, for size.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};

use nix::sys::socket::{MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg};
use rustix::net::addr::SocketAddrArg;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};

/// Datagrams of one call.
const MOST: usize = 32;

/// Room for datagrams that come.
pub struct Inbox {
    bytes: Vec<u8>,
    /// Senders and lengths of those that are there.
    received: Vec<(Option<SocketAddr>, usize)>,
}

impl Inbox {
    /// For datagrams of at most so many bytes; longer ones are cut.
    pub fn new(largest: usize) -> Inbox {
        Inbox { bytes: vec![0; largest.max(1) * MOST], received: Vec::new() }
    }

    /// Takes those that have come, in place of the last ones. A socket that blocks waits for the first.
    pub fn receive(&mut self, socket: &dyn AsFd) -> io::Result<()> {
        self.received.clear();
        let largest = self.bytes.len() / MOST;
        let mut rooms: Vec<_> = self.bytes.chunks_mut(largest).map(|room| [IoSliceMut::new(room)]).collect();
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(MOST, None);
        let all = recvmmsg(socket.as_fd().as_raw_fd(), &mut headers, &mut rooms, MsgFlags::MSG_WAITFORONE, None)?;
        self.received.extend(all.map(|one| (one.address.as_ref().and_then(address), one.bytes)));
        Ok(())
    }

    /// Each with its sender.
    pub fn iter(&self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        let all = self.received.iter().zip(self.bytes.chunks(self.bytes.len() / MOST));
        all.filter_map(|((sender, length), room)| Some(((*sender)?, room.get(..*length)?)))
    }
}

fn address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| SocketAddr::from(*address));
    v4.or_else(|| address.as_sockaddr_in6().map(|address| SocketAddr::from(*address)))
}

/// Sends the first of these and as many more as can be, and says how many that were. An error is that of the first.
pub fn send(socket: &dyn AsFd, datagrams: &[(SocketAddr, Vec<u8>)]) -> io::Result<usize> {
    let parts =
        datagrams.iter().map(|(to, bytes)| (to.as_any(), [IoSlice::new(bytes)], SendAncillaryBuffer::default()));
    let mut parts: Vec<_> = parts.collect();
    let mut headers: Vec<_> =
        parts.iter_mut().map(|(to, bytes, none)| MMsgHdr::new_with_addr(to, bytes, none)).collect();
    Ok(sendmmsg(socket, &mut headers, SendFlags::empty())?)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::time::Duration;

    use super::*;

    #[test]
    fn all_come_in_order_with_their_sender() {
        let [from, to] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        to.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let datagrams: Vec<_> =
            (0..40_u8).map(|length| (to.local_addr().unwrap(), vec![length; length.into()])).collect();
        assert_eq!(send(&from, &datagrams).unwrap(), 40);
        let (mut inbox, mut got) = (Inbox::new(35), Vec::new());
        while got.len() < 40 {
            inbox.receive(&to).unwrap();
            got.extend(inbox.iter().map(|(sender, bytes)| (sender, bytes.to_vec())));
        }
        let expected = (0..40_u8).map(|length| (from.local_addr().unwrap(), vec![length; length.min(35).into()]));
        assert_eq!(got, expected.collect::<Vec<_>>());
    }

    #[test]
    fn one_that_cannot_be_sent_ends_the_call_and_fails_the_next() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let datagrams = [1, 70_000, 1].map(|length| (socket.local_addr().unwrap(), vec![0; length]));
        assert_eq!(send(&socket, &datagrams).unwrap(), 1);
        assert!(send(&socket, &datagrams[1..]).is_err());
    }
}
