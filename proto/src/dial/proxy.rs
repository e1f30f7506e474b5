//! Connections through an HTTP CONNECT or SOCKS5 proxy.

use std::error::Error;
use std::fmt;
use std::io;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::Uri;
use tower::{Service, ServiceExt};

use super::addresses;
use crate::endpoint::{self, Endpoint};
use crate::percent::decode;

type Cause = Box<dyn Error + Send + Sync>;

/// A proxy's protocol, address and credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    protocol: ProxyProtocol,
    address: Endpoint,
    credentials: Option<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProxyProtocol {
    Http,
    Socks5,
}

/// An error parsing a proxy URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    /// The host is missing or the port is invalid.
    #[error("expected a URL such as http://HOST:PORT")]
    Url,
    /// An unsupported scheme, such as `https`.
    #[error("unsupported proxy scheme {0}://; use http:// or socks5://")]
    Scheme(String),
}

/// The proxy was unreachable or rejected the request.
#[derive(Debug, thiserror::Error)]
#[error("cannot connect through proxy {proxy}")]
struct ProxyConnectError {
    proxy: String,
    #[source]
    source: Cause,
}

impl Proxy {
    /// Connects to `endpoint` through this proxy.
    pub(super) async fn connect(&self, endpoint: &Endpoint) -> io::Result<TcpStream> {
        let to: Uri = endpoint.url().parse().map_err(io::Error::other)?;
        let connected = match self.protocol {
            ProxyProtocol::Http => self.tunnel(to).await,
            ProxyProtocol::Socks5 => self.socks(to).await,
        };
        let failed = |source| io::Error::other(ProxyConnectError { proxy: self.to_string(), source });
        connected.map(TokioIo::into_inner).map_err(failed)
    }

    async fn tunnel(&self, to: Uri) -> Result<TokioIo<TcpStream>, Cause> {
        let mut tunnel = Tunnel::new(self.to_string().parse()?, connector(self.address.clone()));
        if let Some((name, password)) = &self.credentials {
            let secret = STANDARD.encode(format!("{name}:{password}"));
            tunnel = tunnel.with_auth(format!("Basic {secret}").parse()?);
        }
        Ok(tunnel.oneshot(to).await?)
    }

    async fn socks(&self, to: Uri) -> Result<TokioIo<TcpStream>, Cause> {
        let mut socks = SocksV5::new(self.to_string().parse()?, connector(self.address.clone()));
        if let Some((name, password)) = self.credentials.clone() {
            socks = socks.with_auth(name, password);
        }
        Ok(socks.oneshot(to).await?)
    }
}

/// Returns a connector that always connects to the proxy, ignoring the URI.
fn connector(
    address: Endpoint,
) -> impl Service<Uri, Response = TokioIo<TcpStream>, Error = io::Error, Future: Send + 'static> {
    tower::service_fn(move |_: Uri| {
        let address = address.clone();
        async move { addresses::connect(address.host(), address.port()).await.map(TokioIo::new) }
    })
}

/// Omits the credentials, because the result appears in messages.
impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.protocol {
            ProxyProtocol::Http => "http",
            ProxyProtocol::Socks5 => "socks5",
        };
        write!(f, "{scheme}://{}", self.address)
    }
}

/// Omits the credentials, so that passwords are never logged.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({self})")
    }
}

impl FromStr for Proxy {
    type Err = ProxyError;

    /// Parses `http://user:password@host:port` or `socks5://…`. The default scheme is HTTP.
    fn from_str(text: &str) -> Result<Self, ProxyError> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let (protocol, port) = match scheme {
            "http" => (ProxyProtocol::Http, 80),
            "socks5" | "socks5h" => (ProxyProtocol::Socks5, 1080),
            other => return Err(ProxyError::Scheme(other.to_owned())),
        };
        let (credentials, address) =
            rest.rsplit_once('@').map_or((None, rest), |(credentials, address)| (Some(credentials), address));
        let credentials = credentials.map(|credentials| credentials.split_once(':').unwrap_or((credentials, "")));
        let address = endpoint::parse(address, port).ok_or(ProxyError::Url)?;
        Ok(Self {
            protocol,
            address,
            credentials: credentials.map(|(name, password)| (decode(name), decode(password))),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[test]
    fn parses_common_notations() {
        for (text, expected) in [
            ("http://proxy:3128", "http://proxy:3128"),
            ("proxy:3128/", "http://proxy:3128"),
            ("http://me:p%40ss@proxy", "http://proxy:80"),
            ("socks5://[::1]", "socks5://[::1]:1080"),
        ] {
            assert_eq!(text.parse::<Proxy>().map(|proxy| proxy.to_string()), Ok(expected.to_owned()), "{text}");
        }
        let proxy: Proxy = "http://me:p%40ss@proxy".parse().unwrap();
        assert_eq!(proxy.credentials, Some(("me".to_owned(), "p@ss".to_owned())));
        assert_eq!("https://proxy".parse::<Proxy>(), Err(ProxyError::Scheme("https".to_owned())));
        assert_eq!("http://".parse::<Proxy>(), Err(ProxyError::Url));
    }

    /// Connects through a fake proxy that sends `response`. Returns the data read from the tunnel and the request that
    /// the proxy received.
    async fn connect_through_fake_proxy(response: &'static str) -> (io::Result<String>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy: Proxy = format!("http://me:secret@{}", listener.local_addr().unwrap()).parse().unwrap();
        let serving = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 1024];
            let length = client.read(&mut request).await.unwrap();
            client.write_all(response.as_bytes()).await.unwrap();
            String::from_utf8(request[..length].to_vec()).unwrap()
        });
        let result = match proxy.connect(&Endpoint::new("m1.example", 443)).await {
            Ok(mut stream) => {
                let mut text = String::new();
                stream.read_to_string(&mut text).await.map(|_| text)
            }
            Err(error) => Err(error),
        };
        (result, serving.await.unwrap())
    }

    #[tokio::test]
    async fn http_proxy_receives_connect_request_with_credentials() {
        let (result, request) = connect_through_fake_proxy("HTTP/1.1 200 OK\r\n\r\n").await;
        assert_eq!(result.unwrap(), "");
        assert!(request.starts_with("CONNECT m1.example:443 HTTP/1.1\r\n"), "{request}");
        assert!(request.contains("Basic bWU6c2VjcmV0"), "{request}");
    }

    #[tokio::test]
    async fn proxy_error_names_the_proxy_without_its_password() {
        let (result, _) = connect_through_fake_proxy("HTTP/1.1 403 Forbidden\r\n\r\n").await;
        let message = result.unwrap_err().to_string();
        assert!(
            message.starts_with("cannot connect through proxy http://127.0.0.1:") && !message.contains("secret"),
            "{message}"
        );
    }
}
