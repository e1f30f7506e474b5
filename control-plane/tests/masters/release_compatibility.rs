//! Compatibility with earlier releases: their stored data loads intact, and their APIs and metrics are still served.
//! Each release has a directory in `integration-tests/released`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, read_dir, read_to_string};
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use serde_json::{Map, Value, json};
use xebec_control_plane::server::{Master, RestoreOptions, ServerConfig, disaster};
use xebec_proto::v1::{ListTokensRequest, SecretsChange, SecretsEncryptionRequest, SnapshotRequest};

use crate::operations::free_address;
use crate::secrets;
use crate::support::{admin, cluster, config, get, ready, restart_config};

/// The only release without a saved snapshot.
const WITHOUT_SNAPSHOT: &str = "076fcb9";
/// The API address of the master that wrote each release's data.
const ORIGINAL_ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 7443);

fn releases() -> Vec<PathBuf> {
    let releases_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../integration-tests/released");
    read_dir(releases_dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[tokio::test]
async fn data_apis_and_metrics_of_earlier_releases_are_preserved() {
    let releases = releases();
    assert!(!releases.is_empty());
    for release in releases {
        let directory = unpack_data(&release);
        let was_encrypted = has_secrets_keys(directory.path());
        let master = Master::start(on_free_ports(directory.path())).await.unwrap();
        ready(&master).await;
        let offered = read_to_string(release.join("resources.txt")).unwrap();
        let resources: Vec<ApiResource> = offered.lines().map(ApiResource::parse).collect();
        assert_resources_served(&master, &resources).await;
        assert_routes_served(&master, &release).await;
        assert_objects_unchanged(&master, &release).await;
        secrets_get_a_new_key(&master, was_encrypted).await;
        assert_objects_unchanged(&master, &release).await;
        assert_metrics_exist(&master, &release).await;
        master.shutdown().await;
    }
}

/// Restores as `xebec snapshot restore --pki` does on a new machine. `objects.jsonl.gz` holds the Secrets in plain
/// text.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_a_release_is_restored_with_every_object() {
    let releases: Vec<PathBuf> = releases().into_iter().filter(|path| !path.ends_with(WITHOUT_SNAPSHOT)).collect();
    assert!(!releases.is_empty());
    for release in releases {
        let (old, new) = (unpack_data(&release), tempfile::tempdir().unwrap());
        let (snapshot, data_dir) = (new.path().join("backup.snap"), new.path().join("data"));
        std::io::copy(&mut gunzip(&release, "backup.snap.gz"), &mut File::create(&snapshot).unwrap()).unwrap();
        assert!(
            !disaster::inspect(&snapshot).unwrap().secrets_keys.is_empty(),
            "the snapshot's Secrets are not encrypted"
        );
        // A restore contacts the snapshot's masters at every address but its own, and this test does not own that port.
        let listen = SocketAddr::from(ORIGINAL_ADDRESS);
        let config = ServerConfig { listen, peer_listen: free_address(), ..config(&data_dir, "first") };
        let options = RestoreOptions { data_dir, pki: Some(old.path().join("pki")), config };
        disaster::restore(&snapshot, &options).await.unwrap();
        let master = Master::start(on_free_ports(&options.data_dir)).await.unwrap();
        ready(&master).await;
        assert_objects_unchanged(&master, &release).await;
        master.shutdown().await;
    }
}

fn gunzip(release: &Path, name: &str) -> GzDecoder<File> {
    GzDecoder::new(File::open(release.join(name)).unwrap())
}

/// Unpacks the release's data directory. Its certificates may have expired; the master renews them at startup.
fn unpack_data(release: &Path) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    tar::Archive::new(gunzip(release, "data.tar.gz")).unpack(directory.path()).unwrap();
    directory
}

fn has_secrets_keys(data_dir: &Path) -> bool {
    let mut files = read_dir(data_dir.join("pki")).unwrap();
    files.any(|file| file.unwrap().file_name().to_string_lossy().starts_with("secrets-"))
}

/// Returns a configuration with free ports, because the release's original ports may be in use.
fn on_free_ports(directory: &Path) -> ServerConfig {
    ServerConfig { listen: free_address(), peer_listen: free_address(), ..restart_config(directory) }
}

/// A line of `kubectl api-resources -o wide`.
#[derive(Debug)]
struct ApiResource {
    plural: String,
    short_names: BTreeSet<String>,
    api_version: String,
    namespaced: bool,
    kind: String,
    verbs: BTreeSet<String>,
    categories: BTreeSet<String>,
}

impl ApiResource {
    fn parse(line: &str) -> ApiResource {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        let is_version = |word: &str| word.rsplit('/').next().is_some_and(|last| last.starts_with('v'));
        if is_version(words[1]) && ["true", "false"].contains(&words[2]) {
            words.insert(1, "");
        }
        let set = |word: Option<&&str>| {
            word.iter().flat_map(|word| word.split(',')).filter(|word| !word.is_empty()).map(str::to_owned).collect()
        };
        ApiResource {
            plural: words[0].to_owned(),
            short_names: set(words.get(1)),
            api_version: words[2].to_owned(),
            namespaced: words[3] == "true",
            kind: words[4].to_owned(),
            verbs: set(words.get(5)),
            categories: set(words.get(6)),
        }
    }

    /// Whether the discovery entry offers at least what this resource did.
    fn is_covered_by(&self, served: &Value) -> bool {
        served["name"] == self.plural.as_str()
            && served["kind"] == self.kind.as_str()
            && served["namespaced"] == self.namespaced
            && has_all(&served["shortNames"], &self.short_names)
            && has_all(&served["verbs"], &self.verbs)
            && has_all(&served["categories"], &self.categories)
    }
}

fn has_all(served: &Value, wanted: &BTreeSet<String>) -> bool {
    let served: BTreeSet<&str> = served.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    wanted.iter().all(|item| served.contains(item.as_str()))
}

async fn assert_resources_served(master: &Master, resources: &[ApiResource]) {
    for resource in resources {
        let (_, served) = get(master, &admin(master), &api_root(&resource.api_version)).await;
        let served = served["resources"].as_array().cloned().unwrap_or_default();
        assert!(served.iter().any(|item| resource.is_covered_by(item)), "{resource:?} is no longer served");
    }
}

/// Each line of `routes.txt` has verbs, a path and, for a subresource, its name in the discovery document at that path.
async fn assert_routes_served(master: &Master, release: &Path) {
    for line in read_to_string(release.join("routes.txt")).unwrap().lines() {
        let mut words = line.split(' ');
        let (verbs, path) = (words.next().unwrap(), words.next().unwrap());
        let (code, response) = get(master, &admin(master), path).await;
        assert_eq!(code, 200, "{line}");
        let Some(name) = words.next() else { continue };
        let verbs = verbs.split(',').map(str::to_owned).collect();
        let mut resources = response["resources"].as_array().into_iter().flatten();
        let is_served = resources.any(|item| item["name"] == name && has_all(&item["verbs"], &verbs));
        assert!(is_served, "{line}: no longer served");
    }
}

async fn assert_objects_unchanged(master: &Master, release: &Path) {
    let mut stored = String::new();
    gunzip(release, "objects.jsonl.gz").read_to_string(&mut stored).unwrap();
    let stored: Vec<Value> = stored.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(!stored.is_empty());
    let versions: BTreeSet<&str> = stored.iter().filter_map(|object| object["apiVersion"].as_str()).collect();
    let mut served = BTreeMap::new();
    for version in versions {
        served.extend(list_all_objects(master, &api_root(version)).await);
    }
    let differences: Vec<String> =
        stored.iter().filter_map(|object| difference(object, served.get(&uid(object)))).collect();
    assert!(
        differences.is_empty(),
        "{} of {} objects have changed:\n{}",
        differences.len(),
        stored.len(),
        differences.join("\n")
    );
}

/// Checks that the upgrade neither enabled nor disabled Secret encryption, and that a new key can be installed.
async fn secrets_get_a_new_key(master: &Master, was_encrypted: bool) {
    let status = cluster(master).await.secrets_encryption(SecretsEncryptionRequest::default()).await.unwrap();
    let old_key = status.into_inner().key;
    assert_eq!(old_key.is_empty(), !was_encrypted, "the key is {old_key:?}");
    let change = if was_encrypted { SecretsChange::RotateKeys } else { SecretsChange::Enable };
    let new_key = secrets::change(master, change).await;
    assert!(!new_key.is_empty() && new_key != old_key, "the key is {new_key:?}, and was {old_key:?}");
}

fn api_root(api_version: &str) -> String {
    format!("/{}/{api_version}", if api_version.contains('/') { "apis" } else { "api" })
}

/// Returns all objects of a group and version, by UID.
async fn list_all_objects(master: &Master, api_root: &str) -> BTreeMap<String, Value> {
    let (_, discovery) = get(master, &admin(master), api_root).await;
    let listed =
        |resource: &&Value| resource["verbs"].as_array().is_some_and(|verbs| verbs.iter().any(|verb| verb == "list"));
    let mut objects = BTreeMap::new();
    for resource in discovery["resources"].as_array().into_iter().flatten().filter(listed) {
        let (_, list) =
            get(master, &admin(master), &format!("{api_root}/{}", resource["name"].as_str().unwrap())).await;
        let items = list["items"].as_array().cloned().unwrap_or_default();
        objects.extend(items.into_iter().map(|item| (uid(&item), item)));
    }
    objects
}

fn uid(object: &Value) -> String {
    object["metadata"]["uid"].to_string()
}

/// Describes how the served object differs from the stored one, if it does. Ignores the status and annotations in
/// Xebec's domain, which the running controllers own. Also ignores rules that masters add to auto-updated roles, and
/// the finalizer on ServiceCIDRs in use.
fn difference(stored: &Value, served: Option<&Value>) -> Option<String> {
    let name = format!("{} {}/{}", stored["kind"], stored["metadata"]["namespace"], stored["metadata"]["name"]);
    let Some(served) = served else { return Some(format!("{name}: missing")) };
    let normalize = |object: &Value| {
        let mut object = object.clone();
        let fields = object.as_object_mut().unwrap();
        ["apiVersion", "kind", "status"].iter().for_each(|field| drop(fields.remove(*field)));
        let metadata = fields["metadata"].as_object_mut().unwrap();
        if metadata.get("finalizers") == Some(&json!([SERVICE_CIDR_FINALIZER])) {
            metadata.remove("finalizers");
        }
        ["resourceVersion", "managedFields"].iter().for_each(|field| drop(metadata.remove(*field)));
        remove_xebec_annotations(metadata);
        object
    };
    let (before, mut after) = (normalize(stored), normalize(served));
    let is_auto_updated = before["metadata"]["annotations"][AUTOUPDATE_ANNOTATION] == "true";
    let rules = after.get_mut("rules").and_then(Value::as_array_mut).filter(|_| is_auto_updated);
    if let (Some(rules), Some(known)) = (rules, before["rules"].as_array()) {
        rules.retain(|rule| known.contains(rule));
    }
    (before != after).then(|| format!("{name}:\n  was {before}\n  is  {after}"))
}

/// The finalizer that keeps a ServiceCIDR while a Service has an address in it.
const SERVICE_CIDR_FINALIZER: &str = "networking.k8s.io/service-cidr-finalizer";
/// The annotation on roles whose rules the masters reconcile.
const AUTOUPDATE_ANNOTATION: &str = "rbac.authorization.kubernetes.io/autoupdate";

fn remove_xebec_annotations(metadata: &mut Map<String, Value>) {
    let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { return };
    annotations.retain(|name, _| !name.split('/').next().is_some_and(|domain| domain.ends_with("xebec.dev")));
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
}

/// Prefixes of metrics that appear only after a webhook call. The `webhooks` tests check them.
const WEBHOOK_METRIC_PREFIXES: [&str; 2] = ["apiserver_admission_webhook_", "apiserver_crd_webhook_"];

async fn assert_metrics_exist(master: &Master, release: &Path) {
    // Metrics labelled by request type appear only after the first such request.
    let snapshot = cluster(master).await.snapshot(SnapshotRequest {}).await.unwrap();
    cluster(master).await.list_tokens(ListTokensRequest {}).await.unwrap();
    get(master, &admin(master), "/api/v1/namespaces?watch=1&timeoutSeconds=1").await;
    let (_, text) = get(master, &admin(master), "/metrics").await;
    drop(snapshot);
    let text = text.as_str().unwrap();
    let metrics = read_to_string(release.join("metrics.txt")).unwrap();
    for line in metrics.lines().filter(|line| !WEBHOOK_METRIC_PREFIXES.iter().any(|start| line.starts_with(start))) {
        assert!(text.contains(&format!("# TYPE {line}\n")), "metric {line} is missing");
    }
}
