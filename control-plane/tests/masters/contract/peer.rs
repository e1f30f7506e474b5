//! Sends the contract cases and an object of each kind to both a master and a kube-apiserver, and reports where the
//! responses differ.
//!
//! `cargo xtask compatibility --peer` builds and starts kube-apiserver and runs this test. Fields that vary between
//! runs or clusters are ignored. The remaining differences are written to `target/differences.md` for manual review;
//! some are intentional.

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Map, Value, json};
use xebec_control_plane::server::Master;
use xebec_proto::tls::{ClientIdentity, client_config};

use super::clients::Rest;
use super::request::{ApiRequest, ApiResponse, NAMESPACES, Verb, create, delete, get, update};
use super::{TABLES, lifecycle};
use crate::support::*;

const NAMESPACE: &str = "by-both";
/// The environment variable that holds the path of the kube-apiserver's kubeconfig.
const PEER_KUBECONFIG_ENV: &str = "XEBEC_PEER";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask compatibility --peer`, which starts a kube-apiserver"]
async fn report_differences_from_kube_apiserver() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let peer = std::env::var(PEER_KUBECONFIG_ENV)
        .unwrap_or_else(|_| panic!("{PEER_KUBECONFIG_ENV} must be set to the path of a kubeconfig"));
    let mut pair = ServerPair {
        xebec: Rest::new(&master).await,
        upstream: client_from_kubeconfig(Path::new(&peer)).await,
        count: 0,
        report: String::new(),
    };
    pair.set_up().await;
    for (name, cases) in TABLES {
        writeln!(pair.report, "\n## {name}\n").unwrap();
        for case in cases() {
            pair.compare_responses(&case.request).await;
        }
    }
    writeln!(pair.report, "\n## an object of each kind\n").unwrap();
    for (kind, object) in lifecycle::objects() {
        pair.compare_lifecycle(kind, object).await;
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/differences.md");
    std::fs::write(&path, &pair.report).unwrap();
    println!("{} requests sent; differences in {}", pair.count, path.display());
    assert!(pair.count > 500, "only {} requests", pair.count);
    master.shutdown().await;
}

async fn client_from_kubeconfig(path: &Path) -> Rest {
    let text = std::fs::read_to_string(path).unwrap();
    let data = |key: &str| inline_data(&text, key);
    let identity = ClientIdentity::from_pem(&data("client-certificate-data:"), &data("client-key-data:")).unwrap();
    let mut tls = client_config(&data("certificate-authority-data:"), Some(identity)).unwrap();
    Arc::make_mut(&mut tls).alpn_protocols = vec![b"h2".to_vec()];
    let server = text.lines().find_map(|line| line.trim().strip_prefix("server: https://")).unwrap();
    Rest::connect(server, tls).await
}

/// A master and a kube-apiserver that receive the same requests.
struct ServerPair {
    xebec: Rest,
    upstream: Rest,
    count: usize,
    report: String,
}

impl ServerPair {
    /// Creates the namespace, and the default ServiceAccounts on the kube-apiserver, which runs without controllers.
    async fn set_up(&mut self) {
        let namespace = create(NAMESPACES, json!({"metadata": {"name": NAMESPACE}}));
        self.compare_responses(&namespace).await;
        let account = super::request::core("serviceaccounts");
        for namespace in [NAMESPACE, "default"] {
            let account = create(account, json!({"metadata": {"name": "default"}})).namespace(namespace);
            self.upstream.request(&account, NAMESPACE).await;
        }
    }

    async fn compare_responses(&mut self, request: &ApiRequest) {
        let request = request.in_namespace(NAMESPACE);
        let (xebec, upstream) =
            (self.xebec.request(&request, NAMESPACE).await, self.upstream.request(&request, NAMESPACE).await);
        self.count += 1;
        let found = differences(request.verb, &xebec, &upstream);
        if found.is_empty() {
            return;
        }
        writeln!(self.report, "- {}", describe(&request)).unwrap();
        found.iter().for_each(|difference| writeln!(self.report, "  - {difference}").unwrap());
    }

    /// Creates, reads, updates and deletes the object.
    async fn compare_lifecycle(&mut self, kind: &'static xebec_kinds::Kind, object: Value) {
        let resource = super::request::Resource {
            group: kind.group,
            version: kind.version,
            plural: kind.plural,
            namespaced: kind.is_namespaced(),
        };
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let in_default = |request: ApiRequest| request.namespace("default");
        let mut labelled = object.clone();
        labelled["metadata"]["labels"]["changed"] = json!("yes");
        self.compare_responses(&in_default(create(resource, object))).await;
        self.compare_responses(&in_default(get(resource, &name))).await;
        self.compare_responses(&in_default(update(resource, &name, labelled))).await;
        self.compare_responses(&in_default(delete(resource, &name))).await;
    }
}

fn describe(request: &ApiRequest) -> String {
    let body = request.body.as_ref().map(|body| format!(" `{body}`")).unwrap_or_default();
    let query: String = request.query.iter().map(|(key, value)| format!(" {key}={value}")).collect();
    let subresource = if request.subresource.is_empty() { String::new() } else { format!("/{}", request.subresource) };
    format!("{:?} {}{subresource} {}{query}{body}", request.verb, request.resource.plural, request.name)
}

/// Returns the differences between the two responses.
fn differences(verb: Verb, xebec: &ApiResponse, upstream: &ApiResponse) -> Vec<String> {
    if xebec.code != upstream.code {
        let summary = |response: &ApiResponse| {
            format!("{} {} {}", response.code, response.body["reason"], response.body["message"])
        };
        return vec![format!("code: ours {}, theirs {}", summary(xebec), summary(upstream))];
    }
    let mut found = Vec::new();
    match verb {
        Verb::List | Verb::DeleteCollection => {
            compare("", &list_with_names_only(&xebec.body), &list_with_names_only(&upstream.body), &mut found)
        }
        _ => compare("", &xebec.body, &upstream.body, &mut found),
    }
    found
}

/// Reduces a list's items to the names of those in the test namespace.
fn list_with_names_only(list: &Value) -> Value {
    let mut list = list.clone();
    if let Some(items) = list.get_mut("items").and_then(Value::as_array_mut) {
        items.retain(|item| item["metadata"]["namespace"] == NAMESPACE);
        items.iter_mut().for_each(|item| *item = item["metadata"]["name"].clone());
        items.retain(|name| name != "kube-root-ca.crt");
    }
    list
}

/// Fields that vary between clusters or runs.
const VOLATILE: [&str; 12] = [
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "deletionTimestamp",
    "time",
    "clusterIP",
    "clusterIPs",
    "continue",
    "startTime",
    "lastTransitionTime",
    "lastUpdateTime",
    "nodePort",
];

fn compare(path: &str, xebec: &Value, upstream: &Value, found: &mut Vec<String>) {
    match (xebec, upstream) {
        (Value::Object(xebec), Value::Object(upstream)) => compare_members(path, xebec, upstream, found),
        (Value::Array(xebec), Value::Array(upstream)) if xebec.len() == upstream.len() => {
            for (index, (xebec, upstream)) in xebec.iter().zip(upstream).enumerate() {
                compare(&format!("{path}[{index}]"), xebec, upstream, found);
            }
        }
        _ if xebec == upstream => {}
        _ => found.push(format!("{path}: ours {xebec}, theirs {upstream}")),
    }
}

fn compare_members(path: &str, xebec: &Map<String, Value>, upstream: &Map<String, Value>, found: &mut Vec<String>) {
    for (key, xebec_value) in xebec {
        let path = format!("{path}.{key}");
        match upstream.get(key) {
            None => found.push(format!("{path}: only ours: {xebec_value}")),
            Some(upstream_value)
                if VOLATILE.contains(&key.as_str()) && xebec_value.is_string() == upstream_value.is_string() => {}
            Some(upstream_value) => compare(&path, xebec_value, upstream_value, found),
        }
    }
    let missing = upstream.iter().filter(|(key, _)| !xebec.contains_key(*key));
    found.extend(missing.map(|(key, upstream_value)| format!("{path}.{key}: only theirs: {upstream_value}")));
}

#[test]
fn comparison_ignores_volatile_fields() {
    let response = |body: Value| ApiResponse { code: 200, body };
    let xebec = response(json!({"metadata": {"uid": "a", "name": "x"}, "spec": {"a": 1, "c": [1, 2]}}));
    let upstream = response(json!({"metadata": {"uid": "b", "name": "x"}, "spec": {"b": 1, "c": [1, 3]}}));
    let expected = [".spec.a: only ours: 1", ".spec.c[1]: ours 2, theirs 3", ".spec.b: only theirs: 1"];
    assert_eq!(differences(Verb::Get, &xebec, &upstream), expected);
}
