//! Finds the request lines in an HTTP/1 stream, and encodes the targets that hyper would reject.
//!
//! Bytes added inside a body would shift the start of the next request. The scanner therefore follows only framing that
//! has one reading. After anything else it leaves the rest of the connection unchanged, for hyper to judge.

use http::Uri;

use super::{HEADER, encode, is_unusual};

/// nginx accepts 8 KiB.
const MAX_LINE: usize = 16 * 1024;

#[derive(Default)]
pub(crate) struct Scanner {
    state: State,
    /// The incomplete line. Only a request line is held back; others have already been passed on.
    line: Vec<u8>,
    /// The number of body bytes that come before `state` applies.
    body_left: u64,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    RequestLine,
    Headers(Option<Framing>),
    ChunkSize,
    ChunkEnd,
    Trailers,
    Stopped,
}

#[derive(Clone, Copy, PartialEq)]
enum Framing {
    Length(u64),
    Chunked,
}

impl Scanner {
    /// Consumes the next `length` bytes if they need no scanning, and returns whether it did.
    pub(crate) fn skip(&mut self, length: usize) -> bool {
        let left = self.body_left.checked_sub(length as u64);
        self.body_left = left.unwrap_or(self.body_left);
        left.is_some() || self.state == State::Stopped
    }

    pub(crate) fn scan(&mut self, mut input: &[u8], output: &mut Vec<u8>) {
        while !self.skip(input.len()) {
            let (body, rest) = input.split_at(std::mem::take(&mut self.body_left) as usize);
            output.extend_from_slice(body);
            let end = rest.iter().position(|byte| *byte == b'\n').map_or(rest.len(), |index| index + 1);
            self.scan_line(&rest[..end], output);
            input = &rest[end..];
        }
        output.extend_from_slice(input);
    }

    /// `part` is a line, or as much of it as has arrived.
    fn scan_line(&mut self, part: &[u8], output: &mut Vec<u8>) {
        let is_request_line = self.state == State::RequestLine;
        if !is_request_line {
            output.extend_from_slice(part);
        }
        self.line.extend_from_slice(part);
        // A client of another protocol, such as TLS, may never send a line break.
        let is_binary = is_request_line && part.iter().any(|byte| byte.is_ascii_control() && !b"\r\n".contains(byte));
        let is_invalid = is_binary || self.line.len() > MAX_LINE;
        if !is_invalid && !part.ends_with(b"\n") {
            return;
        }
        let text = self.line.strip_suffix(b"\r\n").filter(|_| !is_invalid);
        (self.state, self.body_left) = text.and_then(|text| self.state.after(text)).unwrap_or((State::Stopped, 0));
        if is_request_line {
            let encoded = text.filter(|_| self.state != State::Stopped).and_then(encode_request_line);
            output.extend_from_slice(encoded.as_ref().unwrap_or(&self.line));
        }
        self.line.clear();
    }
}

impl State {
    /// Returns the next state and the number of body bytes before it, or `None` to stop.
    fn after(self, line: &[u8]) -> Option<(State, u64)> {
        Some(match (self, line) {
            (State::RequestLine | State::Headers(None) | State::Trailers, b"") => (State::RequestLine, 0),
            (State::Headers(Some(Framing::Length(length))), b"") => (State::RequestLine, length),
            (State::Headers(Some(Framing::Chunked)) | State::ChunkEnd, b"") => (State::ChunkSize, 0),
            (State::RequestLine, _) if line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0") => {
                (State::Headers(None), 0)
            }
            (State::Headers(framing), _) => (after_header(framing, line)?, 0),
            (State::ChunkSize, _) => match number(line, 16)? {
                0 => (State::Trailers, 0),
                length => (State::ChunkEnd, length),
            },
            _ => return None,
        })
    }
}

fn after_header(framing: Option<Framing>, line: &[u8]) -> Option<State> {
    let (name, rest) = line.split_at(line.iter().position(|byte| *byte == b':')?);
    let value = rest[1..].trim_ascii();
    let declared = if name.eq_ignore_ascii_case(b"content-length") {
        Framing::Length(number(value, 10)?)
    } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
        value.eq_ignore_ascii_case(b"chunked").then_some(Framing::Chunked)?
    } else {
        let is_plain = !name.eq_ignore_ascii_case(b"upgrade") && name.iter().all(u8::is_ascii_graphic);
        return is_plain.then_some(State::Headers(framing));
    };
    framing.is_none().then_some(State::Headers(Some(declared)))
}

fn number(digits: &[u8], radix: u32) -> Option<u64> {
    u64::from_str_radix(str::from_utf8(digits).ok()?, radix).ok().filter(|_| !digits.starts_with(b"+"))
}

/// Returns the line with an encoded target, followed by a header with the original, if hyper would reject that.
fn encode_request_line(line: &[u8]) -> Option<Vec<u8>> {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    let [method, target, version] = [words.next()?, words.next()?, words.next()?];
    if !target.iter().any(|byte| is_unusual(*byte)) || Uri::try_from(target).is_ok() {
        return None;
    }
    let header = format!("\r\n{HEADER}: ");
    Some([method, b" ", encode(target).as_bytes(), b" ", version, header.as_bytes(), target, b"\r\n"].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNUSUAL: &str = "GET /<a> HTTP/1.1\r\n\r\n";

    fn check(input: &str, expected: &str) {
        for size in [1, 2, 7, input.len()] {
            let mut scanner = Scanner::default();
            let mut output = Vec::new();
            for part in input.as_bytes().chunks(size) {
                scanner.scan(part, &mut output);
            }
            assert_eq!(String::from_utf8(output).unwrap(), expected, "in parts of {size}");
        }
    }

    #[test]
    fn request_after_a_body_is_encoded() {
        for rest in [
            "\r\n\r\n".to_owned(),
            format!("content-LENGTH:  21\r\n\r\n{UNUSUAL}"),
            format!("Transfer-Encoding: Chunked\r\n\r\n15\r\n{UNUSUAL}\r\n0\r\n\r\n"),
        ] {
            let first = format!("POST / HTTP/1.1\r\n{rest}");
            check(
                &format!("{first}{UNUSUAL}"),
                &format!("{first}GET /%3Ca%3E HTTP/1.1\r\nx-xebec-raw-target: /<a>\r\n\r\n"),
            );
        }
    }

    #[test]
    fn nothing_is_changed_after_ambiguous_framing_or_another_protocol() {
        for headers in [
            "Content-Length: 0\r\nContent-Length: 0",
            "Transfer-Encoding: chunked\r\nContent-Length: 0",
            "Transfer-Encoding: gzip, chunked",
            "Transfer-Encoding: chunked\r\n\r\n0;a=b",
            "Content-Length: +0",
            "Content-Length : 21",
            "A: b\nC: d",
            "Upgrade: websocket",
        ] {
            let input = format!("POST / HTTP/1.1\r\n{headers}\r\n\r\n{UNUSUAL}");
            check(&input, &input);
        }
        for input in [format!("PRI * HTTP/2.0\r\n\r\n{UNUSUAL}"), "\x16\x03".to_owned(), "<".repeat(MAX_LINE + 1)] {
            check(&input, &input);
        }
    }
}
