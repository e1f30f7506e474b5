//! Connections to a registry's servers: whom they trust, and which addresses they do not go to.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use xebec_node_plan::registry::endpoint::{Endpoint, Tls};
use xebec_node_plan::registry::origin::{ServerOrigin, is_reserved};
use xebec_proto::tls::{ClientIdentity, TlsError, certificates, provider};
use xebec_proto::verifier::trusting;

use super::error::PullError;
use crate::probes::AnyServer;

/// How long a connection may take to be made.
const CONNECT: Duration = Duration::from_secs(30);

/// A client for one endpoint, and for whom it sends us to. It follows no redirects: what goes along with them is decided by the caller.
pub(super) fn client(endpoint: &Endpoint) -> Result<Client, PullError> {
    let origin = &endpoint.origin;
    let tls = tls(&endpoint.tls, origin)?;
    let named = (endpoint.is_configured || origin.is_loopback()).then(|| origin.host.clone());
    let builder = Client::builder()
        .user_agent(concat!("xebec/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .connect_timeout(endpoint.dial_timeout.unwrap_or(CONNECT))
        .dns_resolver(Arc::new(Resolver { trusted: named.into_iter().chain(proxies()).collect() }));
    // A proxy has another machine's loopback.
    let builder = if origin.is_loopback() { builder.no_proxy() } else { builder };
    let builder = match &endpoint.socket {
        Some(socket) => builder.unix_socket(socket.as_path()),
        None => builder,
    };
    builder.build().map_err(|source| PullError::Unreachable { url: origin.to_string(), source })
}

/// The names of the node's proxies, which are often on the node itself.
fn proxies() -> impl Iterator<Item = String> {
    const VARIABLES: [&str; 6] = ["ALL_PROXY", "all_proxy", "HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"];
    VARIABLES.into_iter().filter_map(|name| proxy_host(&std::env::var(name).ok()?))
}

/// The host of a proxy's URL, which may lack its scheme.
fn proxy_host(url: &str) -> Option<String> {
    let url = if url.contains("://") { Url::parse(url) } else { Url::parse(&format!("http://{url}")) };
    url.ok()?.host_str().map(str::to_owned)
}

/// The server of a URL.
pub(super) fn origin(url: &Url) -> Option<ServerOrigin> {
    let secure = match url.scheme() {
        "https" => true,
        "http" => false,
        _ => return None,
    };
    Some(ServerOrigin { secure, host: url.host_str()?.to_owned(), port: url.port_or_known_default()? })
}

fn tls(wanted: &Tls, origin: &ServerOrigin) -> Result<ClientConfig, PullError> {
    let failed = |source| PullError::Tls { server: origin.to_string(), source };
    let refused = |source| failed(TlsError::Refused(source));
    let read = |path: &std::path::PathBuf| {
        std::fs::read(path).map_err(|source| PullError::File { path: path.clone(), source })
    };
    let builder =
        ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().map_err(refused)?;
    let builder = if wanted.skip_verify {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer))
    } else {
        let mut trusted = rustls_native_certs::load_native_certs().certs;
        for path in &wanted.authorities {
            trusted.extend(certificates(&read(path)?).map_err(failed)?);
        }
        builder.dangerous().with_custom_certificate_verifier(trusting(trusted))
    };
    let mut identities = Vec::new();
    for (certificate, key) in &wanted.clients {
        let identity = ClientIdentity::from_pem(&read(certificate)?, &read(key)?).map_err(failed)?;
        let identity = CertifiedKey::from_der(identity.chain, identity.key, builder.crypto_provider());
        identities.push(Arc::new(identity.map_err(refused)?));
    }
    Ok(builder.with_client_cert_resolver(Arc::new(Identities(identities))))
}

/// The node's certificates for a server.
#[derive(Debug)]
struct Identities(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for Identities {
    /// The first that is of an authority which the server names, or else the first.
    fn resolve(&self, authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let usable = || self.0.iter().filter(|identity| identity.key.choose_scheme(schemes).is_some());
        usable()
            .find(|identity| authorities.iter().any(|name| names(identity, name)))
            .or_else(|| usable().next())
            .cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

/// Whether an authority's name stands in a certificate, as its issuer's does: both are written in the same way.
fn names(identity: &CertifiedKey, authority: &[u8]) -> bool {
    let stands_in = |certificate: &[u8]| certificate.windows(authority.len()).any(|part| part == authority);
    !authority.is_empty() && identity.cert.iter().any(|certificate| stands_in(certificate))
}

/// Resolves names, but not to addresses that only this node reaches: whoever owns a name decides what it stands for. Some names are trusted
/// with any address: those of servers that the node's administrator named.
struct Resolver {
    trusted: Vec<String>,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let is_trusted = self.trusted.iter().any(|trusted| trusted.eq_ignore_ascii_case(name.as_str()));
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let may_be_asked = |address: &SocketAddr| is_trusted || is_public(address.ip());
            let addresses: Vec<SocketAddr> = found.filter(may_be_asked).collect();
            if addresses.is_empty() {
                return Err(format!("{} has no address that may be asked", name.as_str()).into());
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
    fn names_do_not_lead_to_what_only_the_node_reaches() {
        for (address, expect) in
            [("127.0.0.1", false), ("::ffff:127.0.0.1", false), ("169.254.169.254", false), ("10.0.0.1", true)]
        {
            assert_eq!(is_public(address.parse().unwrap()), expect, "{address}");
        }
    }

    fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        CertifiedIssuer::self_signed(params, generate().unwrap()).unwrap()
    }

    /// A certificate that it has signed.
    fn identity(authority: &CertifiedIssuer<'static, KeyPair>) -> Arc<CertifiedKey> {
        let (key, params) = (generate().unwrap(), CertificateParams::new(["node".to_owned()]).unwrap());
        let certificate = params.signed_by(&key, authority).unwrap().pem();
        let identity = ClientIdentity::from_pem(certificate.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        Arc::new(CertifiedKey::from_der(identity.chain, identity.key, &provider()).unwrap())
    }

    #[test]
    fn a_server_gets_the_certificate_of_an_authority_that_it_names() {
        let [one, two, other] = ["one", "two", "other"].map(authority);
        let identities = Identities(vec![identity(&one), identity(&two)]);
        let chosen = |authorities: &[&CertifiedIssuer<'static, KeyPair>]| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(authorities.iter().map(|authority| authority.der().clone()));
            let names = roots.subjects();
            let names: Vec<&[u8]> = names.iter().map(|name| name.as_ref()).collect();
            let found = identities.resolve(&names, &[SignatureScheme::ECDSA_NISTP256_SHA256]).unwrap();
            identities.0.iter().position(|identity| Arc::ptr_eq(identity, &found))
        };
        assert_eq!([chosen(&[&other, &two]), chosen(&[&one, &two])], [Some(1), Some(0)]);
        assert_eq!(
            [chosen(&[&other]), chosen(&[])],
            [Some(0), Some(0)],
            "it may take one without naming its authority"
        );
        assert!(identities.resolve(&[], &[SignatureScheme::ED25519]).is_none());
    }

    #[test]
    fn a_proxy_is_known_by_its_host() {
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
    async fn a_trusted_name_may_stand_for_this_machine() {
        let check = async |trusted: Option<&str>| {
            let resolver = Resolver { trusted: trusted.map(str::to_owned).into_iter().collect() };
            resolver.resolve("localhost".parse().unwrap()).await.is_ok()
        };
        assert!(check(Some("localhost")).await);
        assert!(!check(None).await);
    }

    #[tokio::test]
    async fn a_registry_may_show_the_self_signed_certificate_that_is_configured_as_its_ca() {
        let (key, mut params) = (generate().unwrap(), CertificateParams::new(["registry.example".to_owned()]).unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &pem).unwrap();
        let shown = ClientIdentity::from_pem(pem.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        let server = rustls::ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let server = server.unwrap().with_no_client_auth().with_single_cert(shown.chain, shown.key).unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(server));
        let origin = ServerOrigin { secure: true, host: "registry.example".to_owned(), port: 443 };
        for (authorities, is_accepted) in [(vec![file.path().to_owned()], true), (Vec::new(), false)] {
            let client = Arc::new(tls(&Tls { authorities, ..Tls::default() }, &origin).unwrap());
            let (near, far) = tokio::io::duplex(64 * 1024);
            let connecting =
                tokio_rustls::TlsConnector::from(client).connect("registry.example".try_into().unwrap(), near);
            let (connected, _) = tokio::join!(connecting, acceptor.accept(far));
            assert_eq!(connected.is_ok(), is_accepted, "{:?}", connected.err());
        }
    }
}
