//! Tests pulls from a misbehaving fake registry on loopback.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_node_plan::images::{ImageAccess, ImageName};
use xebec_proto::causes::chain;
use xebec_test_support::wait;

use super::fake::{Authentication, Fault, GZIP, Registry, ZSTD, digest};
use super::server::redacted;
use super::{ProviderFiles, PullRetryPolicy, Pulled, Pulls, RegistryFiles};
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::images::BuiltinImage;

/// Basic authentication for user `u` with password `p`.
const SECRET: &str = "dTpw";

struct Node {
    runtime: Arc<FakeRuntime>,
    pulls: Pulls,
    directory: tempfile::TempDir,
}

/// Returns configuration paths inside the test's directory, so that the host's files are not read.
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
    fn new(idle_timeout: Duration) -> Node {
        let directory = tempfile::tempdir().unwrap();
        let files = files(directory.path());
        Node::with(directory, files, idle_timeout)
    }

    fn with(directory: tempfile::TempDir, files: RegistryFiles, idle_timeout: Duration) -> Node {
        let runtime = Arc::new(FakeRuntime::new(&[]));
        let retry_policy =
            PullRetryPolicy { silence: idle_timeout, pause: Duration::from_millis(1), repetitions: 3, slowest: 0 };
        let builtin = BuiltinImage::new(Path::new("/proc/self/exe"));
        let pulls = Pulls::new(runtime.clone(), files, builtin, 1, retry_policy);
        Node { runtime, pulls, directory }
    }

    /// Configures `mirror` as a mirror of `registry`.
    fn mirror(&self, registry: &Registry, mirror: &Registry) {
        let mirrors = format!("mirrors: {{'{}': {{endpoint: ['http://{}']}}}}", registry.address, mirror.address);
        std::fs::write(self.directory.path().join("registries.yaml"), mirrors).unwrap();
    }

    async fn pull(&self, registry: &Registry, tag: &str, keyring: &Keyring) -> Result<Pulled, String> {
        self.pulls.pull(&name(registry, tag), keyring).await.map_err(|error| chain(error.as_ref()))
    }
}

fn name(registry: &Registry, tag: &str) -> ImageName {
    ImageName::parse(&format!("{}/team/app:{tag}", registry.address)).unwrap()
}

fn keyring(registries: &[&Registry]) -> Keyring {
    let auths = registries.iter().map(|registry| (registry.address.to_string(), json!({"auth": SECRET})));
    let mut keyring = Keyring::default();
    let config = json!({"auths": auths.collect::<serde_json::Map<_, _>>()});
    keyring.add_config(config.to_string().as_bytes()).unwrap();
    keyring
}

fn layer() -> Vec<u8> {
    (0..700_000u32).map(|number| number.to_le_bytes()[0] ^ number.to_le_bytes()[1]).collect()
}

fn put_image(registry: &Registry, tag: &str) {
    let layers = [(GZIP, layer(), digest(b"one")), (ZSTD, tag.as_bytes().to_vec(), digest(b"two"))];
    registry.put_image(tag, json!({}), &layers);
}

#[test]
fn minimum_rate_applies_to_peers_but_not_to_registries() {
    let check = |retry_policy: PullRetryPolicy, bytes: u64, seconds: u64, expect: bool| {
        let is_too_slow = retry_policy.is_too_slow(bytes, Duration::from_secs(seconds));
        assert_eq!(is_too_slow, expect, "{bytes} bytes in {seconds} s");
    };
    check(PullRetryPolicy::for_peers(), 0, 1, false);
    check(PullRetryPolicy::for_peers(), 9 << 20, 10, true);
    check(PullRetryPolicy::for_peers(), 10 << 20, 10, false);
    check(PullRetryPolicy::default(), 0, 1000, false);
}

#[test]
fn urls_are_shown_without_credentials_and_query() {
    let url = reqwest::Url::parse("https://user:word@store.example.com/layer?signature=1").unwrap();
    assert_eq!(redacted(&url), "https://store.example.com/layer");
}

#[tokio::test]
async fn image_is_downloaded_once_and_then_only_resolved() {
    let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(20)));
    put_image(&registry, "1");
    let pulled = node.pull(&registry, "1", &Keyring::default()).await.unwrap();
    assert_eq!(pulled.size, 700_001);
    let requests: Vec<String> = registry.log().iter().map(|line| line.split('/').next().unwrap().to_owned()).collect();
    assert_eq!(requests, ["HEAD manifests", "GET manifests", "GET manifests", "GET blobs", "GET blobs", "GET blobs"]);
    let image = node.runtime.image(&name(&registry, "1").full()).await.unwrap().unwrap();
    let origin = image.origin.unwrap();
    assert_eq!(origin.access, ImageAccess::Everyone);
    let by_digest = format!("{}/team/app@{}", registry.address, origin.digest);
    assert!(node.runtime.image(&by_digest).await.unwrap().is_some());
    node.pull(&registry, "1", &Keyring::default()).await.unwrap();
    assert_eq!(registry.log(), ["HEAD manifests/1"], "the image is up to date");
    put_image(&registry, "2");
    let missing = node.pull(&registry, "3", &Keyring::default()).await.unwrap_err();
    assert!(missing.ends_with("manifests/3: not found"), "{missing}");
}

#[tokio::test]
async fn oci_artifact_is_pulled() {
    let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(20)));
    registry.put_artifact("1", &[("model.bin", &[7; 5000]), ("README", b"ships")]);
    let pulled = node.pull(&registry, "1", &Keyring::default()).await.unwrap();
    assert_eq!(pulled.size, 5005);
    assert!(node.runtime.image(&name(&registry, "1").full()).await.unwrap().is_some());
}

#[tokio::test]
async fn interrupted_downloads_resume_and_bad_content_is_rejected() {
    let blob = digest(&layer());
    let busy = || Fault::Status(503, "retry-after: 0");
    let cases: [(&str, Vec<Fault>, Result<(), &str>); 11] = [
        (&blob, vec![Fault::Disconnect(300_000), Fault::Disconnect(100_000)], Ok(())),
        (&blob, vec![Fault::Disconnect(300_000), Fault::NoRange], Ok(())),
        (&blob, vec![Fault::Stall(300_000)], Ok(())),
        (&blob, vec![Fault::Status(429, "retry-after: 0"), busy()], Ok(())),
        (&blob, vec![Fault::CorruptBody], Err("unexpected commit digest")),
        (&blob, vec![busy(); 9], Err("unexpected status 503: out of order")),
        ("HEAD", vec![Fault::Status(429, "retry-after: 0")], Ok(())),
        ("HEAD", vec![Fault::Status(405, "allow: GET")], Ok(())),
        ("HEAD", vec![busy(); 9], Err("unexpected status 503")),
        ("GET /v2/team/app/manifests", vec![Fault::CorruptBody; 3], Err("digest mismatch: the received content")),
        ("HEAD", vec![Fault::Status(302, "location: ftp://127.0.0.1/")], Err("invalid redirect URL")),
    ];
    for (part, faults, expect) in cases {
        let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(3)));
        put_image(&registry, "1");
        let case = format!("{part} {faults:?}");
        faults.into_iter().for_each(|fault| registry.inject_fault(part, fault));
        let found = node.pull(&registry, "1", &Keyring::default()).await;
        match expect {
            Ok(()) => assert_eq!(found.map(|pulled| pulled.size), Ok(700_001), "{case}"),
            Err(message) => assert!(found.as_ref().is_err_and(|error| error.contains(message)), "{case}: {found:?}"),
        }
    }
}

#[tokio::test]
async fn only_the_credential_for_the_registry_is_used() {
    let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(20)));
    put_image(&registry, "1");
    let no_credentials = Keyring::default();
    for realm in [None, Some(format!("http://{}/token", registry.address))] {
        registry.require(Authentication { secret: SECRET, realm });
        let denied = node.pull(&registry, "1", &no_credentials).await.unwrap_err();
        assert!(denied.contains("pull access denied"), "{denied}");
        node.pull(&registry, "1", &keyring(&[&registry])).await.unwrap();
        let denied = node.pull(&registry, "1", &no_credentials).await;
        assert!(denied.is_err(), "a cached image still requires credentials");
    }
    let image = node.runtime.image(&name(&registry, "1").full()).await.unwrap().unwrap();
    assert!(matches!(image.origin.unwrap().access, ImageAccess::Holders(holders) if holders.len() == 1));

    let token_server = Registry::open_at("127.0.0.2:0", None).await;
    let authentication =
        Authentication { secret: SECRET, realm: Some(format!("http://{}/token", token_server.address)) };
    token_server.require(authentication.clone());
    registry.require(authentication);
    let foreign = token_server.address.to_string();
    let other = json!({"auths": {foreign: {"username": "other", "password": "p"}}});
    let mut others = Keyring::default();
    others.add_config(other.to_string().as_bytes()).unwrap();
    let denied = node.pull(&registry, "1", &others).await.unwrap_err();
    assert!(denied.contains("pull access denied"), "{denied}");
    node.pull(&registry, "1", &keyring(&[&registry])).await.unwrap();
}

#[tokio::test]
async fn redirect_to_another_registry_reaches_only_public_images() {
    let (redirector, node) = (Registry::open().await, Node::new(Duration::from_secs(20)));
    let registry = Registry::open_at("127.0.0.2:0", None).await;
    redirector.redirect_all_to(&registry);
    put_image(&registry, "1");
    let realm = Some(format!("http://{}/token", registry.address));
    registry.require(Authentication { secret: "", realm: realm.clone() });
    let keyring = keyring(&[&redirector, &registry]);
    node.pull(&redirector, "1", &keyring).await.unwrap();
    let image = node.runtime.image(&name(&redirector, "1").full()).await.unwrap().unwrap();
    assert_eq!(image.origin.unwrap().access, ImageAccess::Everyone);
    registry.require(Authentication { secret: SECRET, realm });
    let denied = node.pull(&redirector, "1", &keyring).await.unwrap_err();
    assert!(denied.contains("pull access denied"), "the redirect target gets no credential: {denied}");
}

#[tokio::test]
async fn concurrent_pulls_of_one_image_are_shared() {
    let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(20)));
    put_image(&registry, "1");
    let no_credentials = Keyring::default();
    let (first, other) =
        tokio::join!(node.pull(&registry, "1", &no_credentials), node.pull(&registry, "1", &no_credentials));
    assert_eq!(first.unwrap(), other.unwrap());
    assert_eq!(registry.log().iter().filter(|line| line.starts_with("HEAD")).count(), 1);
}

#[tokio::test]
async fn abandoned_pull_is_cancelled_and_frees_its_slot() {
    let (registry, node) = (Registry::open().await, Node::new(Duration::from_secs(600)));
    put_image(&registry, "1");
    put_image(&registry, "2");
    registry.inject_fault(&digest(&layer()), Fault::Stall(1000));
    let (pulls, image_name) = (node.pulls.clone(), name(&registry, "1"));
    let waiting = tokio::spawn(async move { pulls.pull(&image_name, &Keyring::default()).await.map(drop) });
    registry.wait_for_requests(5).await;
    let progress = || node.pulls.progress(&name(&registry, "1"), &Keyring::default());
    let is_reported = || matches!(progress(), Some((1000.., 700_001)));
    assert!(wait::becomes_true_async(Duration::from_secs(60), is_reported).await, "the progress is {:?}", progress());
    waiting.abort();
    let next = tokio::time::timeout(Duration::from_secs(60), node.pull(&registry, "2", &Keyring::default())).await;
    next.expect("the only slot is free again").unwrap();
}

#[tokio::test]
async fn credential_provider_is_used_and_its_response_is_cached() {
    let (registry, directory) = (Registry::open().await, tempfile::tempdir().unwrap());
    put_image(&registry, "1");
    put_image(&registry, "2");
    registry.require(Authentication { secret: SECRET, realm: None });
    let (config, bin_dir) = (directory.path().join("providers.yaml"), directory.path().join("bin"));
    std::fs::create_dir(&bin_dir).unwrap();
    std::os::unix::fs::symlink("/bin/sh", bin_dir.join("sh")).unwrap();
    let version = "credentialprovider.kubelet.k8s.io/v1";
    let auth = json!({registry.address.to_string(): {"username": "u", "password": "p"}});
    let response = json!({"apiVersion": version, "kind": "CredentialProviderResponse", "auth": auth,
        "cacheKeyType": "Registry", "cacheDuration": "1h"});
    let log = directory.path().join("log");
    let env = json!([{"name": "LOG", "value": log}, {"name": "ANSWER", "value": response.to_string()}]);
    let provider = json!({"name": "sh", "apiVersion": version, "matchImages": [registry.address.to_string()],
        "defaultCacheDuration": "0s", "args": ["-c", "cat >> $LOG && echo >> $LOG && echo \"$ANSWER\""], "env": env});
    let providers =
        json!({"apiVersion": "kubelet.config.k8s.io/v1", "kind": "CredentialProviderConfig", "providers": [provider]});
    std::fs::write(&config, providers.to_string()).unwrap();

    let files =
        RegistryFiles { providers: Some(ProviderFiles { config, programs: bin_dir }), ..files(directory.path()) };
    files.check().unwrap();
    let node = Node::with(directory, files, Duration::from_secs(20));
    for tag in ["1", "2"] {
        node.pull(&registry, tag, &Keyring::default()).await.unwrap();
    }
    let image = node.runtime.image(&name(&registry, "1").full()).await.unwrap().unwrap();
    assert_eq!(image.origin.unwrap().access, ImageAccess::Everyone, "provider credentials count as the node's own");
    let requests = std::fs::read_to_string(log).unwrap();
    let requests: Vec<serde_json::Value> = requests.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(requests.len(), 1, "{requests:?}");
    assert_eq!(requests[0]["image"], format!("{}/team/app", registry.address));
}

#[tokio::test]
async fn mirror_is_tried_first_with_fallback_to_the_registry() {
    let (registry, mirror) = (Registry::open().await, Registry::open().await);
    let node = Node::new(Duration::from_secs(20));
    node.mirror(&registry, &mirror);
    put_image(&registry, "1");
    node.pull(&registry, "1", &Keyring::default()).await.unwrap();
    assert!(!mirror.log().is_empty() && !registry.log().is_empty());
    put_image(&mirror, "2");
    node.pull(&registry, "2", &Keyring::default()).await.unwrap();
    assert_eq!(registry.log(), [""; 0]);

    std::fs::write(node.directory.path().join("registries.yaml"), "mirrors: {a: {endpoint: 7}}").unwrap();
    let error = node.pull(&registry, "1", &Keyring::default()).await.unwrap_err();
    assert!(error.ends_with("registries.yaml: mirrors.a.endpoint must be a list"), "{error}");
}

#[tokio::test]
async fn mirror_that_only_resolves_the_name_does_not_make_the_image_public() {
    let (registry, mirror) = (Registry::open().await, Registry::open().await);
    let node = Node::new(Duration::from_secs(20));
    node.mirror(&registry, &mirror);
    put_image(&registry, "1");
    put_image(&mirror, "1");
    (0..20).for_each(|_| mirror.inject_fault("GET", Fault::Status(404, "allow: HEAD")));
    registry.require(Authentication { secret: SECRET, realm: None });
    node.pull(&registry, "1", &keyring(&[&registry])).await.unwrap();
    let denied = node.pull(&registry, "1", &Keyring::default()).await.unwrap_err();
    assert!(denied.contains("pull access denied"), "{denied}");
    let image = node.runtime.image(&name(&registry, "1").full()).await.unwrap().unwrap();
    assert!(matches!(image.origin.unwrap().access, ImageAccess::Holders(holders) if holders.len() == 1));
}

#[tokio::test]
async fn certificate_is_trusted_if_configured_in_the_hosts_directory() {
    let ((registry, certificate), node) = (Registry::open_secure().await, Node::new(Duration::from_secs(20)));
    put_image(&registry, "1");
    let dir = node.directory.path().join("certs.d").join(registry.address.to_string());
    std::fs::create_dir_all(&dir).unwrap();
    let server = format!("server = 'https://{}'\n", registry.address);
    std::fs::write(dir.join("hosts.toml"), &server).unwrap();
    let untrusted = node.pull(&registry, "1", &Keyring::default()).await.unwrap_err();
    assert!(untrusted.contains("invalid peer certificate"), "{untrusted}");
    assert_eq!(registry.log(), [""; 0]);
    for trust in ["ca = 'own.pem'", "skip_verify = true"] {
        std::fs::write(dir.join("own.pem"), &certificate).unwrap();
        std::fs::write(dir.join("hosts.toml"), format!("{server}{trust}\n")).unwrap();
        node.pull(&registry, "1", &Keyring::default()).await.unwrap();
    }
    std::fs::remove_file(dir.join("hosts.toml")).unwrap();
    std::fs::rename(dir.join("own.pem"), dir.join("own.crt")).unwrap();
    node.pull(&registry, "1", &Keyring::default()).await.unwrap();
}
