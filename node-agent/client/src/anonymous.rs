//! Connections to masters without this node's client certificate. They carry requests that the node forwards for other
//! clients, which have their own credentials.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::{ResolvesClientCert, Resumption};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::client::TlsStream;
use xebec_proto::dial::{DialError, Route, connect_http1};
use xebec_proto::endpoint::{Endpoint, EndpointError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// An error connecting to a master.
#[derive(Debug, thiserror::Error)]
pub enum AnonymousError {
    /// A master's address is invalid.
    #[error(transparent)]
    Address(#[from] EndpointError),
    /// No master is reachable.
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("no master is known")]
    NoMaster,
}

/// Connects to the masters without a client certificate.
pub struct AnonymousDialer {
    tls: watch::Receiver<Arc<ClientConfig>>,
    masters: watch::Receiver<Vec<String>>,
}

impl AnonymousDialer {
    pub fn new(tls: watch::Receiver<Arc<ClientConfig>>, masters: watch::Receiver<Vec<String>>) -> AnonymousDialer {
        AnonymousDialer { tls, masters }
    }

    /// Opens an HTTP/1.1 connection to any reachable master, and returns it with the endpoint to use as the host name.
    pub async fn connect(&self) -> Result<(Endpoint, TlsStream<TcpStream>), AnonymousError> {
        let masters =
            self.masters.borrow().iter().map(|master| master.parse()).collect::<Result<Vec<Endpoint>, _>>()?;
        let (first, others) = masters.split_first().ok_or(AnonymousError::NoMaster)?;
        let route = Route { others: others.to_vec(), ..Route::default() };
        let tls = without_certificate(&self.tls.borrow());
        let stream = connect_http1(&route, first, tls, CONNECT_TIMEOUT).await?;
        Ok((first.clone(), stream))
    }
}

/// Also disables session resumption, which would restore the identity of the original session.
fn without_certificate(tls: &ClientConfig) -> Arc<ClientConfig> {
    let mut tls = tls.clone();
    tls.client_auth_cert_resolver = Arc::new(NoCertificate);
    tls.resumption = Resumption::disabled();
    Arc::new(tls)
}

#[derive(Debug)]
struct NoCertificate;

impl ResolvesClientCert for NoCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa};
    use rustls::ServerConfig;
    use rustls::server::WebPkiClientVerifier;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use xebec_proto::tls::{ClientIdentity, certificates, client_config, provider, roots};

    use super::*;

    /// Returns a master's TLS acceptor, for which client certificates are optional, and a node's TLS configuration.
    fn master_and_node() -> (TlsAcceptor, Arc<ClientConfig>) {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, xebec_proto::key::generate().unwrap()).unwrap();
        let pem = ca.pem();
        let identity = || {
            let key = xebec_proto::key::generate().unwrap();
            let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
            let chain = params.signed_by(&key, &ca).unwrap().pem();
            ClientIdentity::from_pem(chain.as_bytes(), key.serialize_pem().as_bytes()).unwrap()
        };
        let trusted = Arc::new(roots(&certificates(pem.as_bytes()).unwrap()).unwrap());
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted, provider());
        let verifier = verifier.allow_unauthenticated().build().unwrap();
        let ClientIdentity { chain, key } = identity();
        let server = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let mut server = server.with_client_cert_verifier(verifier).with_single_cert(chain, key).unwrap();
        server.alpn_protocols = vec![b"http/1.1".to_vec()];
        (Arc::new(server).into(), client_config(pem.as_bytes(), Some(identity())).unwrap())
    }

    #[tokio::test]
    async fn anonymous_connection_does_not_present_the_node_certificate() {
        let (acceptor, tls) = master_and_node();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let accept_and_check_certificate = async || {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            stream.get_ref().1.peer_certificates().is_some()
        };
        let endpoint: Endpoint = address.parse().unwrap();
        let route = Route::default();
        let authenticated = connect_http1(&route, &endpoint, tls.clone(), CONNECT_TIMEOUT);
        let (has_certificate, authenticated) = tokio::join!(accept_and_check_certificate(), authenticated);
        assert!(has_certificate && authenticated.is_ok());
        let dialer = AnonymousDialer::new(watch::channel(tls).1, watch::channel(vec![address]).1);
        let (has_certificate, anonymous) = tokio::join!(accept_and_check_certificate(), dialer.connect());
        assert_eq!((has_certificate, anonymous.unwrap().0), (false, endpoint));
    }

    #[tokio::test]
    async fn connect_fails_if_no_master_is_known() {
        let (_, tls) = master_and_node();
        let dialer = AnonymousDialer::new(watch::channel(tls).1, watch::channel(Vec::new()).1);
        assert!(matches!(dialer.connect().await, Err(AnonymousError::NoMaster)));
    }
}
