//! HTTP clients for registry servers: which certificates they trust, and which addresses they refuse to connect to.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use xebec_node_plan::images::registry::endpoint::{Endpoint, TlsSettings};
use xebec_node_plan::images::registry::origin::{ServerOrigin, is_reserved};
use xebec_proto::tls::{ClientIdentity, TlsError, certificates, provider};
use xebec_proto::verifier::verifier_trusting;

use super::error::PullError;
use crate::insecure_tls::AnyServer;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// Builds a client for one endpoint and the servers that it redirects to. The client does not follow redirects: the
/// caller decides which headers go with them.
pub(super) fn client(endpoint: &Endpoint) -> Result<Client, PullError> {
    let origin = &endpoint.origin;
    let tls = tls(&endpoint.tls, origin)?;
    let named = (endpoint.is_configured || origin.is_loopback()).then(|| origin.host.clone());
    let builder = Client::builder()
        .user_agent(concat!("xebec/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .connect_timeout(endpoint.dial_timeout.unwrap_or(CONNECT_TIMEOUT))
        .dns_resolver(Arc::new(FilteringResolver { trusted: named.into_iter().chain(proxies()).collect() }));
    // Through a proxy, loopback would refer to another machine.
    let builder = if origin.is_loopback() { builder.no_proxy() } else { builder };
    let builder = match &endpoint.socket {
        Some(socket) => builder.unix_socket(socket.as_path()),
        None => builder,
    };
    builder.build().map_err(|source| PullError::Unreachable { url: origin.to_string(), source })
}

/// Returns the host names of the node's proxies, which often run on the node itself.
fn proxies() -> impl Iterator<Item = String> {
    const VARIABLES: [&str; 6] = ["ALL_PROXY", "all_proxy", "HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"];
    VARIABLES.into_iter().filter_map(|name| proxy_host(&std::env::var(name).ok()?))
}

/// Returns the host of a proxy URL, whose scheme is optional.
fn proxy_host(url: &str) -> Option<String> {
    let url = if url.contains("://") { Url::parse(url) } else { Url::parse(&format!("http://{url}")) };
    url.ok()?.host_str().map(str::to_owned)
}

/// Returns the scheme, host and port of an HTTP or HTTPS URL.
pub(super) fn origin(url: &Url) -> Option<ServerOrigin> {
    let secure = match url.scheme() {
        "https" => true,
        "http" => false,
        _ => return None,
    };
    Some(ServerOrigin { secure, host: url.host_str()?.to_owned(), port: url.port_or_known_default()? })
}

fn tls(settings: &TlsSettings, origin: &ServerOrigin) -> Result<ClientConfig, PullError> {
    let failed = |source| PullError::Tls { server: origin.to_string(), source };
    let refused = |source| failed(TlsError::Refused(source));
    let read = |path: &std::path::PathBuf| {
        std::fs::read(path).map_err(|source| PullError::File { path: path.clone(), source })
    };
    let builder =
        ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().map_err(refused)?;
    let builder = if settings.skip_verify {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer))
    } else {
        let mut trusted = rustls_native_certs::load_native_certs().certs;
        for path in &settings.authorities {
            trusted.extend(certificates(&read(path)?).map_err(failed)?);
        }
        builder.dangerous().with_custom_certificate_verifier(verifier_trusting(trusted))
    };
    let mut identities = Vec::new();
    for (certificate, key) in &settings.clients {
        let identity = ClientIdentity::from_pem(&read(certificate)?, &read(key)?).map_err(failed)?;
        let identity = CertifiedKey::from_der(identity.chain, identity.key, builder.crypto_provider());
        identities.push(Arc::new(identity.map_err(refused)?));
    }
    Ok(builder.with_client_cert_resolver(Arc::new(ClientCertificates(identities))))
}

/// The node's client certificates for a server.
#[derive(Debug)]
struct ClientCertificates(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for ClientCertificates {
    /// Picks the first certificate issued by a CA that the server lists, or else the first usable one.
    fn resolve(&self, ca_names: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let usable = || self.0.iter().filter(|identity| identity.key.choose_scheme(schemes).is_some());
        usable()
            .find(|identity| ca_names.iter().any(|name| chain_mentions_ca(identity, name)))
            .or_else(|| usable().next())
            .cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

/// Whether a CA's name occurs in the certificate chain. A byte search suffices, because an issuer name has the same
/// encoding.
fn chain_mentions_ca(identity: &CertifiedKey, ca_name: &[u8]) -> bool {
    let occurs_in = |certificate: &[u8]| certificate.windows(ca_name.len()).any(|part| part == ca_name);
    !ca_name.is_empty() && identity.cert.iter().any(|certificate| occurs_in(certificate))
}

/// A DNS resolver that drops addresses that only this node can reach, since the owner of a name controls what it
/// resolves to. Names of servers that the node's administrator configured are trusted with any address.
struct FilteringResolver {
    trusted: Vec<String>,
}

impl Resolve for FilteringResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let is_trusted = self.trusted.iter().any(|trusted| trusted.eq_ignore_ascii_case(name.as_str()));
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let is_permitted = |address: &SocketAddr| is_trusted || is_public(address.ip());
            let addresses: Vec<SocketAddr> = found.filter(is_permitted).collect();
            if addresses.is_empty() {
                return Err(format!("{} resolves to no permitted address", name.as_str()).into());
            }
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

fn is_public(address: IpAddr) -> bool {
    !is_reserved(address) && !address.to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
    use rustls::RootCertStore;
    use xebec_proto::key::generate;

    use super::*;

    #[test]
    fn loopback_and_link_local_addresses_are_not_public() {
        for (address, expect) in
            [("127.0.0.1", false), ("::ffff:127.0.0.1", false), ("169.254.169.254", false), ("10.0.0.1", true)]
        {
            assert_eq!(is_public(address.parse().unwrap()), expect, "{address}");
        }
    }

    fn new_ca(name: &str) -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        CertifiedIssuer::self_signed(params, generate().unwrap()).unwrap()
    }

    /// Returns a client certificate signed by `ca`.
    fn identity(ca: &CertifiedIssuer<'static, KeyPair>) -> Arc<CertifiedKey> {
        let (key, params) = (generate().unwrap(), CertificateParams::new(["node".to_owned()]).unwrap());
        let certificate = params.signed_by(&key, ca).unwrap().pem();
        let identity = ClientIdentity::from_pem(certificate.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        Arc::new(CertifiedKey::from_der(identity.chain, identity.key, &provider()).unwrap())
    }

    #[test]
    fn client_certificate_is_chosen_by_the_cas_that_the_server_lists() {
        let [one, two, other] = ["one", "two", "other"].map(new_ca);
        let identities = ClientCertificates(vec![identity(&one), identity(&two)]);
        let chosen = |cas: &[&CertifiedIssuer<'static, KeyPair>]| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(cas.iter().map(|ca| ca.der().clone()));
            let subjects = roots.subjects();
            let subjects: Vec<&[u8]> = subjects.iter().map(|name| name.as_ref()).collect();
            let found = identities.resolve(&subjects, &[SignatureScheme::ECDSA_NISTP256_SHA256]).unwrap();
            identities.0.iter().position(|identity| Arc::ptr_eq(identity, &found))
        };
        assert_eq!([chosen(&[&other, &two]), chosen(&[&one, &two])], [Some(1), Some(0)]);
        assert_eq!(
            [chosen(&[&other]), chosen(&[])],
            [Some(0), Some(0)],
            "a server may accept a certificate without listing its CA"
        );
        assert!(identities.resolve(&[], &[SignatureScheme::ED25519]).is_none());
    }

    #[test]
    fn proxy_host_is_parsed_from_its_url() {
        for (url, host) in [
            ("http://localhost:3128", Some("localhost")),
            ("Proxy.example:8080", Some("proxy.example")),
            ("http://user:word@10.0.0.1:3128/", Some("10.0.0.1")),
            ("", None),
        ] {
            assert_eq!(proxy_host(url).as_deref(), host, "{url}");
        }
    }

    #[tokio::test]
    async fn only_a_trusted_name_may_resolve_to_loopback() {
        let check = async |trusted: Option<&str>| {
            let resolver = FilteringResolver { trusted: trusted.map(str::to_owned).into_iter().collect() };
            resolver.resolve("localhost".parse().unwrap()).await.is_ok()
        };
        assert!(check(Some("localhost")).await);
        assert!(!check(None).await);
    }

    #[tokio::test]
    async fn self_signed_certificate_is_accepted_if_configured_as_the_ca() {
        let (key, mut params) = (generate().unwrap(), CertificateParams::new(["registry.example".to_owned()]).unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &pem).unwrap();
        let identity_of_server = ClientIdentity::from_pem(pem.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        let server = rustls::ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let server = server
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(identity_of_server.chain, identity_of_server.key)
            .unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(server));
        let origin = ServerOrigin { secure: true, host: "registry.example".to_owned(), port: 443 };
        for (authorities, is_accepted) in [(vec![file.path().to_owned()], true), (Vec::new(), false)] {
            let client = Arc::new(tls(&TlsSettings { authorities, ..TlsSettings::default() }, &origin).unwrap());
            let (client_end, server_end) = tokio::io::duplex(64 * 1024);
            let connecting =
                tokio_rustls::TlsConnector::from(client).connect("registry.example".try_into().unwrap(), client_end);
            let (connected, _) = tokio::join!(connecting, acceptor.accept(server_end));
            assert_eq!(connected.is_ok(), is_accepted, "{:?}", connected.err());
        }
    }
}
