//! Parses the PROXY protocol header, in text (v1) or binary (v2) form, with which a load balancer reports the client of
//! a connection.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::io::{AsyncRead, AsyncReadExt};

/// Prefix of the binary form.
const SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
/// Maximum length of the text form, including CRLF.
const MAX_LINE_LENGTH: usize = 107;
/// Maximum length of the binary payload. Extensions such as the host name may follow the addresses, but real headers
/// are smaller than this.
const MAX_PAYLOAD_LENGTH: usize = 4096;
/// Version and command byte of the binary form: the connection is the load balancer's own (`LOCAL`) or a client's
/// (`PROXY`).
const LOCAL: u8 = 0x20;
const PROXY: u8 = 0x21;
const TCP_IPV4: u8 = 0x11;
const TCP_IPV6: u8 = 0x21;

/// Source and destination address.
type AddressPair = (SocketAddr, SocketAddr);

/// Reads the header and nothing beyond it. Returns `None` if the connection is the load balancer's own or the client is
/// unknown.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<AddressPair>> {
    let mut start = [0; SIGNATURE.len()];
    stream.read_exact(&mut start).await?;
    if start == SIGNATURE { read_binary(stream).await } else { read_line(stream, start.to_vec()).await }
}

async fn read_line(stream: &mut (impl AsyncRead + Unpin), mut line: Vec<u8>) -> io::Result<Option<AddressPair>> {
    while !line.ends_with(b"\r\n") {
        if !line.starts_with(b"PROXY ") || line.len() >= MAX_LINE_LENGTH {
            return Err(malformed());
        }
        line.push(stream.read_u8().await?);
    }
    let line = String::from_utf8(line).map_err(|_| malformed())?;
    let words: Vec<&str> = line.trim_end().split(' ').collect();
    match words[..] {
        ["PROXY", "UNKNOWN", ..] => Ok(None),
        ["PROXY", "TCP4" | "TCP6", from, to, from_port, to_port] => {
            let socket_addr =
                |address: &str, port: &str| Some(SocketAddr::new(address.parse().ok()?, port.parse().ok()?));
            socket_addr(from, from_port).zip(socket_addr(to, to_port)).map(Some).ok_or_else(malformed)
        }
        _ => Err(malformed()),
    }
}

async fn read_binary(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<AddressPair>> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let [command, family, length @ ..] = head;
    let length = usize::from(u16::from_be_bytes(length));
    if length > MAX_PAYLOAD_LENGTH {
        return Err(malformed());
    }
    let mut rest = vec![0; length];
    stream.read_exact(&mut rest).await?;
    match (command, family) {
        (PROXY, TCP_IPV4) => parse_addresses::<4>(&rest).map(Some).ok_or_else(malformed),
        (PROXY, TCP_IPV6) => parse_addresses::<16>(&rest).map(Some).ok_or_else(malformed),
        (PROXY | LOCAL, _) => Ok(None),
        _ => Err(malformed()),
    }
}

/// Parses two IP addresses followed by two ports.
fn parse_addresses<const LENGTH: usize>(bytes: &[u8]) -> Option<AddressPair>
where
    IpAddr: From<[u8; LENGTH]>,
{
    let (from, rest) = bytes.split_first_chunk::<LENGTH>()?;
    let (to, rest) = rest.split_first_chunk::<LENGTH>()?;
    let (from_port, rest) = rest.split_first_chunk::<2>()?;
    let to_port = rest.first_chunk::<2>()?;
    let socket_addr =
        |address: &[u8; LENGTH], port: &[u8; 2]| SocketAddr::new((*address).into(), u16::from_be_bytes(*port));
    Some((socket_addr(from, from_port), socket_addr(to, to_port)))
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "invalid PROXY protocol header")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the parsed addresses, and that the bytes after the header remain unread.
    async fn check(bytes: &[u8], expected: Option<(&str, &str)>) {
        let sent = [bytes, b"GET /"].concat();
        let mut rest = &sent[..];
        let parsed = read(&mut rest).await.unwrap();
        assert_eq!(parsed, expected.map(|(from, to)| (from.parse().unwrap(), to.parse().unwrap())), "{bytes:?}");
        assert_eq!(rest, b"GET /");
    }

    fn binary(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        let length = u16::try_from(rest.len()).unwrap().to_be_bytes();
        [&SIGNATURE[..], &[command, family], &length, rest].concat()
    }

    #[tokio::test]
    async fn text_and_binary_headers_are_parsed() {
        let (from, to) = ("192.0.2.1:258", "192.0.2.9:443");
        check(b"PROXY TCP4 192.0.2.1 192.0.2.9 258 443\r\n", Some((from, to))).await;
        check(b"PROXY TCP6 2001:db8::1 2001:db8::2 258 443\r\n", Some(("[2001:db8::1]:258", "[2001:db8::2]:443")))
            .await;
        check(b"PROXY UNKNOWN\r\n", None).await;
        let ipv4 = [192_u8, 0, 2, 1, 192, 0, 2, 9, 1, 2, 1, 187];
        check(&binary(PROXY, TCP_IPV4, &ipv4), Some((from, to))).await;
        check(&binary(PROXY, TCP_IPV4, &[&ipv4[..], &[4, 0, 1, 0]].concat()), Some((from, to))).await;
        let ipv6 = [&[0_u8; 15][..], &[1], &[0; 15], &[2], &[1, 2, 1, 187]].concat();
        check(&binary(PROXY, TCP_IPV6, &ipv6), Some(("[::1]:258", "[::2]:443"))).await;
        check(&binary(LOCAL, 0, &[]), None).await;
    }

    #[tokio::test]
    async fn malformed_headers_are_rejected() {
        let long = [&b"PROXY UNKNOWN "[..], &[b'x'; MAX_LINE_LENGTH], b"\r\n"].concat();
        for bytes in [
            &b"GET / HTTP/1.1\r\nhost: a.example\r\n\r\n"[..],
            b"PROXY TCP4 a b 1 2\r\n",
            b"PROXY TCP4 192.0.2.1 192.0.2.9\r\n",
            b"PROXY UNKNOWN",
            &long[..],
            &binary(PROXY, TCP_IPV4, &[192, 0, 2, 1])[..],
            &binary(0x31, TCP_IPV4, &[0; 12])[..],
            &binary(PROXY, TCP_IPV4, &[0; MAX_PAYLOAD_LENGTH + 1])[..],
        ] {
            assert!(read(&mut &*bytes).await.is_err(), "{bytes:?}");
        }
    }
}
