//! Tests of dialing pods, Services and hosts.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{CertifiedKey, KeyPair};
use rustls::ServerConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use xebec_model::Subresource;

use super::testing::LoopbackNode;
use super::tls::{self, Trust};
use super::*;
use crate::outbound::NodeStreams;
use crate::registry::SystemEnvironment;
use crate::testing::{Fixture, target};

/// Starts a server that echoes its input followed by `name` after EOF. Returns its port.
async fn server(name: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let (mut tcp, _) = listener.accept().await.unwrap();
            let mut received = Vec::new();
            tcp.read_to_end(&mut received).await.unwrap();
            received.extend_from_slice(name.as_bytes());
            tcp.write_all(&received).await.unwrap();
        }
    });
    port
}

struct DialFixture {
    fixture: Fixture,
    dialer: Dialer,
    _node: Arc<dyn NodeStreams>,
}

impl DialFixture {
    /// Creates pods `a` and `b`, which listen only on `ports`, and pod `mute` on a node that never dials back.
    async fn new(ports: &[(&str, u16, u16)]) -> DialFixture {
        let fixture = Fixture::new().await;
        for (pod, node) in [("a", "n1"), ("b", "n1"), ("mute", "silent")] {
            let pod = target("pods", Some("default"), pod);
            fixture.create(&pod, json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}})).await.unwrap();
            let bind = json!({"target": {"kind": "Node", "name": node}});
            fixture.create(&pod.subresource(Subresource::Binding), bind).await.unwrap();
        }
        let waiting = json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}});
        fixture.create(&target("pods", Some("default"), "waiting"), waiting).await.unwrap();
        let ports = ports.iter().map(|(pod, port, real)| (((*pod).to_owned(), *port), *real)).collect();
        let node: Arc<dyn NodeStreams> = Arc::new(LoopbackNode { ports });
        let dialer = Dialer::new(fixture.cache.clone(), Arc::new(SystemEnvironment));
        dialer.set_node_streams(&node);
        DialFixture { fixture, dialer, _node: node }
    }

    /// Creates Service `web` with these endpoints, and port `http` mapping 80 to 8080.
    async fn service(&self, endpoints: Value) {
        let spec = json!({"ports": [{"name": "http", "port": 80, "targetPort": 8080}]});
        self.fixture.create(&target("services", Some("default"), "web"), json!({"spec": spec})).await.unwrap();
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
            "ports": [{"name": "http", "port": 8080}], "endpoints": endpoints,
        });
        self.fixture.create(&target("endpointslices", Some("default"), "web-1"), slice).await.unwrap();
    }

    async fn request(&self, name: &str, port: &str, allowed: AllowedBackends) -> String {
        let service = ServiceRef { namespace: "default".into(), name: name.into(), port: PortRef::parse(port) };
        exchange(self.dialer.service(&service, allowed, soon()).await).await
    }
}

fn soon() -> Instant {
    Instant::now() + Duration::from_millis(1500)
}

fn pod(name: &str) -> Value {
    json!({"addresses": ["10.42.0.9"], "conditions": {"ready": true}, "targetRef": {"kind": "Pod", "name": name}})
}

/// Sends "I am " and returns the response, or the connection error.
async fn exchange(connected: Result<Connection, DialError>) -> String {
    let mut connection = match connected {
        Ok(connection) => connection,
        Err(error) => return error.to_string(),
    };
    connection.write_all(b"I am ").await.unwrap();
    connection.shutdown().await.unwrap();
    let mut received = String::new();
    connection.read_to_string(&mut received).await.unwrap();
    received
}

#[tokio::test]
async fn a_pod_is_reached_through_its_node() {
    let env = DialFixture::new(&[("a", 8080, server("a").await)]).await;
    let dial = async |pod: &str, port| exchange(env.dialer.pod("default", pod, port, soon()).await).await;
    assert_eq!(dial("a", 8080).await, "I am a");
    assert_eq!(dial("a", 9).await, "pod default/a port 9: connection refused");
    assert_eq!(dial("waiting", 80).await, "pod \"default/waiting\" does not have a host assigned");
    assert_eq!(dial("none", 80).await, "pod \"default/none\" not found");
    assert_eq!(dial("mute", 80).await, "pod default/mute port 80: connection timed out");
}

#[tokio::test]
async fn service_dial_fails_over_to_a_reachable_endpoint() {
    let env = DialFixture::new(&[("b", 8080, server("b").await)]).await;
    env.service(json!([pod("a"), pod("b"), pod("gone")])).await;
    for _ in 0..8 {
        assert_eq!(env.request("web", "80", AllowedBackends::Pods).await, "I am b");
        assert_eq!(env.request("web", "http", AllowedBackends::Anywhere).await, "I am b");
    }
    assert_eq!(
        env.request("web", "81", AllowedBackends::Pods).await,
        "no service port 81 found for service \"default/web\""
    );
    assert_eq!(env.request("none", "80", AllowedBackends::Pods).await, "service \"default/none\" not found");
}

#[tokio::test]
async fn service_without_ready_endpoints_is_an_error() {
    let env = DialFixture::new(&[]).await;
    let mut unready = pod("a");
    unready["conditions"]["ready"] = json!(false);
    env.service(json!([unready])).await;
    assert_eq!(
        env.request("web", "80", AllowedBackends::Anywhere).await,
        "no endpoints available for service \"default/web\""
    );
}

#[tokio::test]
async fn non_pod_backends_need_permission_and_exclude_loopback() {
    let env = DialFixture::new(&[]).await;
    env.service(json!([{"addresses": ["192.0.2.1"]}])).await;
    assert_eq!(
        env.request("web", "80", AllowedBackends::Pods).await,
        "no endpoints available for service \"default/web\""
    );
    let named = json!({"spec": {"type": "ExternalName", "externalName": "localhost"}});
    env.fixture.create(&target("services", Some("default"), "named"), named).await.unwrap();
    assert_eq!(
        env.request("named", "80", AllowedBackends::Pods).await,
        "no endpoints available for service \"default/named\""
    );
    let error = env.request("named", "80", AllowedBackends::Anywhere).await;
    assert!(error.ends_with("must not be dialled: it is loopback, link-local, multicast or unspecified"), "{error}");
}

#[tokio::test]
async fn configured_host_may_be_loopback() {
    let env = DialFixture::new(&[]).await;
    let connected = env.dialer.host("127.0.0.1", server("host").await, soon()).await;
    assert_eq!(exchange(connected).await, "I am host");
}

/// Starts a TLS server with this certificate that responds with "secret".
async fn tls_server(certified: &CertifiedKey<KeyPair>) -> u16 {
    let key = rustls::pki_types::PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(xebec_proto::tls::provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![certified.cert.der().clone()], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let (tcp, _) = listener.accept().await.unwrap();
            if let Ok(mut stream) = TlsAcceptor::from(Arc::new(config.clone())).accept(tcp).await {
                stream.write_all(b"secret").await.unwrap();
                stream.shutdown().await.ok();
            }
        }
    });
    port
}

#[tokio::test]
async fn tls_verifies_the_server_name_and_ca() {
    let self_signed = rcgen::generate_simple_self_signed(vec!["web.default.svc".to_owned()]).unwrap();
    let untrusted = rcgen::generate_simple_self_signed(vec!["web.default.svc".to_owned()]).unwrap();
    let env = DialFixture::new(&[("a", 443, tls_server(&self_signed).await)]).await;
    let request = async |trust: Trust, name: &str| {
        let config = tls::config(&trust, None).unwrap();
        let connection = env.dialer.pod("default", "a", 443, soon()).await.unwrap();
        let mut connection = tls::secure(connection, name, config, soon()).await.map_err(|error| error.to_string())?;
        let mut received = String::new();
        connection.read_to_string(&mut received).await.unwrap();
        Ok::<_, String>(received)
    };
    let bundle = |certified: &CertifiedKey<KeyPair>| Trust::Bundle(certified.cert.pem().into_bytes());
    assert_eq!(request(bundle(&self_signed), "web.default.svc").await.as_deref(), Ok("secret"));
    assert_eq!(request(Trust::Anybody, "other").await.as_deref(), Ok("secret"));
    assert!(request(bundle(&self_signed), "other.default.svc").await.unwrap_err().contains("not valid for name"));
    assert!(request(bundle(&untrusted), "web.default.svc").await.is_err());
    assert!(tls::config(&Trust::Bundle(Vec::new()), None).is_err());
}
