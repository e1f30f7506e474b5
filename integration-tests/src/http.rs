//! A minimal HTTP GET client with timeouts, sufficient for querying the sample shop's `till` server.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

/// The connect and read timeout. A server on a neighbouring host responds within a millisecond, unless the machine is
/// busy.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: u64 = 1024 * 1024;

/// Returns the body of a 200 response. Any other response is an error.
pub fn get(address: SocketAddr, path: &str) -> Result<String> {
    let mut stream = connect(address)?;
    send_request(&mut stream, address, path, "close")?;
    let mut bytes = Vec::new();
    stream
        .take(MAX_RESPONSE_BYTES)
        .read_to_end(&mut bytes)
        .with_context(|| format!("read the response from {address}"))?;
    body(&bytes).with_context(|| format!("GET http://{address}{path}"))
}

fn connect(address: SocketAddr) -> Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, IO_TIMEOUT).with_context(|| format!("connect to {address}"))?;
    stream.set_read_timeout(Some(IO_TIMEOUT)).context("set the read timeout")?;
    Ok(stream)
}

fn send_request(stream: &mut TcpStream, address: SocketAddr, path: &str, connection: &str) -> Result<()> {
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: {connection}\r\n\r\n")
        .with_context(|| format!("send a request to {address}"))
}

/// A connection that is reused for several GET requests.
pub struct KeepAliveConnection {
    address: SocketAddr,
    stream: BufReader<TcpStream>,
    is_reusable: bool,
}

impl KeepAliveConnection {
    pub fn open(address: SocketAddr) -> Result<KeepAliveConnection> {
        Ok(KeepAliveConnection { address, stream: BufReader::new(connect(address)?), is_reusable: true })
    }

    /// Returns the body of a 200 response. Any other response is an error, after which the connection is unusable.
    pub fn get(&mut self, path: &str) -> Result<String> {
        send_request(self.stream.get_mut(), self.address, path, "keep-alive")?;
        let response = self.response().with_context(|| format!("read the response from {}", self.address))?;
        body(response.as_bytes()).with_context(|| format!("GET http://{}{path}", self.address))
    }

    /// Whether the connection can be reused, that is, the server has not sent `Connection: close`.
    pub fn is_reusable(&self) -> bool {
        self.is_reusable
    }

    fn response(&mut self) -> Result<String> {
        let (mut response, mut length) = (String::new(), 0_u64);
        while !response.ends_with("\r\n\r\n") {
            let start = response.len();
            ensure!(self.stream.read_line(&mut response)? > 0, "the connection was closed");
            let Some((name, value)) = response[start..].split_once(':') else { continue };
            match name.to_ascii_lowercase().as_str() {
                "content-length" => length = value.trim().parse()?,
                "connection" if value.trim().eq_ignore_ascii_case("close") => self.is_reusable = false,
                _ => {}
            }
        }
        self.stream.by_ref().take(length).read_to_string(&mut response)?;
        Ok(response)
    }
}

/// Returns the body of a 200 response. If the response has a `Content-Length`, the body must have that length.
fn body(response: &[u8]) -> Result<String> {
    const END_OF_HEAD: &[u8] = b"\r\n\r\n";
    let end = response.windows(END_OF_HEAD.len()).position(|bytes| bytes == END_OF_HEAD);
    let end = end.context("the response is truncated")?;
    let (head, body) = (String::from_utf8_lossy(&response[..end]), &response[end + END_OF_HEAD.len()..]);
    let status = head.lines().next().unwrap_or_default();
    if status.split(' ').nth(1) != Some("200") {
        bail!("unexpected response status: {status}");
    }
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    if let Some((_, value)) = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length")) {
        let length: usize = value.trim().parse().context("parse Content-Length")?;
        ensure!(body.len() == length, "the body has {} bytes, but Content-Length is {length}", body.len());
    }
    Ok(String::from_utf8_lossy(body).into_owned())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// The server accepts only one connection and answers two requests on it.
    #[test]
    fn keep_alive_connection_serves_several_requests() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("get the local address");
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let requests = BufReader::new(stream.try_clone().expect("a second handle")).lines();
            let ends = requests.map_while(Result::ok).filter(String::is_empty);
            for ((number, connection), _) in ["keep-alive", "close"].into_iter().enumerate().zip(ends) {
                let head = format!("HTTP/1.1 200 OK\r\nConnection: {connection}\r\nContent-Length: 2\r\n\r\n");
                write!(stream, "{head}#{number}").expect("write the response");
            }
        });
        let mut connection = KeepAliveConnection::open(address).unwrap();
        for (response, is_reusable) in [("#0", true), ("#1", false)] {
            assert_eq!(
                (connection.get("/").expect("get a response").as_str(), connection.is_reusable()),
                (response, is_reusable)
            );
        }
        server.join().expect("the server thread should not panic");
        assert!(connection.get("/").is_err());
    }

    #[test]
    fn only_complete_200_response_is_accepted() {
        assert_eq!(body(b"HTTP/1.1 200 OK\r\nA: b\r\n\r\nhello").expect("a complete response"), "hello");
        assert!(body(b"HTTP/1.1 503 Busy\r\n\r\nhello").is_err());
        assert!(body(b"HTTP/1.1 200 OK\r\n").is_err());
    }

    #[test]
    fn body_length_must_equal_content_length() {
        let response = |content: &[u8]| body(&[b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n", content].concat());
        assert_eq!(response(b"hello").expect("a complete response"), "hello");
        assert!(response(b"hell\xff").is_ok(), "the length counts bytes, not decoded text");
        assert!(response(b"hell").is_err());
        assert!(response(b"hello!").is_err());
    }
}
