//! Tests image sharing between nodes with separate image stores, against a fake registry that logs its requests.

use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;
use xebec_node_client::{AnonymousDialer, ImageFinder};
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_proto::join::NODES_GROUP;
use xebec_proto::tls::{ClientIdentity, client_config};
use xebec_proto::v1::{FindImageResponse, ImageHolder};

use super::super::forwarder::Forwarder;
use super::super::{Handlers, KubeletPort, certificate, server_config};
use super::*;
use crate::config::AgentConfig;
use crate::containerd::fake::FakeRuntime;
use crate::images::BuiltinImage;
use crate::images::registry::fake::{Authentication, Fault, GZIP, Registry, digest};
use crate::images::registry::{Peers, PullRetryPolicy, Pulls, RegistryFiles};

/// Basic authentication for user `u` with password `p`.
const SECRET: &str = "dTpw";
const LAYER_SIZE: usize = 700_000;

type Ca = CertifiedIssuer<'static, KeyPair>;

/// A node that serves its images to peers.
struct Node {
    runtime: Arc<FakeRuntime>,
    pulls: Pulls,
    holder: ImageHolder,
    tls: watch::Receiver<Arc<ClientConfig>>,
    directory: tempfile::TempDir,
    _server: AbortOnDropHandle<()>,
}

/// A fake master that returns these responses in order, and repeats the last one.
struct FakeMaster(Mutex<Vec<FindImageResponse>>);

#[async_trait::async_trait]
impl ImageFinder for FakeMaster {
    async fn find(&self, _: &str) -> FindImageResponse {
        let mut responses = self.0.lock().unwrap();
        if responses.len() > 1 { responses.remove(0) } else { responses[0].clone() }
    }
}

fn new_ca() -> Ca {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, xebec_proto::key::generate().unwrap()).unwrap()
}

/// Returns the TLS configuration with which the named node connects to masters.
fn node_tls_config(ca: &Ca, node: &str) -> watch::Receiver<Arc<ClientConfig>> {
    let (key, mut params) = (xebec_proto::key::generate().unwrap(), CertificateParams::default());
    params.distinguished_name.push(DnType::OrganizationName, NODES_GROUP);
    params.distinguished_name.push(DnType::CommonName, format!("system:node:{node}"));
    let chain = params.signed_by(&key, ca).unwrap().pem() + &ca.pem();
    let identity = ClientIdentity::from_pem(chain.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
    watch::channel(client_config(ca.pem().as_bytes(), Some(identity)).unwrap()).1
}

fn files(directory: &Path) -> RegistryFiles {
    RegistryFiles {
        registries: directory.join("registries.yaml"),
        hosts: directory.join("certs.d"),
        credentials: directory.join("config.json"),
        default_endpoint: true,
        providers: None,
    }
}

impl Node {
    async fn open(ca: &Ca, name: &str) -> Node {
        let (runtime, directory) = (Arc::new(FakeRuntime::new(&[])), tempfile::tempdir().unwrap());
        let (builtin, tls) = (BuiltinImage::new(Path::new("/proc/self/exe")), node_tls_config(ca, name));
        let pulls = Pulls::new(runtime.clone(), files(directory.path()), builtin, 1, PullRetryPolicy::default());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let holder = ImageHolder { node: name.to_owned(), address: listener.local_addr().unwrap().to_string() };
        let config = AgentConfig { node_name: name.to_owned(), ..AgentConfig::default() };
        let port = KubeletPort { listener, tls: server_config(certificate(&config).unwrap()).unwrap() };
        let masters = AnonymousDialer::new(tls.clone(), watch::channel(Vec::new()).1);
        let images = Some(Arc::new(ImageServer::new(runtime.clone(), tls.clone(), pulls.traffic())));
        let handlers = Handlers { forwarder: Arc::new(Forwarder { node: name.to_owned(), masters }), images };
        let server = AbortOnDropHandle::new(tokio::spawn(port.serve_connections(handlers)));
        Node { runtime, pulls, holder, tls, directory, _server: server }
    }

    /// Enables peer downloads, with a fake master that returns these responses.
    fn with_peers(self, responses: Vec<FindImageResponse>) -> Node {
        self.with_peers_and_timeout(responses, Duration::from_secs(20))
    }

    fn with_peers_and_timeout(self, responses: Vec<FindImageResponse>, idle_timeout: Duration) -> Node {
        let retry_policy =
            PullRetryPolicy { silence: idle_timeout, pause: Duration::from_millis(1), repetitions: 0, slowest: 0 };
        let peers = Peers::new(Arc::new(FakeMaster(Mutex::new(responses))), self.tls.clone(), retry_policy);
        Node { pulls: self.pulls.with_peers(peers), ..self }
    }

    async fn pull(&self, registry: &Registry, keyring: &Keyring) -> Result<u64, String> {
        let name = ImageName::parse(&format!("{}/team/app:1", registry.address)).unwrap();
        let pulled = self.pulls.pull(&name, keyring).await;
        pulled.map(|pulled| pulled.size).map_err(|error| chain(error.as_ref()))
    }
}

fn holders(nodes: &[&Node]) -> FindImageResponse {
    FindImageResponse { holders: nodes.iter().map(|node| node.holder.clone()).collect(), fetching: Vec::new() }
}

async fn registry() -> Registry {
    let registry = Registry::open().await;
    registry.put_image("1", json!({}), &[(GZIP, (0..LAYER_SIZE).map(|byte| byte as u8).collect(), digest(b"one"))]);
    registry
}

fn keyring(registry: &Registry) -> Keyring {
    let mut keyring = Keyring::default();
    let config = json!({"auths": {registry.address.to_string(): {"auth": SECRET}}});
    keyring.add_config(config.to_string().as_bytes()).unwrap();
    keyring
}

#[tokio::test]
async fn second_node_only_resolves_the_name_at_the_registry() {
    let (registry, ca, no_credentials) = (registry().await, new_ca(), Keyring::default());
    let first = Node::open(&ca, "n1").await;
    first.pull(&registry, &no_credentials).await.unwrap();
    assert_eq!(registry.log().len(), 5, "name, index, manifest, configuration, layer");
    let fetching = FindImageResponse { holders: Vec::new(), fetching: vec![first.holder.clone()] };
    let second = Node::open(&ca, "n2").await.with_peers(vec![fetching, holders(&[&first])]);
    assert_eq!(second.pull(&registry, &no_credentials).await, Ok(LAYER_SIZE as u64));
    assert_eq!(registry.log(), ["HEAD manifests/1"]);
    assert_eq!(
        (second.pulls.traffic().report().from_nodes, first.pulls.traffic().report().from_nodes),
        (LAYER_SIZE as u64, 0)
    );
    assert!(
        first.pulls.traffic().report().to_nodes > LAYER_SIZE as u64,
        "the count includes manifests and configuration"
    );

    let third = Node::open(&ca, "n3").await.with_peers(vec![holders(&[&second])]);
    assert_eq!(third.pull(&registry, &no_credentials).await, Ok(LAYER_SIZE as u64));
    assert_eq!(registry.log(), ["HEAD manifests/1"], "an image from a peer is served to further peers");
}

#[tokio::test]
async fn peers_do_not_bypass_pull_secrets() {
    let (registry, ca) = (registry().await, new_ca());
    registry.require(Authentication { secret: SECRET, realm: None });
    let first = Node::open(&ca, "n1").await;
    first.pull(&registry, &keyring(&registry)).await.unwrap();
    let second = Node::open(&ca, "n2").await.with_peers(vec![holders(&[&first])]);
    let denied = second.pull(&registry, &Keyring::default()).await.unwrap_err();
    assert!(denied.contains("pull access denied"), "{denied}");
    assert_eq!(first.pulls.traffic().report().to_nodes, 0);
    registry.log();
    second.pull(&registry, &keyring(&registry)).await.unwrap();
    assert_eq!(registry.log(), ["HEAD manifests/1", "HEAD manifests/1"], "without and with the credential");
}

#[tokio::test]
async fn mirror_that_only_resolves_the_name_gives_no_access_through_peers() {
    let (registry, mirror, ca) = (registry().await, registry().await, new_ca());
    (0..20).for_each(|_| mirror.inject_fault("GET", Fault::Status(404, "allow: HEAD")));
    registry.require(Authentication { secret: SECRET, realm: None });
    let first = Node::open(&ca, "n1").await;
    first.pull(&registry, &keyring(&registry)).await.unwrap();
    let second = Node::open(&ca, "n2").await.with_peers(vec![holders(&[&first])]);
    let mirrors = format!("mirrors: {{'{}': {{endpoint: ['http://{}']}}}}", registry.address, mirror.address);
    std::fs::write(second.directory.path().join("registries.yaml"), mirrors).unwrap();
    let denied = second.pull(&registry, &Keyring::default()).await.unwrap_err();
    assert!(denied.contains("pull access denied"), "{denied}");
    assert_eq!(first.pulls.traffic().report().to_nodes, 0);
}

#[tokio::test]
async fn pull_falls_back_to_the_registry_if_a_peer_fails() {
    let (registry, ca, no_credentials) = (registry().await, new_ca(), Keyring::default());
    let (corrupt, empty) = (Node::open(&ca, "liar").await, Node::open(&ca, "empty").await);
    corrupt.pull(&registry, &no_credentials).await.unwrap();
    corrupt.runtime.corrupt_images();
    let foreign = Node::open(&self::new_ca(), "stranger").await;
    foreign.pull(&registry, &no_credentials).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let unresponsive = ImageHolder { node: "silent".to_owned(), address: listener.local_addr().unwrap().to_string() };
    let unresponsive = FindImageResponse { holders: vec![unresponsive], fetching: Vec::new() };
    for (response, idle_timeout, case) in [
        (holders(&[&corrupt]), 20_000, "the peer sends corrupt data"),
        (holders(&[&empty]), 20_000, "the peer does not have the image"),
        (holders(&[&foreign]), 20_000, "the peer belongs to another cluster"),
        (unresponsive, 200, "the peer does not respond"),
    ] {
        let node =
            Node::open(&ca, "n2").await.with_peers_and_timeout(vec![response], Duration::from_millis(idle_timeout));
        assert_eq!(node.pull(&registry, &no_credentials).await, Ok(LAYER_SIZE as u64), "{case}");
        assert_eq!(node.pulls.traffic().report().from_registries, LAYER_SIZE as u64, "{case}");
    }
}

#[test]
fn blob_request_requires_an_image_digest_and_a_blob_digest() {
    let digest = format!("sha256:{}", "0f".repeat(32));
    let parse = |method: &str, path: &str, range: Option<&str>| {
        let request = Request::builder().method(method).uri(path);
        let request = range.into_iter().fold(request, |request, range| request.header(RANGE, range));
        parse_blob_request(&request.body(()).unwrap()).map(|blob| (blob.image, blob.offset))
    };
    let image = format!("localhost:5000/shop/web@{digest}");
    let (layer, document) = (format!("/images/{image}/blobs/{digest}"), format!("/images/{image}/manifests/{digest}"));
    assert_eq!(parse("GET", &layer, None), Some((image.clone(), 0)));
    assert_eq!(parse("GET", &layer, Some("bytes=700-")), Some((image.clone(), 700)));
    assert_eq!(parse("GET", &document, None), Some((image, 0)));
    for (method, path, range) in [
        ("POST", layer.clone(), None),
        ("GET", layer.clone(), Some("bytes=0-1")),
        ("GET", layer.replace("/images", ""), None),
        ("GET", format!("/images/shop/web:1/blobs/{digest}"), None),
        ("GET", layer.replace("blobs", "tags"), None),
        ("GET", format!("{layer}/.."), None),
    ] {
        assert_eq!(parse(method, &path, range), None, "{method} {path} {range:?}");
    }
}
