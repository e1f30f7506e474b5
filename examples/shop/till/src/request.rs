//! A minimal HTTP/1.1 parser: reads the request line and the `Connection` header, and ignores bodies.

use std::io::{BufRead, BufReader, Read};

/// Maximum size of the request head in bytes; the rest is not read.
const MAX_HEAD_BYTES: u64 = 8 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    /// Whether the client sent `Connection: keep-alive`.
    pub(crate) keep_alive: bool,
}

impl Request {
    /// Reads up to the empty line that ends the headers. Returns `None` if the input is not HTTP or is too long.
    pub(crate) fn read(stream: impl Read) -> std::io::Result<Option<Request>> {
        let mut lines = BufReader::new(stream.take(MAX_HEAD_BYTES));
        let mut request_line = String::new();
        lines.read_line(&mut request_line)?;
        let mut keep_alive = false;
        loop {
            let mut header = String::new();
            if lines.read_line(&mut header)? == 0 {
                return Ok(None);
            }
            if header.trim_end().is_empty() {
                return Ok(Request::parse(&request_line).map(|request| Request { keep_alive, ..request }));
            }
            keep_alive |= header.trim_end().eq_ignore_ascii_case("connection: keep-alive");
        }
    }

    fn parse(line: &str) -> Option<Request> {
        let mut words = line.split_ascii_whitespace();
        let (method, target, version) = (words.next()?, words.next()?, words.next()?);
        let path = target.split('?').next().unwrap_or(target);
        let request = || Request { method: method.to_owned(), path: path.to_owned(), keep_alive: false };
        version.starts_with("HTTP/1.").then(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(wire: &str, expected: Option<(&str, &str)>) {
        let read = Request::read(wire.as_bytes()).expect("reading from memory");
        let read = read.as_ref().map(|request| (request.method.as_str(), request.path.as_str()));
        assert_eq!(read, expected, "{wire:?}");
    }

    #[test]
    fn keep_alive_header_is_recognized() {
        let keep_alive = |header: &str| {
            let wire = format!("GET / HTTP/1.1\r\n{header}\r\n\r\n");
            Request::read(wire.as_bytes()).expect("reading from memory").unwrap().keep_alive
        };
        assert_eq!(["Connection: keep-alive", "Connection: close", "Host: till"].map(keep_alive), [true, false, false]);
    }

    #[test]
    fn path_is_read_without_its_query() {
        check("GET /healthz?probe=1 HTTP/1.1\r\nHost: till\r\n\r\n", Some(("GET", "/healthz")));
    }

    #[test]
    fn non_http_input_is_rejected() {
        check("\r\n\r\n", None);
        check("HELLO\r\n\r\n", None);
        check("GET / SPDY/3\r\n\r\n", None);
        check("GET / HTTP/1.1\r\nHost: cut off", None);
    }

    #[test]
    fn oversized_headers_are_rejected() {
        check(&format!("GET / HTTP/1.1\r\n{}", "X: y\r\n".repeat(10_000)), None);
    }
}
