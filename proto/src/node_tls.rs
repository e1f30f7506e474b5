//! Mutual TLS between the nodes of a cluster, used for image sharing.
//!
//! Each node presents the client certificate that it uses with masters. The issuing CA is last in the chain, and a node
//! trusts peers signed by its own CA, so no trust bundle has to be distributed. During a CA rotation, nodes with old
//! and new certificates cannot connect to each other.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::join::{NODES_GROUP, user_name};
use crate::tls::{TlsError, client_builder, provider, roots};
use crate::v1::Role;
use crate::verifier::{PresentedCertificate, TrustPolicy, policy_verifier};

/// The ALPN protocol for image sharing, which shares its port with other clients.
pub const IMAGES_ALPN: &[u8] = b"xebec-images";

/// A node's certificate chain and private key.
#[derive(Clone, Debug)]
pub struct NodeKey(Arc<CertifiedKey>);

impl NodeKey {
    /// Returns the client certificate of `tls`, the configuration for dialing masters, if it has one.
    pub fn from_client_config(tls: &ClientConfig) -> Option<NodeKey> {
        tls.client_auth_cert_resolver.resolve(&[], &[]).map(NodeKey)
    }

    /// Returns a server configuration that accepts only nodes of the same cluster.
    pub fn server(&self) -> Result<Arc<ServerConfig>, TlsError> {
        let server = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let server = server.map_err(TlsError::Refused)?.with_client_cert_verifier(Arc::new(self.verifier_for(None)?));
        let mut server = server.with_cert_resolver(Arc::new(SingleCertAndKey::from(self.0.clone())));
        server.alpn_protocols = vec![IMAGES_ALPN.to_vec()];
        Ok(Arc::new(server))
    }

    /// Returns a client configuration that accepts only the node with the given name.
    pub fn client(&self, node: &str) -> Result<ClientConfig, TlsError> {
        let verifier = policy_verifier(self.verifier_for(Some(user_name(Role::Agent, node)))?);
        let client = client_builder()?.dangerous().with_custom_certificate_verifier(verifier);
        let mut client = client.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(self.0.clone())));
        client.alpn_protocols = vec![IMAGES_ALPN.to_vec()];
        Ok(client)
    }

    fn verifier_for(&self, expected_user: Option<String>) -> Result<NodeVerifier, TlsError> {
        let trusted = Arc::new(roots(self.0.cert.last().map(std::slice::from_ref).unwrap_or_default())?);
        let ca_verifier = WebPkiClientVerifier::builder_with_provider(trusted, provider()).build();
        let ca_verifier = ca_verifier.map_err(|error| TlsError::Refused(Error::General(error.to_string())))?;
        Ok(NodeVerifier { ca_verifier, expected_user })
    }
}

/// Verifies node certificates, as either client or server.
#[derive(Debug)]
struct NodeVerifier {
    /// Accepts any certificate signed by the CA, including those of users.
    ca_verifier: Arc<dyn ClientCertVerifier>,
    /// If set, only this user name is accepted.
    expected_user: Option<String>,
}

impl NodeVerifier {
    fn verify(&self, leaf: &CertificateDer<'_>, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        self.ca_verifier.verify_client_cert(leaf, chain, now).map(drop)?;
        let node = node_user_name(leaf);
        let is_expected =
            node.is_some_and(|node| self.expected_user.as_ref().is_none_or(|expected_user| *expected_user == node));
        is_expected.then_some(()).ok_or(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
    }
}

impl TrustPolicy for NodeVerifier {
    fn judge(&self, presented: PresentedCertificate<'_>) -> Result<(), Error> {
        self.verify(presented.certificate, presented.chain, presented.now)
    }
}

impl ClientCertVerifier for NodeVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.ca_verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates, now).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.ca_verifier.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.ca_verifier.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.ca_verifier.supported_verify_schemes()
    }
}

/// Returns the certificate's user name if the name and the organization identify a node.
fn node_user_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let subject = parsed.subject();
    let is_node = subject.iter_organization().any(|group| group.as_str().is_ok_and(|group| group == NODES_GROUP));
    let name = subject.iter_common_name().next()?.as_str().ok()?;
    let node = name.strip_prefix(&user_name(Role::Agent, "")).filter(|node| !node.is_empty() && is_node);
    node.map(|_| name.to_owned())
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};
    use rustls::pki_types::ServerName;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;
    use crate::tls::{ClientIdentity, client_config};

    fn new_ca() -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, crate::key::generate().unwrap()).unwrap()
    }

    /// Returns a key with a certificate for `user`, signed by the given CA.
    fn key(ca: &CertifiedIssuer<'static, KeyPair>, user: &str, group: &str) -> NodeKey {
        let (key, mut params) = (crate::key::generate().unwrap(), CertificateParams::default());
        params.distinguished_name.push(DnType::OrganizationName, group);
        params.distinguished_name.push(DnType::CommonName, user);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let chain = params.signed_by(&key, ca).unwrap().pem() + &ca.pem();
        let identity = ClientIdentity::from_pem(chain.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        NodeKey::from_client_config(&client_config(ca.pem().as_bytes(), Some(identity)).unwrap()).unwrap()
    }

    /// Whether `client`, expecting node `n1`, can read a byte from `server`.
    async fn can_connect(server: &NodeKey, client: &NodeKey) -> bool {
        let (client_io, server_io) = tokio::io::duplex(1 << 16);
        let acceptor = TlsAcceptor::from(server.server().unwrap());
        let server_task = tokio::spawn(async move {
            if let Ok(mut stream) = acceptor.accept(server_io).await {
                stream.write_all(b"1").await.ok();
                stream.shutdown().await.ok();
            }
        });
        let connector = TlsConnector::from(Arc::new(client.client("n1").unwrap()));
        let name = ServerName::try_from("192.0.2.1").unwrap();
        let mut received = Vec::new();
        if let Ok(mut stream) = connector.connect(name, client_io).await {
            stream.read_to_end(&mut received).await.ok();
        }
        server_task.await.unwrap();
        received == b"1"
    }

    #[tokio::test]
    async fn only_nodes_of_the_same_cluster_can_connect() {
        let (cluster_ca, other_ca) = (new_ca(), new_ca());
        let node = |name: &str| key(&cluster_ca, &format!("system:node:{name}"), NODES_GROUP);
        let (first, second) = (node("n1"), node("n2"));
        assert!(can_connect(&first, &second).await);
        assert!(!can_connect(&second, &first).await, "the server is not the expected node");
        for (impostor, description) in [
            (key(&other_ca, "system:node:n1", NODES_GROUP), "node of another cluster"),
            (key(&cluster_ca, "system:node:n1", "system:masters"), "user with a node's name"),
            (key(&cluster_ca, "n1", NODES_GROUP), "name without the node prefix"),
        ] {
            assert!(!can_connect(&first, &impostor).await && !can_connect(&impostor, &second).await, "{description}");
        }
    }
}
