//! An HTTPS server with one request per connection and a fixed number of threads. When all threads are busy,
//! connections wait in the kernel's accept queue.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

use crate::reply::Reply;
use crate::request::Request;

const PORT: u16 = 8443;
const THREADS: usize = 16;
/// Timeout for each socket read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
const CERTIFICATE: &str = "/tls/tls.crt";
const KEY: &str = "/tls/tls.key";

/// Builds the TLS configuration. A client certificate is optional, but must be signed by `client_ca` (PEM).
pub(crate) fn tls(client_ca: &str) -> Result<Arc<ServerConfig>> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(client_ca.as_bytes()) {
        roots.add(certificate.context("read the front proxy CA")?)?;
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let verifier = verifier.allow_unauthenticated().build().context("build the client certificate verifier")?;
    let chain = CertificateDer::pem_file_iter(CERTIFICATE).with_context(|| format!("read {CERTIFICATE}"))?;
    let chain = chain.collect::<Result<Vec<_>, _>>().with_context(|| format!("read {CERTIFICATE}"))?;
    let key = PrivateKeyDer::from_pem_file(KEY).with_context(|| format!("read {KEY}"))?;
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(Arc::new(config.with_client_cert_verifier(verifier).with_single_cert(chain, key)?))
}

/// Serves requests until the process exits.
pub(crate) fn serve(tls: &Arc<ServerConfig>, handler: &(dyn Fn(&Request) -> Reply + Sync)) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).with_context(|| format!("listen on {PORT}"))?;
    eprintln!("extension: serving on {PORT}");
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                listener.incoming().filter_map(Result::ok).for_each(|tcp| handle_connection(tcp, tls, handler))
            });
        }
    });
    Ok(())
}

fn handle_connection(tcp: TcpStream, tls: &Arc<ServerConfig>, handler: &dyn Fn(&Request) -> Reply) {
    if let Err(error) = serve_request(tcp, tls.clone(), handler) {
        eprintln!("a connection failed: {error:#}");
    }
}

fn serve_request(tcp: TcpStream, tls: Arc<ServerConfig>, handler: &dyn Fn(&Request) -> Reply) -> Result<()> {
    tcp.set_read_timeout(Some(IO_TIMEOUT)).context("set the read timeout")?;
    tcp.set_write_timeout(Some(IO_TIMEOUT)).context("set the write timeout")?;
    let mut stream = StreamOwned::new(ServerConnection::new(tls)?, tcp);
    let mut request = Request::read(&mut stream)?;
    let client_certificate = stream.conn.peer_certificates().and_then(<[_]>::first);
    request.certificate = client_certificate.map(|certificate| certificate.to_vec());
    let Reply { code, content_type, body } = handler(&request);
    write!(
        stream,
        "HTTP/1.1 {code} {}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        if code < 300 { "OK" } else { "Refused" },
        body.len()
    )?;
    stream.conn.send_close_notify();
    stream.flush().context("flush the response")
}
