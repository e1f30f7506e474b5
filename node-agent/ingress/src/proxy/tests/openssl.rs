//! Tests certificates and keys made by OpenSSL, with `openssl s_client` as the client and `s_server` as the pod.

use std::process::Stdio;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::*;
use crate::table::testing::gateway;
use crate::table::{EntryPoint, Protocol};

/// Shell functions that write the files `key` and `crt`. From OpenSSL 3.2 on, only `req -x509v1` makes version 1.
const FUNCTIONS: &str = r#"
ec() { openssl ecparam -genkey -out key -name "$@"; }
key() { openssl genpkey -out key -algorithm "$@"; }
rekey() { openssl "$@" -in key -out new; mv new key; }
req() { openssl req -new -config /dev/null -key key -subj "/CN=${CN:-a.example}" "$@"; }
v3() { req -x509 -addext subjectAltName=DNS:a.example -out crt "$@"; }
v1() {
    req -x509v1 -out crt || req | openssl x509 -req -signkey key -out crt
    openssl x509 -in crt -text | grep 'Version: 1'
}
"#;

/// Scripts for key pairs that work both in a Secret and on a pod.
const SUPPORTED: [&str; 12] = [
    "key RSA; v1",
    "key RSA; v3; rekey rsa -traditional",
    "ec secp521r1; v1",
    "ec secp521r1; v3; rekey pkey",
    "ec prime256v1; v3",
    "ec prime256v1; v3; rekey ec -no_public; rekey pkey",
    "ec secp384r1; v3; rekey ec -no_public",
    "key ed25519; v3",
    "ec prime256v1; req -x509 -addext basicConstraints=CA:TRUE -out crt",
    "ec prime256v1; v3 -addext 1.2.3.4=critical,ASN1:NULL",
    r"ec prime256v1 -noout; v3; sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' key crt",
    "ec prime256v1; v3 -text; cat key >> crt; cp crt key",
];
const VERSIONS: [&str; 2] = ["-tls1_2", "-tls1_3"];

struct KeyPair(TempDir);

impl KeyPair {
    async fn generate(script: &str) -> KeyPair {
        let pair = KeyPair(TempDir::new().unwrap());
        let output = pair.shell(script).output().await.unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        pair
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("{FUNCTIONS}{script}")]).current_dir(&self.0);
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    fn secret(&self, name: &str) -> Value {
        let read = |file| k8s_openapi::ByteString(std::fs::read(self.0.path().join(file)).unwrap());
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "shop"},
            "data": {"tls.crt": read("crt"), "tls.key": read("key")},
        })
    }

    fn with_ingress(&self) -> Vec<Value> {
        [ingress_objects(&json!({}), None, &[]), vec![self.secret("tls")]].concat()
    }

    fn events(&self) -> Vec<String> {
        let table = fixture(&self.with_ingress()).table();
        table.problems().iter().map(|problem| format!("{}: {}", problem.reason, problem.message)).collect()
    }

    /// Returns the TLS versions in which a client that trusts only this certificate cannot complete a handshake.
    async fn failing_versions(&self, running: &RunningProxy) -> Vec<&'static str> {
        let client = format!("exec openssl s_client -connect {} -servername a.example", running.https);
        let verify = "-CAfile crt -ignore_critical -verify_return_error -verify_hostname a.example";
        let mut failing = Vec::new();
        for version in VERSIONS {
            if !self.shell(&format!("{client} {verify} {version}")).output().await.unwrap().status.success() {
                failing.push(version);
            }
        }
        failing
    }

    async fn start_pod(&self, options: &str) -> (Child, SocketAddr) {
        let script = format!("exec openssl s_server -accept 127.0.0.1:0 -www -cert crt -key key {options}");
        let mut child = self.shell(&script).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        while let Some(line) = lines.next_line().await.unwrap() {
            if let Some(address) = line.strip_prefix("ACCEPT ") {
                return (child, address.parse().unwrap());
            }
        }
        panic!("{script} did not listen");
    }
}

fn gateway_with(secrets: Vec<Value>) -> Vec<Value> {
    let references = Vec::from_iter(secrets.iter().map(|secret| json!({"name": secret["metadata"]["name"]})));
    let listener = json!({"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": references}});
    [gateway("edge", "1", &json!([listener])), secrets].concat()
}

#[tokio::test]
async fn ingresses_and_gateways_serve_certificates_made_by_openssl() {
    if skip::unless(Need::Program("openssl")) {
        return;
    }
    let running = RunningProxy::start(&[]).await;
    let unrelated = KeyPair::generate("ec prime256v1; CN=b.example; v1").await.secret("unrelated");
    let mut failed = Vec::new();
    for script in SUPPORTED {
        let pair = KeyPair::generate(script).await;
        let gateway = gateway_with(vec![unrelated.clone(), pair.secret("tls")]);
        for (kind, objects) in [("Ingress", pair.with_ingress()), ("Gateway", gateway)] {
            running.proxy.publish(fixture(&objects).table());
            let versions = pair.failing_versions(&running).await;
            failed.extend(versions.iter().map(|version| format!("{script}: {kind} {version}")));
        }
        let is_expected = |event: &String| event.starts_with("NoSubjectAltName") && !script.contains("v3");
        failed.extend(pair.events().into_iter().filter(|event| !is_expected(event)));
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test]
async fn certificate_with_a_subject_alt_name_wins_over_one_with_only_a_common_name() {
    if skip::unless(Need::Program("openssl")) {
        return;
    }
    let legacy = KeyPair::generate("ec prime256v1; v1").await;
    let table = fixture(&gateway_with(vec![legacy.secret("legacy"), secret("tls", &["a.example"])])).table();
    let served = |host| table.certificate(EntryPoint::Https, Some(host)).unwrap().cert.clone();
    assert_ne!(served("a.example"), served("unknown.example"));
}

#[tokio::test]
async fn event_says_what_is_wrong_with_a_secret() {
    if skip::unless(Need::Program("openssl")) {
        return;
    }
    for (script, expected) in [
        ("key RSA -pkeyopt rsa_keygen_bits:1024; v3", "key is RSA with 1024 bits"),
        ("key RSA -pkeyopt rsa_keygen_pubexp:3; v3", "key is RSA with 2048 bits and exponent 3;"),
        ("key ed448; v3", "key is ed448"),
        ("ec secp256k1; v3", "key is ECDSA with the curve 1.3.132.0.10"),
        ("ec prime256v1 -param_enc explicit; v3", "explicit curve parameters"),
        ("ec prime256v1; v3; rekey pkey -aes128 -passout pass:test", "tls.key is encrypted"),
        ("ec prime256v1; v3; rekey ec -aes128 -passout pass:test", "tls.key is encrypted"),
        ("ec prime256v1; v3 -outform DER", "no certificate in PEM format"),
        ("ec prime256v1; v3; sed -i 3d crt", "certificate in tls.crt is malformed"),
        ("ec secp521r1; v1; ec secp521r1", "not the key of the first certificate"),
        ("ec prime256v1; CN='*.EXAMPLE'; v1", "NoSubjectAltName"),
        ("ec prime256v1; CN=b.example; v1", "not valid for a.example"),
        ("ec prime256v1; req -x509 -addext subjectAltName=DNS:b.example -out crt", "not valid for a.example"),
    ] {
        let events = KeyPair::generate(script).await.events();
        assert!(matches!(&events[..], [only] if only.contains(expected)), "{script}: {events:?}");
    }
}

#[tokio::test]
async fn pods_may_present_any_certificate() {
    if skip::unless(Need::Program("openssl")) {
        return;
    }
    let annotations = json!({"nginx.ingress.kubernetes.io/backend-protocol": "HTTPS", "nginx.ingress.kubernetes.io/ssl-redirect": "false"});
    let running = RunningProxy::start(&[]).await;
    let only_on_pods = [
        ("key RSA -pkeyopt rsa_keygen_bits:1024; v3", "-cipher DEFAULT@SECLEVEL=0", &VERSIONS[..]),
        ("ec secp521r1; v3", "-groups secp521r1", &VERSIONS),
        ("key RSA-PSS; v3", "", &["-tls1_3"]),
    ];
    let mut failed = Vec::new();
    for (script, options, versions) in
        SUPPORTED.map(|script| (script, "", &VERSIONS[..])).into_iter().chain(only_on_pods)
    {
        let pair = KeyPair::generate(script).await;
        for version in versions {
            let (_pod, address) = pair.start_pod(&format!("{options} {version}")).await;
            running.proxy.publish(fixture(&ingress_objects(&annotations, None, &[address])).table());
            let response = running.client().await.send_request(request("GET", "/", "")).await.unwrap();
            failed.extend((response.status() != StatusCode::OK).then(|| format!("{script}: {options} {version}")));
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test]
async fn failed_handshake_with_a_pod_is_logged_with_its_cause() {
    if skip::unless(Need::Program("openssl")) {
        return;
    }
    let pair = KeyPair::generate("key RSA; v3").await;
    let (_pod, without_ecdhe) = pair.start_pod("-tls1_2 -cipher AES128-SHA").await;
    let without_tls = EchoPod::start().await.address;
    let log = tempfile::NamedTempFile::new().unwrap();
    let _guard =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let connector = backend::connect::Connector::new().unwrap();
    for (address, expected) in [(without_ecdhe, "TLS 1.2 with ECDHE"), (without_tls, "may not serve TLS")] {
        assert!(connector.connect(address, Protocol::Https, None, Duration::from_secs(30)).await.is_err());
        let text = std::fs::read_to_string(&log).unwrap();
        assert!(text.contains(&address.to_string()) && text.contains(expected), "{text}");
    }
}
