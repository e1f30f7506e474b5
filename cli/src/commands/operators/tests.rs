//! Runs the cluster management commands against an in-process master.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use serde_json::{Value, json};
use tempfile::TempDir;
use xebec_control_plane::server::{Master, ServerConfig};
use xebec_test_support::wait;

use crate::args::{Arguments, Command, ConfigOverrides, Connection, Span};
use crate::client::{self, Kinds, Session};
use crate::commands::settings::completion::{CompletionKind, PartialLine, find_candidates};

/// Timeout for controllers to act.
const TIMEOUT: Duration = Duration::from_secs(30);
/// There are no node heartbeats in this test, and nodes must not be marked unreachable.
const NODE_GRACE_PERIOD: Duration = Duration::from_secs(3600);

const CSR_PEM: &str = "\
-----BEGIN CERTIFICATE REQUEST-----
MIGOMEICAQAwDzENMAsGA1UEAwwEamFuZTAqMAUGAytlcAMhAFEmbhkTeu3P1KAt
MMj8XJf6GvAcwgxu5mCQQrZUEkUHoAAwBQYDK2VwA0EA8Q7Xvc+riBFBee51p1bq
AZlmNqodCs/m4GXeaU4xmN0NFD/qqPuhw0XZtcxaa3xReBTgObcEyH/LyrqkrOSU
Cg==
-----END CERTIFICATE REQUEST-----
";

struct TestCluster {
    master: Master,
    connection: Connection,
    session: Session,
    _home: TempDir,
}

impl TestCluster {
    async fn start() -> TestCluster {
        let home = tempfile::tempdir().expect("a temporary directory");
        let free = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let config = ServerConfig {
            name: "m1".to_owned(),
            data_dir: home.path().to_owned(),
            listen: free,
            peer_listen: free,
            cluster_init: true,
            node_monitor_grace: NODE_GRACE_PERIOD,
            unreachable_toleration: NODE_GRACE_PERIOD,
            ..ServerConfig::default()
        };
        let master = Master::start(config).await.expect("the master starts");
        let kubeconfig = Some(master.admin_kubeconfig());
        let connection =
            Connection { kubeconfig, request_timeout: Span(TIMEOUT), is_fixed: true, ..Connection::default() };
        let session = Session::open(&connection).await.expect("the master responds");
        TestCluster { master, connection, session, _home: home }
    }

    async fn run(&self, line: &str) -> Result<ExitCode> {
        let Command::Operator(command) = Arguments::parse_from(line.split(' ')).command else {
            panic!("{line} should parse as an operator command")
        };
        super::run(&self.connection, command).await
    }

    /// Creates an object, retrying until the request succeeds.
    async fn create(&self, plural: &str, object: Value) {
        wait::until_async(plural, TIMEOUT, async || {
            let kinds = Kinds::fetch(&self.session).await.unwrap();
            let target = self.session.target(kinds.find(plural)?, None, "");
            self.session.create(target, &object, false).await.map(drop)
        })
        .await
        .expect("the object is created");
    }

    async fn get(&self, plural: &str, name: &str) -> Option<Value> {
        let kinds = Kinds::fetch(&self.session).await.unwrap();
        let kind = kinds.find(plural).unwrap();
        self.session.find(self.session.target(kind, None, name)).await.unwrap()
    }
}

async fn create_node_with_pod(cluster: &TestCluster) {
    cluster.create("nodes", json!({"metadata": {"name": "n1"}})).await;
    let spec = json!({"nodeName": "n1", "containers": [{"name": "c", "image": "busybox"}]});
    cluster.create("pods", json!({"metadata": {"name": "web", "labels": {"app": "web"}}, "spec": spec})).await;
    let kinds = Kinds::fetch(&cluster.session).await.unwrap();
    let mut target = cluster.session.target(kinds.find("pods").unwrap(), None, "web");
    target.subresource = "status".to_owned();
    let status = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    cluster.session.merge(target, &status, false).await.expect("the status is written");
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_commands_work_against_a_master() {
    let cluster = TestCluster::start().await;
    drain_respects_disruption_budgets(&cluster).await;
    taint_and_uncordon_update_the_node(&cluster).await;
    csr_is_approved_or_denied_only_once(&cluster).await;
    certificates_are_renewed(&cluster).await;
    discovery_and_explain_commands_succeed(&cluster).await;
    raw_paths_are_served(&cluster).await;
    a_role_is_reconciled(&cluster).await;
    completion_suggests_kinds_and_names(&cluster).await;
    client_fails_over_to_a_cached_master(&cluster).await;
    a_session_takes_a_new_certificate_from_its_plugin_after_a_401(&cluster).await;
    wrong_server_name_needs_insecure_skip_tls_verify(&cluster).await;
    cluster.master.shutdown().await;
}

async fn drain_respects_disruption_budgets(cluster: &TestCluster) {
    create_node_with_pod(cluster).await;
    let selector = json!({"matchLabels": {"app": "web"}});
    let budget = json!({"metadata": {"name": "web"}, "spec": {"minAvailable": 1, "selector": selector}});
    cluster.create("poddisruptionbudgets", budget).await;
    assert!(cluster.run("xebec drain n1").await.is_err(), "the pod has no controller");
    assert!(
        cluster.run("xebec drain n1 --force --timeout=1s").await.is_err(),
        "the PodDisruptionBudget blocks the eviction"
    );
    let node = cluster.get("nodes", "n1").await.expect("the node exists");
    assert_eq!(node["spec"]["unschedulable"], true);
    assert!(cluster.get("pods", "web").await.expect("the pod exists")["metadata"]["deletionTimestamp"].is_null());

    let kinds = Kinds::fetch(&cluster.session).await.unwrap();
    let budgets = kinds.find("poddisruptionbudgets").unwrap();
    cluster
        .session
        .delete(cluster.session.target(budgets, None, "web"), &json!({}))
        .await
        .expect("the budget is deleted");
    cluster.run("xebec drain n1 --force --grace-period=0 --timeout=30s").await.expect("nothing blocks the eviction");
    assert_eq!(cluster.get("pods", "web").await, None);
}

async fn taint_and_uncordon_update_the_node(cluster: &TestCluster) {
    cluster.run("xebec taint node n1 dedicated=db:NoSchedule").await.expect("the node is tainted");
    cluster.run("xebec uncordon n1").await.expect("the node is uncordoned");
    let node = cluster.get("nodes", "n1").await.expect("the node exists");
    assert_ne!(node["spec"]["unschedulable"], true);
    let taints = node["spec"]["taints"].as_array().cloned().unwrap_or_default();
    assert!(taints.contains(&json!({"key": "dedicated", "value": "db", "effect": "NoSchedule"})), "{taints:?}");
}

async fn csr_is_approved_or_denied_only_once(cluster: &TestCluster) {
    let spec = json!({
        "request": STANDARD.encode(CSR_PEM), "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"],
    });
    cluster.create("certificatesigningrequests", json!({"metadata": {"name": "jane"}, "spec": spec})).await;
    cluster.run("xebec certificate approve jane").await.expect("the request is approved");
    let request = cluster.get("certificatesigningrequests", "jane").await.expect("the request exists");
    assert_eq!(request["status"]["conditions"][0]["type"], "Approved");
    assert!(cluster.run("xebec certificate deny jane").await.is_err(), "the request is already approved");
}

async fn certificates_are_renewed(cluster: &TestCluster) {
    for line in [
        "xebec certificate list -o wide",
        "xebec certificate renew m1/serving m1/admin",
        "xebec certificate renew peer --master=m1",
        "xebec certificate renew --master=m1",
        "xebec certificate renew --all",
    ] {
        cluster.run(line).await.unwrap_or_else(|error| panic!("{line}: {error:#}"));
    }
    for line in ["m1/mast", "serving-ca", "--master=m9"] {
        assert!(cluster.run(&format!("xebec certificate renew {line}")).await.is_err(), "{line}");
    }
}

async fn discovery_and_explain_commands_succeed(cluster: &TestCluster) {
    let schema = json!({"type": "object", "properties": {"masts": {"type": "integer"}}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    let names = json!({"plural": "boats", "singular": "boat", "kind": "Boat"});
    let spec = json!({"group": "sea.example", "scope": "Namespaced", "names": names, "versions": [version]});
    cluster.create("customresourcedefinitions", json!({"metadata": {"name": "boats.sea.example"}, "spec": spec})).await;
    cluster.create("boats", json!({"metadata": {"name": "xebec"}, "masts": 3})).await;
    for line in [
        "xebec explain boats.masts",
        "xebec explain boats.sea.example.metadata.ownerReferences --recursive",
        "xebec explain hpa.spec.maxReplicas --api-version=autoscaling/v1",
        "xebec api-versions",
        "xebec api-resources --api-group=sea.example -o wide",
        "xebec cluster-info",
        "xebec auth whoami",
        "xebec auth can-i --list",
        "xebec auth can-i delete nodes",
    ] {
        let code = cluster.run(line).await.unwrap_or_else(|error| panic!("{line}: {error:#}"));
        assert_eq!(code, ExitCode::SUCCESS, "{line}");
    }
    assert!(cluster.run("xebec explain boats.sails").await.is_err());
}

async fn raw_paths_are_served(cluster: &TestCluster) {
    let version = cluster.session.fetch("/version").await.expect("the version is served");
    assert_eq!(version, xebec_model::release());
    let ready = cluster.session.send(http::Method::GET, "/readyz", None).await.expect("the master is ready");
    assert_eq!(ready.read_to_end().await.expect("the response body"), "ok");
    let error = cluster.session.fetch("/api/v1/nodes/nope").await.expect_err("the node does not exist");
    assert!(client::has_code(&error, tonic::Code::NotFound), "{error:#}");
    assert!(cluster.session.fetch("no/path").await.is_err());
}

async fn a_role_is_reconciled(cluster: &TestCluster) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("role.yaml");
    for verb in ["get", "list"] {
        let rule = json!({"verbs": [verb], "apiGroups": [""], "resources": ["pods"]});
        let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "r"}, "rules": [rule]});
        std::fs::write(&file, role.to_string()).unwrap();
        cluster.run(&format!("xebec auth reconcile -f {}", file.display())).await.expect("the role is reconciled");
    }
    let role = cluster.get("roles", "r").await.expect("the role exists");
    assert_eq!(role["rules"].as_array().map(Vec::len), Some(2), "the existing rule is preserved: {role}");
}

async fn completion_suggests_kinds_and_names(cluster: &TestCluster) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let kubeconfig = cluster.master.admin_kubeconfig();
    let check = async |words: &str, wanted: CompletionKind, typed: &str, expected: &str| {
        let (config, cache) = (kubeconfig.display(), dir.path().display());
        let line = format!("xebec --kubeconfig={config} --cache-dir={cache} {words}");
        let line: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let mut line = PartialLine::read(&line).expect(words);
        line.connection.request_timeout = Span(TIMEOUT);
        let found = find_candidates(wanted, &line, typed).await.expect(words);
        assert!(found.iter().any(|word| word == expected), "{words}: {found:?}");
    };
    check("get", CompletionKind::Objects, "", "pods").await;
    check("get nodes", CompletionKind::Objects, "", "n1").await;
    check("get", CompletionKind::Objects, "node/", "node/n1").await;
    check("get pods", CompletionKind::Resource("namespaces"), "", "kube-system").await;
}

/// The kubeconfig points to a relay to the master, which is then stopped. The client fails over to a master cached from
/// an earlier response.
async fn client_fails_over_to_a_cached_master(cluster: &TestCluster) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let overrides = ConfigOverrides { cache_dir: Some(dir.path().to_owned()), ..ConfigOverrides::default() };
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    let (relayed, master) = (listener.local_addr().unwrap(), cluster.master.api_address());
    let relay = tokio::spawn(async move {
        let (mut client, _) = listener.accept().await?;
        tokio::io::copy_bidirectional(&mut client, &mut tokio::net::TcpStream::connect(master).await?).await
    });
    let text = std::fs::read_to_string(cluster.master.admin_kubeconfig()).unwrap();
    let server = cluster.session.server();
    assert!(text.contains(server), "the kubeconfig contains {server}");
    let kubeconfig = dir.path().join("config");
    std::fs::write(&kubeconfig, text.replace(server, &format!("https://{relayed}"))).unwrap();
    let connection =
        Connection { kubeconfig: Some(kubeconfig), given: overrides, is_fixed: false, ..cluster.connection.clone() };
    Kinds::fetch(&Session::open(&connection).await.expect("the relay responds")).await.unwrap();
    relay.abort();
    drop(relay.await);
    Kinds::fetch(&Session::open(&connection).await.expect("the cached master responds")).await.unwrap();
    let fixed = Connection { is_fixed: true, ..connection };
    assert!(Session::open(&fixed).await.is_err(), "a fixed connection does not fail over");
}

async fn a_session_takes_a_new_certificate_from_its_plugin_after_a_401(cluster: &TestCluster) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [plugin_output, kubeconfig] = ["answer", "config"].map(|name| dir.path().join(name));
    let set_credential = |status: Value| std::fs::write(&plugin_output, json!({"status": status}).to_string()).unwrap();
    let text = std::fs::read_to_string(cluster.master.admin_kubeconfig()).unwrap();
    let mut config: Value = xebec_cli_input::yaml::parse_single(&text).expect("valid YAML");
    let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [&plugin_output]});
    config["users"][0]["user"] = json!({"exec": exec});
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    set_credential(json!({"token": "revoked"}));
    let connection = Connection { kubeconfig: Some(kubeconfig), ..cluster.connection.clone() };
    let session = Session::open(&connection).await.expect("the session opens");
    assert!(Kinds::fetch(&session).await.is_err());
    let admin = crate::kubeconfig::load(&cluster.connection).unwrap();
    let (chain, key) = admin.auth.certificate.unwrap();
    let [chain, key] = [chain, key].map(|pem| String::from_utf8(pem).expect("PEM is text"));
    set_credential(json!({"clientCertificateData": chain, "clientKeyData": key}));
    Kinds::fetch(&session).await.expect("the new certificate is accepted");
}

async fn wrong_server_name_needs_insecure_skip_tls_verify(cluster: &TestCluster) {
    let open = async |insecure_skip_tls_verify| {
        let tls_server_name = Some("elsewhere.example".to_owned());
        let overrides = ConfigOverrides {
            tls_server_name,
            insecure_skip_tls_verify,
            match_server_version: true,
            ..ConfigOverrides::default()
        };
        Session::open(&Connection { given: overrides, ..cluster.connection.clone() }).await.map(drop)
    };
    assert!(open(None).await.is_err());
    open(Some(true)).await.expect("verification is skipped, and the server version matches");
}
