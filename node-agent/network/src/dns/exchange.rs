//! Sends one request to one upstream server and receives its reply.
//!
//! Each request uses its own socket, and so a random source port, and a random ID: a spoofed reply has to guess both. A
//! reply is accepted only if it repeats the question.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use xebec_node_plan::network::dns::{Protocol, Upstream};

use super::Transport;
use super::cache::skip_name;

/// A UDP request without a reply after this long is resent once.
const RESEND_DELAY: Duration = Duration::from_millis(1500);
/// A client may have advertised a UDP payload size this large.
const MAX_DATAGRAM_SIZE: usize = 65_535;
const HEADER_LEN: usize = 12;
const IS_REPLY: u8 = 0x80;

/// Sends the request and waits for the reply, which is returned with the request's original ID.
pub(super) async fn query_upstream<F: FnOnce() -> TlsConnector>(
    server: &Upstream,
    request: &[u8],
    transport: Transport,
    tls: &LazyLock<TlsConnector, F>,
) -> io::Result<Vec<u8>> {
    let query = with_id(request, &rand::random::<[u8; 2]>());
    let address = server.address;
    let reply = match (&server.protocol, transport) {
        (Protocol::Dns, Transport::Udp) => query_over_udp(address, &query).await?,
        (Protocol::Dns | Protocol::Tcp, _) => query_over_stream(TcpStream::connect(address).await?, &query).await?,
        (Protocol::Tls(name), _) => {
            let name = match name.as_str() {
                "" => ServerName::from(address.ip()),
                name => ServerName::try_from(name.to_owned()).map_err(io::Error::other)?,
            };
            let stream = TcpStream::connect(address).await?;
            query_over_stream(tls.connect(name, stream).await?, &query).await?
        }
    };
    if !is_reply_to(&query, &reply) {
        return Err(io::Error::other("the upstream server's reply does not match the query"));
    }
    Ok(with_id(&reply, &request[..2]))
}

async fn query_over_stream(mut stream: impl AsyncRead + AsyncWrite + Unpin, query: &[u8]) -> io::Result<Vec<u8>> {
    write(&mut stream, query).await?;
    read(&mut stream).await
}

async fn query_over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let local_address = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(local_address, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    if let Ok(reply) = timeout(RESEND_DELAY, reply(&socket, query)).await {
        return reply;
    }
    socket.send(query).await?;
    reply(&socket, query).await
}

async fn reply(socket: &UdpSocket, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut reply = vec![0; MAX_DATAGRAM_SIZE];
    loop {
        let length = socket.recv(&mut reply).await?;
        if is_reply_to(query, &reply[..length]) {
            reply.truncate(length);
            return Ok(reply);
        }
    }
}

/// Whether `reply` has the ID and the question of the request.
fn is_reply_to(query: &[u8], reply: &[u8]) -> bool {
    let Some(end) = skip_name(query, HEADER_LEN).map(|end| end + 4) else { return false };
    let Some(question) = reply.get(HEADER_LEN..end) else { return false };
    reply[..2] == query[..2] && reply[2] & IS_REPLY != 0 && question.eq_ignore_ascii_case(&query[HEADER_LEN..end])
}

fn with_id(message: &[u8], id: &[u8]) -> Vec<u8> {
    [id, &message[2..]].concat()
}

/// Reads a length-prefixed message from a stream.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut message = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes a length-prefixed message to a stream.
pub(super) async fn write(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await?;
    stream.flush().await
}
