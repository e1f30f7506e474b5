//! The DNS server's sockets, and how they are passed between processes.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use tokio_util::sync::CancellationToken;
use xebec_proto::task;

use crate::dns::{NameServer, server};

/// Room for the sockets of four addresses; two are in use.
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(8));

/// The non-blocking sockets of one address. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Sockets {
    pub(super) address: SocketAddr,
    udp: Arc<UdpSocket>,
    tcp: Arc<TcpListener>,
}

impl Sockets {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Sockets> {
        let (udp, tcp) = server::bind(address).await?;
        Sockets::new(udp.into_std()?, tcp.into_std()?)
    }

    fn new(udp: UdpSocket, tcp: TcpListener) -> io::Result<Sockets> {
        Ok(Sockets { address: udp.local_addr()?, udp: Arc::new(udp), tcp: Arc::new(tcp) })
    }

    /// Spawns a task that runs `server` on these sockets until `stop`.
    pub(super) fn serve(&self, server: &Arc<NameServer>, stop: &CancellationToken) {
        let (sockets, server, stop) = (self.clone(), server.clone(), stop.clone());
        let address = self.address;
        let open = move || std::future::ready(sockets.register());
        task::spawn(async move { stop.run_until_cancelled(server.keep_serving(address, open)).await });
    }

    fn register(&self) -> io::Result<(tokio::net::UdpSocket, tokio::net::TcpListener)> {
        let udp = tokio::net::UdpSocket::from_std(self.udp.try_clone()?)?;
        Ok((udp, tokio::net::TcpListener::from_std(self.tcp.try_clone()?)?))
    }
}

/// Sends one byte with the UDP and the TCP socket of each address, in this order.
pub(super) fn send(to: impl AsFd, socket_sets: &[Sockets]) -> io::Result<()> {
    let descriptors: Vec<BorrowedFd<'_>> =
        socket_sets.iter().flat_map(|sockets| [sockets.udp.as_fd(), sockets.tcp.as_fd()]).collect();
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !control.push(SendAncillaryMessage::ScmRights(&descriptors)) {
        return Err(io::Error::other("too many DNS sockets for one message"));
    }
    sendmsg(to, &[IoSlice::new(&[0])], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives what [`send`] sent. The result is empty if the peer has closed the connection. Blocking.
pub(super) fn receive(from: impl AsFd) -> io::Result<Vec<Sockets>> {
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(from, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let mut descriptors: Vec<OwnedFd> = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(rights) = message {
            descriptors.extend(rights);
        }
    }
    let mut descriptors = descriptors.into_iter();
    let pairs = std::iter::from_fn(|| descriptors.next().zip(descriptors.next()));
    pairs.map(|(udp, tcp)| Sockets::new(udp.into(), tcp.into())).collect()
}
