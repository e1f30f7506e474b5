//! A raw client for the REST API. It can send requests that kubectl would reject, invalid input in particular.

use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;

pub use crate::compat::deprecated_rest_aliases::*;

const IO_TIMEOUT: Duration = Duration::from_secs(10);

type Stream = StreamOwned<ClientConnection, TcpStream>;

/// A client for one server.
pub struct RestClient {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    token: Option<String>,
}

/// The CA that a client trusts, and its credentials.
pub struct Identity {
    /// The CA that signed the server's certificate, in PEM.
    pub ca: Vec<u8>,
    /// The credentials that the client presents.
    pub own: Credentials,
}

/// How a client authenticates.
pub enum Credentials {
    /// Anonymously.
    Nothing,
    /// With a certificate and key in PEM, as in a kubeconfig.
    Certificate(Vec<u8>, Vec<u8>),
    /// With a bearer token.
    Token(String),
}

/// An HTTP response.
#[derive(Debug)]
pub struct Reply {
    pub code: u16,
    /// The body, or null if it is not JSON.
    pub body: Value,
    pub text: String,
}

impl RestClient {
    /// Creates a client for the server at `address`. The server's certificate must be valid for that address.
    pub fn new(address: SocketAddr, identity: &Identity) -> Result<RestClient> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&identity.ca) {
            roots.add(certificate.context("read the CA")?).context("trust the CA")?;
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let builder = builder.with_root_certificates(roots);
        let tls = match &identity.own {
            Credentials::Nothing | Credentials::Token(_) => builder.with_no_client_auth(),
            Credentials::Certificate(certificate, key) => {
                let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>()?;
                builder.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key).context("read the key")?)?
            }
        };
        let token = match &identity.own {
            Credentials::Token(token) => Some(token.clone()),
            Credentials::Nothing | Credentials::Certificate(..) => None,
        };
        Ok(RestClient { address, tls: Arc::new(tls), token })
    }

    /// Sends one request on a new connection.
    pub fn send(&self, method: &str, path: &str, content_type: &str, body: &str) -> Result<Reply> {
        self.send_with(method, path, &[("Content-Type", content_type)], body)
    }

    /// Like `send`, with custom headers.
    pub fn send_with(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Result<Reply> {
        let mut stream = self.send_request(method, path, headers, body, IO_TIMEOUT)?;
        parse(&read(&mut stream)?).with_context(|| format!("{method} {path}"))
    }

    /// Sends a streaming GET, such as a watch, and returns the response lines. A line that does not arrive within
    /// `read_timeout` is an error.
    pub fn follow(&self, path: &str, read_timeout: Duration) -> Result<Lines<BufReader<Stream>>> {
        let mut lines = BufReader::new(self.send_request("GET", path, &[], "", read_timeout)?).lines();
        let status = lines.next().context("the server sent no response")??;
        ensure!(status.split(' ').nth(1) == Some("200"), "GET {path}: {status}");
        while !lines.next().context("the response is truncated")??.is_empty() {}
        Ok(lines)
    }

    fn send_request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
        read_timeout: Duration,
    ) -> Result<Stream> {
        let stream = TcpStream::connect_timeout(&self.address, IO_TIMEOUT)
            .with_context(|| format!("connect to {}", self.address))?;
        stream.set_read_timeout(Some(read_timeout)).context("set the read timeout")?;
        let name = ServerName::from(self.address.ip());
        let session = ClientConnection::new(Arc::clone(&self.tls), name).context("start TLS")?;
        let mut stream = StreamOwned::new(session, stream);
        let authorization = self.token.iter().map(|token| format!("Authorization: Bearer {token}\r\n"));
        let headers = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
        let headers: String = authorization.chain(headers).collect();
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: {}\r\nAccept: application/json\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            self.address,
            body.len()
        )?;
        Ok(stream)
    }
}

/// Reads to the end of the stream. Tolerates a peer that closes without a TLS close_notify.
fn read(stream: &mut impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match stream.read_to_end(&mut bytes) {
        Err(error) if error.kind() != std::io::ErrorKind::UnexpectedEof => Err(error).context("read the response"),
        _ => Ok(bytes),
    }
}

fn parse(bytes: &[u8]) -> Result<Reply> {
    let text = String::from_utf8_lossy(bytes);
    let (head, body) = text.split_once("\r\n\r\n").context("the response is truncated")?;
    let code = head.split(' ').nth(1).and_then(|code| code.parse().ok()).context("the response has no status code")?;
    Ok(Reply { code, body: serde_json::from_str(body).unwrap_or(Value::Null), text: body.to_owned() })
}

/// Reads the identity from a kubeconfig with inline data, as masters write it.
pub fn identity(kubeconfig: &Path) -> Result<Identity> {
    let text = std::fs::read_to_string(kubeconfig).with_context(|| format!("read {}", kubeconfig.display()))?;
    let ca = inline(&text, "certificate-authority-data")?;
    let credentials =
        Credentials::Certificate(inline(&text, "client-certificate-data")?, inline(&text, "client-key-data")?);
    Ok(Identity { ca, own: credentials })
}

fn inline(text: &str, field: &str) -> Result<Vec<u8>> {
    let lines = text.lines().filter_map(|line| line.trim().trim_start_matches("- ").split_once(':'));
    let value = lines
        .into_iter()
        .find(|(key, _)| key.trim_matches('"') == field)
        .map(|(_, value)| value.trim().trim_matches('"'));
    let value = value.with_context(|| format!("the kubeconfig has no {field}"))?;
    STANDARD.decode(value).with_context(|| format!("{field} is not valid base64"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_parsed_into_status_and_json() {
        let reply = parse(b"HTTP/1.0 404 Not Found\r\na: b\r\n\r\n{\"reason\":\"NotFound\"}").unwrap();
        assert_eq!((reply.code, reply.body["reason"].as_str()), (404, Some("NotFound")));
        assert!(parse(b"HTTP/1.0 404").is_err());
    }

    #[test]
    fn inline_data_is_found_at_any_nesting_level() {
        assert_eq!(inline("users:\n- user:\n    client-key-data: aGk=\n", "client-key-data").unwrap(), b"hi");
        assert!(inline("users: []\n", "client-key-data").is_err());
    }
}
