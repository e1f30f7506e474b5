//! An HTTP/1 request, read fully into memory.

use std::io::Read;

use anyhow::{Context, Result, bail, ensure};

const MAX_HEAD_BYTES: usize = 64 * 1024;
/// Room for two copies of an object as masters send it, with a margin.
const MAX_BODY_BYTES: usize = 8 * 1024 * 1024;

#[derive(Default)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// The path with its query.
    pub(crate) uri: String,
    /// Header names are in lower case.
    headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
    /// The client certificate in DER, already verified against the CA.
    pub(crate) certificate: Option<Vec<u8>>,
}

impl Request {
    pub(crate) fn read(stream: &mut impl Read) -> Result<Request> {
        let mut bytes = Vec::new();
        let end = loop {
            if let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") {
                break end;
            }
            ensure!(bytes.len() < MAX_HEAD_BYTES, "the request head is too long");
            read_more(stream, &mut bytes)?;
        };
        let mut request =
            Request::parse_head(std::str::from_utf8(&bytes[..end]).context("the request head is not UTF-8")?)?;
        let length = request.length()?;
        let mut body = bytes.split_off(end + 4);
        while body.len() < length {
            read_more(stream, &mut body)?;
        }
        request.body = body;
        Ok(request)
    }

    fn parse_head(head: &str) -> Result<Request> {
        let mut lines = head.split("\r\n");
        let mut words = lines.next().unwrap_or_default().split(' ').map(str::to_owned);
        let (method, uri) = (words.next().unwrap_or_default(), words.next().context("the request line has no path")?);
        let header = |line: &str| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_ascii_lowercase(), value.trim().to_owned()))
        };
        let headers = lines.map(|line| header(line).with_context(|| format!("invalid header line {line:?}")));
        Ok(Request { method, uri, headers: headers.collect::<Result<_>>()?, ..Request::default() })
    }

    fn length(&self) -> Result<usize> {
        if self.header_values("transfer-encoding").next().is_some() {
            bail!("chunked bodies are not supported");
        }
        let length = self.header_values("content-length").next().map_or(Ok(0), str::parse).context("content-length")?;
        ensure!(length <= MAX_BODY_BYTES, "the body is too long");
        Ok(length)
    }

    /// The path without its query.
    pub(crate) fn path(&self) -> &str {
        self.uri.split('?').next().unwrap_or_default()
    }

    /// Returns all values of the header `name`, which must be in lower case.
    pub(crate) fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns all headers whose names start with `prefix`, with the prefix removed.
    pub(crate) fn headers_with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.headers.iter().filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    /// Returns the query parameters listed in `names`, without decoding them.
    pub(crate) fn parameters(&self, names: &[&str]) -> String {
        let query = self.uri.split_once('?').map_or("", |(_, query)| query);
        let is_wanted = |part: &&str| names.contains(&part.split('=').next().unwrap_or_default());
        query.split('&').filter(is_wanted).collect::<Vec<_>>().join("&")
    }
}

fn read_more(stream: &mut impl Read, bytes: &mut Vec<u8>) -> Result<()> {
    let mut buffer = [0; 16 * 1024];
    let count = stream.read(&mut buffer).context("read the request")?;
    ensure!(count > 0, "the request is truncated");
    bytes.extend_from_slice(&buffer[..count]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_head_query_and_body() {
        let text = "POST /a?limit=5&labelSelector=x%3Dy HTTP/1.1\r\nX-Remote-Group: a\r\nx-remote-group: b\r\ncontent-length: 2\r\n\r\nhi";
        let request = Request::read(&mut text.as_bytes()).unwrap();
        assert_eq!((request.method.as_str(), request.path(), request.body.as_slice()), ("POST", "/a", &b"hi"[..]));
        assert_eq!(request.header_values("x-remote-group").collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(request.headers_with_prefix("x-remote-").next(), Some(("group", "a")));
        assert_eq!(request.parameters(&["labelSelector"]), "labelSelector=x%3Dy");
        assert!(Request::read(&mut &b"GET / HTTP/1.1\r\n"[..]).is_err());
    }
}
