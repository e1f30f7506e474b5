//! Sends and receives UDP datagrams in batches. For small datagrams, the system call and waking the peer dominate the
//! cost.
//!
//! Nothing here is generic, because generic code would be compiled with the agent, which is optimized for size.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};

use nix::sys::socket::{MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg};
use rustix::net::addr::SocketAddrArg;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};

pub use crate::compat::deprecated_datagrams_aliases::*;

/// Maximum number of datagrams received per system call.
const BATCH_SIZE: usize = 32;

/// A buffer for a batch of received datagrams.
pub struct ReceiveBatch {
    bytes: Vec<u8>,
    /// Sender and length of each datagram in the batch.
    received: Vec<(Option<SocketAddr>, usize)>,
}

impl ReceiveBatch {
    /// Creates a buffer for datagrams of up to `max_size` bytes. Longer ones are truncated.
    pub fn new(max_size: usize) -> ReceiveBatch {
        ReceiveBatch { bytes: vec![0; max_size.max(1) * BATCH_SIZE], received: Vec::new() }
    }

    /// Receives the pending datagrams, replacing the previous batch. On a blocking socket, waits for the first one.
    pub fn receive(&mut self, socket: &dyn AsFd) -> io::Result<()> {
        self.received.clear();
        let max_size = self.bytes.len() / BATCH_SIZE;
        let mut buffers: Vec<_> = self.bytes.chunks_mut(max_size).map(|buffer| [IoSliceMut::new(buffer)]).collect();
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(BATCH_SIZE, None);
        let messages =
            recvmmsg(socket.as_fd().as_raw_fd(), &mut headers, &mut buffers, MsgFlags::MSG_WAITFORONE, None)?;
        self.received.extend(messages.map(|message| (message.address.as_ref().and_then(address), message.bytes)));
        Ok(())
    }

    /// Iterates over the datagrams and their senders.
    pub fn iter(&self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        let messages = self.received.iter().zip(self.bytes.chunks(self.bytes.len() / BATCH_SIZE));
        messages.filter_map(|((sender, length), buffer)| Some(((*sender)?, buffer.get(..*length)?)))
    }
}

fn address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| SocketAddr::from(*address));
    v4.or_else(|| address.as_sockaddr_in6().map(|address| SocketAddr::from(*address)))
}

/// Sends as many of the datagrams as possible, in order, and returns how many were sent. Fails only if the first one
/// cannot be sent.
pub fn send(socket: &dyn AsFd, datagrams: &[(SocketAddr, Vec<u8>)]) -> io::Result<usize> {
    let parts =
        datagrams.iter().map(|(to, bytes)| (to.as_any(), [IoSlice::new(bytes)], SendAncillaryBuffer::default()));
    let mut parts: Vec<_> = parts.collect();
    let mut headers: Vec<_> =
        parts.iter_mut().map(|(to, bytes, ancillary)| MMsgHdr::new_with_addr(to, bytes, ancillary)).collect();
    Ok(sendmmsg(socket, &mut headers, SendFlags::empty())?)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::time::Duration;

    use super::*;

    #[test]
    fn datagrams_arrive_in_order_with_their_sender() {
        let [from, to] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        to.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let datagrams: Vec<_> =
            (0..40_u8).map(|length| (to.local_addr().unwrap(), vec![length; length.into()])).collect();
        assert_eq!(send(&from, &datagrams).unwrap(), 40);
        let (mut batch, mut got) = (ReceiveBatch::new(35), Vec::new());
        while got.len() < 40 {
            batch.receive(&to).unwrap();
            got.extend(batch.iter().map(|(sender, bytes)| (sender, bytes.to_vec())));
        }
        let expected = (0..40_u8).map(|length| (from.local_addr().unwrap(), vec![length; length.min(35).into()]));
        assert_eq!(got, expected.collect::<Vec<_>>());
    }

    #[test]
    fn unsendable_datagram_ends_the_batch_and_fails_the_next_call() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let datagrams = [1, 70_000, 1].map(|length| (socket.local_addr().unwrap(), vec![0; length]));
        assert_eq!(send(&socket, &datagrams).unwrap(), 1);
        assert!(send(&socket, &datagrams[1..]).is_err());
    }
}
